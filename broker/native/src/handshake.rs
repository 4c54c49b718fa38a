//! The handshake. `Hello` is the first frame of a connection: it names the client's protocol versions and the
//! shard it wants. The socket goes to that shard's core, which replies.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ringlog_broker_base::limits::HANDSHAKE_WITHIN;
use ringlog_broker_base::net::ports::{NotSecured, secure_client};
use ringlog_broker_base::net::proxy;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::state::{NO_LOGIN, Security};
use ringlog_broker_native_connection::request::{Outcome, Request};
use ringlog_protocol::limits::{MAX_BATCH_BYTES, MAX_FRAME_BYTES, MAX_HANDSHAKE_BYTES};
use ringlog_protocol::messages::{HELLO_MAGIC, Hello, Welcome};
use ringlog_protocol::{
    ErrorCode, FrameError, Kind, PROTOCOL_VERSION_MIN, SECURITY_VERSION, VALIDATE_VERSION, encode_error,
    split_frame, try_encode,
};
use ringlog_reactor::{boxed, timeout};
use ringlog_security::tls::begins_with_tls;

/// A client after its `Hello`.
pub struct Introduced {
    /// The request number of its `Hello`; the `Welcome` repeats it.
    pub request: u32,
    /// The protocol version for this connection.
    pub version: u16,
    /// The shard that gets the connection.
    pub shard: u32,
    /// The client authenticates, so shard 0 sends the `Welcome`.
    pub logs_in: bool,
    /// Who the client is.
    pub caller: Arc<Caller>,
}

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Handles a `Hello` that is not the first frame.
pub fn handle_another(request: Request<'_>) -> Outcome {
    Err(request.close(ErrorCode::NotHandshaken, "Hello was already sent"))
}

/// Waits for a client's `Hello`. If it is late or invalid, sends an error and returns `None`.
#[boxed]
pub async fn receive(
    stream: &mut Stream,
    caller: Caller,
    shards: u32,
    security: &Security,
) -> Option<Introduced> {
    let secured = secure_client(stream, caller.clone(), security).await;
    if secured == Err(NotSecured::Failed) {
        return None;
    }
    receive_secured(stream, &caller, secured, shards, security).await
}

/// Waits for the `Hello` of a client after its TLS handshake, whose result is `secured`.
pub(crate) async fn receive_secured(
    stream: &Stream,
    caller: &Caller,
    secured: Result<Caller, NotSecured>,
    shards: u32,
    security: &Security,
) -> Option<Introduced> {
    let (request, error) = match timeout(HANDSHAKE_WITHIN, read_hello(stream, caller, security)).await {
        Ok(Ok(Some((request, hello)))) => match (secured, agree(&hello, shards)) {
            (Ok(caller), Ok((version, shard))) => {
                let logs_in = version >= SECURITY_VERSION && hello.credentials.is_some();
                let caller = Arc::new(Caller { client: hello.client, ..caller });
                return Some(Introduced { request, version, shard, logs_in, caller });
            }
            (Ok(_), Err(error)) => (request, error),
            (Err(_), _) => {
                let message = "this broker requires TLS; name the authority of its certificate with --tls-ca, or in a program with `ClientBuilder::tls`";
                (request, (ErrorCode::NotHandshaken, message.to_owned()))
            }
        },
        Ok(Ok(None)) => return None,
        Ok(Err(error)) => (0, error),
        Err(_) => {
            (0, (ErrorCode::NotHandshaken, format!("no Hello within {} s", HANDSHAKE_WITHIN.as_secs())))
        }
    };
    refuse(stream, request, error).await;
    None
}

/// Answers the `Hello` of a client with an error.
#[boxed]
pub async fn turn_away(mut stream: Stream, caller: Caller, security: &Security, error: HelloError) {
    if let Some(introduced) = receive(&mut stream, caller, 1, security).await {
        refuse(&stream, introduced.request, error).await;
    }
}

