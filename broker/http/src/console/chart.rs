//! Charts, as paths in a box of 600 by 100.

use std::fmt::Write;
use std::ops::Range;

use super::display::{self, UNKNOWN, Unit};
use crate::figures::{Line, Slot, quantile};

const WIDTH: f64 = 600.0;
/// An axis of times ends at one of these numbers of seconds, so that its middle is a round time too.
const ROUND_TIMES: [f64; 14] = [
    2.0,
    4.0,
    10.0,
    20.0,
    60.0,
    240.0,
    600.0,
    1200.0,
    3600.0,
    14_400.0,
    43_200.0,
    86_400.0,
    345_600.0,
    1_209_600.0,
];

/// The sum of the histories of all nodes.
#[derive(Default)]
pub struct History {
    pub slots: Line,
    /// For each slot, whether a node lacks it.
    pub is_partial: Vec<bool>,
    /// The time range of the history, in Unix milliseconds.
    pub time: Range<i64>,
    /// When nodes have started.
    pub starts: Vec<i64>,
}

/// One line of a chart.
#[derive(Clone, Default)]
pub struct Trace {
    pub name: &'static str,
    /// The number of the line's colour.
    pub ink: u8,
    pub line: String,
    pub area: String,
}

pub struct Chart {
    pub title: &'static str,
    pub present: String,
    pub traces: Vec<Trace>,
    /// The values of the three grid lines, from the top.
    pub labels: [String; 3],
    /// The value of the first trace in each slot, for the crosshair.
    pub values: String,
    pub partial: String,
    pub ticks: String,
    pub time: Range<i64>,
    pub range: String,
    /// The start of a link. With a time appended, the link leads to the records of that time.
    pub link: String,
}

/// Selects one figure of a slot.
pub type Figure = fn(&Slot) -> f32;

/// Draws a line through heights from 0 to 1. `None` leaves a gap.
fn trace(heights: &[Option<f64>]) -> Trace {
    let (mut trace, step) = (Trace::default(), WIDTH / (heights.len().max(2) - 1) as f64);
    let points =
        Vec::from_iter(heights.iter().enumerate().map(|(at, height)| Some((at as f64 * step, (*height)?))));
    for run in points.split(Option::is_none).filter(|run| !run.is_empty()) {
        let (mut path, mut last) = (String::new(), 0.0);
        for (x, height) in run.iter().flatten() {
            write!(path, "{x:.0} {:.1} ", 100.0 - 100.0 * height.clamp(0.0, 1.0))
                .expect("a string takes all");
            last = *x;
        }
        let first = run[0].map_or(0.0, |(x, _)| x);
        trace.line += &format!("M{path}h0");
        trace.area += &format!("M{first:.0} 100 {path}{last:.0} 100z");
    }
    trace
}

fn peak<'a>(values: impl IntoIterator<Item = &'a Option<f64>>) -> f64 {
    values.into_iter().flatten().copied().fold(0.0, f64::max)
}

/// The lowest round number that is at least this one.
fn round_up(value: f64) -> f64 {
    let power = 10_f64.powf(value.max(1.0).log10().floor());
    [1.0, 2.0, 3.0, 4.0, 6.0, 8.0]
        .map(|digit| digit * power)
        .into_iter()
        .find(|top| *top >= value)
        .unwrap_or(10.0 * power)
}

impl History {
    fn values(&self, figure: impl Fn(&Slot) -> Option<f64>) -> Vec<Option<f64>> {
        self.slots.iter().map(|slot| slot.as_ref().and_then(&figure)).collect()
    }

    fn figure(&self, figure: Figure) -> Vec<Option<f64>> {
        self.values(|slot| Some(f64::from(figure(slot))))
    }

    /// A small chart for a table.
    pub fn spark(&self, figure: Figure) -> Trace {
        let values = self.figure(figure);
        let top = peak(&values).max(f64::MIN_POSITIVE);
        trace(&Vec::from_iter(values.iter().map(|value| value.map(|value| value / top))))
    }

