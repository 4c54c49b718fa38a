//! The plan of a run. It is drawn from the seed before the run begins, so that it can be printed.
//!
//! The seed switches each kind of fault and of workload on or off (*swarm testing*). A run with all of them
//! at once would not get far enough to test some of them.

use std::fmt;
use std::time::Duration;

use ringlog_client::{Ack, Compression};

use crate::history::Trust;

/// Everything that is decided before the run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The seed of the plan.
    pub seed: u64,
    /// The sizes of the brokers' storage.
    pub sizes: Sizes,
    /// The settings of the topics.
    pub topics: Vec<TopicPlan>,
    /// The brokers. Several brokers run at the same time, and form a cluster.
    pub nodes: Vec<NodePlan>,
    /// Whether the brokers of a cluster know each other by host names.
    pub names: bool,
    /// What happens to a cluster after the lives of its brokers.
    pub incidents: Vec<Incident>,
    /// The producers. They are distributed over the machines of the clients.
    pub producers: Vec<ProducerPlan>,
    /// The consumers.
    pub consumers: Vec<ConsumerPlan>,
    /// Whether topics are deleted and created again.
    pub admin: bool,
    /// How many topics are replaced in a life.
    pub topic_changes: u64,
    /// Whether an operator changes the cluster.
    pub operator: bool,
    /// Whether there are clients that send invalid data.
    pub malformed_clients: bool,
    /// Whether there are clients without the client library, which check every frame.
    pub wire_clients: bool,
    /// Whether there are producers and members of a consumer group with Kafka's protocol.
    pub kafka_clients: bool,
    /// Whether there is a compacted topic.
    pub compaction: bool,
    /// Whether there are services: a producer and a consumer group that use the library as programs do.
    pub services: bool,
    /// Whether there is a queue with workers and scheduled records, and whether it has `order=key`.
    pub queue: Option<bool>,
    /// Whether the brokers enforce ACLs, and the ACLs of the services are added and removed.
    pub acls: bool,
    /// Whether the brokers also use TLS, among each other and for clients of the library, which authenticate.
    pub logins: bool,
    /// How many client machines each broker has.
    pub clients: usize,
    /// Whether client machines are killed sometimes.
    pub kill_clients: bool,
    /// The faults of the network.
    pub network: NetworkPlan,
    /// The faults of the disk.
    pub disk: DiskPlan,
    /// The faults that leave a broker of a cluster running and sending heartbeats.
    pub sickness: SicknessPlan,
    /// Corruption that no log can prevent. Runs with corruption have no other disk faults.
    pub damage: Option<Damage>,
    /// Whether the broker's process is paused sometimes (SIGSTOP).
    pub pauses: bool,
    /// Whether the broker's wall clock jumps.
    pub clock_jumps: bool,
}

/// Sizes of the broker's storage, per shard.
#[derive(Clone, Copy, Debug)]
pub struct Sizes {
    /// The size of a journal file.
    pub journal_file_bytes: u64,
    /// The most journal files.
    pub journal_files: u32,
    /// The size of the log memory.
    pub tail_bytes: u64,
    /// Batches of this size or more are written directly to their segment.
    pub direct_write_bytes: usize,
    /// How many descriptors a broker may open beyond the minimum that its start needs; `None` is the default
    /// of the broker.
    pub open_files: Option<usize>,
}

/// The settings of a topic.
#[derive(Clone, Debug)]
pub struct TopicPlan {
    /// The number of partitions.
    pub partitions: u32,
    /// `ack=memory`.
    pub volatile: bool,
    /// The size at which a segment is sealed.
    pub segment_bytes: u64,
    /// `message.timestamp.type` is `LogAppendTime`.
    pub brokers_time: bool,
    /// `retention.bytes`.
    pub retention_bytes: Option<u64>,
    /// `retention.ms`.
    pub retention_ms: Option<u64>,
}

impl TopicPlan {
    /// Whether retention removes old segments.
    pub fn retains(&self) -> bool {
        self.retention_bytes.is_some() || self.retention_ms.is_some()
    }
}

/// One broker.
#[derive(Clone, Debug)]
pub struct NodePlan {
    /// The lives of the broker, one after another.
    pub lives: Vec<LifePlan>,
    /// How much faster than real time the broker's monotonic clock runs, in parts per million.
    pub clock_fast_ppm: i64,
    /// Whether the broker gets an empty disk after its first life.
    pub loses_disk: bool,
}

