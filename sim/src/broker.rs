//! The machine of a broker. Its process is started, stopped, killed, and started again on the same disk.

use std::cell::{Cell, RefCell};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use ringlog_broker::check::{self, CheckError, Weight};
use ringlog_broker::config::{
    BrokerConfig, ClusterConfig, KafkaConfig, NodeAddress, SecurityConfig, StorageSizes,
};
use ringlog_broker::descriptors::{self, Share};
use ringlog_broker::node::{self, StartSummary};
use ringlog_reactor::{Notify, marks, timeout};
use ringlog_reactor_sim::Host;
use ringlog_storage::PartitionId;

use crate::context::Context;
use crate::evidence::Evidence;
use crate::plan::{Death, KilledStart, Sizes};
use crate::secured;

/// The data directory of every broker.
pub const DATA_DIR: &str = "/data";
/// The port of every broker.
pub const PORT: u16 = 7171;
/// The port of every broker for clients of Kafka's protocol.
pub const KAFKA_PORT: u16 = 9092;

/// A process that must end by itself has this much virtual time to do so.
const ENDS_WITHIN: Duration = Duration::from_secs(120);
/// A process that is to be killed after a number of polls may be idle. Such a process is killed after this
/// time.
const KILLED_WITHIN: Duration = Duration::from_millis(500);

/// The machine of a broker.
pub struct Broker {
    host: Host,
    context: Rc<Context>,
    sizes: Sizes,
    address: SocketAddr,
    life: RefCell<Rc<Life>>,
    /// How many files the process may have open when no fault limits them.
    open_files: Cell<usize>,
    cluster: RefCell<Option<ClusterConfig>>,
    shards: Cell<usize>,
    security: SecurityConfig,
}

/// State that the broker's process shares with the scenario.
#[derive(Default)]
struct Life {
    changed: Notify,
    ready: Cell<bool>,
    stop: Cell<bool>,
    /// The result of the process, if it ended by itself.
    result: RefCell<Option<Result<(), String>>>,
    /// What recovery found at the start.
    found: RefCell<Found>,
}

/// What recovery found at a start.
#[derive(Default)]
struct Found {
    damage: Vec<String>,
    /// Partitions that were quarantined.
    quarantined: Vec<PartitionId>,
    evidence: Evidence,
}

/// The result of a start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Started {
    /// The broker accepts clients.
    Up,
    /// The start failed, for this reason.
    Refused(String),
    /// The process was killed.
    Killed,
}

impl Broker {
    /// A machine without a process.
    pub fn new(host: Host, context: Rc<Context>, sizes: Sizes, cluster: Option<ClusterConfig>) -> Broker {
        let address = SocketAddr::new(host.ip(), PORT);
        let (life, open_files) = (RefCell::default(), Cell::new(usize::MAX));
        Broker {
            host,
            context,
            sizes,
            address,
            life,
            open_files,
            cluster: RefCell::new(cluster),
            shards: Cell::new(0),
            security: SecurityConfig::default(),
        }
    }

    /// Gives the broker these security settings.
    pub fn with_security(self, security: SecurityConfig) -> Broker {
        Broker { security, ..self }
    }

    /// The machine.
    pub fn host(&self) -> &Host {
        &self.host
    }

    /// The address for clients.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The address for the other brokers of its cluster.
    ///
    /// # Panics
    /// If the broker belongs to no cluster.
    pub fn peer_address(&self) -> NodeAddress {
        self.cluster.borrow().as_ref().expect("the broker belongs to a cluster").listen.clone()
    }

    /// Sets the cluster configuration that the broker uses from its next start on.
    pub fn set_cluster(&self, cluster: ClusterConfig) {
        self.cluster.replace(Some(cluster));
    }

    /// The number of shards at the broker's last start.
    pub fn shards(&self) -> usize {
        self.shards.get()
    }

    /// Starts a process with this many shards, without waiting for it.
    fn boot(&self, shards: usize) {
        self.shards.set(shards);
        let journal_files = self.sizes.journal_files as usize;
        let open_files = match self.sizes.open_files {
            Some(more) => descriptors::needed(shards, journal_files) + more,
            None => BrokerConfig::default().open_files,
        };
        let share = Share::of(open_files, shards, journal_files).expect("these files are enough");
        self.open_files.set(open_files - share.clients());
        self.allow_files();
        let config = BrokerConfig {
            data_dir: PathBuf::from(DATA_DIR),
            listen: self.address,
            storage: StorageSizes {
                journal_file_bytes: self.sizes.journal_file_bytes,
                journal_files: self.sizes.journal_files,
                tail_bytes: self.sizes.tail_bytes,
                direct_write_bytes: self.sizes.direct_write_bytes,
                coordinator_log_bytes: 4 << 10,
            },
            open_files,
            cluster: self.cluster.borrow().clone(),
            kafka: Some(KafkaConfig::on(SocketAddr::new(self.host.ip(), KAFKA_PORT))),
            security: self.security.clone(),
            ..BrokerConfig::default()
        };
        let life = Rc::new(Life::default());
        *self.life.borrow_mut() = Rc::clone(&life);
        self.host.start(move || live(config, shards, life));
    }

