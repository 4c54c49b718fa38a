//! Turns two answers of each broker into one table with rates.

use std::collections::BTreeMap;

use console::{Alignment, measure_text_width, pad_str};
use ringlog_broker_admin::top::{Top, View};
use ringlog_reactor::cold::{ColdCollect, ColdSort};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::units::grouped;
use serde_json::{Map, Value, json};

use self::Shown::{Busy, Bytes, BytesRate, Count, Name, Rate, Seconds};
use crate::output::joined;

/// What a column shows. Rows with the same names are added up, except for their ages.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Shown {
    Name,
    Count,
    Bytes,
    Seconds,
    Rate,
    BytesRate,
    /// The busy time, in seconds per second.
    Busy,
}

/// The title, the key in a broker's row, and how it is shown.
type Column = (&'static str, &'static str, Shown);

/// The columns of a view. The names come first. Rows are sorted by the first figure.
fn columns(view: View) -> &'static [Column] {
    const NODE: Column = ("NODE", "node", Name);
    const TOPIC: Column = ("TOPIC", "topic", Name);
    const IN: Column = ("IN/s", "bytes_in", BytesRate);
    const OUT: Column = ("OUT/s", "bytes_out", BytesRate);
    const STORED: Column = ("STORED", "stored_bytes", Bytes);
    match view {
        View::Topics => &[TOPIC, IN, ("RECORDS/s", "records_in", Rate), OUT, STORED],
        View::Partitions => &[
            TOPIC,
            ("PARTITION", "partition", Name),
            NODE,
            ("RECORDS/s", "end", Rate),
            ("END", "end", Count),
            STORED,
        ],
        View::Groups => &[
            ("GROUP", "group", Name),
            TOPIC,
            ("LAG", "lag_records", Count),
            ("OLDEST", "lag_seconds", Seconds),
            ("MEMBERS", "members", Count),
        ],
        View::Clients => {
            &[("CLIENT", "client", Name), ("USER", "user", Name), ("ADDRESS", "address", Name), NODE, IN, OUT]
        }
        View::Cores => &[
            NODE,
            ("CORE", "core", Name),
            ("BUSY", "busy_seconds", Busy),
            ("REQUESTS/s", "requests", Rate),
            ("COMMITS/s", "commits", Rate),
            IN,
            ("CLIENTS", "clients", Count),
            ("MEMORY", "log_memory_bytes", Bytes),
        ],
    }
}

/// The rows of `ringlog top`, with rates from two answers of each broker.
pub struct Table {
    view: View,
    /// The first lines: the nodes, and what is wrong.
    nodes: Vec<u32>,
    alarms: Vec<String>,
    /// Names and figures. `None`: the figure is not known.
    rows: Vec<(Vec<Value>, Vec<Option<f64>>)>,
    /// The index of the figure by which the rows are sorted.
    sorted_by: usize,
}

impl Table {
    /// `before` has the earlier answers of the same brokers. Without them, rates are not known.
    pub fn new(view: View, before: &[Result<Top, String>], now: &[Result<Top, String>]) -> Table {
        let mut table = Table { view, nodes: Vec::new(), alarms: Vec::new(), rows: Vec::new(), sorted_by: 0 };
        let mut places = BTreeMap::new();
        for (place, answer) in now.iter().enumerate() {
            match answer {
                Ok(top) => {
                    table.add(top, before.get(place).and_then(|before| before.as_ref().ok()), &mut places)
                }
                Err(why) => table.alarms.push(why.clone()),
            }
        }
        table.sort();
        table
    }