/// What happens to a cluster in which everything else is sound. `incidents/` has the details.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Incident {
    /// The process of a broker stands still.
    Hang,
    /// A machine loses its power, and gets it again later.
    LostPower,
    /// The network fails between a broker and others, but not between brokers and clients.
    CutOff,
    /// A new machine is started with the number of a broker that runs.
    NumberTwice,
    /// Two brokers get each other's disk.
    SwappedDisks,
    /// A broker gets an old copy of its disk.
    OldDisk,
    /// A broker gets an empty disk, and then another machine starts with its last one.
    LateDisk,
    /// Brokers get other addresses.
    NewAddresses,
    /// New machines replace the first ones.
    NewMachines,
    /// All brokers end.
    Blackout,
    /// The operations of a disk neither end nor fail, for up to minutes.
    HungDisk,
    /// Commits take a second.
    SlowDisk,
    /// Links between brokers lose large packets, or are slow.
    Bottleneck,
    /// Brokers get little CPU time.
    Starved,
    /// The data directory of a running broker is removed.
    RemovedDirectory,
    /// The broker that has founded a cluster alone gets an empty disk.
    EmptiedFounder,
    /// A broker starts on a full disk.
    FullStart,
    /// Brokers start on disks that were full before their end.
    FullJournals,
    /// A broker gets a copy of its disk that was taken while it ran.
    RunningCopy,
    /// A broker with such a copy leads, while the replica with the newest records is offline.
    RestoredLeader,
    /// A broker cannot create the replicas of a new topic.
    NoInodes,
}

/// One life of a broker.
#[derive(Clone, Debug)]
pub struct LifePlan {
    /// The number of shards.
    pub shards: usize,
    /// Whether the broker behaves like the first release with clusters.
    pub is_earlier: bool,
    /// Whether a census is taken before the clients work. Otherwise, old records are first read while new
    /// ones are written.
    pub counted: bool,
    /// Starts that are killed before the life begins.
    pub killed_starts: Vec<KilledStart>,
    /// How long the clients work, in virtual time.
    pub length: Duration,
    /// The life ends early after this many acknowledgements.
    pub acks: Option<u64>,
    /// How the life ends.
    pub end: Death,
    /// The end comes after this many further polls, so that it can happen at any await.
    pub end_polls: u64,
}

/// A start that is killed.
#[derive(Clone, Copy, Debug)]
pub struct KilledStart {
    /// The start is killed after this many directory entries were created, renamed or removed. This finds
    /// changes in a wrong order.
    pub changes: Option<u64>,
    /// How many polls later the start is killed.
    pub polls: u64,
    /// How the process ends.
    pub death: Death,
    /// Whether the disk has the faults of the plan, so that the start may fail by itself.
    pub faults: bool,
}

/// How a life ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Death {
    /// A normal stop.
    Stop,
    /// SIGKILL: the page cache is kept.
    Kill,
    /// The power fails: unsynced data is lost, torn or kept.
    PowerOff,
}

/// How a producer works.
#[derive(Clone, Debug)]
pub struct ProducerPlan {
    /// The ack level.
    pub ack: Ack,
    /// The client's `linger`.
    pub linger: Duration,
    /// The client's `batch_bytes`.
    pub batch_bytes: usize,
    /// The client's `compression`.
    pub compression: Compression,
    /// The client's `max_in_flight`.
    pub in_flight: usize,
    /// The client's `buffer_bytes`.
    pub buffer_bytes: usize,
    /// The number of records in a life.
    pub records: u64,
    /// The size of the smallest value.
    pub least_bytes: u64,
    /// The size of the largest value.
    pub value_bytes: u64,
    /// The longest pause between two bursts.
    pub pause: Duration,
    /// The number of records between two pauses.
    pub burst: u64,
}

/// How a consumer works.
#[derive(Clone, Debug)]
pub struct ConsumerPlan {
    /// The client's `prefetch_bytes`.
    pub prefetch_bytes: usize,
    /// The longest pause between two records.
    pub pause: Duration,
    /// The number of records after which the consumer begins again at another position.
    pub records: u64,
}

/// The faults of the network. Zero or false means that there are none.
#[derive(Clone, Debug, Default)]
pub struct NetworkPlan {
    /// The least delay of a packet, and the largest random addition.
    pub delay: Option<(Duration, Duration)>,
    /// One in this many packets ends its connection.
    pub reset_one_in: u64,
    /// Whether directions between machines are cut for some time.
    pub cuts: bool,
    /// Whether one direction of connections is closed sometimes.
    pub half_closes: bool,
}

/// The faults of the disk. Zero or false means that there are none. A number N means about one in N
/// operations.
#[derive(Clone, Debug, Default)]
pub struct DiskPlan {
    /// Reads that fail.
    pub read_error: u64,
    /// Writes that fail.
    pub write_error: u64,
    /// Syncs that fail.
    pub sync_error: u64,
    /// Operations that take long.
    pub stall: u64,
    /// How long these operations take.
    pub stall_for: Duration,
    /// Writes that write less than requested.
    pub short_write: u64,
    /// Reads that return less than requested.
    pub short_read: u64,
    /// Whether the disk is full for some time.
    pub full: bool,
    /// Whether the system has no free descriptors for some time.
    pub no_descriptors: bool,
    /// The most bytes of all files together, while clients work. Retention frees space.
    pub capacity_bytes: Option<u64>,
}

/// Faults that begin and end on every broker of a cluster, in addition to all other faults.
#[derive(Clone, Debug, Default)]
pub struct SicknessPlan {
    /// Whether the disk hangs.
    pub hung_disk: bool,
    /// Whether the disk is slow.
    pub slow_disk: bool,
    /// Whether links from the broker lose large packets, or are slow.
    pub bottlenecks: bool,
    /// Whether the process runs only in short slices.
    pub starved: bool,
}