    /// A chart of amounts, on an axis from zero. Each figure has a name and a colour.
    pub fn amounts(&self, title: &'static str, unit: Unit, figures: &[(&'static str, u8, Figure)]) -> Chart {
        self.linear(title, unit, figures, round_up)
    }

    /// A chart of the lag as a time.
    pub fn lag(&self, title: &'static str) -> Chart {
        let top = |peak| {
            ROUND_TIMES.into_iter().find(|top| *top >= peak).unwrap_or(round_up(peak / 86_400.0) * 86_400.0)
        };
        self.linear(title, display::time, &[("", 0, |slot| slot.lag_seconds)], top)
    }

    fn linear(
        &self,
        title: &'static str,
        unit: Unit,
        figures: &[(&'static str, u8, Figure)],
        top: fn(f64) -> f64,
    ) -> Chart {
        let all =
            Vec::from_iter(figures.iter().map(|(name, ink, figure)| (*name, *ink, self.figure(*figure))));
        let top = top(peak(all.iter().flat_map(|(.., values)| values)));
        self.chart(title, unit, &all, [top, top / 2.0, 0.0], &|value| value / top)
    }

    /// The p99 and the median of a histogram, on a logarithmic axis.
    pub fn latencies(&self, title: &'static str, histogram: fn(&Slot) -> &[f32]) -> Chart {
        let of = |share| self.values(|slot| quantile(histogram(slot), share));
        let all = [("p99", 0, of(0.99)), ("p50", 2, of(0.5))];
        let top = peak(&all[0].2).max(1e-3).log10().ceil();
        let least = all[1].2.iter().flatten().fold(top, |least, value| least.min(value.log10()));
        let decades = ((top - least) / 2.0).ceil().max(1.0) * 2.0;
        let rules = [top, top - decades / 2.0, top - decades].map(|power| 10_f64.powf(power));
        let mut chart =
            self.chart(title, display::latency, &all, rules, &|value| 1.0 - (top - value.log10()) / decades);
        chart.traces.iter_mut().for_each(|trace| trace.area.clear());
        chart
    }

    fn chart(
        &self,
        title: &'static str,
        unit: Unit,
        all: &[(&'static str, u8, Vec<Option<f64>>)],
        rules: [f64; 3],
        height: &dyn Fn(f64) -> f64,
    ) -> Chart {
        let heights = |values: &[Option<f64>]| Vec::from_iter(values.iter().map(|value| value.map(height)));
        let text = |value: &Option<f64>| value.map_or(UNKNOWN.to_owned(), unit);
        let step = WIDTH / self.slots.len().max(1) as f64;
        let partial = self.is_partial.iter().enumerate().filter(|(_, is_partial)| **is_partial);
        let place =
            |time: &i64| (time - self.time.start) as f64 / (self.time.end - self.time.start) as f64 * WIDTH;
        let starts = self.starts.iter().filter(|start| self.time.contains(start));
        Chart {
            title,
            present: text(all[0].2.last().unwrap_or(&None)),
            traces: all
                .iter()
                .map(|(name, ink, values)| Trace { name, ink: *ink, ..trace(&heights(values)) })
                .collect(),
            labels: rules.map(unit),
            values: Vec::from_iter(all[0].2.iter().map(text)).join("|"),
            partial: partial
                .map(|(at, _)| format!("M{:.1} 0h{step:.1}v100h-{step:.1}z", at as f64 * step))
                .collect(),
            ticks: starts.map(|start| format!("M{:.0} 0V100", place(start))).collect(),
            time: self.time.clone(),
            range: display::time((self.time.end - self.time.start) as f64 / 1000.0),
            link: String::new(),
        }
    }
}

impl Chart {
    /// Shows the newest value, which the last slot of a long range does not have yet.
    pub fn now(self, value: Option<f64>, unit: Unit) -> Chart {
        Chart { present: value.map_or(UNKNOWN.to_owned(), unit), ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_ends_at_a_gap_and_its_axis_at_a_round_number() {
        let slot = |bytes_in| Some(Slot { bytes_in, ..Slot::default() });
        let history =
            History { slots: vec![slot(0.0), slot(3500.0), None, slot(2000.0)], ..History::default() };
        let chart = history.amounts("", display::bytes, &[("", 0, |slot| slot.bytes_in)]);
        assert_eq!(chart.traces[0].line, "M0 100.0 200 12.5 h0M600 50.0 h0");
        assert_eq!(
            (chart.labels.join(" "), &*chart.values),
            ("4 kB 2 kB 0 B".to_owned(), "0 B|3.5 kB|–|2 kB")
        );
    }
}