/// Sends an error to a client that is not served, and closes the connection.
pub async fn refuse(stream: &Stream, request: u32, (code, message): HelloError) {
    let refusal = encode_error(request, 0, code, &message).freeze();
    let _ = timeout(HANDSHAKE_WITHIN, stream.send(vec![refusal])).await;
    stream.shutdown();
}

/// Why a client is not served.
pub type HelloError = (ErrorCode, String);

/// Reads exactly one frame. The client must wait for `Welcome`, so no bytes of a later frame are lost when
/// the socket moves to another core.
async fn read_hello(
    stream: &Stream,
    caller: &Caller,
    security: &Security,
) -> Result<Option<(u32, Hello)>, HelloError> {
    let mut received = BytesMut::new();
    let invalid = |error: FrameError| (error.code(), error.to_string());
    let note = |reason| security.unserved.note("a client", caller.address, reason);
    loop {
        if is_of_kafka(&received) {
            note(
                "a client of Kafka connects to the port of Ringlog's clients; its port is that of --kafka-listen",
            );
            return Ok(None);
        }
        if proxy::begins_with_header(&received) {
            security.refuse("a client", caller, NO_LOGIN, proxy::FROM_STRANGER);
            return Ok(None);
        }
        if begins_with_tls(&received) {
            note("it uses TLS, which this port does not have; give the broker --tls-cert");
            return Err((ErrorCode::NotHandshaken, "this port has no TLS".into()));
        }
        match split_frame(&received).map_err(invalid)? {
            Some((frame, used)) if frame.header.kind == Kind::Hello => {
                if used < received.len() {
                    return Err((ErrorCode::NotHandshaken, "wait for Welcome before the next frame".into()));
                }
                return Ok(Some((frame.header.request, frame.message().map_err(invalid)?)));
            }
            None if received.len() < MAX_HANDSHAKE_BYTES => {}
            _ => return Err((ErrorCode::NotHandshaken, "the first frame must be Hello".into())),
        }
        match stream.recv_once(MAX_HANDSHAKE_BYTES).await {
            Ok(bytes) if !bytes.is_empty() => received.extend_from_slice(&bytes),
            _ => return Ok(None),
        }
    }
}

/// Whether a client sends a request of Kafka, which begins with its length in network order. Read as the
/// length of a native frame, that would be at least 64 KiB, and no `Hello` is that long.
fn is_of_kafka(received: &[u8]) -> bool {
    received.len() >= 4 && received.starts_with(&[0, 0]) && received[..4] != [0; 4]
}

fn agree(hello: &Hello, shards: u32) -> Result<(u16, u32), HelloError> {
    if hello.magic != HELLO_MAGIC {
        let message = "this is a Ringlog broker, and the client does not speak its protocol";
        return Err((ErrorCode::NotHandshaken, message.into()));
    }
    let Some(version) = hello.agree_version() else {
        let message = format!(
            "this broker speaks protocol versions {PROTOCOL_VERSION_MIN} to {VALIDATE_VERSION}, the client {} to {}",
            hello.version_min, hello.version_max
        );
        return Err((ErrorCode::UnsupportedVersion, message));
    };
    // A client may know an old number of shards. Then it gets another shard, which forwards its requests.
    let shard = hello.shard.unwrap_or(0) % shards;
    Ok((version, shard))
}

/// The reply of the core that serves the client.
pub fn welcome(introduced: &Introduced, node: u32, shard: u32, shards: u32) -> Bytes {
    let welcome = Welcome {
        version: introduced.version,
        broker: ringlog_replication::levels::software().to_string(),
        node,
        shard,
        shards,
        max_frame_bytes: MAX_FRAME_BYTES as u32,
        max_batch_bytes: MAX_BATCH_BYTES as u32,
    };
    try_encode(Kind::Welcome, introduced.request, 0, 0, &welcome).expect("a welcome is short").freeze()
}
