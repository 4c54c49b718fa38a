//! Clients that send garbage, stop within a frame, or do not read. Other clients are still served.

use super::*;

#[test]
fn a_client_that_is_none_is_told_so() {
    Simulation::new(3).run(async {
        let node = SimNode::start(1).await;
        let hello = Hello { magic: *b"NOT-OURS", ..Hello::new("stranger", None) };
        let refused = WireClient::introduce(node.address, hello).await;
        assert_eq!(refused.err(), Some(ErrorCode::NotHandshaken));
        node.stop().await;
    });
}

#[test]
fn garbage_is_refused_and_costs_nobody_else_anything() {
    for seed in ringlog_depth::sample(0..30) {
        Simulation::new(seed).run(async {
            let (node, mut honest) = start_with_topic(2, Some(1), 2).await;
            let handle = open(&mut honest, 0).await;
            for round in 0..20 {
                let mut stranger = node.connect().await;
                let mut frame = encode(Kind::Fetch, 9, handle, 0, &fetch_from(0)).to_vec();
                let at = ringlog_reactor::random_u64() as usize % frame.len();
                // In every other round the length is unchanged, because with a larger one the broker only
                // waits.
                let at = if round % 2 == 0 { at.max(4) } else { at };
                frame[at] ^= ringlog_reactor::random_u64() as u8 | 1;
                stranger.send_raw(frame.into()).await.ok();
                // A client that stops within a frame is disconnected. After a valid frame the connection
                // stays open.
                let _ = timeout(2 * STALLED_AFTER, stranger.read_to_end()).await;
                stranger.shutdown();
                append(&mut honest, handle, batch_of(&["still served"])).await;
            }
            drop(honest);
            node.stop().await;
        });
    }
}

#[test]
fn a_subscriber_that_never_reads_holds_back_nobody() {
    Simulation::new(5).run(async {
        let (node, mut producer, handle) = start_and_open(1).await;

        let (mut stuck, stuck_handle) = node.open().await;
        let all = Subscribe { from: Position::Begin, credit_bytes: i32::MAX as u32 };
        stuck.tell(Kind::Subscribe, stuck_handle, &all).await;

        let (mut live, live_handle) = node.open().await;
        let (_, _): (_, Subscribed) = live.ask(Kind::Subscribe, live_handle, &all).await;

        let value = "x".repeat(60 << 10);
        for offset in 0..200 {
            assert_eq!(append(&mut producer, handle, batch_of(&[&value])).await, offset);
            let delivered = live.next_frame().await;
            let (header, _) = split_batches(&delivered.payload).next().unwrap().unwrap();
            assert_eq!(header.base_offset, offset, "the live reader keeps up");
        }
        drop((producer, stuck, live));
        node.stop().await;
    });
}

#[test]
fn a_client_that_breaks_off_through_another_core_is_hung_up_on() {
    Simulation::new(17).run(async {
        let (node, mut client) = start_with_topic(2, Some(0), 2).await;
        // The topic's id is 1, so shard 1 owns its partition 0.
        let handle = open(&mut client, 0).await;
        let mut bad = encode(Kind::ListOffsets, 9, handle, 0, &ListOffsets { at: Position::Begin }).to_vec();
        bad[HEADER_BYTES..].fill(0xFF);
        let batch = batch_of(&["z".repeat(60 << 10).as_str()]);
        bad.extend(produce_frame(10, handle, Ack::Disk, &batch).repeat(60));
        client.send_raw(bad.into()).await.ok();
        let ended = timeout(2 * STALLED_AFTER, client.read_to_end()).await;
        assert!(ended.is_ok(), "the connection stays open");
        drop(client);
        node.stop().await;
    });
}

