//! Sends changed bytes of a client, cut at random, to a node with two cores. The node must not panic, and
//! must serve another client correctly.

use bytes::Bytes;
use ringlog_fuzz::{Random, Target, Verdict};
use ringlog_protocol::{ErrorReply, frame_len, try_encode};

use super::*;

/// Sizes of the pieces: unusual ones, and large ones.
const PIECES: [usize; 6] = [1, 15, 16, 17, 100, 1 << 16];

/// Sends the bytes. The result names the replies, which shows how far the input got.
async fn stranger(address: std::net::SocketAddr, bytes: &[u8]) -> Verdict {
    let stream = TcpStream::connect(address).await.map_err(|error| error.to_string())?;
    // The first frame is sent alone, because a client must wait for `Welcome`.
    let first = frame_len(bytes).ok().flatten().unwrap_or(bytes.len()).min(bytes.len());
    let mut random = Random::new(bytes.len() as u64);
    let (mut rest, mut sent) = (bytes, 0);
    while !rest.is_empty() {
        let most = PIECES[random.below(PIECES.len())].min(rest.len());
        let piece = if sent < first { most.min(first - sent) } else { most };
        let (now, later) = rest.split_at(piece);
        if stream.send(vec![Bytes::copy_from_slice(now)]).await.is_err() {
            return Err("cut off".to_owned());
        }
        (rest, sent) = (later, sent + piece);
        if sent == first {
            let mut answer = Vec::new();
            // The reply may come in pieces.
            while answer.len() <= 4 {
                match timeout(Duration::from_secs(1), stream.recv()).await {
                    Ok(Ok(Some(piece))) => answer.extend_from_slice(&piece),
                    _ => return Err("not welcome".to_owned()),
                }
            }
            if answer[4] != 0x81 {
                return Err("not welcome".to_owned());
            }
        }
    }
    // Valid requests get replies, and the connection stays open. A client that stops within a frame is
    // disconnected.
    let mut kinds = Vec::new();
    loop {
        match timeout(Duration::from_millis(200), stream.recv()).await {
            Ok(Ok(Some(frame))) => kinds.push(frame.get(4).copied()),
            Ok(_) => return Err(format!("cut off after {kinds:?}")),
            Err(_) => return Ok(()),
        }
    }
}

fn check(bytes: &[u8]) -> Verdict {
    let seed = bytes.iter().fold(7, |sum: u64, byte| sum.wrapping_mul(31).wrapping_add(u64::from(*byte)));
    Simulation::new(seed).run(async {
        let (node, mut honest) = start_with_topic(2, Some(1), 2).await;
        let handle = open(&mut honest, 0).await;
        let verdict = timeout(4 * STALLED_AFTER, stranger(node.address, bytes)).await;
        let produced = honest.try_send_batch(handle, batch_of(&["still served"])).await;
        // The input may delete the topic, as any client may.
        let gone = |error: &ErrorReply| error.error_code() == ErrorCode::UnknownTopic;
        assert!(
            produced.as_ref().is_ok_and(|done| done.base_offset >= 0) || produced.as_ref().is_err_and(gone)
        );
        drop(honest);
        node.stop().await;
        verdict.unwrap_or_else(|_| Err("never ended".to_owned()))
    })
}

#[test]
fn fuzz_connection() {
    let hello = try_encode(Kind::Hello, 0, 0, 0, &Hello::new("fuzz", Some(0)));
    let hello = hello.expect("a hello is short").to_vec();
    // Every input gets a new node. Its files and buffers take most of the memory.
    let target = Target::new("connection").seeds([hello]).corpus(env!("CARGO_MANIFEST_DIR"));
    target.allowing(1 << 30, 0).rounds(30).run(check);
}
