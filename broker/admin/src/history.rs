//! The figures of the last day, for the charts of the console.
//!
//! Invariants:
//! - The history has at most [`MAX_HISTORY_BYTES`], whatever the numbers and the names of topics and groups.
//! - A time without a sample is a gap, and never a zero.
//!
//! Tested by `a_day_with_new_names_in_each_sample_stays_within_the_limit` and
//! `what_was_not_measured_is_a_gap`.

use std::array::from_fn;
use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;

use ringlog_broker_base::limits::{HISTORY_NAMES, HISTORY_TIERS, MAX_HISTORY_BYTES};
use ringlog_broker_http::figures::{BUCKETS, Line, Slot, Subject, Window};
use ringlog_reactor::cold::{ColdCollect, ColdSort};

/// Rates of records in, bytes in and bytes out.
pub type TopicRow = [f32; 3];
/// The lag in records and in seconds, and the jobs that are out and delayed. NaN means unknown.
pub type GroupRow = [f32; 4];
/// A [`TopicRow`], the busiest core, and the histograms of acknowledgements and of fsyncs.
type NodeRow = [f32; 4 + 2 * BUCKETS];

/// The busiest topics or groups, by the hash of their name, sorted by that hash.
type Rows<const N: usize> = Box<[(u64, [f32; N])]>;

/// The figures of one time interval. Rates are means over the interval, and lags are peaks.
#[derive(Clone)]
struct Point {
    /// The interval, in milliseconds on the recorder's clock.
    time: Range<u64>,
    node: NodeRow,
    lag_seconds: f32,
    topics: Rows<3>,
    groups: Rows<4>,
}

const _: () = {
    let point =
        size_of::<Point>() + HISTORY_NAMES * (size_of::<(u64, TopicRow)>() + size_of::<(u64, GroupRow)>());
    assert!((HISTORY_TIERS[0].1 + HISTORY_TIERS[1].1 + HISTORY_TIERS[2].1) * point <= MAX_HISTORY_BYTES);
};

/// The recent points, in tiers. Each tier reaches the present, with longer points than the tier before it.
#[derive(Default)]
pub struct History {
    names: RandomState,
    tiers: [VecDeque<Point>; HISTORY_TIERS.len()],
}

/// Keeps the rows with the largest figures.
fn busiest<const N: usize>(rows: impl Iterator<Item = (u64, [f32; N])>) -> Rows<N> {
    let mut rows = Vec::from_iter(rows.filter(|(_, row)| *row != [0.0; N]));
    rows.sort_cold_by(|(_, one), (_, other)| other.iter().sum::<f32>().total_cmp(&one.iter().sum()));
    rows.truncate(HISTORY_NAMES);
    rows.sort_cold_by_key(|(name, _)| *name);
    rows.into()
}

fn combined<const N: usize>(old: &Rows<N>, new: &Rows<N>, combine: impl Fn(f32, f32) -> f32) -> Rows<N> {
    let mut pairs: BTreeMap<_, _> = old.iter().map(|(name, row)| (*name, (*row, [0.0; N]))).collect_cold();
    for (name, row) in new {
        pairs.entry(*name).or_insert(([0.0; N], [0.0; N])).1 = *row;
    }
    busiest(pairs.into_iter().map(|(name, (old, new))| (name, from_fn(|at| combine(old[at], new[at])))))
}

/// The row of a name. A name without a row was idle; but if all rows are in use, its figures are unknown.
fn row_of<const N: usize>(rows: &Rows<N>, name: u64) -> Option<[f32; N]> {
    match rows.binary_search_by_key(&name, |(own, _)| *own) {
        Ok(at) => Some(rows[at].1).filter(|row| !row[0].is_nan()),
        Err(_) => (rows.len() < HISTORY_NAMES).then_some([0.0; N]),
    }
}

impl Point {
    fn length(&self) -> u64 {
        self.time.end - self.time.start
    }

    fn extend(&mut self, next: &Point) {
        let share = next.length() as f32 / (self.length() + next.length()) as f32;
        let mean = |old: f32, new: f32| old + (new - old) * share;
        self.node = from_fn(|at| mean(self.node[at], next.node[at]));
        self.lag_seconds = self.lag_seconds.max(next.lag_seconds);
        self.topics = combined(&self.topics, &next.topics, mean);
        self.groups = combined(&self.groups, &next.groups, f32::max);
        self.time.end = next.time.end;
    }
}

/// The mean and the peak of the rows that overlap an interval.
fn over<const N: usize>(
    points: &VecDeque<Point>,
    time: &Range<u64>,
    row: impl Fn(&Point) -> Option<[f32; N]>,
) -> Option<([f32; N], [f32; N])> {
    let first = points.partition_point(|point| point.time.end <= time.start);
    let (mut sum, mut peak, mut covered) = ([0.0; N], [0.0_f32; N], 0.0);
    for point in points.range(first..).take_while(|point| point.time.start < time.end) {
        let Some(row) = row(point) else { continue };
        let overlap = (point.time.end.min(time.end) - point.time.start.max(time.start)) as f32;
        (sum, peak) = (from_fn(|at| sum[at] + row[at] * overlap), from_fn(|at| peak[at].max(row[at])));
        covered += overlap;
    }
    (covered > 0.0).then(|| (sum.map(|sum| sum / covered), peak))
}

