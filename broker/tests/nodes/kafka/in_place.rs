//! A request gets the same answers in place and on the general path.

use std::collections::BTreeMap;

use ringlog_reactor::Random;

use super::groups::{Member, commit_of};
use super::*;

const REQUESTS: usize = 60;

/// A batch that is plain, compressed, corrupt, or numbered, or one for a partition that does not exist.
fn draw_batch(random: &Random) -> (i32, Bytes) {
    let (partition, mut builder) = (random.below(PARTITIONS as u64) as i32, BatchBuilder::new(1 << 20));
    let value = vec![b'a'; [200_000, 100_000].get(random.below(16) as usize).copied().unwrap_or(10)];
    builder.push(1, None, Some(&value), []).unwrap();
    match random.below(12) {
        0 => (PARTITIONS, builder.finish_plain()),
        1 => (
            partition,
            builder.finish(Compression::Lz4, |records| compress(Compression::Lz4, records)).unwrap(),
        ),
        5 => (
            partition,
            builder.finish(Compression::Gzip, |records| compress(Compression::Gzip, records)).unwrap(),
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
    let all = batch_for_each(PARTITIONS, &["last"]);
    let ends = client.produce(-1, &all).await.into_iter().map(|last| last.base_offset);
    (replies, ends.collect())
}

fn compare_both_ways(prepare: Prepare<'_>) {
    for seed in ringlog_depth::sample(0..8) {
        let (general, in_place) = (Simulation::new(seed), Simulation::new(seed));
        prepare(&in_place);
        // A request with a tagged field takes the general path.
        let expected = general.run(outcome(seed, BTreeMap::from([(9, Bytes::new())])));
        assert_eq!(in_place.run(outcome(seed, BTreeMap::new())), expected, "seed {seed}");
        let took_both = |simulation: &Simulation| simulation.reached().contains_key("produce begun in place");
        assert!(took_both(&in_place) && !took_both(&general));
    }
}

#[test]
fn both_ways_give_the_same_answers() {
    compare_both_ways(&|_| ());
}

async fn produce_behind_a_fetch(_node: SimNode, mut client: KafkaClient) {
    client.send(11, &fetch(1, &[0])).await;
    sleep(Duration::from_millis(10)).await;
    client.send(9, &produce(1, &[(1, batch_of(&["for another partition"]))])).await;
    sleep(Duration::from_millis(10)).await;
    KafkaClient::connect().await.produce_one(0, batch_of(&["a"])).await;
    let fetched = client.next::<FetchRequest>(11).await.expect("an answer");
    assert_eq!(split_batches(fetched.responses[0].partitions[0].records.as_ref().unwrap()).count(), 1);
    client.next::<ProduceRequest>(9).await.expect("an answer");
}

#[test]
fn a_reply_waits_for_that_to_an_earlier_fetch() {
    run(3, produce_behind_a_fetch);
}

#[cfg(feature = "mutants")]
#[test]
fn an_early_reply_is_found() {
    assert_found("in-place-reply-overtakes", |plant| run_with(plant, 1, produce_behind_a_fetch));
}

/// The replies to the fetches of a seed. Some of them have errors.
async fn fetched(seed: u64, shards: usize) -> Vec<FetchResponse> {
    let ((_node, mut client), random) = (start(shards).await, Random::new(seed));
    let mut replies = Vec::new();
    for _ in 0..REQUESTS {
        client.produce(-1, &[(random.below(PARTITIONS as u64) as i32, batch_of(&["a", "b"]))]).await;
        let from: Vec<_> = (0..=random.below(4)).map(|_| random.below(8) as i64).collect();
        let mut request = fetch(random.below(400) as i32, &from).with_max_wait_ms(5);
        request.isolation_level = random.below(2) as i8;
        request.topics[0].partitions[0].partition_max_bytes = random.below(400) as i32;
        replies.push(client.ask(4 + random.below(9) as i16, &request).await);
    }
    replies
}

#[test]
fn one_core_and_several_give_the_same_answers_to_fetches() {
    for seed in ringlog_depth::seeds(0..4) {
        let (one, several) = (Simulation::new(seed), Simulation::new(seed));
        assert_eq!(one.run(fetched(seed, 1)), several.run(fetched(seed, 3)), "seed {seed}");
        let elsewhere = |simulation: &Simulation| simulation.reached()["fetch not answered in place"];
        assert!(2 * elsewhere(&one) < elsewhere(&several));
    }
}

/// A commit from outside of a group. With a tagged field, it takes the general path.
pub(crate) fn commit(offset: i64, is_general: bool) -> OffsetCommitRequest {
    let tags = is_general.then(|| (9, Bytes::new())).into_iter().collect();
    commit_of(GroupId(text("readers")), offset).with_unknown_tagged_fields(tags)
}

/// Clients send commits on both paths without waiting. The last one in the log counts, also after a restart.
fn commit_on_both_ways(prepare: Prepare<'_>, clients: usize) {
    for seed in ringlog_depth::sample(0..12) {
        let simulation = Simulation::new(seed);
        prepare(&simulation);
        simulation.run(async {
            let ((node, _), random) = (start(1).await, Random::new(seed));
            let mut reader = Member::new("readers", None).await;
            assert_eq!(reader.commit(0).await, 0);
            let mut all = Vec::new();
            for _ in 0..clients {
                let mut client = KafkaClient::connect().await;
                // The first request of a connection takes the general path.
                client.ask(8, &commit(0, false)).await;
                client.ask(8, &commit(0, false)).await;
                all.push(client);
            }
            let last = 2 + random.below(4) as i64;
            for offset in 1..=last {
                all[offset as usize % clients].send(8, &commit(offset, offset + 1 == last)).await;
            }
            for offset in 1..=last {
                let done = all[offset as usize % clients].next::<OffsetCommitRequest>(8).await;
                assert_eq!(done.expect("an answer").topics[0].partitions[0].error_code, 0);
            }
            let committed = reader.committed().await;
            assert!(clients > 1 || committed == last, "the commits of one client keep their order");
            node.stop().await;
            let _node = start_node(1).await;
            assert_eq!(Member::new("readers", None).await.committed().await, committed);
        });
        assert!(simulation.reached().contains_key("offsets committed in place"));
    }
}

#[test]
fn commits_on_both_ways_take_effect_in_the_order_of_the_log() {
    (1..=3).for_each(|clients| commit_on_both_ways(&|_| (), clients));
}

#[cfg(feature = "mutants")]
#[test]
fn commits_that_overtake_others_are_found() {
    assert_found("in-place-commit-beside-writes", |plant| commit_on_both_ways(plant, 3));
}

#[test]
fn heartbeats_in_place_keep_members_of_both_protocols_in_their_groups() {
    let simulation = Simulation::new(1);
    simulation.run(async {
        let (_node, mut client) = start(1).await;
        let mut classic = Member::joined("classic", None).await;
        let beat = ConsumerGroupHeartbeatRequest::default().with_group_id(GroupId(text("newer")));
        let beat = beat.with_member_id(text("a"));
        let join = beat.clone().with_rebalance_timeout_ms(1_000).with_topic_partitions(Some(Vec::new()));
        let joined = client.ask(1, &join.with_subscribed_topic_names(Some(vec![name()]))).await;
        let beat = beat.with_member_epoch(joined.member_epoch);
        let general = beat.clone().with_unknown_tagged_field(9, Bytes::new());
        let expected = client.ask(1, &general).await;
        for _ in 0..40 {
            sleep(Duration::from_secs(3)).await;
            assert_eq!((classic.heartbeat().await, &client.ask(1, &beat).await), (0, &expected));
        }
        super::admin::grow(&mut client, "orders", PARTITIONS + 1).await;
        sleep(Duration::from_secs(1)).await;
        assert!(client.ask(1, &beat).await.assignment.is_some(), "news goes the general way");
    });
    assert_eq!(simulation.reached()["heartbeat answered in place"], 80);
}

/// How often a node with two shards reaches a mark while 64 requests for each partition are in flight.
fn marks_for_many(batch: &Bytes, mark: &str) -> u64 {
    let simulation = Simulation::new(1);
    let count = || simulation.reached().get(mark).copied().unwrap_or(0);
    simulation.run(async {
        let (_node, mut client) = start(2).await;
        // The first request of a connection takes the general path.
        client.produce_one(0, batch_of(&["first"])).await;
        let before = count();
        for partition in 0..2 {
            client.produce_together(&produce(-1, &[(partition, batch.clone())]), 64).await;
        }
        count() - before
    })
}

#[test]
fn batches_for_another_core_share_their_messages() {
    let messages = marks_for_many(&batch_of(&["a"]), "message between cores");
    assert!((2..=6).contains(&messages), "{messages} messages for 64 batches");
}

#[test]
fn only_slow_codecs_and_large_outputs_wake_a_worker() {
    let wakes = |codec, bytes| {
        let mut builder = BatchBuilder::new(1 << 20);
        builder.push(1, None, Some(&vec![7; bytes]), []).unwrap();
        let batch = builder.finish(codec, |records| compress(codec, records)).unwrap();
        marks_for_many(&batch, "batch checked beside the core")
    };
    for codec in [Compression::Lz4, Compression::Snappy, Compression::Zstd] {
        assert_eq!((wakes(codec, 16_000), wakes(codec, 200_000)), (0, 128), "{codec:?}");
    }
    assert_eq!(wakes(Compression::Gzip, 16_000), 128);
    assert!((1..128).contains(&wakes(Compression::Zstd, 100_000)), "a turn has a budget");
}

#[cfg(feature = "mutants")]
#[test]
fn batches_that_overtake_those_for_another_core_are_found() {
    assert_found("passed-batch-overtakes", compare_both_ways);
    assert_found("request-overtakes-passed-batches", compare_both_ways);
}
