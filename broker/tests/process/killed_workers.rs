//! A queue whose workers are killed at random. Each worker is a process, and notes its jobs in one shared
//! file.

use std::collections::HashMap;
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::process::Command;
use std::time::Duration;
use std::{env, thread};

use futures_util::FutureExt;
use futures_util::future::join_all;
use ringlog_client::{Client, block_on};

use super::helpers::{Broker, Running, folder};

const WORKERS: usize = 32;

/// The broker and the file of a worker.
const BROKER: &str = "RINGLOG_TEST_WORKER_BROKER";
const NOTES: &str = "RINGLOG_TEST_WORKER_NOTES";

/// What a note says about a job: the worker has got it, or knows that it is done.
const GOT: u8 = 0;
const DONE: u8 = 1;

/// In the process of a worker, this works until it is killed.
#[test]
fn works_for_the_broker_of_its_environment() -> Result<(), Box<dyn std::error::Error>> {
    let (Ok(broker), Ok(notes)) = (env::var(BROKER), env::var(NOTES)) else { return Ok(()) };
    let mut notes = OpenOptions::new().append(true).open(notes)?;
    // A kill can cut a write only at the end of a page, which is the end of a note.
    let mut note = |kind: u8, offsets: &[i64]| {
        notes.write_all(&Vec::from_iter(
            offsets.iter().flat_map(|offset| (offset << 1 | i64::from(kind)).to_le_bytes()),
        ))
    };
    block_on(async {
        let mut queue =
            Client::connect([broker]).await?.queue("orders", "mails").prefetch(20).build().await?;
        loop {
            let mut jobs = vec![queue.next().await?];
            jobs.extend(std::iter::from_fn(|| queue.next().now_or_never()?.ok()));
            let offsets = Vec::from_iter(jobs.iter().map(|job| (job.offset << 2) + i64::from(job.partition)));
            note(GOT, &offsets)?;
            let results = join_all(jobs.into_iter().map(|job| job.ack())).await;
            note(
                DONE,
                &Vec::from_iter(
                    offsets
                        .into_iter()
                        .zip(results)
                        .filter_map(|(offset, acked)| acked.ok().and(Some(offset))),
                ),
            )?;
        }
    })
}

/// `RINGLOG_TEST_JOBS` sets the number of jobs.
#[test]
fn each_job_is_done_and_none_is_delivered_after_its_acknowledgement() {
    let jobs: usize = env::var("RINGLOG_TEST_JOBS")
        .map_or(ringlog_depth::pick(3_000, 30_000), |jobs| jobs.parse().expect("a number"));
    let (data, notes) = (folder(), tempfile::NamedTempFile::new().unwrap());
    let broker = Broker::start(data.path());
    broker.create_topic("orders", 4);
    broker.run_with_input(&["produce", "orders"], "a job\n".repeat(jobs));
    broker.run(&["group", "alter", "mails", "--set", "share.delivery.count.limit=-1"]);
    let start = || {
        let mut command = Command::new(env::current_exe().unwrap());
        command.args(["killed_workers::works_for_the_broker_of_its_environment", "--exact"]);
        Running::spawn(command.env(BROKER, broker.address.to_string()).env(NOTES, notes.path()))
    };
    let admin = block_on(Client::connect([broker.address.to_string()])).unwrap().admin();
    let is_done = || {
        block_on(admin.queue("mails")).is_ok_and(|all| all.len() == 4 && all.iter().all(|one| one.lag == 0))
    };
    let (mut workers, mut kills) = (Vec::from_iter((0..WORKERS).map(|_| start())), 0);
    while !is_done() {
        thread::sleep(Duration::from_millis(10));
        workers[kills * 13 % WORKERS] = start();
        kills += 1;
        assert!(kills < 20_000 + jobs, "the queue makes no progress");
    }
    drop(workers);

    let (mut last, mut deliveries) = (HashMap::new(), 0);
    for note in fs::read(notes.path()).unwrap().as_chunks().0.iter().map(|note| i64::from_le_bytes(*note)) {
        let (job, kind) = (note >> 1, note as u8 & 1);
        assert_ne!(last.insert(job, kind), Some(DONE), "job {job} has come again after its acknowledgement");
        deliveries += usize::from(kind == GOT);
    }
    assert_eq!(last.len(), jobs, "a job is done that no worker has got");
    println!("{jobs} jobs, {deliveries} deliveries, {kills} kills");
}