#[test]
fn a_flood_of_clients_that_say_nothing_keeps_no_honest_one_out() {
    Simulation::new(19).run(async {
        let node = SimNode::start(1).await;
        let mut silent = Vec::new();
        for _ in 0..2 * ringlog_broker::limits::MAX_HANDSHAKES {
            silent.push(TcpStream::connect(node.address).await.unwrap());
        }
        let welcome = timeout(HANDSHAKE_WITHIN / 10, node.connect()).await;
        assert!(welcome.is_ok(), "the honest client waits behind the silent ones");
        drop((welcome, silent));
        node.stop().await;
    });
}

#[test]
fn who_stops_in_the_middle_of_a_large_batch_takes_nobodys_memory_for_long() {
    for stays in [true, false] {
        Simulation::new(3).run(async {
            let (node, mut honest, handle) = start_and_open(1).await;
            let mut halves = Vec::new();
            // Together these clients take all memory for reassembly.
            for _ in 0..20 {
                let client = node.connect().await;
                let frame = produce_frame(1, handle, Ack::Disk, &large_batch(1, 8_000_000));
                let half = bytes::Bytes::from(frame).slice(..100_000);
                client.send_raw(half).await.unwrap();
                if !stays {
                    client.shutdown();
                }
                halves.push(client);
            }
            let batch = large_batch(2, 1_000_000);
            let (_, produced): (_, Produced) =
                timeout(3 * STALLED_AFTER, honest.send_batch(handle, Ack::Disk, batch)).await.unwrap();
            assert_eq!(produced.base_offset, 0);
            for half in &mut halves {
                timeout(3 * STALLED_AFTER, half.read_to_end()).await.expect("it is cut off");
            }
            drop(honest);
            node.stop().await;
        });
    }
}

/// The header of a produce request with a batch of `size` bytes, and the first `sent` bytes after it.
fn beginning_of_produce(handle: u32, size: usize, sent: usize) -> bytes::Bytes {
    let mut frame = encode_with_payload(Kind::Produce, 1, handle, 2, &(), size);
    frame.extend_from_slice(&vec![0; sent]);
    frame.freeze()
}

/// A client that announces much and sends little must not take the memory of others, however often it
/// reconnects.
#[test]
fn announced_frames_hold_nobody_up() {
    Simulation::new(5).run(async {
        let (node, mut honest, handle) = start_and_open(1).await;
        let mut stalled = Vec::new();
        // Frames from 8 MB down to 70 KB. Only the header and a few more bytes are sent; some use up their
        // free allowance.
        for number in 0..200_usize {
            let client = node.connect().await;
            let size = 8_000_000 - number % 44 * 180_000;
            let sent = if number % 10 == 0 { 65_000 } else { 100 };
            client.send_raw(beginning_of_produce(handle, size, sent)).await.unwrap();
            stalled.push(client);
        }
        sleep(Duration::from_millis(500)).await;
        for offset in 0..5 {
            let begun = now();
            let batch = large_batch(2, 900_000 + offset * 1_000);
            assert_eq!(append(&mut honest, handle, batch).await, offset as i64);
            assert!(now() - begun < Duration::from_millis(500), "batch {offset}: {:?}", now() - begun);
        }
        drop((stalled, honest));
        node.stop().await;
    });
}

/// Clients that fill the memory and then stop within a frame are disconnected soon, because another client
/// waits.
#[test]
fn half_sent_frames_hold_others_up_for_a_moment_only() {
    Simulation::new(6).run(async {
        let (node, mut honest, handle) = start_and_open(1).await;
        let mut stalled = Vec::new();
        for _ in 0..60 {
            let client = node.connect().await;
            client.send_raw(beginning_of_produce(handle, 8_000_000, 1_200_000)).await.unwrap();
            stalled.push(client);
        }
        let begun = now();
        let batch = large_batch(2, 1_000_000);
        let (_, produced): (_, Produced) =
            timeout(STALLED_AFTER / 2, honest.send_batch(handle, Ack::Disk, batch)).await.unwrap();
        assert_eq!(produced.base_offset, 0, "after {:?}", now() - begun);
        drop((stalled, honest));
        node.stop().await;
    });
}
