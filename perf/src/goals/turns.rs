//! Measures two producers that take turns of a few milliseconds.
//!
//! The speed of a shared machine changes from one second to the next, by more than two protocols differ. Both
//! sides of a short turn see the machine at the same speed.

use std::time::{Duration, Instant};

use ringlog_loadgen::statistics::median;

use super::case::Sample;
use crate::cpus::{exact_seconds_of_process, on_client_cpu, seconds_of_this_thread};
use crate::failure::Failure;
use crate::process::Server;
use crate::wire::{Done, Until};

pub const CPU: &str = "CPU µs per record";
pub const P50: &str = "p50, µs";
/// The batches of one turn.
const TURN: usize = 2_000;

/// The samples of the last run that were not yet asked for.
#[derive(Default)]
pub struct Turns {
    left: [Option<Sample>; 2],
}

impl Turns {
    /// A sample of side 0 or 1. One run gives both samples of a pair, each with `time` of its own.
    pub fn sample(
        &mut self,
        side: usize,
        broker: &Server,
        time: Duration,
        mut send: impl FnMut(usize, Until) -> Result<Done, Failure> + Send,
    ) -> Result<Sample, Failure> {
        if self.left[side].is_none() {
            let pid = broker.pid();
            let cpu_seconds = || Ok::<_, Failure>(exact_seconds_of_process(pid)? + seconds_of_this_thread());
            let turns = on_client_cpu(|| async {
                let (begun, mut turns) = (Instant::now(), [Vec::new(), Vec::new()]);
                while begun.elapsed() < 2 * time || turns[0].is_empty() {
                    for side in [0, 1, 1, 0] {
                        let before = cpu_seconds()?;
                        let mut done = send(side, Until::Count(TURN))?;
                        let cpu = (cpu_seconds()? - before) * 1e6 / TURN as f64;
                        turns[side].push([cpu, done.latencies.percentile_us(50.0), done.per_second]);
                    }
                }
                Ok(turns)
            })?;
            self.left = turns.map(|turns| Some(medians(&turns)));
        }
        Ok(self.left[side].take().expect("it was measured"))
    }
}

fn medians(turns: &[[f64; 3]]) -> Sample {
    let of = |index| median(&Vec::from_iter(turns.iter().map(|turn: &[f64; 3]| turn[index])));
    Sample::of([(CPU, of(0)), (P50, of(1)), ("acks/s", of(2))])
}
