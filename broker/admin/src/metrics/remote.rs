//! The metrics of the object store. A cluster without an object store does not report them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use ringlog_broker_offsite::remote::registry::{Figures, TopicReport};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::wall_clock_ms;
use ringlog_remote::objects::{CALLS, Usage};

use super::sums::whole;
use crate::exposition::Series;
use crate::observer::Snapshot;

fn of_cores(all: &Snapshot) -> impl Iterator<Item = &Figures> {
    whole(all).filter_map(|core| core.remote.as_ref())
}

/// A series for each topic with partitions that this node leads.
pub fn each_topic<V: Display>(all: &Snapshot, to: &mut Series<'_>, value: fn(TopicReport) -> V) {
    let mut sums = BTreeMap::<&str, TopicReport>::new();
    for (topic, one) in
        of_cores(all).flat_map(|core| &core.topics).filter_map(|(id, one)| Some((all.topic(*id)?, one)))
    {
        sums.entry(topic).or_default().add(one);
    }
    sums.into_iter().for_each(|(topic, sum)| to.add(&[&topic], value(sum)));
}

fn sum(all: &Snapshot, value: impl Fn(&Usage) -> u64) -> Option<u64> {
    of_cores(all).map(|core| value(&core.usage)).reduce(|one, other| one + other)
}

pub fn usage(all: &Snapshot, to: &mut Series<'_>, value: fn(&Usage) -> u64) {
    sum(all, value).into_iter().for_each(|sum| to.add(&[], sum));
}

pub fn calls(all: &Snapshot, to: &mut Series<'_>) {
    for (kind, name) in CALLS.into_iter().enumerate() {
        sum(all, |usage| usage.calls[kind]).into_iter().for_each(|sum| to.add(&[&name], sum));
    }
}

/// The number of different problems with the object store on this node.
pub fn problems(all: &Snapshot) -> Option<usize> {
    of_cores(all).next()?;
    Some(of_cores(all).flat_map(|core| &core.problems).collect_cold::<BTreeSet<_>>().len())
}

/// The age of the newest (or newest exact) restore point, and the interval between points, in seconds.
pub fn point_age(all: &Snapshot, is_exact: bool) -> Option<(f64, f64)> {
    let figures = of_cores(all).next()?;
    let age_ms = wall_clock_ms().saturating_sub(figures.points_ms?[usize::from(is_exact)]).max(0);
    Some((age_ms as f64 / 1000.0, figures.point_every_ms as f64 / 1000.0))
}
