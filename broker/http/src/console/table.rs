//! Tables and their cells. The broker filters and sorts the rows, and cuts them into pages.

use ringlog_reactor::cold::ColdSort;
use ringlog_reactor::escape::is_special;
use ringlog_reactor::units::grouped;

use super::chart::Trace;
use super::display::{self, UNKNOWN, Unit, address, shown};
use super::form::Form;
use crate::describe::problem::Problem;
use crate::query::Query;

const PAGE_ROWS: usize = 100;

/// The health of a node, topic or group, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// Neither good nor bad.
    Plain,
    Good,
    Unknown,
    Warn,
    Bad,
}

impl State {
    /// The name of the state's colour and icon.
    pub fn name(self) -> &'static str {
        match self {
            State::Plain => "plain",
            State::Good => "good",
            State::Unknown => "unknown",
            State::Warn => "warn",
            State::Bad => "bad",
        }
    }
}

#[derive(Clone, Default)]
pub struct Link {
    pub text: String,
    pub address: String,
    pub is_current: bool,
}

impl Link {
    pub fn new(text: &str, address: impl Into<String>) -> Link {
        Link { text: shown(text), address: address.into(), is_current: false }
    }
}

#[derive(Clone, Default)]
pub enum Look {
    #[default]
    Text,
    Dim,
    Mono,
    State(State),
    Spark(Trace),
    /// A percentage.
    Meter(u8, State),
    Bars(Vec<u8>),
    Form(Box<Form>),
}

impl Look {
    pub fn class(&self) -> &'static str {
        match self {
            Look::Dim => "dim",
            Look::Mono => "mono",
            _ => "",
        }
    }
}

#[derive(Clone, Default)]
pub struct Cell {
    pub text: String,
    /// The tooltip.
    pub exact: String,
    pub link: String,
    pub look: Look,
    /// A word before the text of a link.
    pub tag: &'static str,
    /// The sort key of the cell. Without it, rows are sorted by the text.
    order: Option<f64>,
}

impl Cell {
    pub fn text(text: impl AsRef<str>) -> Cell {
        let text = shown(text.as_ref());
        Cell { exact: if text.len() > 24 { text.clone() } else { String::new() }, text, ..Cell::default() }
    }

    /// A rounded figure.
    pub fn figure(value: Option<f64>, unit: Unit) -> Cell {
        let Some(value) = value else { return Cell::text(UNKNOWN).look(Look::Dim) };
        let look = if value == 0.0 { Look::Dim } else { Look::Text };
        Cell {
            text: unit(value),
            exact: grouped(value.round() as u64),
            look,
            order: Some(value),
            ..Cell::default()
        }
    }

    /// A number with all its digits.
    pub fn number(value: Option<impl TryInto<u64>>) -> Cell {
        let Some(value) = value.and_then(|value| value.try_into().ok()) else {
            return Cell::figure(None, |_| String::new());
        };
        Cell { text: grouped(value), order: Some(value as f64), ..Cell::default() }
    }

    /// A text that is short and escaped already.
    pub fn shown(text: String) -> Cell {
        Cell { text, ..Cell::default() }
    }

    /// A time or a size in a setting, in human-readable form.
    pub fn meaning(key: &str, value: &str) -> Cell {
        let text = match value.parse::<i64>() {
            Ok(-1 | i64::MAX) if key.ends_with(".ms") || key.ends_with(".bytes") => "no limit".to_owned(),
            Ok(..0) => String::new(),
            Ok(number) if key.ends_with(".ms") => display::time(number as f64 / 1000.0),
            Ok(number) if key.ends_with(".bytes") => display::bytes(number as f64),
            _ => String::new(),
        };
        Cell::text(text).look(Look::Dim)
    }

    pub fn state(state: State, message: &str) -> Cell {
        Cell { order: Some(f64::from(state as u8)), ..Cell::text(message).look(Look::State(state)) }
    }

    pub fn form(form: Form) -> Cell {
        Cell::default().look(Look::Form(Box::new(form)))
    }

    pub fn look(self, look: Look) -> Cell {
        Cell { look, ..self }
    }

    /// Adds a bar that shows a fraction from 0 to 1.
    pub fn meter(self, share: f64, state: State) -> Cell {
        self.look(Look::Meter((share.min(1.0) * 100.0).ceil() as u8, state))
    }

    pub fn link(self, link: impl Into<String>) -> Cell {
        Cell { link: link.into(), ..self }
    }

    pub fn tag(self, tag: &'static str) -> Cell {
        Cell { tag, ..self }
    }

    pub fn exact(self, exact: impl Into<String>) -> Cell {
        Cell { exact: exact.into(), ..self }
    }
}

pub struct Column {
    pub name: &'static str,
    pub class: &'static str,
    /// The address that sorts by this column.
    pub link: String,
    /// The value of `aria-sort`.
    pub sorted: &'static str,
}

/// The field that filters the rows.
pub struct Finder {
    pub text: String,
    /// The other parameters of the page.
    pub kept: Vec<(String, String)>,
}

#[derive(Default)]
pub struct Table {
    pub title: String,
    pub columns: Vec<Column>,
    pub rows: Vec<Vec<Cell>>,
    /// The message for a table without rows, and the command that adds some.
    pub empty: (String, String),
    pub forms: Vec<Form>,
    pub finder: Option<Finder>,
    pub foot: String,
    pub links: Vec<Link>,
    pub is_half: bool,
}

