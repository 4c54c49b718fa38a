//! The commit task: writes the frames of the journal to stable storage.
//!
//! A commit contains everything that was appended before it begins. This is group commit without a timer. The
//! next commit may begin while the first one is in progress, but they become durable, and are reported, in
//! their order. After a failed commit there are no others.

use std::rc::Rc;

use ringlog_reactor::fs::Sync;
use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::{Notified, spawn, timeout, turn_began};

use crate::journal::files::FrameLocation;
use crate::journal::frames::{PartitionEnd, SealedFrame};
use crate::limits::DEFERRED_COMMIT_DELAY;
use crate::partition::Partition;
use crate::stats::{add, count};
use crate::store::inner::Inner;

/// Runs until the store has failed or is closed.
pub(crate) async fn run(inner: Rc<Inner>) {
    while !inner.closed.get() && inner.health.failure().is_none() {
        let wake = inner.committer.wake.notified();
        let next = inner.committer.journal.borrow_mut().next_frame();
        let Some(frame) = next else {
            pause(&inner, wake).await;
            continue;
        };
        let location = allocate(&inner, &frame);
        spawn(commit(Rc::clone(&inner), frame, location)).detach();
    }
}

/// Waits for a frame to write. Deferred entries wait a short time, so that more of them share a commit.
async fn pause(inner: &Inner, wake: Notified) {
    if !inner.committer.journal.borrow().is_deferred() {
        return wake.await;
    }
    if inner.closing.get() || timeout(DEFERRED_COMMIT_DELAY, wake).await.is_err() {
        inner.committer.journal.borrow_mut().request_commit();
    }
}

async fn commit(inner: Rc<Inner>, frame: SealedFrame, location: FrameLocation) {
    let sync = if mutant("ack-before-sync") { Sync::None } else { Sync::Data };
    let began = turn_began();
    let written = location.file.write_at(frame.pieces, location.position, sync).await;
    if inner.health.failure().is_some() {
        return;
    }
    if let Err(error) = written
        && !mutant("failed-write-acked")
    {
        return inner.health.fail(format!("writing the journal: {error}"));
    }
    count(&inner.shared.counters.commits);
    inner.shared.counters.commit_latencies.borrow_mut().record(turn_began() - began);
    inner.shared.pace.committed(turn_began() - began);
    if frame.overlaps {
        count(&inner.shared.counters.overlapped_commits);
    }
    add(&inner.shared.counters.committed_bytes, frame.bytes as u64);
    inner.committer.journal.borrow_mut().written(frame.sequence);
    report_durable(&inner);
}

/// Reports what has become durable, in the order of the frames.
fn report_durable(inner: &Inner) {
    let mut advanced = false;
    while let Some(partitions) = { inner.committer.journal.borrow_mut().advance_durable() } {
        for PartitionEnd { partition, end } in partitions {
            partition.committed(end);
            inner.committer.note_advanced(&partition);
            flush_eagerly(inner, &partition);
        }
        advanced = true;
    }
    if advanced {
        inner.committer.committed.notify_all();
        inner.committer.room.notify_all();
        inner.committer.wake.notify_all();
    }
}

/// Allocates space for the frame in a journal file.
fn allocate(inner: &Inner, frame: &SealedFrame) -> FrameLocation {
    let location = inner.committer.files.allocate(frame.bytes, frame.sequence);
    if location.switched {
        inner.flusher.request_checkpoint();
    }
    if location.recycled {
        reached("journal file recycled");
        count(&inner.shared.counters.recycles);
    }
    location
}

/// Queues a partition for the flush task if it has many unflushed bytes.
fn flush_eagerly(inner: &Inner, partition: &Rc<Partition>) {
    if partition.is_to_flush() && !partition.is_written_directly() {
        inner.flusher.flush_soon(partition);
    }
}