    fn add(&mut self, top: &Top, before: Option<&Top>, places: &mut BTreeMap<String, usize>) {
        self.nodes.push(top.node);
        let new: Vec<String> =
            top.alarms.iter().filter(|alarm| !self.alarms.contains(alarm)).cloned().collect();
        self.alarms.extend(new);
        let (named, figures) = self.columns();
        let names = |row: &Value| -> Vec<Value> {
            named
                .iter()
                .map(|(_, key, _)| if *key == "node" { top.node.into() } else { row[*key].clone() })
                .collect()
        };
        let key = |row: &Value| json!(names(row)).to_string();
        let earlier: BTreeMap<_, _> =
            before.iter().flat_map(|top| &top.rows).map(|row| (key(row), row)).collect_cold();
        let seconds = before.map(|before| top.at - before.at).filter(|seconds| *seconds > 0.0);
        for row in &top.rows {
            let earlier = earlier.get(&key(row));
            let figure = |(_, key, shown): &Column| match shown {
                // After a restart, counters begin at zero again.
                Rate | BytesRate | Busy => {
                    Some((row[*key].as_f64()? - earlier?[*key].as_f64()?).max(0.0) / seconds?)
                }
                _ => row[*key].as_f64(),
            };
            let place = *places.entry(key(row)).or_insert_with(|| {
                self.rows.push((names(row), vec![Some(0.0); figures.len()]));
                self.rows.len() - 1
            });
            for (sum, column) in self.rows[place].1.iter_mut().zip(figures) {
                let join =
                    |(sum, more): (f64, f64)| if column.2 == Seconds { sum.max(more) } else { sum + more };
                *sum = sum.zip(figure(column)).map(join);
            }
        }
    }

    /// The columns with names, and the columns with figures.
    fn columns(&self) -> (&'static [Column], &'static [Column]) {
        let all = columns(self.view);
        all.split_at(all.iter().take_while(|column| column.2 == Name).count())
    }

    /// The largest figure first, and then by the names.
    fn sort(&mut self) {
        self.rows.sort_cold_by_key(|(names, figures)| {
            let order = |name: &Value| (name.as_u64(), name.as_str().map(str::to_owned));
            let figure = (figures[self.sorted_by].unwrap_or(-1.0) * 1000.0) as i64;
            (std::cmp::Reverse(figure), names.iter().map(order).collect::<Vec<_>>())
        });
    }

    /// Sorts by the next column.
    pub fn sort_by_next(&mut self) {
        self.sorted_by = (self.sorted_by + 1) % self.columns().1.len();
        self.sort();
    }

    /// Sorts by the same column as another table of the same view.
    pub fn sorted_like(mut self, other: &Table) -> Table {
        self.sorted_by = other.sorted_by;
        self.sort();
        self
    }

    /// The table as JSON.
    pub fn to_json(&self) -> Value {
        let (named, figures) = self.columns();
        let row = |(names, values): &(Vec<Value>, Vec<Option<f64>>)| -> Map<String, Value> {
            let names = named.iter().zip(names).map(|((_, key, _), name)| ((*key).to_owned(), name.clone()));
            let figures = figures.iter().zip(values).map(|((_, key, shown), value)| match shown {
                Rate | BytesRate | Busy => (format!("{key}_per_second"), json!(value)),
                Seconds => ((*key).to_owned(), json!(value)),
                _ => ((*key).to_owned(), json!(value.map(|value| value as i64))),
            });
            names.chain(figures).collect()
        };
        json!({ "view": self.view, "nodes": self.nodes, "alarms": self.alarms, "rows": Vec::from_iter(self.rows.iter().map(row)) })
    }

    /// The table as lines of text. With the columns and rows of a screen, long names are cut off, and the
    /// last rows left out.
    pub fn lines(&self, screen: Option<(usize, usize)>) -> Vec<String> {
        let (width, height) = screen.unwrap_or((usize::MAX, usize::MAX));
        let nodes = joined(&self.nodes, ", ");
        let mut lines = vec![format!("{} of node {nodes}: {}", self.view.name(), self.rows.len())];
        lines.extend(self.alarms.iter().map(|alarm| format!("! {}", one_line(alarm))));
        lines.push(String::new());
        let ((named, figures), room) = (self.columns(), height.saturating_sub(lines.len() + 1));
        let mark = |place: usize| if place == named.len() + self.sorted_by { "*" } else { "" };
        let titles = columns(self.view)
            .iter()
            .enumerate()
            .map(|(place, (title, ..))| format!("{}{title}", mark(place)));
        let mut cells: Vec<Vec<String>> = vec![titles.collect()];
        for (names, values) in self.rows.iter().take(room) {
            let names = names.iter().map(|name| {
                name.as_str().map_or_else(|| name.to_string(), |name| one_line(name).into_owned())
            });
            let values = figures
                .iter()
                .zip(values)
                .map(|(column, value)| value.map_or("-".into(), |value| show(column.2, value)));
            cells.push(names.chain(values).collect());
        }
        let widest =
            |place: usize| cells.iter().map(|row| measure_text_width(&row[place])).max().unwrap_or(0);
        // Figures have a minimum width, so that the columns do not jump.
        let mut widths: Vec<usize> =
            (0..cells[0].len()).map(|at| widest(at).max(if at < named.len() { 0 } else { 8 })).collect();
        while widths.iter().sum::<usize>() + 2 * (widths.len() - 1) > width
            && let Some(longest) = widths[..named.len()].iter_mut().max().filter(|longest| **longest > 4)
        {
            *longest -= 1;
        }
        for row in &cells {
            let pad = |(at, cell): (usize, &String)| {
                let side = if at < named.len() { Alignment::Left } else { Alignment::Right };
                pad_str(cell, widths[at], side, (measure_text_width(cell) > widths[at]).then_some("…"))
                    .into_owned()
            };
            lines.push(row.iter().enumerate().map(pad).collect::<Vec<_>>().join("  "));
        }
        lines.truncate(height);
        lines
    }
}

