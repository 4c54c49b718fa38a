//! Which CPUs get a shard, and how a shard waits.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use ringlog_reactor::WaitPolicy;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::units::parse_duration;

use super::error::ConfigError;
use crate::limits::MAX_SHARDS;

/// Which CPUs get a shard: all that the process may use, the first N, or a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cores {
    /// Every CPU this process is allowed to run on.
    All,
    /// This many shards, on the first CPUs. If there are more shards than CPUs, they are not pinned.
    Count(usize),
    /// One shard on each of these CPUs.
    List(Vec<usize>),
}

impl Cores {
    /// The CPU of each shard, in shard order; `None` leaves a shard unpinned.
    ///
    /// # Errors
    /// When a listed CPU is not one of `allowed`.
    pub fn assign(&self, allowed: &[usize]) -> Result<Vec<Option<usize>>, ConfigError> {
        match self {
            Cores::All => Ok(allowed.iter().take(MAX_SHARDS).map(|&cpu| Some(cpu)).collect()),
            Cores::Count(count) if *count > allowed.len() => Ok(vec![None; *count]),
            Cores::Count(count) => Ok(allowed[..*count].iter().map(|&cpu| Some(cpu)).collect()),
            Cores::List(list) => match list.iter().find(|cpu| !allowed.contains(cpu)) {
                Some(&cpu) => Err(ConfigError::CpuNotAllowed { cpu, allowed: allowed.to_vec() }),
                None => Ok(list.iter().map(|&cpu| Some(cpu)).collect()),
            },
        }
    }

    /// Like [`assign`](Cores::assign), for a process that may use only `quota` CPUs at a time, and has memory
    /// for `most` shards. Such a container shares its CPUs with others, so its shards are not pinned, unless
    /// CPUs are listed.
    ///
    /// # Errors
    /// The errors of [`assign`](Cores::assign).
    pub fn assign_within(
        &self,
        allowed: &[usize],
        quota: usize,
        most: usize,
    ) -> Result<Vec<Option<usize>>, ConfigError> {
        let fitting = quota.min(most).clamp(1, MAX_SHARDS);
        match self {
            Cores::All if fitting < allowed.len() => Ok(vec![None; fitting]),
            Cores::Count(count) if quota < allowed.len() => Ok(vec![None; *count]),
            cores => cores.assign(allowed),
        }
    }
}

impl fmt::Display for Cores {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cores::All => f.write_str("all"),
            Cores::Count(count) => write!(f, "{count}"),
            Cores::List(list) => {
                let names: Vec<String> = list.iter().map(usize::to_string).collect();
                write!(f, "{}", names.join(","))
            }
        }
    }
}

impl FromStr for Cores {
    type Err = ConfigError;

    /// `all`, a count (`2`), or a list, which has a comma or a dash (`0,2`, `0-3`, `0-1,4`).
    fn from_str(text: &str) -> Result<Self, ConfigError> {
        let bad = || ConfigError::Cores(text.to_string());
        let text = &*text.replace(' ', "").to_lowercase();
        if text == "all" {
            return Ok(Cores::All);
        }
        if !text.contains([',', '-']) {
            let count = text.parse().map_err(|_| bad())?;
            return if (1..=MAX_SHARDS).contains(&count) { Ok(Cores::Count(count)) } else { Err(bad()) };
        }
        let mut list = Vec::new();
        for part in text.split(',').filter(|part| !part.is_empty()) {
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            let first: usize = first.parse().map_err(|_| bad())?;
            let last: usize = last.parse().map_err(|_| bad())?;
            if first > last || last - first >= MAX_SHARDS {
                return Err(bad());
            }
            list.extend(first..=last);
        }
        let distinct: BTreeSet<_> = list.iter().collect_cold();
        if list.is_empty() || distinct.len() != list.len() || list.len() > MAX_SHARDS {
            return Err(bad());
        }
        Ok(Cores::List(list))
    }
}

/// Reads a wait policy: `block`, `spin:50us`, or `busy`.
///
/// # Errors
/// [`ConfigError::Wait`] for anything else.
pub fn parse_wait(text: &str) -> Result<WaitPolicy, ConfigError> {
    let bad = || ConfigError::Wait(text.to_string());
    match text.trim().to_lowercase().split_once(':') {
        None if text.trim().eq_ignore_ascii_case("block") => Ok(WaitPolicy::Block),
        None if text.trim().eq_ignore_ascii_case("busy") => Ok(WaitPolicy::Busy),
        Some(("spin", duration)) => parse_duration(duration).map(WaitPolicy::Spin).map_err(|_| bad()),
        _ => Err(bad()),
    }
}
