//! Batches that a producer sends again, before and after a crash.

use bytes::Bytes;
use ringlog_protocol::batch::ProducerStamp;

use super::*;

/// The records of each batch.
const RECORDS: i64 = 2;

fn stamped(epoch: i16, sequence: i64, value: &[u8]) -> Bytes {
    let mut builder = BatchBuilder::new(1 << 20);
    for _ in 0..RECORDS {
        builder.push(1, None, Some(value), []).unwrap();
    }
    builder.set_producer(Some(ProducerStamp { id: 7, epoch, sequence: sequence as i32 }));
    builder.finish_plain()
}

/// The batch with this number. Every third batch is large, and is written directly to its segment.
fn numbered(number: i64) -> Bytes {
    stamped(0, number * RECORDS, &vec![b'x'; if number % 3 == 2 { 200 << 10 } else { 100 }])
}

/// Sends batches forever, from the last ones that were acknowledged on: a producer does not know whether the
/// next one is in the log.
async fn publish_for_ever(shards: usize, acked: Rc<Cell<i64>>) {
    let node = SimNode::start(shards).await;
    let mut client = node.connect().await;
    if ends_of(node.address).await.is_none() {
        create_topic(&mut client, 2).await;
    }
    let handle = open(&mut client, 0).await;
    for number in (acked.get() - 2).max(0).. {
        let offset = append(&mut client, handle, numbered(number)).await;
        assert_eq!(offset, number * RECORDS, "each batch has one place");
        acked.set(acked.get().max(number + 1));
    }
}

/// Crashes three times with each seed, and returns how many batches were acknowledged. `prepare` is called
/// before each life.
fn crash_and_send_again(seeds: std::ops::Range<u64>, prepare: Prepare<'_>) -> i64 {
    let mut acked_in_all = 0;
    for seed in ringlog_depth::sample(seeds) {
        let acked = Rc::new(Cell::new(0));
        crash_repeatedly(seed, 3, 600 + seed * 97, |simulation, shards| {
            prepare(simulation);
            publish_for_ever(shards, acked.clone())
        });
        acked_in_all += acked.get();
    }
    acked_in_all
}

#[cfg(feature = "mutants")]
#[test]
fn a_start_that_forgets_producers_is_found() {
    for mutant in ["producers-forgotten", "sequence-unchecked"] {
        assert_found(mutant, |plant| _ = crash_and_send_again(0..40, plant));
    }
}

#[test]
fn a_batch_that_is_sent_again_after_a_crash_at_any_await_is_stored_once() {
    let acked_in_all = crash_and_send_again(0..40, &|_| ());
    assert!(
        acked_in_all > ringlog_depth::pick(50, 500),
        "only {acked_in_all} batches were acknowledged: the crashes come too early"
    );
}

#[test]
fn a_gap_an_unknown_producer_and_an_earlier_epoch_are_refused() {
    Simulation::new(1).run(async {
        let (node, mut client, handle) = start_and_open(1).await;
        let mut refused = async |epoch, sequence| {
            let refused = client.try_send_batch(handle, stamped(epoch, sequence, b"x")).await;
            refused.err().map(|refused| refused.error_code())
        };
        assert_eq!(refused(0, 4).await, Some(ErrorCode::UnknownProducer));
        assert_eq!(refused(0, 0).await, None);
        assert_eq!(refused(0, 4).await, Some(ErrorCode::OutOfOrderSequence));
        assert_eq!(refused(0, 2).await, None);
        assert_eq!(refused(1, 0).await, None);
        assert_eq!(refused(0, 4).await, Some(ErrorCode::FencedProducer));
        assert_eq!(refused(1, -1).await, Some(ErrorCode::InvalidBatch));

        // A header that was corrupted in transit looks like the header of the first batch.
        let mut damaged = stamped(1, 2, b"y").to_vec();
        damaged[53..57].fill(0);
        assert_eq!(refusal_of(&mut client, handle, damaged.into()).await, ErrorCode::CorruptBatch);
        let mut other = BatchBuilder::new(1000);
        other.push(1, None, None, []).unwrap();
        other.set_producer(Some(ProducerStamp { id: 7, epoch: 1, sequence: 0 }));
        assert_eq!(refusal_of(&mut client, handle, other.finish_plain()).await, ErrorCode::InvalidBatch);
        node.stop().await;
    });
}
