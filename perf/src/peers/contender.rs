//! The brokers that are compared, each with its client.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ringlog_loadgen::engine::{Plan, Watch};
use ringlog_loadgen::executor::now_ns;
use ringlog_loadgen::progress::Progress;
use ringlog_loadgen::ringlog::{Driver, Ringlog};
#[cfg(feature = "kafka")]
use ringlog_loadgen::target::AckClass;
use ringlog_loadgen::target::Target;
use ringlog_protocol::batch::Compression;

use super::aeron::Aeron;
use super::case::Case;
use super::class::Class;
use super::measured::Measured;
use super::polled;
use super::setup::Setup;
use crate::failure::Failure;

const SMALL_BATCH_BYTES: usize = 16 << 10;
const LARGE_BATCH_BYTES: usize = 1 << 20;

/// Ringlog with the default driver of its client.
pub const DEFAULT: &str = "Ringlog (default)";
pub const TOKIO: &str = "Ringlog (tokio)";
/// Ringlog with a broker and a client that both poll.
pub const POLLING: &str = "Ringlog (polling)";
/// Ringlog with Kafka's client.
pub const BY_KAFKA: &str = "Ringlog (librdkafka)";
pub const KAFKA: &str = "Kafka";
pub const NATS: &str = "NATS";
pub const IGGY: &str = "Iggy";
pub const AERON: &str = "Aeron (UDP)";
pub const AERON_POLLING: &str = "Aeron (UDP, polling)";
pub const AERON_IPC: &str = "Aeron (IPC, polling)";

/// Whether a contender is another product.
pub fn is_peer(name: &str) -> bool {
    !name.starts_with("Ringlog")
}

/// A broker and its client.
pub struct Contender {
    name: &'static str,
    client: Client,
}

enum Client {
    Ringlog(Setup, Driver),
    Polled(Setup),
    Aeron(Aeron),
    #[cfg(feature = "kafka")]
    Kafka(Setup),
    #[cfg(feature = "kafka")]
    RinglogByKafka(Setup),
    #[cfg(feature = "nats")]
    Nats(Setup),
    #[cfg(feature = "iggy")]
    Iggy(Setup),
}

impl Contender {
    /// Ringlog with two drivers: the default one, and the runtime that the other clients use.
    pub fn of_ringlog(setup: &Setup) -> Vec<Contender> {
        let of = |(name, driver)| Contender { name, client: Client::Ringlog(setup.clone(), driver) };
        [(DEFAULT, Driver::Thread), (TOKIO, Driver::Tokio)].map(of).into()
    }

    /// Ringlog with a client that polls. The broker at this address must poll too.
    pub fn of_polling(setup: Setup) -> Contender {
        Contender { name: POLLING, client: Client::Polled(setup) }
    }

    /// Aeron Archive in three forms. `script` starts it, with a new data directory in `dir`.
    pub fn of_aeron(script: &Path, dir: &Path, class: Class) -> [Contender; 3] {
        let forms = [(AERON, "udp", false), (AERON_POLLING, "udp", true), (AERON_IPC, "ipc", true)];
        forms.map(|(name, transport, polls)| {
            let aeron = Aeron { script: script.into(), dir: dir.into(), class, transport, polls };
            Contender { name, client: Client::Aeron(aeron) }
        })
    }

    /// Another broker, by its name.
    ///
    /// # Errors
    /// If this program was built without its client.
    pub fn of_peer(name: &'static str, setup: Setup) -> Result<Contender, Failure> {
        let client = match (name, setup) {
            #[cfg(feature = "kafka")]
            (KAFKA, setup) => Some(Client::Kafka(setup)),
            #[cfg(feature = "kafka")]
            (BY_KAFKA, setup) => Some(Client::RinglogByKafka(setup)),
            #[cfg(feature = "nats")]
            (NATS, setup) => Some(Client::Nats(setup)),
            #[cfg(feature = "iggy")]
            (IGGY, setup) => Some(Client::Iggy(setup)),
            _ => None,
        };
        let client = client.ok_or_else(|| {
            let feature = if name == BY_KAFKA { KAFKA } else { name }.to_lowercase();
            format!("built without the client of {name}: cargo run --release -p ringlog-perf --features {feature} -- peers …")
        })?;
        Ok(Contender { name, client })
    }

    /// The contender's name in the table.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Whether the contender runs this case. Contenders that the load generator does not drive have only some
    /// cases.
    pub fn has(&self, case: Case) -> bool {
        match &self.client {
            Client::Polled(_) => case == Case::One,
            Client::Aeron(aeron) => aeron.has(case),
            _ => true,
        }
    }

    /// Runs a case. Call this on a core of the reactor.
    pub async fn run(&self, case: Case, plan: Plan) -> Result<Measured, Failure> {
        #[cfg(any(feature = "kafka", feature = "nats", feature = "iggy"))]
        let for_case = |setup: &Setup| Setup { large_batches: case == Case::Large, ..setup.clone() };
        match &self.client {
            Client::Ringlog(setup, driver) => drive(ringlog(setup, *driver, case), plan).await,
            Client::Polled(setup) => polled::measure(setup, &plan),
            Client::Aeron(aeron) => aeron.measure(&plan),
            #[cfg(feature = "kafka")]
            Client::Kafka(setup) => {
                let topic_setting = (setup.class == AckClass::Flushed).then_some(("flush.messages", "1"));
                drive(super::kafka::Kafka { setup: for_case(setup), topic_setting }, plan).await
            }
            #[cfg(feature = "kafka")]
            Client::RinglogByKafka(setup) => {
                let topic_setting = (setup.class == AckClass::Memory).then_some(("ack", "memory"));
                drive(super::kafka::Kafka { setup: for_case(setup), topic_setting }, plan).await
            }
            #[cfg(feature = "nats")]
            Client::Nats(setup) => drive(super::nats::Nats(for_case(setup)), plan).await,
            #[cfg(feature = "iggy")]
            Client::Iggy(setup) => drive(super::iggy::Iggy(for_case(setup)), plan).await,
        }
    }
}

fn ringlog(setup: &Setup, driver: Driver, case: Case) -> Ringlog {
    Ringlog {
        servers: setup.address.split(',').map(str::to_owned).collect(),
        client: ringlog_client::Client::builder(),
        driver,
        spin: Duration::ZERO,
        ack: setup.ack(),
        batch_bytes: if case == Case::Large { LARGE_BATCH_BYTES } else { SMALL_BATCH_BYTES },
        linger: Duration::ZERO,
        compression: Compression::None,
        timeout: Duration::from_secs(30),
        producers: case.producers(),
    }
}

async fn drive<T: Target>(target: T, plan: Plan) -> Result<Measured, Failure> {
    let mut watch = Watch {
        interrupted: Arc::default(),
        progress: Progress::hidden(),
        broker_pid: None,
        began_ns: now_ns(),
    };
    Measured::of(ringlog_loadgen::engine::run(&target, plan, &mut watch).await?)
}
