//! A measurement: compares Ringlog with a reference, several times.

use serde::Serialize;
use serde::ser::{SerializeMap, Serializer};

use crate::failure::Failure;

/// The result of one run of one side: named values.
#[derive(Clone, Debug)]
pub struct Sample {
    values: Vec<(&'static str, f64)>,
    void: Option<String>,
}

impl Sample {
    /// A sample with named values. The names include the units.
    pub fn of(values: impl IntoIterator<Item = (&'static str, f64)>) -> Sample {
        Sample { values: Vec::from_iter(values), void: None }
    }

    /// Marks the sample as not valid, with the reason.
    pub fn void(mut self, why: Option<String>) -> Sample {
        self.void = why;
        self
    }

    /// Why the sample is not valid.
    pub fn why_void(&self) -> Option<&str> {
        self.void.as_deref()
    }

    /// A value by its name; NaN if there is none.
    pub fn get(&self, name: &str) -> f64 {
        self.values.iter().find(|(known, _)| *known == name).map_or(f64::NAN, |(_, value)| *value)
    }

    pub fn values(&self) -> &[(&'static str, f64)] {
        &self.values
    }
}

impl Serialize for Sample {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        for (name, value) in &self.values {
            map.serialize_entry(name, value)?;
        }
        if let Some(why) = &self.void {
            map.serialize_entry("void", why)?;
        }
        map.end()
    }
}

#[derive(Clone, Copy, Debug)]
pub enum Limit {
    /// The ratio must not be larger.
    AtMost(f64),
    /// The ratio must not be smaller.
    AtLeast(f64),
    /// The ratio is only printed, and not judged.
    None,
}

impl Limit {
    /// Whether `measured` is within the limit. `None` if there is no limit.
    pub fn is_met(self, measured: f64) -> Option<bool> {
        match self {
            Limit::AtMost(limit) => Some(measured <= limit),
            Limit::AtLeast(limit) => Some(measured >= limit),
            Limit::None => None,
        }
    }
}

/// A row of the table: the ratio of a subject's sample to the reference's sample of the same pair.
#[derive(Clone, Copy)]
pub struct Row {
    pub goal: u32,
    /// The two values of the ratio.
    pub what: &'static str,
    pub limit: Limit,
    /// Calculates the ratio. The first argument is the reference.
    pub ratio: fn(&Sample, &Sample) -> f64,
}

/// A measurement that is repeated, with reference and subject in turn.
pub trait Case {
    /// The rows that this case adds to the table.
    fn rows(&self) -> Vec<Row>;

    /// Measures the reference (A).
    fn reference(&mut self) -> Result<Sample, Failure>;

    /// Measures Ringlog (B).
    fn subject(&mut self) -> Result<Sample, Failure>;

    /// Whether a pair must be dropped if the disk's speed changes between its two samples.
    fn needs_steady_disk(&self) -> bool;
}