impl History {
    /// Adds the measurements of an interval, which must come after all earlier intervals.
    pub fn add<'a>(
        &mut self,
        time: Range<u64>,
        node: &Slot,
        topics: impl Iterator<Item = (&'a str, TopicRow)>,
        groups: impl Iterator<Item = (&'a str, GroupRow)>,
    ) {
        let figures = [node.records_in, node.bytes_in, node.bytes_out, node.busy];
        let mut figures = figures.iter().chain(&node.acks).chain(&node.syncs).copied();
        let point = Point {
            time,
            node: from_fn(|_| figures.next().unwrap_or(0.0)),
            lag_seconds: node.lag_seconds,
            topics: busiest(topics.map(|(name, row)| (self.names.hash_one(name), row))),
            groups: busiest(groups.map(|(name, row)| (self.names.hash_one(name), row))),
        };
        for (points, (step, most)) in self.tiers.iter_mut().zip(HISTORY_TIERS) {
            let is_short = |last: &&mut Point| u128::from(last.length()) < step.as_millis();
            match points.back_mut().filter(is_short).filter(|last| last.time.end == point.time.start) {
                Some(last) => last.extend(&point),
                None => {
                    points.drain(..(points.len() + 1).saturating_sub(most));
                    points.push_back(point.clone());
                }
            }
        }
    }

    /// The figures of a subject, from the finest tier that covers the length of the window.
    pub fn line(&self, subject: &Subject, window: Window, now_ms: u64) -> Line {
        let (step, slots) = (u64::from(window.step_ms), u64::from(window.slots));
        let reaches = |(length, most): &(std::time::Duration, usize)| {
            length.as_millis() * *most as u128 >= u128::from(step * slots)
        };
        let points = &self.tiers[HISTORY_TIERS.iter().position(reaches).unwrap_or(HISTORY_TIERS.len() - 1)];
        let edge = |before: u64| now_ms.saturating_sub(u64::from(window.ago_ms) + before * step);
        (0..slots).rev().map(|before| self.slot(points, subject, &(edge(before + 1)..edge(before)))).collect()
    }

    fn slot(&self, points: &VecDeque<Point>, subject: &Subject, time: &Range<u64>) -> Option<Slot> {
        Some(match subject {
            Subject::Node => {
                let ([records_in, bytes_in, bytes_out, busy, histograms @ ..], _) =
                    over(points, time, |point| Some(point.node))?;
                let (_, [lag_seconds]) = over(points, time, |point| Some([point.lag_seconds]))?;
                let (acks, syncs) = (histograms[..BUCKETS].to_vec(), histograms[BUCKETS..].to_vec());
                Slot { records_in, bytes_in, bytes_out, busy, lag_seconds, acks, syncs, ..Slot::default() }
            }
            Subject::Topic(name) => {
                let name = self.names.hash_one(name.as_str());
                let ([records_in, bytes_in, bytes_out], _) =
                    over(points, time, |at| row_of(&at.topics, name))?;
                Slot { records_in, bytes_in, bytes_out, ..Slot::default() }
            }
            Subject::Group(name) => {
                let name = self.names.hash_one(name.as_str());
                let (_, [lag_records, lag_seconds, out, delayed]) =
                    over(points, time, |at| row_of(&at.groups, name))?;
                Slot { lag_records, lag_seconds, out, delayed, ..Slot::default() }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use std::iter::once;

    use super::*;

    fn add(history: &mut History, seconds: Range<u64>, rate: f32) {
        let (time, node) = (seconds.start * 1000..seconds.end * 1000, Slot::default());
        history.add(time, &node, once(("t", [rate, 0.0, 0.0])), once(("g", [rate, 0.0, 0.0, 0.0])));
    }

    fn line(history: &History, subject: &Subject, (step, slots): (u32, u16), now: u64) -> Vec<Option<f32>> {
        let line = history.line(subject, Window { step_ms: step * 1000, slots, ago_ms: 0 }, now * 1000);
        line.into_iter().map(|slot| slot.map(|slot| slot.records_in + slot.lag_records)).collect()
    }

    #[test]
    fn what_was_not_measured_is_a_gap() {
        let (mut history, topic) = (History::default(), Subject::Topic("t".to_owned()));
        add(&mut history, 0..10, 8.0);
        add(&mut history, 20..30, 0.0);
        assert_eq!(line(&history, &topic, (10, 5), 40), [None, Some(8.0), None, Some(0.0), None]);
    }

    #[test]
    fn a_long_slot_has_the_mean_of_a_rate_and_the_peak_of_a_lag() {
        let mut history = History::default();
        add(&mut history, 0..10, 8.0);
        add(&mut history, 10..40, 4.0);
        assert_eq!(line(&history, &Subject::Topic("t".to_owned()), (3600, 24), 40)[23], Some(5.0));
        assert_eq!(line(&history, &Subject::Group("g".to_owned()), (3600, 24), 40)[23], Some(8.0));
    }

    #[test]
    fn a_day_with_new_names_in_each_sample_stays_within_the_limit() {
        let mut history = History::default();
        for number in 0..400 {
            let names = Vec::from_iter((0..=HISTORY_NAMES).map(|name| format!("{number} {name}")));
            let rows = || (1..).zip(&names).map(|(rate, name): (u16, _)| (&**name, f32::from(rate)));
            let (topics, groups) =
                (rows().map(|(name, rate)| (name, [rate; 3])), rows().map(|(name, lag)| (name, [lag; 4])));
            history.add(number * 300_000..(number + 1) * 300_000, &Slot::default(), topics, groups);
        }
        let bytes =
            |point: &Point| size_of::<Point>() + size_of_val(&*point.topics) + size_of_val(&*point.groups);
        assert!(history.tiers.iter().flatten().map(bytes).sum::<usize>() <= MAX_HISTORY_BYTES);
        let last = |name: &str| line(&history, &Subject::Topic(name.to_owned()), (300, 1), 400 * 300)[0];
        assert_eq!((last("399 0"), last("399 1")), (None, Some(2.0)));
    }
}