impl Table {
    /// A column whose name begins with `#` has numbers, and one with `*` gets the spare width.
    pub fn new(title: &str, columns: &[&'static str], rows: impl IntoIterator<Item = Vec<Cell>>) -> Table {
        Table::from_rows(title, columns, &mut rows.into_iter())
    }

    /// Has no type parameter, so all tables share its code.
    #[inline(never)]
    fn from_rows(title: &str, columns: &[&'static str], rows: &mut dyn Iterator<Item = Vec<Cell>>) -> Table {
        let column = |name: &&'static str| {
            let class = [("#", "number"), ("*", "wide")].into_iter().find(|(mark, _)| name.starts_with(mark));
            let (mark, class) = class.unwrap_or_default();
            Column { name: &name[mark.len()..], class, link: String::new(), sorted: "" }
        };
        let columns = Vec::from_iter(columns.iter().map(column));
        let rows = Vec::from_iter(rows);
        assert!(rows.iter().all(|row| row.len() == columns.len()), "a row has a cell for each column");
        Table {
            title: shown(title),
            columns,
            rows,
            empty: ("There are none.".to_owned(), String::new()),
            ..Table::default()
        }
    }

    pub fn or(self, message: &str, command: impl Into<String>) -> Table {
        Table { empty: (message.to_owned(), command.into()), ..self }
    }

    pub fn forms(self, forms: impl IntoIterator<Item = Form>) -> Table {
        Table { forms: forms.into_iter().collect(), ..self }
    }

    /// Applies the parameters `find`, `sort` and `page`. Only one table of a page can have them.
    pub fn arranged(mut self, path: &str, query: &Query) -> Result<Table, Problem> {
        let (find, sort) = (query.text("find")?.unwrap_or_default(), query.text("sort")?.unwrap_or_default());
        let wanted = find.trim().to_lowercase();
        if !self.rows.is_empty() {
            self.empty = (format!("No row has “{}”.", shown(find)), String::new());
            let kept = query
                .without(&["find", "page", "done"])
                .into_iter()
                .map(|(name, value)| (name.to_owned(), value.to_owned()));
            // A browser would change the line ends in a hidden field.
            let is_plain = |finder: &Finder| !finder.kept.iter().any(|(_, value)| value.contains(is_special));
            self.finder = Some(Finder { text: find.to_owned(), kept: kept.collect() }).filter(is_plain);
        }
        self.rows.retain(|row| row.iter().any(|cell| cell.text.to_lowercase().contains(&wanted)));
        let link = |name: &str, value: &str| {
            address(path, &[query.without(&[name, "page", "done"]), vec![(name, value)]].concat())
        };
        for (at, column) in self.columns.iter_mut().enumerate().filter(|(_, column)| !column.name.is_empty())
        {
            let (is_sorted, is_down) = (sort.trim_start_matches('-') == column.name, sort.starts_with('-'));
            let has_numbers = self.rows.iter().any(|row| row[at].order.is_some());
            let next_is_down = if is_sorted { !is_down } else { has_numbers };
            column.link = link("sort", &format!("{}{}", if next_is_down { "-" } else { "" }, column.name));
            if is_sorted {
                column.sorted = if is_down { "descending" } else { "ascending" };
                self.rows.sort_cold_by(|one, other| {
                    let (one, other) = if is_down { (&other[at], &one[at]) } else { (&one[at], &other[at]) };
                    one.order
                        .unwrap_or(-1.0)
                        .total_cmp(&other.order.unwrap_or(-1.0))
                        .then(one.text.cmp(&other.text))
                });
            }
        }
        let (count, pages) = (self.rows.len(), self.rows.len().div_ceil(PAGE_ROWS).max(1));
        let page = query.number("page", 1..=usize::MAX)?.unwrap_or(1).min(pages);
        let (first, end) = ((page - 1) * PAGE_ROWS, count.min(page * PAGE_ROWS));
        if pages > 1 {
            self.rows = self.rows.drain(first..end).collect();
            self.foot = format!(
                "{} to {} of {}",
                grouped(first as u64 + 1),
                grouped(end as u64),
                grouped(count as u64)
            );
            let others = [("← Previous", page - 1), ("Next →", page + 1)].into_iter();
            let others = others.filter(|(_, page)| (1..=pages).contains(page));
            self.links.extend(others.map(|(text, page)| Link::new(text, link("page", &page.to_string()))));
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_negative_setting_is_no_amount() {
        let meanings = ["-2", "-1", "2000"].map(|value| Cell::meaning("local.retention.ms", value).text);
        assert_eq!(meanings, ["", "no limit", "2 s"]);
    }

    #[test]
    fn rows_are_filtered_sorted_by_their_numbers_and_cut_into_pages() {
        let arranged = |query: &str| {
            let rows = (0..1200).map(|size| vec![Cell::text(format!("Row{size}")), Cell::number(Some(size))]);
            let query = Query::parse(query, &["find", "sort", "page"]).unwrap();
            Table::new("", &["Name", "#Size"], rows).arranged("/", &query).unwrap()
        };
        let table = arranged("find=row1&sort=-Size&page=3");
        assert_eq!((&*table.rows[0][0].text, &*table.foot), ("Row199", "201 to 300 of 311"));
        assert_eq!(table.columns[1].link, "/?find=row1&sort=Size");
        assert_eq!(arranged("page=99").rows[0][0].text, "Row1100");
    }
}