    /// Sets the normal limit of open files.
    pub fn allow_files(&self) {
        self.host.set_open_files(self.open_files.get());
    }

    /// Starts a process, and waits until it accepts clients or ends.
    pub async fn start(&self, shards: usize) -> Started {
        let before = self.files();
        self.boot(shards);
        self.came_up(before).await
    }

    /// Starts a process. If it is still starting after `patience`, ends it with `death`.
    pub async fn start_within(&self, shards: usize, patience: Duration, death: Death) -> Started {
        let before = self.files();
        self.boot(shards);
        match timeout(patience, self.came_up(before)).await {
            Ok(started) => started,
            Err(_) => {
                let _ = self.end_process(0, death).await;
                Started::Killed
            }
        }
    }

    fn files(&self) -> Vec<PathBuf> {
        self.host.disk().files().into_iter().map(|(path, _)| path).collect()
    }

    /// Starts a process, kills it at some point of its start, and waits for its end.
    pub async fn start_and_kill(&self, shards: usize, killed: &KilledStart) -> Started {
        self.boot(shards);
        if let Some(changes) = killed.changes {
            let _ = timeout(KILLED_WITHIN, self.host.disk().folders_changed(changes)).await;
        }
        self.die(killed.polls, killed.death).await;
        let life = Rc::clone(&self.life.borrow());
        if !life.ready.get() {
            marks::reached("killed before it was up");
        }
        let result = life.result.take();
        match result {
            Some(Err(why)) => Started::Refused(why),
            _ => Started::Killed,
        }
    }

    async fn came_up(&self, before: Vec<PathBuf>) -> Started {
        let life = Rc::clone(&self.life.borrow());
        let up = async {
            loop {
                let changed = life.changed.notified();
                if life.ready.get() || life.result.borrow().is_some() {
                    return;
                }
                changed.await;
            }
        };
        // A process that panics sets no result.
        let ended = self.host.ended();
        let started = timeout(ENDS_WITHIN, first(up, ended)).await;
        if life.ready.get() {
            let Found { damage, quarantined, evidence } = life.found.take();
            let quarantined =
                quarantined.into_iter().map(|id| self.context.place(id.topic, id.partition)).collect();
            let removed = evidence.removed(&before, &self.files());
            self.context.is_up(damage, quarantined, removed);
            return Started::Up;
        }
        let result = life.result.take();
        match (started, result) {
            (_, Some(Err(why))) => Started::Refused(why),
            (Err(_), _) => Started::Refused(format!("it did not accept clients within {ENDS_WITHIN:?}")),
            _ => Started::Killed,
        }
    }

    /// Ends the process. Returns an error if a normal stop fails.
    pub async fn end(&self, polls: u64, death: Death) -> Result<(), String> {
        let result = self.end_process(polls, death).await;
        self.context.is_down(death == Death::Stop && result.is_ok());
        result
    }

    async fn end_process(&self, polls: u64, death: Death) -> Result<(), String> {
        if death != Death::Stop {
            self.die(polls, death).await;
            return Ok(());
        }
        let life = Rc::clone(&self.life.borrow());
        life.stop.set(true);
        life.changed.notify_all();
        let ended = timeout(ENDS_WITHIN, self.host.ended()).await;
        let result = match (ended, life.result.take()) {
            (Ok(()), Some(result)) => result,
            (Ok(()), None) => Err("the process ended without a result".to_owned()),
            (Err(_), _) => Err(format!("it did not stop within {ENDS_WITHIN:?}")),
        };
        if self.host.is_running() {
            self.host.kill();
        }
        result
    }

    /// Checks the data directory between two lives, like `ringlog check`. The error describes the corruption.
    pub async fn check(&self) -> Result<(), String> {
        let life = Rc::new(Life::default());
        let checked = Rc::clone(&life);
        // An operator starts this process, so the broker's limit of open files does not apply.
        self.host.set_open_files(usize::MAX);
        self.host.start(move || async move { *checked.result.borrow_mut() = Some(look().await) });
        let ended = timeout(ENDS_WITHIN, self.host.ended()).await;
        let result = life.result.take();
        match (ended, result) {
            (Ok(()), Some(result)) => result,
            _ => Err(format!("it did not end within {ENDS_WITHIN:?}")),
        }
    }

