//! The cases for all brokers: the number of producers, of records in flight, and the size of batches.

use std::time::Duration;

use ringlog_loadgen::engine::{Plan, ReadFrom};
use ringlog_loadgen::workload::{Arrivals, KeySource, Load, PayloadSource, Sizes};
use ringlog_reactor::{WaitPolicy, random_u64};

use crate::failure::Failure;

pub const RECORD_BYTES: usize = 1024;
/// Records in flight in the case with large batches.
const LARGE_IN_FLIGHT: u32 = 5_000;
const OPEN_LOOP_PRODUCERS: u32 = 8;
const WARM_UP: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(30);
/// How long due records of the open loop may still be sent after the end.
const DRAIN: Duration = Duration::from_secs(1);

/// A case. Records have 1 KiB. Each producer has its own partition and, unless the case says otherwise, its
/// own connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Case {
    /// One producer, one record at a time
    One,
    /// 8 producers, each one record at a time
    Eight,
    /// 32 producers, each one record at a time
    ThirtyTwo,
    /// 32 producers that share one client, like the threads of a service
    Shared,
    /// One producer with 5,000 records in flight
    Large,
    /// 8 producers in an open loop, at a rate that all brokers can handle
    Rate,
    /// 8 producers in an open loop, and a subscriber; the latency ends when it has the record
    Subscriber,
    /// 8 producers in an open loop, at each rate of --loads
    Loads,
}

impl Case {
    /// All cases, in the order of the table. `Rate` and `Subscriber` get their rate from `Eight`.
    pub const ALL: [Case; 8] = [
        Case::One,
        Case::Eight,
        Case::ThirtyTwo,
        Case::Shared,
        Case::Large,
        Case::Rate,
        Case::Subscriber,
        Case::Loads,
    ];

    /// The case's name in the table.
    pub fn title(self) -> &'static str {
        match self {
            Case::One => "1 producer, one at a time",
            Case::Eight => "8 producers, one at a time each",
            Case::ThirtyTwo => "32 producers, one at a time each",
            Case::Shared => "32 producers through one client",
            Case::Large => "1 producer, 5,000 in flight",
            Case::Rate => "8 producers, open loop",
            Case::Subscriber => "publish to subscriber",
            Case::Loads => "8 producers, rising load",
        }
    }

    /// The number of producers, which is also the number of partitions.
    pub fn producers(self) -> u32 {
        match self {
            Case::One | Case::Large => 1,
            Case::Eight => 8,
            Case::ThirtyTwo | Case::Shared => 32,
            Case::Rate | Case::Subscriber | Case::Loads => OPEN_LOOP_PRODUCERS,
        }
    }

    fn connections(self) -> u32 {
        if self == Case::Shared { 1 } else { self.producers() }
    }

    fn load(self, rate: Option<f64>) -> Result<Load, Failure> {
        Ok(match self {
            Case::One | Case::Eight | Case::ThirtyTwo | Case::Shared => Load::Depth(1),
            Case::Large => Load::Depth(LARGE_IN_FLIGHT),
            Case::Rate | Case::Subscriber | Case::Loads => Load::Rate {
                per_second: rate
                    .ok_or("the open loop needs a rate: give --rate, or measure case `eight` before it")?,
                arrivals: Arrivals::Constant,
            },
        })
    }

    /// The plan for the load generator, with a new topic.
    pub fn plan(self, seconds: u64, rate: Option<f64>) -> Result<Plan, Failure> {
        let producers = self.producers();
        let run = random_u64();
        Ok(Plan {
            run,
            topics: vec![format!("peers-{run:016x}")],
            partitions: producers,
            producers,
            consumers: u32::from(self == Case::Subscriber),
            connections: self.connections(),
            threads: 1,
            load: self.load(rate)?,
            sizes: Sizes::Fixed(RECORD_BYTES),
            payload: PayloadSource::Random,
            keys: KeySource::None,
            seed: 1,
            warm_up: WARM_UP,
            duration: Some(Duration::from_secs(seconds)),
            records: None,
            read_from: ReadFrom::End,
            after_catching_up: None,
            give_up: TIMEOUT,
            timeout: TIMEOUT,
            drain: DRAIN,
            keep_going: false,
            max_outstanding: 1 << 20,
            wait: WaitPolicy::Block,
            spin: Duration::ZERO,
            delete_topics: true,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_producer_has_a_partition_and_a_connection_but_those_that_share_one() {
        for case in Case::ALL {
            let plan = case.plan(1, Some(100.0)).expect("a rate is given");
            let connections = if case == Case::Shared { 1 } else { plan.producers };
            assert_eq!((plan.partitions, plan.connections), (plan.producers, connections));
        }
    }

    #[test]
    fn an_open_loop_without_a_rate_is_refused() {
        assert!(Case::Rate.plan(1, None).is_err());
        assert!(Case::One.plan(1, None).is_ok());
    }
}