/// Corruption that a broker cannot prevent, only detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// Between two lives, this many bits flip in segments, indexes, checkpoints or metadata.
    Rot(u64),
    /// Between two lives, this many bits flip in any files.
    RotAnywhere(u64),
    /// One in this many writes goes to a wrong place, and reports success.
    Misdirected(u64),
    /// One in this many writes is lost, and reports success.
    Lost(u64),
    /// One in this many reads flips a bit on the disk.
    RotOnRead(u64),
}

impl Plan {
    /// The lives of all brokers.
    pub fn lives_mut(&mut self) -> impl Iterator<Item = &mut LifePlan> {
        self.nodes.iter_mut().flat_map(|node| &mut node.lives)
    }

    /// Whether the cluster is upgraded during the run.
    pub fn is_mixed(&self) -> bool {
        self.nodes.iter().any(|node| node.lives.iter().any(|life| life.is_earlier))
    }

    /// Whether the only faults are the ends of the broker's lives.
    pub fn is_calm(&self) -> bool {
        let NetworkPlan { delay, reset_one_in, cuts, half_closes } = self.network;
        if self.nodes.len() > 1 {
            return false;
        }
        let network = delay.is_some() || reset_one_in > 0 || cuts || half_closes;
        let disk = self.disk.may_fail()
            || self.disk.capacity_bytes.is_some()
            || self.disk.stall > 0
            || self.disk.no_descriptors
            || self.damage.is_some();
        !network && !disk && !self.pauses && !self.kill_clients
    }

    /// How far this run's disk can be trusted.
    pub fn trust(&self) -> Trust {
        match self.damage {
            None => Trust::Sound,
            Some(Damage::Rot(_)) => Trust::Rots,
            Some(_) => Trust::Lies,
        }
    }
}

/// On a full disk, the metadata log may use an eighth of a journal file. With files of this size, that is
/// enough for the commits of one start.
pub const ROOMY_JOURNAL_FILE_BYTES: u64 = 1 << 20;

/// With its key and headers, this value gives a batch of exactly the default limit.
pub const LARGEST_VALUE: u64 = (1 << 20) - 200;

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Sizes { journal_file_bytes, journal_files, tail_bytes, direct_write_bytes, open_files } =
            self.sizes;
        writeln!(
            f,
            "  storage    {journal_files} journal files of {journal_file_bytes} bytes, {tail_bytes} bytes of log memory, direct writes from {direct_write_bytes} bytes, descriptors above the minimum {open_files:?}"
        )?;
        for topic in &self.topics {
            let TopicPlan {
                partitions,
                volatile,
                segment_bytes,
                brokers_time,
                retention_bytes,
                retention_ms,
            } = topic;
            let ack = if *volatile { "memory" } else { "disk" };
            writeln!(
                f,
                "  topic      {partitions} partitions, ack={ack}, segments of {segment_bytes}, broker's time {brokers_time}, retention {retention_bytes:?} bytes {retention_ms:?} ms"
            )?;
        }
        for (number, node) in self.nodes.iter().enumerate() {
            let NodePlan { clock_fast_ppm, loses_disk, .. } = node;
            writeln!(f, "  node {number}     clock {clock_fast_ppm} ppm fast, loses its disk {loses_disk}")?;
            node.lives.iter().try_for_each(|life| write_life(f, life))?;
        }
        writeln!(f, "  cluster    names {}, incidents {:?}", self.names, self.incidents)?;
        self.producers.iter().try_for_each(|producer| writeln!(f, "  producer   {producer:?}"))?;
        self.consumers.iter().try_for_each(|consumer| writeln!(f, "  consumer   {consumer:?}"))?;
        writeln!(f, "  network    {:?}", self.network)?;
        writeln!(f, "  disk       {:?}, damage {:?}", self.disk, self.damage)?;
        writeln!(f, "  sickness   {:?}", self.sickness)?;
        write!(
            f,
            "  and        clients {}, killed {}; topics deleted {} ({} in a life); operator {}; malformed clients {}; without the library {}, of Kafka {}; compaction {}; services {}, with ACLs {}, with logins {}; queue in key order {:?}; pauses {}; clock jumps {}",
            self.clients,
            self.kill_clients,
            self.admin,
            self.topic_changes,
            self.operator,
            self.malformed_clients,
            self.wire_clients,
            self.kafka_clients,
            self.compaction,
            self.services,
            self.acls,
            self.logins,
            self.queue,
            self.pauses,
            self.clock_jumps
        )
    }
}

fn write_life(f: &mut fmt::Formatter<'_>, life: &LifePlan) -> fmt::Result {
    let LifePlan { shards, is_earlier, counted, killed_starts, length, acks, end, end_polls } = life;
    let acks = acks.map_or(String::new(), |acks| format!(" or {acks} acks"));
    writeln!(
        f,
        "  life       {shards} shards, earlier release {is_earlier}, read first {counted}, {length:?}{acks}, then {end:?} after {end_polls} polls; killed starts {killed_starts:?}"
    )
}