    /// Kills the process after this many polls, or when it has been idle for a while.
    async fn die(&self, polls: u64, death: Death) {
        match death {
            Death::Stop | Death::Kill => self.host.kill_after(polls),
            Death::PowerOff => self.host.power_off_after(polls),
        }
        if timeout(KILLED_WITHIN, self.host.ended()).await.is_ok() {
            return;
        }
        match death {
            Death::Stop | Death::Kill => self.host.kill(),
            Death::PowerOff => self.host.power_off(),
        }
    }
}

/// The main function of the broker's process.
async fn live(config: BrokerConfig, shards: usize, life: Rc<Life>) {
    secured::write_files(&config.security, &config.listen.ip().to_string()).await;
    let (ready, stop) = (Rc::clone(&life), Rc::clone(&life));
    let result = node::serve(
        config,
        shards,
        move |summary| {
            *ready.found.borrow_mut() = found(&summary);
            ready.ready.set(true);
            ready.changed.notify_all();
        },
        async move {
            loop {
                let changed = stop.changed.notified();
                if stop.stop.get() {
                    return;
                }
                changed.await;
            }
        },
    );
    let result = result.await.map_err(|error| error.to_string());
    *life.result.borrow_mut() = Some(result);
    life.changed.notify_all();
}

fn found(summary: &StartSummary) -> Found {
    let damage = summary.recovery.iter().flat_map(|shard| shard.damage.iter().chain(&shard.spare_copies));
    let damage = damage.map(ToString::to_string);
    let quarantined = summary.recovery.iter().flat_map(|shard| &shard.quarantined);
    let evidence = Evidence::of(summary, Path::new(DATA_DIR));
    Found { damage: damage.collect(), quarantined: quarantined.copied().collect(), evidence }
}

/// Checks the data directory, if it exists.
async fn look() -> Result<(), String> {
    let found = match check::check(Path::new(DATA_DIR), &mut |_| ()).await {
        Ok(found) => found,
        // The start was killed before it made any file.
        Err(CheckError::NothingThere { .. }) => return Ok(()),
        Err(CheckError::Folder { source, .. }) if source.kind() == ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error.to_string()),
    };
    match found.report.findings.iter().find(|finding| finding.weight != Weight::Harmless) {
        None => Ok(()),
        Some(damage) => {
            let path = damage.path.display();
            Err(format!("{path} at byte {}: {}, offsets {:?}", damage.offset, damage.what, damage.offsets))
        }
    }
}

/// Waits until one of the two futures ends.
async fn first(one: impl Future<Output = ()>, other: impl Future<Output = ()>) {
    let (mut one, mut other) = (std::pin::pin!(one), std::pin::pin!(other));
    std::future::poll_fn(|context| {
        let ready = one.as_mut().poll(context).is_ready() || other.as_mut().poll(context).is_ready();
        if ready { std::task::Poll::Ready(()) } else { std::task::Poll::Pending }
    })
    .await;
}

#[cfg(test)]
mod tests {
    use ringlog_reactor_sim::{SimDisk, Simulation};

    use super::*;
    use crate::context::SharedHistory;
    use crate::history::Trust;

    #[test]
    fn a_check_between_two_lives_sees_a_flipped_bit() {
        let world = Simulation::new(1);
        let sizes = Sizes {
            journal_file_bytes: 64 << 10,
            journal_files: 2,
            tail_bytes: 4 << 20,
            direct_write_bytes: 64 << 10,
            open_files: None,
        };
        let host = world.host("broker", [10, 0, 0, 1].into(), SimDisk::new(1));
        let address = SocketAddr::new(host.ip(), PORT);
        let context = Context::new(SharedHistory::new(Trust::Sound, true), 0, vec![address]);
        let broker = Broker::new(host, context, sizes, None);
        world.run(async {
            assert_eq!(broker.check().await, Ok(()), "there is no data folder");
            assert_eq!(broker.start(2).await, Started::Up);
            assert_eq!(broker.end(0, Death::Kill).await, Ok(()));
            assert_eq!(broker.check().await, Ok(()));
            let checkpoint = Path::new(DATA_DIR).join("journal/0000000001/shard-1/checkpoint");
            assert!(broker.host().disk().flip_bit(&checkpoint, 30, 2));
            let damage = broker.check().await.expect_err("a checkpoint is damaged");
            assert!(damage.contains("shard-1/checkpoint"), "{damage}");
        });
    }
}