fn show(shown: Shown, value: f64) -> String {
    match shown {
        Busy => format!("{:.0} %", (value * 100.0).min(100.0)),
        Bytes | BytesRate => {
            let power = (1..5).take_while(|power| value >= 1024_f64.powi(*power) * 0.977).last().unwrap_or(0);
            let (value, unit) =
                (value / 1024_f64.powi(power), ["B", "KiB", "MiB", "GiB", "TiB"][power as usize]);
            format!("{value:.*} {unit}", usize::from(power > 0 && value < 9.95))
        }
        Seconds if value < 120.0 => format!("{value:.1} s"),
        Seconds if value < 7200.0 => format!("{:.0} min", value / 60.0),
        Seconds => format!("{:.0} h", value / 3600.0),
        Name | Count | Rate => grouped(value.round() as u64),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn top(node: u32, at: f64, rows: Vec<Value>) -> Result<Top, String> {
        Ok(Top { node, at, alarms: vec!["node 3 is down".to_owned()], rows })
    }

    fn topic(name: &str, bytes: u64) -> Value {
        json!({ "topic": name, "bytes_in": bytes, "records_in": bytes / 100, "bytes_out": 0, "stored_bytes": bytes })
    }

    #[test]
    fn rates_of_all_nodes_are_added_up_and_the_largest_comes_first() {
        let before = [top(1, 1.0, vec![topic("a", 0), topic("b", 0)]), top(2, 5.0, vec![topic("b", 1000)])];
        let now = [
            top(1, 3.0, vec![topic("a", 200), topic("b", 4000)]),
            top(2, 6.0, vec![topic("b", 301_000)]),
            Err("none".into()),
        ];
        let expected = "\
topics of node 1, 2: 2
! node 3 is down
! none

TOPIC     *IN/s  RECORDS/s     OUT/s    STORED
b       295 KiB      3,020       0 B   298 KiB
a         100 B          1       0 B     200 B";
        assert_eq!(Table::new(View::Topics, &before, &now).lines(None).join("\n"), expected);
    }

    #[test]
    fn a_group_of_two_nodes_has_the_larger_age() {
        let group = |age| json!({ "group": "other", "topic": "t", "lag_records": 5, "lag_seconds": age, "members": 1 });
        let now = [top(1, 1.0, vec![group(3.0)]), top(2, 1.0, vec![group(2.0)])];
        assert_eq!(Table::new(View::Groups, &[], &now).rows[0].1, [Some(10.0), Some(3.0), Some(2.0)]);
    }

    #[test]
    fn names_of_strangers_fit_the_screen_and_do_not_steer_it() {
        let group = |name: String| json!({ "group": name, "topic": "t", "lag_records": 5, "lag_seconds": null, "members": 1 });
        let names = ["\x1b[2J\n\u{9b}\u{202e}".to_owned(), "語".repeat(200)]
            .into_iter()
            .chain((0..99).map(|n| format!("語語{n}")));
        let lines =
            Table::new(View::Groups, &[], &[top(1, 1.0, names.map(group).collect())]).lines(Some((80, 23)));
        assert_eq!(lines.len(), 23);
        assert!(lines[4].starts_with(r"\u{1b}[2J\n\u{9b}\u{202e}"), "{}", lines[4]);
        let all = Table::new(View::Groups, &[], &[top(1, 1.0, vec![group("語".repeat(200))])])
            .lines(Some((80, 23)));
        assert!(lines.iter().chain(&all).all(|line| measure_text_width(line) <= 80), "{all:?}");
    }
}
