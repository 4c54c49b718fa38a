//! Asks the cores for what the pages show, and shares their answers among all requests.

use std::cell::OnceCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlog_broker_base::config::BrokerConfig;
use ringlog_broker_base::cores::{Cores, HOME_SHARD};
use ringlog_broker_base::limits::CORE_ANSWERS_WITHIN;

use ringlog_reactor::Workers;
use ringlog_reactor::fs::{self, Space};

use super::core_report::{self, ClusterReport, CoreReport, PartitionReport};
use super::lag::{self, Lags};
use super::refreshed::Refreshed;
use super::stage::Stage;

/// For how long an answer is shared. `ringlog top` asks once a second.
const SHARED_FOR: Duration = Duration::from_millis(500);
/// Lags may need reads from the disk. The longer these reads take, the longer the lags are shared, up to this
/// time.
const LAGS_SHARED_FOR: Duration = Duration::from_secs(10);
/// How long a probe waits for a core. Kubernetes waits one second for a probe.
const PROBE_WITHIN: Duration = Duration::from_millis(500);

/// A separate thread measures the disk space, so that a hanging file system cannot block the health checks.
static SPACE: Workers = Workers::new("admin-space", 1);

/// All that is known about the node at one moment. Reports that did not arrive in time are missing.
pub struct Snapshot {
    pub stage: Stage,
    pub config: Arc<BrokerConfig>,
    /// The report of each core, by core number. Empty until the recovery has ended.
    pub cores: Vec<Option<Arc<CoreReport>>>,
    pub cluster: Option<Arc<ClusterReport>>,
    pub lags: Arc<Lags>,
    /// The space on the disk with the data directory.
    pub space: Option<Space>,
    /// The partitions, only for the pages that show them.
    pub partitions: Vec<Arc<Vec<PartitionReport>>>,
}

impl Snapshot {
    /// The cores that have answered, with their numbers.
    pub fn cores(&self) -> impl Iterator<Item = (usize, &CoreReport)> {
        self.cores.iter().enumerate().filter_map(|(number, core)| Some((number, core.as_deref()?)))
    }

    /// Whether all cores have answered. A sum over some of them would look like a counter that was reset.
    pub fn is_whole(&self) -> bool {
        !self.cores.is_empty() && self.cores.iter().all(Option::is_some)
    }

    /// The name of a topic, unless it was deleted.
    pub fn topic(&self, id: u64) -> Option<&str> {
        Some(&self.cluster.as_ref()?.topics.get(&id)?.name)
    }
}

/// The figures of the cores, shared among all requests.
pub struct Observer {
    pub stage: Stage,
    pub config: Arc<BrokerConfig>,
    cores: OnceCell<Vec<OfCore>>,
    cluster: Rc<Refreshed<Arc<ClusterReport>>>,
    current_cluster: Rc<Refreshed<Arc<ClusterReport>>>,
    lags: Rc<Refreshed<Arc<Lags>>>,
    space: Rc<Refreshed<Space>>,
}

struct OfCore {
    error: Rc<Refreshed<Option<String>>>,
    report: Rc<Refreshed<Arc<CoreReport>>>,
    partitions: Rc<Refreshed<Arc<Vec<PartitionReport>>>>,
}

/// The health of a core.
pub struct Pulse {
    /// For how long the core has not answered.
    pub silent_for: Duration,
    /// Why the core cannot serve clients.
    pub error: Option<String>,
}

fn shared<T: Clone + 'static>(time: Duration) -> Rc<Refreshed<T>> {
    Refreshed::new(time..=time)
}

/// Asks a core to make a report.
fn ask<C: 'static, F: Future<Output: Send + 'static> + 'static>(
    report: &Rc<Refreshed<Arc<F::Output>>>,
    (cores, core): (&Cores, u32),
    make: fn(Rc<C>) -> F,
) {
    let cores = cores.clone();
    report.refresh(async move { cores.call(core, make).await.map(Arc::new) });
}

/// The report, unless its core is late.
async fn in_time<T: Clone + 'static>(report: &Refreshed<T>) -> Option<T> {
    report.within(CORE_ANSWERS_WITHIN).await.filter(|_| report.awaited_for().is_zero())
}

impl Observer {
    /// Creates the observer of the node that reports to `stage`.
    pub fn new(stage: Stage, config: BrokerConfig) -> Observer {
        Observer {
            stage,
            config: Arc::new(config),
            cores: OnceCell::new(),
            cluster: shared(SHARED_FOR),
            // The next step of a rolling restart must not rely on an earlier answer.
            current_cluster: shared(Duration::ZERO),
            lags: Refreshed::new(SHARED_FOR..=LAGS_SHARED_FOR),
            space: shared(SHARED_FOR),
        }
    }

    fn cores(&self) -> Option<(Cores, &[OfCore])> {
        let cores = self.stage.active_cores()?;
        let new = |_| OfCore {
            error: shared(SHARED_FOR),
            report: shared(SHARED_FOR),
            partitions: shared(SHARED_FOR),
        };
        let reports = self.cores.get_or_init(|| (0..cores.count()).map(new).collect());
        Some((cores, reports))
    }

    /// The health of each core. Empty until the recovery has ended.
    pub async fn pulses(&self) -> Vec<Pulse> {
        let Some((cores, reports)) = self.cores() else { return Vec::new() };
        for (number, core) in (0..).zip(reports) {
            let cores = cores.clone();
            core.error.refresh(async move { cores.call(number, core_report::why_not_serving).await });
        }
        let mut all = Vec::new();
        for core in reports {
            let error = core.error.within(PROBE_WITHIN).await.flatten();
            all.push(Pulse { silent_for: core.error.awaited_for(), error });
        }
        all
    }

    /// The cluster as it is now.
    pub async fn current_cluster(&self) -> Option<Arc<ClusterReport>> {
        let cores = self.stage.active_cores()?;
        ask(&self.current_cluster, (&cores, HOME_SHARD), core_report::of_current_cluster);
        in_time(&self.current_cluster).await
    }

    /// Asks all cores at the same time.
    pub async fn snapshot(&self, with_partitions: bool) -> Snapshot {
        let (stage, config) = (self.stage.clone(), Arc::clone(&self.config));
        let data_dir = config.data_dir.clone();
        self.space.refresh(async { SPACE.run(|| fs::space(data_dir)).await.ok()?.ok() });
        let mut snapshot = Snapshot {
            stage,
            config,
            cores: Vec::new(),
            cluster: None,
            lags: Arc::default(),
            space: in_time(&self.space).await,
            partitions: Vec::new(),
        };
        let Some((cores, reports)) = self.cores() else { return snapshot };
        for (number, core) in (0..).zip(reports) {
            ask(&core.report, (&cores, number), core_report::of_core);
            if with_partitions {
                ask(&core.partitions, (&cores, number), core_report::of_partitions);
            }
        }
        ask(&self.cluster, (&cores, HOME_SHARD), core_report::of_cluster);
        let before = self.lags.within(Duration::ZERO).await.unwrap_or_default();
        self.lags.refresh(async move { lag::measure_all(&cores, &before).await.map(Arc::new) });
        for core in reports {
            snapshot.cores.push(in_time(&core.report).await);
            if with_partitions {
                snapshot.partitions.extend(in_time(&core.partitions).await);
            }
        }
        snapshot.cluster = in_time(&self.cluster).await;
        // With many offsets, measuring can take longer than a scrape may. The last lags are used then.
        snapshot.lags = self.lags.within(CORE_ANSWERS_WITHIN).await.unwrap_or_default();
        snapshot
    }
}
