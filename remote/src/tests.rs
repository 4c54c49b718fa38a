//! Tests with the simulated store, and one suite for all kinds of stores.

mod collecting;
mod formats;
mod lineages;
mod reading;
mod stores;

use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use ringlog_protocol::batch::{BatchBuilder, patch};
use ringlog_reactor_sim::Simulation;
use ringlog_storage::{Branch, PartitionId, RemotePart};

use crate::address::Address;
use crate::names::Folder;
use crate::objects::Objects;
use crate::pack::Packer;
use crate::segments::upload;
use crate::simulated::SimulatedBucket;

const HOME: u64 = 0xabc;
const LOG: PartitionId = PartitionId { topic: 7, partition: 3 };

/// Runs a test in a simulation, and returns the marks that were reached.
fn run(
    mutant: Option<&'static str>,
    test: impl AsyncFnOnce(SimulatedBucket, Rc<Objects>),
) -> Vec<&'static str> {
    let simulation = Simulation::new(1);
    simulation.set_mutant(mutant);
    simulation.run(async {
        let bucket = SimulatedBucket::create("test");
        test(bucket, Objects::open(&Address::new("sim://test", "", "").unwrap(), "".into())).await;
    });
    simulation.reached().into_keys().collect()
}

/// Checks that the test passes, and that it fails with each of these mutants.
fn run_and_find(mutants: &[&'static str], test: impl AsyncFn(SimulatedBucket, Rc<Objects>)) {
    run(None, &test);
    for mutant in mutants.iter().filter(|_| cfg!(feature = "mutants")) {
        let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| run(Some(mutant), &test)));
        assert!(outcome.is_err(), "{mutant} was not found");
    }
}

/// A batch with one record, whose timestamp is its offset.
fn batch(offset: i64, value_bytes: usize) -> Bytes {
    let mut builder = BatchBuilder::new(1 << 20);
    builder.push(offset, None, Some(&vec![offset as u8; value_bytes]), []).unwrap();
    let mut batch = builder.finish_plain().to_vec();
    patch(&mut batch, offset, 5);
    batch.into()
}

fn branch(log: PartitionId) -> Branch {
    Branch { home: HOME, topic: log.topic, epoch: 0, copied_ms: 0, base: 0 }
}

fn part(log: PartitionId, offsets: Range<i64>) -> RemotePart {
    RemotePart { start: offsets.start, end: offsets.end, ..RemotePart::new(branch(log)) }
}

/// A pack with two batches in each block.
async fn packed(log: PartitionId, offsets: Range<i64>, value_bytes: usize) -> Packer {
    let mut packer = Packer::default();
    for two in Vec::from_iter(offsets).chunks(2) {
        packer.add(log, 0, two.iter().map(|offset| batch(*offset, value_bytes)).collect()).await.unwrap();
    }
    packer
}

/// Uploads a segment, and returns its name.
async fn segment(objects: &Objects, folder: Folder, offsets: Range<i64>, value_bytes: usize) -> String {
    upload(objects, folder, packed(folder.log, offsets, value_bytes).await, Vec::new())
        .await
        .unwrap()
        .0
        .to_string()
}
