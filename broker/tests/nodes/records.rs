//! Producing and reading, with large batches and through other cores.

use super::*;

#[test]
fn a_client_reaches_every_partition_through_one_core() {
    for seed in ringlog_depth::sample(0..20) {
        Simulation::new(seed).run(produce_and_subscribe(1 + seed as usize % 3));
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let hash_of = |seed| {
        let simulation = Simulation::new(seed);
        simulation.run(produce_and_subscribe(3));
        simulation.trace_hash()
    };
    assert_eq!(hash_of(7), hash_of(7));
    assert_ne!(hash_of(7), hash_of(8));
}

/// Fetches the first batch at this offset or after it.
async fn fetch_one(client: &mut WireClient, handle: u32, offset: i64) -> bytes::Bytes {
    let fetch = Fetch { max_bytes: 1, ..fetch_from(offset) };
    let request = client.tell(Kind::Fetch, handle, &fetch).await;
    let reply = client.next_frame().await;
    assert_eq!((reply.header.request, reply.header.kind), (request, Kind::Fetched));
    reply.payload.clone()
}

#[test]
fn large_batches_in_pieces_of_any_size_are_kept_byte_for_byte() {
    for seed in ringlog_depth::sample(0..12) {
        let simulation = Simulation::new(seed);
        let sizes = [300, 65_300, 65_600, 100, 262_000, 262_144, 300_000, 900_000, 10, 1_000_000, 500_000];
        let kept = sizes.iter().zip(1..).map(|(bytes, number)| large_batch(number, *bytes));
        let kept: Vec<_> = kept.collect();
        simulation.run(async {
            let (_node, mut client) = start_with_topic(1 + seed as usize % 2, Some(0), 1).await;
            let handle = open(&mut client, 0).await;
            let frames = kept
                .iter()
                .zip(100..)
                .map(|(batch, request)| produce_frame(request, handle, Ack::Disk, batch));
            let mut stream = bytes::Bytes::from(frames.collect::<Vec<_>>().concat());
            while !stream.is_empty() {
                let most = [7, 5_000, 100_000, 700_000][ringlog_reactor::random_u64() as usize % 4];
                let len = 1 + ringlog_reactor::random_u64() as usize % most;
                client.send_raw(stream.split_to(len.min(stream.len()))).await.unwrap();
            }
            for offset in 0..kept.len() as i64 {
                let produced = client.next_frame().await;
                assert_eq!(i64::from(produced.header.request), 100 + offset);
                assert_eq!(produced.message::<Produced>().base_offset, offset);
            }
        });
        simulation.crash();
        Simulation::with_disk(seed + 1, simulation.disk()).run(async {
            let node = SimNode::start(1).await;
            let (mut client, handle) = node.open().await;
            for (batch, offset) in kept.iter().zip(0..) {
                let mut expected = batch.to_vec();
                ringlog_protocol::batch::patch(&mut expected, offset, 1);
                assert_eq!(fetch_one(&mut client, handle, offset).await, expected, "offset {offset}");
            }
            drop(client);
            node.stop().await;
        });
    }
}

#[test]
fn a_damaged_large_batch_is_refused_and_the_next_is_taken() {
    Simulation::new(4).run(async {
        let (node, mut client, handle) = start_and_open(1).await;
        for round in 0..3 {
            let mut wrong = large_batch(1, 400_000).to_vec();
            wrong[300_000] ^= 1;
            assert_eq!(refusal_of(&mut client, handle, wrong.into()).await, ErrorCode::CorruptBatch);
            let too_large = large_batch(1, 2_000_000);
            assert_eq!(refusal_of(&mut client, handle, too_large).await, ErrorCode::BatchTooLarge);
            assert_eq!(append(&mut client, handle, large_batch(1, 400_000)).await, round);
        }
        drop(client);
        node.stop().await;
    });
}

#[test]
fn a_subscription_on_another_core_is_led_by_its_handle_and_refused_ones_leave_nothing() {
    Simulation::new(31).run(async {
        let (node, mut client) = start_with_topic(2, Some(0), 2).await;
        for partition in 0..2 {
            let handle = open(&mut client, partition).await;
            for value in ["one", "two"] {
                append(&mut client, handle, batch_of(&[value])).await;
            }
            for _ in 0..2 * MAX_SUBSCRIPTIONS {
                let beyond = Subscribe { from: Position::Offset(9), credit_bytes: 1 };
                let refused = answer_to(&mut client, Kind::Subscribe, handle, &beyond).await;
                assert_eq!(refused.error().error_code(), ErrorCode::OffsetOutOfRange);
            }
            let first = Subscribe { from: Position::Begin, credit_bytes: 1 };
            let id = client.tell(Kind::Subscribe, handle, &first).await;
            let kinds = [client.next_frame().await.header.kind, client.next_frame().await.header.kind];
            assert_eq!(kinds, [Kind::Subscribed, Kind::Delivery]);
            let credit = encode(Kind::Credit, id, handle, 0, &Credit { bytes: 1 << 20 });
            client.send_raw(credit.freeze()).await.unwrap();
            assert_eq!(client.next_frame().await.header.kind, Kind::Delivery, "the credit found its way");
            let end = Unsubscribe { subscription: id };
            let (_, ()): (_, ()) = client.ask(Kind::Unsubscribe, handle, &end).await;
        }
        drop(client);
        node.stop().await;
    });
}

#[test]
fn large_replies_of_another_core_come_whole_between_those_of_the_own() {
    const ROUNDS: usize = 12;
    for seed in ringlog_depth::seeds(0..4) {
        Simulation::new(seed).run(async {
            let (node, mut client) = start_with_topic(2, Some(0), 2).await;
            // The topic's id is 1, so shard 1 owns its partition 0, and the client's own shard owns partition
            // 1.
            let (other, own) = (open(&mut client, 0).await, open(&mut client, 1).await);
            let mut stored = Vec::new();
            for (number, offset) in (1..=4).zip(0..) {
                let mut batch = large_batch(number, 200 << 10).to_vec();
                append(&mut client, other, batch.clone().into()).await;
                ringlog_protocol::batch::patch(&mut batch, offset, 1);
                stored.extend(batch);
            }
            for _ in 0..ROUNDS {
                client.tell(Kind::Fetch, other, &fetch_from(0)).await;
                for _ in 0..8 {
                    client.tell(Kind::ListOffsets, own, &ListOffsets { at: Position::End }).await;
                }
            }
            let (mut fetched, mut listed) = (0, 0);
            while (fetched, listed) != (ROUNDS, 8 * ROUNDS) {
                let reply = client.next_frame().await;
                match reply.header.kind {
                    Kind::Fetched => {
                        assert!(reply.payload == stored, "the batches are as they were stored");
                        fetched += 1;
                    }
                    kind => {
                        assert_eq!(kind, Kind::ListOffsetsReply);
                        assert_eq!(reply.message::<ListOffsetsReply>().offset, 0, "nothing was stored there");
                        listed += 1;
                    }
                }
            }
            drop(client);
            node.stop().await;
        });
    }
}

const MIB: usize = 1 << 20;

/// A node with 256 MiB of log memory, a connection, and its handle of a partition.
async fn with_much_memory(has_spare_memory: bool) -> (SimNode, WireClient, u32) {
    let storage = StorageSizes { tail_bytes: 256 << 20, ..config().storage };
    let mut config = NodeConfig::from(BrokerConfig { storage, ..config() });
    config.has_spare_memory = has_spare_memory;
    let node = SimNode::start_as(config, 1).await;
    let (client, handle) = node.create_and_open(1).await;
    (node, client, handle)
}

#[test]
fn more_log_memory_leaves_no_more_unflushed() {
    let simulation = Simulation::new(1);
    simulation.run(async {
        let (node, ..) = with_much_memory(false).await;
        let (client, value) = (node.client().await, bytes::Bytes::from(vec![7; MIB - 8192]));
        let producer = client.producer("orders").ack(ringlog_client::Ack::Memory).build().await.unwrap();
        let send =
            async || producer.send(ringlog_client::Record::new(value.clone())).await.unwrap().await.unwrap();
        send().await;
        slow_down(&simulation.disk(), Duration::from_secs(100));
        let mut unflushed = 0;
        while timeout(Duration::from_secs(1), send()).await.is_ok() {
            unflushed += value.len();
        }
        assert!((100 * MIB..=129 * MIB).contains(&unflushed), "{unflushed}");
    });
}

/// Whether a reader needs the disk after each of two pauses of 140 MiB.
fn cold_reads_after_pauses(has_spare_memory: bool) -> [bool; 2] {
    let simulation = Simulation::new(1);
    simulation.run(async {
        let ((_node, mut client, handle), batch) =
            (with_much_memory(has_spare_memory).await, large_batch(1, MIB / 8));
        let mut are_cold = [false; 2];
        for (first, is_cold) in [0, 1_120].into_iter().zip(&mut are_cold) {
            for _ in 0..1_120 {
                append(&mut client, handle, batch.clone()).await;
            }
            let before = simulation.disk().bytes_read();
            for offset in (first..first + 200).step_by(4) {
                high_watermark(&mut client, handle, offset).await;
            }
            *is_cold = simulation.disk().bytes_read() > before;
        }
        are_cold
    })
}

#[test]
fn spare_memory_is_taken_after_a_reader_has_needed_the_disk() {
    assert_eq!([false, true].map(cold_reads_after_pauses), [[false, false], [true, false]]);
}
