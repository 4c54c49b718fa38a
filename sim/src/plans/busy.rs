//! Busy plans. Their producers never pause, and send enough records to roll every file and to use each
//! journal file several times. The broker ends while they work.
//!
//! A broker that ends while it is idle loses little, even if it has bugs. So a life ends here after a number
//! of acknowledgements, and not after a time: directly after clients got an acknowledgement.

use std::time::Duration;

use ringlog_client::Ack;

use crate::plan::Plan;
use crate::random::Rng;

/// The most bytes that a producer sends in a life.
const BYTES: u64 = 3 << 20;

/// Enough virtual time for clients to connect and to do all their work.
const ENOUGH: Duration = Duration::from_secs(1);

/// Makes a plan busy.
pub fn make(plan: &mut Plan, rng: &mut Rng) {
    for life in plan.lives_mut() {
        if rng.within(0..4) > 0 {
            life.acks = Some(rng.any_magnitude(3..1_000));
            life.end_polls = rng.any_magnitude(1..300);
            life.length = life.length.max(ENOUGH);
        }
    }
    let more = rng.within(1..5) as usize;
    let copies: Vec<_> = plan.producers.iter().cycle().take(more).cloned().collect();
    plan.producers.extend(copies);
    for producer in &mut plan.producers {
        producer.ack = *rng.pick(&[producer.ack, Ack::Disk]);
        producer.least_bytes = 0;
        producer.value_bytes = producer.value_bytes.min(rng.any_magnitude(100..30_000));
        producer.records = rng.any_magnitude(50..1_500).min(BYTES / producer.value_bytes);
        producer.pause = Duration::ZERO;
        producer.batch_bytes = *rng.pick(&[200, 2 << 10, 16 << 10]);
        producer.linger = Duration::ZERO;
        producer.in_flight = *rng.pick(&[2, 5]);
        producer.buffer_bytes = *rng.pick(&[4 << 10, 64 << 10]);
    }
}
