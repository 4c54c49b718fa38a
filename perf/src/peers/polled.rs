//! Ringlog's client with `Driver::Polled`: one record at a time, from a thread that never sleeps. It has its
//! own loop, as Aeron's client has, because the executors of the load generator do not call `Client::poll`.

use std::time::{Duration, Instant};

use bytes::Bytes;
use hdrhistogram::Histogram;
use ringlog_client::{Client, Driver, Producer, Record, block_on};
use ringlog_loadgen::engine::Plan;

use super::case::RECORD_BYTES;
use super::measured::Measured;
use super::setup::Setup;
use crate::cpus::seconds_of_process;
use crate::failure::Failure;
use crate::wait::Wait;

/// The broker's wait policy: it never sleeps during a run, and leaves the CPU to the other brokers
/// afterwards.
pub const WAIT: Wait = Wait::Spin(Duration::from_millis(10));
const VALUE: Bytes = Bytes::from_static(&[7; RECORD_BYTES]);

/// Measures for the duration of the plan, after its warm-up.
pub fn measure(setup: &Setup, plan: &Plan) -> Result<Measured, Failure> {
    let (topic, ack) = (&plan.topics[0], setup.ack());
    let duration = plan.duration.ok_or("the plan has no duration")?;
    let client = block_on(Client::builder().driver(Driver::Polled).connect([setup.address.clone()]))?;
    let admin = client.admin();
    block_on(admin.create_topic(topic).partitions(1).config("ack", ack.name()).send())?;
    let producer = block_on(client.producer(topic).ack(ack).build())?;

    send_for(&client, &producer, plan.warm_up)?;
    let cpu_seconds = || seconds_of_process(std::process::id());
    let (cpu_before, begun) = (cpu_seconds()?, Instant::now());
    let latencies = send_for(&client, &producer, duration)?;
    let seconds = begun.elapsed().as_secs_f64();
    let client_cpu = (cpu_seconds()? - cpu_before) / seconds;

    block_on(admin.delete_topic(topic))?;
    let version = block_on(admin.broker_version())?;
    let driven = format!("Ringlog {version}: ack={}, driver=polled, wait={WAIT}", ack.name());
    Measured::new(&latencies, latencies.len() as f64 / seconds, client_cpu, driven)
}

/// Sends one record at a time for `duration`. Returns the latencies in nanoseconds.
fn send_for(client: &Client, producer: &Producer, duration: Duration) -> Result<Histogram<u64>, Failure> {
    let mut latencies = Histogram::new(3)?;
    let end = Instant::now() + duration;
    while Instant::now() < end {
        let begun = Instant::now();
        let delivery = producer.try_send(Record::new(VALUE))?;
        let outcome = loop {
            match delivery.try_result() {
                Some(outcome) => break outcome,
                None => client.poll(Duration::ZERO),
            }
        };
        outcome?;
        latencies.record(begun.elapsed().as_nanos() as u64)?;
    }
    Ok(latencies)
}
