//! A produce gets the same answers in place and on the general way.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use ringlog_kafka::messages::{FetchRequest, ProduceRequest, ProduceResponse};
use ringlog_protocol::batch::{BatchBuilder, Compression, ProducerStamp, split_batches};
use ringlog_protocol::codec::compress;
use ringlog_reactor::sim::Simulation;
use ringlog_reactor::{Random, sleep};

use super::{KafkaClient, PARTITIONS, fetch, produce, run_with, start};
use crate::node::tests::{SimNode, batch_of};

const REQUESTS: usize = 60;

/// A batch that is plain, compressed, damaged, or numbered, or one for a partition that does not exist.
fn draw_batch(random: &Random) -> (i32, Bytes) {
    let (partition, mut builder) = (random.below(PARTITIONS as u64) as i32, BatchBuilder::new(1 << 20));
    let value = vec![b'a'; if random.below(10) == 0 { 100_000 } else { 10 }];
    builder.push(1, None, Some(&value), []).unwrap();
    match random.below(12) {
        0 => (PARTITIONS, builder.finish_plain()),
        1 => (
            partition,
            builder.finish(Compression::Lz4, |records| compress(Compression::Lz4, records)).unwrap(),
        ),
        2 => (partition, [&builder.finish_plain()[..70], &[0; 8]].concat().into()),
        3 | 4 => {
            builder.set_producer(Some(ProducerStamp { id: 7, epoch: 0, sequence: random.below(3) as i32 }));
            (partition, builder.finish_plain())
        }
        _ => (partition, builder.finish_plain()),
    }
}

/// Sends the requests of a seed without waiting. Returns their replies, and the ends of the logs.
async fn outcome(seed: u64, tags: BTreeMap<i32, Bytes>) -> (Vec<ProduceResponse>, Vec<i64>) {
    let (_node, mut client) = start(1 + seed as usize % 2).await;
    let random = Random::new(seed);
    for _ in 0..REQUESTS {
        let batches: Vec<_> = (0..=random.below(3)).map(|_| draw_batch(&random)).collect();
        let request = produce(if random.below(2) == 0 { -1 } else { 1 }, &batches);
        client.send(9, &request.with_unknown_tagged_fields(tags.clone())).await;
    }
    let mut replies = Vec::new();
    for _ in 0..REQUESTS {
        replies.push(client.next::<ProduceRequest>(9).await.expect("an answer"));
    }
    let all: Vec<_> = (0..PARTITIONS).map(|partition| (partition, batch_of(&["last"]))).collect();
    let ends = client.produce(-1, &all).await.into_iter().map(|last| last.base_offset);
    (replies, ends.collect())
}

fn compare_both_ways(prepare: impl Fn(&Simulation)) {
    for seed in 0..8 {
        let (general, in_place) = (Simulation::new(seed), Simulation::new(seed));
        prepare(&in_place);
        // A request with a tagged field takes the general way.
        let expected = general.run(outcome(seed, BTreeMap::from([(9, Bytes::new())])));
        assert_eq!(in_place.run(outcome(seed, BTreeMap::new())), expected, "seed {seed}");
        let took_both = |simulation: &Simulation| simulation.reached().contains_key("produce begun in place");
        assert!(took_both(&in_place) && !took_both(&general));
    }
}

#[test]
fn both_ways_give_the_same_answers() {
    compare_both_ways(|_| ());
}

async fn produce_behind_a_fetch(_node: SimNode, mut client: KafkaClient) {
    client.send(11, &fetch(1, &[0])).await;
    sleep(Duration::from_millis(10)).await;
    client.send(9, &produce(1, &[(1, batch_of(&["for another partition"]))])).await;
    sleep(Duration::from_millis(10)).await;
    KafkaClient::connect().await.produce(-1, &[(0, batch_of(&["a"]))]).await;
    let fetched = client.next::<FetchRequest>(11).await.expect("an answer");
    assert_eq!(split_batches(fetched.responses[0].partitions[0].records.as_ref().unwrap()).count(), 1);
    client.next::<ProduceRequest>(9).await.expect("an answer");
}

#[test]
fn a_reply_waits_for_that_to_an_earlier_fetch() {
    run_with(|_| (), 3, produce_behind_a_fetch);
}

#[cfg(feature = "mutants")]
#[test]
fn repeated_batches_and_early_replies_are_found() {
    let repeated = || compare_both_ways(|it| it.set_mutant(Some("in-place-batches-repeated")));
    assert!(std::panic::catch_unwind(repeated).is_err());
    let early = || run_with(|it| it.set_mutant(Some("in-place-reply-overtakes")), 1, produce_behind_a_fetch);
    assert!(std::panic::catch_unwind(early).is_err());
}
