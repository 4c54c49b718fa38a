//! Queues with hand-made batches.

use std::task::{Context, Poll};

use ringlog_protocol::batch::{BatchBuilder, BatchHeader};

use super::*;

fn received(bytes: usize) -> Vec<Received> {
    let mut builder = BatchBuilder::new(1 << 20);
    builder.push(0, None, Some(&vec![0; bytes]), []).expect("it fits");
    let bytes = builder.finish_plain();
    vec![Received { header: BatchHeader::parse(&bytes).expect("a whole batch"), bytes }]
}

/// Queues for this many partitions, and the first round of each.
fn queues(partitions: u32) -> (Queues, Vec<Round>) {
    let mut queues = Queues::default();
    let mut add =
        |partition| queues.add(TopicPartition::new("orders", partition), 1, Some(Position::Offset(0))).0;
    let rounds = (0..partitions).map(|partition| Round { queue: add(partition), number: 0 }).collect();
    (queues, rounds)
}

fn take(queues: &mut Queues) -> Poll<Result<Taken, Interruption>> {
    queues.poll_take(None, &mut Context::from_waker(Waker::noop()))
}

/// Pushes two batches and a failure, and checks the order in which they are returned.
fn push_twice_and_fail() {
    let (mut queues, rounds) = queues(2);
    queues.push(rounds[0], received(1), 0);
    queues.push(rounds[0], received(1), 0);
    queues.fail(rounds[0], ConsumeError::Closed);
    for _ in 0..2 {
        assert!(matches!(take(&mut queues), Poll::Ready(Ok(_))));
    }
    assert!(matches!(take(&mut queues), Poll::Ready(Err(Interruption::Error(ConsumeError::Closed)))));
    assert!(take(&mut queues).is_pending(), "the other partition is live");
}

#[test]
fn a_failure_comes_after_everything_that_was_received_before_it() {
    push_twice_and_fail();
}

/// Each partition gets a push. Those without room wait for their turns while the application reads.
fn flood() {
    let (mut queues, rounds) = queues(10_000);
    let (batch, most) = (received(60_000), queues.most_bytes());
    let mut waiting: VecDeque<Round> = rounds.into();
    waiting.retain(|round| queues.push(*round, batch.clone(), 0) == Pushed::NoRoom);
    waiting.iter().for_each(|round| assert!(!queues.has_turn(*round)));
    for _ in 0..10_000 {
        assert!(queues.queued_bytes < most + batch[0].bytes.len());
        assert!(matches!(take(&mut queues), Poll::Ready(Ok(_))), "a partition has its turn");
        while let Some(round) = waiting.pop_front_if(|round| queues.has_turn(*round)) {
            assert_eq!(queues.push(round, batch.clone(), 0), Pushed::Taken);
        }
    }
    assert_eq!((queues.queued_bytes, queues.turns, queues.is_crowded()), (0, 0, false));
}

#[test]
fn ten_thousand_partitions_fit_into_the_prefetch_limit() {
    flood();
}

#[test]
fn nothing_comes_after_a_batch_that_cannot_be_read_although_the_partition_had_failed() {
    let (mut queues, rounds) = queues(1);
    queues.push(rounds[0], [received(1), received(1)].concat(), 0);
    queues.fail(rounds[0], ConsumeError::Closed);
    assert!(matches!(take(&mut queues), Poll::Ready(Ok(_))));
    queues.stop(rounds[0], &ConsumeError::Closed);
    assert!(matches!(take(&mut queues), Poll::Ready(Err(Interruption::Over))));
}

#[test]
fn a_paused_partition_takes_no_memory_and_no_late_push() {
    let (mut queues, rounds) = queues(1);
    queues.push(rounds[0], received(100), 0);
    queues.set_paused(rounds[0].queue, true);
    queues.push(rounds[0], received(100), 0);
    assert!(take(&mut queues).is_pending() && queues.queued_bytes == 0);
    assert!(matches!(queues.start(rounds[0].queue, Some(rounds[0])), Start::Later));
}
