//! The progress of a node's start or stop, for the threads that report it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use ringlog_broker_base::cores::Cores;
use ringlog_broker_base::security::node::NodeSecurity;
use ringlog_broker_http::registry::Registry;
use ringlog_reactor::mailbox::{Receiver, Sender, channel};
use ringlog_reactor::oneshot;

use super::process;

/// A request for the figures of the console, as JSON, and where its answer goes.
pub(super) type Asked = (String, oneshot::Sender<Vec<u8>>);

/// Further requests get no answer while this many wait.
const WAITING_REQUESTS: usize = 64;

/// The steps in the life of a node, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The node opens its data directory. A new node of a cluster looks for the others.
    Starting,
    /// The node's cores replay their journals.
    Recovering,
    /// The node waits until its cluster accepts it.
    Joining,
    /// The node accepts clients.
    Serving,
    /// The node hands its partitions over, and writes a checkpoint.
    Stopping,
}

/// The progress of a node's start or stop, for the threads that report it. Clones share the same state.
#[derive(Clone)]
pub struct Stage(Arc<Mutex<State>>);

struct State {
    started_at: SystemTime,
    phase: Phase,
    since: Instant,
    recovery: Option<Duration>,
    security: Option<Arc<NodeSecurity>>,
    cores: Option<Cores>,
    registry: Registry,
    recorder: Option<Sender<Asked>>,
}

impl Default for Stage {
    fn default() -> Stage {
        let (started_at, phase, since) = (SystemTime::now(), Phase::Starting, Instant::now());
        Stage(Arc::new(Mutex::new(State {
            started_at,
            phase,
            since,
            recovery: None,
            security: None,
            cores: None,
            registry: Registry::default(),
            recorder: None,
        })))
    }
}

impl Stage {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What the node does now.
    pub fn phase(&self) -> Phase {
        self.state().phase
    }

    /// Describes the phase and its progress as text. It reads a file, so do not call it on a core.
    pub fn describe(&self) -> String {
        let (phase, seconds) = {
            let state = self.state();
            (state.phase, state.since.elapsed().as_secs())
        };
        match phase {
            Phase::Starting => {
                format!("starting for {seconds} s; a new node waits for the others of its cluster")
            }
            Phase::Recovering => {
                format!("recovering for {seconds} s, {} MiB read", process::read_bytes().unwrap_or(0) >> 20)
            }
            Phase::Joining => format!("waiting for a majority of the cluster for {seconds} s"),
            Phase::Serving => "serving".to_owned(),
            Phase::Stopping => format!("stopping for {seconds} s"),
        }
    }

    #[doc(hidden)]
    pub fn enter(&self, phase: Phase) {
        let mut state = self.state();
        if state.phase == Phase::Recovering {
            state.recovery = Some(state.since.elapsed());
        }
        (state.phase, state.since) = (phase, Instant::now());
    }

    /// Notes that the cores have started, and begin their recovery.
    #[doc(hidden)]
    pub fn recover(&self, cores: &Cores) {
        self.state().cores = Some(cores.clone());
        self.enter(Phase::Recovering);
    }

    /// The cores, once they have started.
    #[doc(hidden)]
    pub fn cores(&self) -> Option<Cores> {
        self.state().cores.clone()
    }

    /// The cores, once they accept requests. During its recovery, a core takes only the steps of the start.
    pub(super) fn active_cores(&self) -> Option<Cores> {
        let state = self.state();
        state.recovery.and_then(|_| state.cores.clone())
    }

    #[doc(hidden)]
    pub fn set_security(&self, security: &Arc<NodeSecurity>) {
        let mut state = self.state();
        if let Some(link) = state.registry.link() {
            security.registry.get_or_init(|| link);
        }
        state.security = Some(Arc::clone(security));
    }

    /// The certificates, once they are read.
    pub(super) fn security(&self) -> Option<Arc<NodeSecurity>> {
        self.state().security.clone()
    }

    pub(super) fn set_registry(&self, registry: Registry) {
        self.state().registry = registry;
    }

    /// The schema registry, which may be off.
    pub(super) fn registry(&self) -> Registry {
        self.state().registry.clone()
    }

    /// Receives the requests of [`Stage::figures`], from now on.
    pub(super) fn requests(&self) -> Receiver<Asked> {
        let (sender, receiver) = channel(WAITING_REQUESTS);
        self.state().recorder = Some(sender);
        receiver
    }

    /// Answers a request of a console. `None`: this node records no figures, or is too busy.
    #[doc(hidden)]
    pub async fn figures(&self, request: String) -> Option<Vec<u8>> {
        let (sender, answer) = oneshot::channel();
        self.state().recorder.as_ref()?.try_send((request, sender)).ok()?;
        answer.await
    }

    /// When the node has started, and how long its recovery has taken.
    pub(super) fn times(&self) -> (SystemTime, Option<Duration>) {
        let state = self.state();
        (state.started_at, state.recovery)
    }
}
