//! One broker: its ports and its directory, and the thread that runs it.

use std::path::Path;
use std::pin::pin;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use flume::RecvTimeoutError;
use futures_util::future::{Either, select};
use ringlog_broker::config::{BrokerConfig, ClusterConfig, KafkaConfig, StorageSizes};
use ringlog_broker::node::serve;
use ringlog_reactor::{CoreConfig, probe};
use tempfile::TempDir;

use crate::port::Port;

/// How long a test waits for a broker before it fails. A busy machine is far slower than an idle one.
pub(crate) const TIME_LIMIT: Duration = Duration::from_secs(60);
/// A start fills a journal file with zeros, so a broker with small files starts sooner.
const JOURNAL_FILE_BYTES: u64 = 1 << 20;
const JOURNAL_FILES: u32 = 2;
const TAIL_BYTES: u64 = 16 << 20;

#[derive(Debug)]
pub(crate) struct Node {
    /// The first field, so that the broker ends before its directory is removed.
    running: Option<Running>,
    cluster: Option<ClusterConfig>,
    pub native: Port,
    pub kafka: Port,
    directory: TempDir,
}

#[derive(Debug)]
struct Running {
    kill: flume::Sender<()>,
    /// Gets one message for the start, and another one if the broker fails later.
    reports: flume::Receiver<Result<(), String>>,
    thread: Option<JoinHandle<()>>,
}

impl Node {
    /// A node that does not run yet.
    pub fn new(cluster: Option<ClusterConfig>) -> Node {
        let directory = tempfile::Builder::new().prefix("ringlog-test-").tempdir().unwrap_or_else(|error| {
            panic!("cannot create a directory for the test broker: {error}; set TMPDIR to a writable one")
        });
        Node { running: None, cluster, native: Port::reserve(), kafka: Port::reserve(), directory }
    }

    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    pub fn is_running(&self) -> bool {
        self.running.is_some()
    }

    pub fn kill(&mut self) {
        self.running = None;
    }

    /// Kills the broker if it runs, and begins a start.
    pub fn launch(&mut self) {
        self.kill();
        let config = self.config();
        let ((kill, killed), (report, reports)) = (flume::bounded(1), flume::bounded(2));
        let main = move || {
            if let Err(error) = run(config, &killed, || drop(report.send(Ok(())))) {
                drop(report.send(Err(error.to_string())));
            }
        };
        let thread = thread::Builder::new().name("ringlog-0".into()).spawn(main);
        let thread = thread.unwrap_or_else(|error| panic!("cannot start the test broker's thread: {error}"));
        self.running = Some(Running { kill, reports, thread: Some(thread) });
    }

    /// Waits until the broker accepts clients. Call it once for each launch.
    pub fn wait_for_start(&self) {
        let running = self.running.as_ref().expect("the node was launched");
        match running.reports.recv_timeout(TIME_LIMIT) {
            Ok(Ok(())) => {}
            Ok(Err(error)) => panic!("the test broker cannot start: {error}"),
            Err(RecvTimeoutError::Timeout) => panic!("the test broker has not started after {TIME_LIMIT:?}"),
            Err(RecvTimeoutError::Disconnected) => panic!("the test broker has panicked during its start"),
        }
    }

    fn config(&self) -> BrokerConfig {
        let usual = BrokerConfig::default();
        let allowed = probe::open_files().ok().and_then(|limit| usize::try_from(limit.soft).ok());
        BrokerConfig {
            data_dir: self.directory().into(),
            listen: self.native.address,
            kafka: Some(KafkaConfig::on(self.kafka.address)),
            cluster: self.cluster.clone(),
            storage: StorageSizes {
                journal_file_bytes: JOURNAL_FILE_BYTES,
                journal_files: JOURNAL_FILES,
                tail_bytes: TAIL_BYTES,
                ..usual.storage
            },
            open_files: usual.open_files.min(allowed.unwrap_or(usize::MAX)),
            ..usual
        }
    }
}

/// Runs a broker on this thread until it is killed. Then its tasks are dropped where they are, as in a crash:
/// it writes no checkpoint, and it does not hand over its partitions.
fn run(
    config: BrokerConfig,
    killed: &flume::Receiver<()>,
    ready: impl FnOnce(),
) -> Result<(), Box<dyn std::error::Error>> {
    ringlog_reactor::run(CoreConfig::default(), async {
        let serving = Box::pin(serve(config, 1, |_| ready(), std::future::pending()));
        match select(pin!(killed.recv_async()), serving).await {
            Either::Left(_) => Ok(()),
            Either::Right((ended, _)) => Ok(ended?),
        }
    })?
}

impl Drop for Running {
    fn drop(&mut self) {
        // The broker may have ended by itself.
        let _ = self.kill.send(());
        let has_panicked = self.thread.take().is_some_and(|thread| thread.join().is_err());
        // A second panic would abort all tests of the process.
        if !thread::panicking() {
            assert!(!has_panicked, "the test broker has panicked");
            if let Some(error) = self.reports.try_iter().find_map(Result::err) {
                panic!("the test broker has failed: {error}");
            }
        }
    }
}
