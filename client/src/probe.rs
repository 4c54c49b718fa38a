//! Runs a session without a connection, for the benchmark that counts instructions. Not for applications.

use std::time::Duration;

use bytes::Bytes;
use ringlog_protocol::messages::{Hello, Position, Welcome};
use ringlog_protocol::{Ack, Kind, try_encode};

use crate::platform::Instant;
use crate::session::Session;

/// A session after its handshake, at a fixed time.
#[derive(Debug)]
pub struct SessionProbe {
    session: Session<u32>,
    output: Vec<Bytes>,
    now: Instant,
}

impl SessionProbe {
    /// Creates a session and completes its handshake.
    ///
    /// # Panics
    /// If the session refuses a valid `Welcome`.
    #[allow(clippy::new_without_default, reason = "there is nothing that a default would mean")]
    #[inline]
    pub fn new() -> SessionProbe {
        let now = crate::platform::now();
        let session = Session::new(&Hello::new("probe", None), Duration::from_secs(60), now)
            .expect("a short name fits");
        let mut probe = SessionProbe { session, output: Vec::new(), now };
        let welcome = Welcome {
            version: ringlog_protocol::PROTOCOL_VERSION,
            broker: "probe".into(),
            node: 0,
            shard: 0,
            shards: 1,
            max_frame_bytes: 1 << 20,
            max_batch_bytes: 1 << 20,
        };
        let welcome = try_encode(Kind::Welcome, 0, 0, 0, &welcome).expect("a short name fits");
        probe.sent();
        probe.receive(&welcome);
        probe
    }

    /// Sends a batch, and returns how many bytes the request takes. Request numbers start at 1.
    pub fn produce(&mut self, handle: u32, ack: Ack, batch: Bytes) -> usize {
        self.session.produce(self.now, handle, ack, false, batch, handle);
        self.sent()
    }

    /// Begins a subscription and returns its id.
    pub fn subscribe(&mut self, handle: u32, credit_bytes: u32) -> u32 {
        let id = self.session.subscribe(self.now, handle, Position::Begin, false, credit_bytes, handle);
        self.sent();
        id
    }

    /// Handles bytes from a broker, and returns the number of events they caused.
    ///
    /// # Panics
    /// If the bytes break the protocol.
    pub fn receive(&mut self, bytes: &[u8]) -> usize {
        self.session.receive(self.now, bytes).expect("good frames");
        std::iter::from_fn(|| self.session.next_event()).count()
    }

    /// Takes all output and returns its size in bytes.
    fn sent(&mut self) -> usize {
        self.output.clear();
        self.session.take_output(&mut self.output);
        self.output.iter().map(Bytes::len).sum()
    }
}
