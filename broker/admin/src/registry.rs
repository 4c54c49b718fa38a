//! Starts the schema registry and its port, and gives it access to the node's ACLs and audit records.

use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlog_broker_base::config::{ListenerConfig, NodeConfig};
use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_broker_base::security::caller::{Caller, Proof};
use ringlog_broker_engine::ops::subjects;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_http::User;
use ringlog_broker_http::registry::{Asked, Host, Registry};
use ringlog_security::access::{Operation, Principal};
use tokio::time::sleep;

use super::inner;
use super::stage::{Phase, Stage};

/// The name of the registry in audit records and quotas. Its permissions come from [`Proof::Registry`].
const USER: &str = "ringlog-registry";
/// How often the registry checks whether the node serves clients.
const LOOK_EVERY: Duration = Duration::from_millis(10);

struct Node {
    stage: Stage,
    listener: Arc<ListenerConfig>,
    has_acls: bool,
}

/// Starts the registry if the settings have one. Returns its port, if it has one.
pub fn start(config: &NodeConfig, stage: &Stage) -> io::Result<Option<TcpListener>> {
    let bind = |address| {
        let cannot = |error: io::Error| {
            // Scripts search the log for "ready", so avoid the system's text "already in use".
            let is_taken = error.kind() == io::ErrorKind::AddrInUse;
            let why = if is_taken { "the port is taken".to_owned() } else { error.to_string() };
            io::Error::other(format!("cannot listen on {address}: {why}; choose another --registry-listen"))
        };
        TcpListener::bind(address).map_err(cannot)
    };
    let port = config.registry.listen.map(bind).transpose()?;
    let (listener, has_acls) = (Arc::new(config.admin_listener()), config.has_authentication());
    let node = Node { stage: stage.clone(), listener, has_acls };
    stage.set_registry(Registry::start(config.registry.mode, Arc::new(node))?);
    Ok(port)
}

impl Node {
    fn on_core<T: Send + 'static>(&self, work: impl FnOnce(&Shard) -> T + Send + 'static) -> Asked<'_, T> {
        Box::pin(async move {
            self.stage.active_cores()?.call(HOME_SHARD, async move |home: Rc<Shard>| work(&home)).await
        })
    }
}

impl Host for Node {
    fn own_user(&self) -> Asked<'_, User> {
        Box::pin(async move {
            while !matches!(self.stage.phase(), Phase::Serving | Phase::Stopping) {
                sleep(LOOK_EVERY).await;
            }
            let stranger = Caller::new(Arc::clone(&self.listener), Ipv4Addr::LOCALHOST.into(), false);
            let caller = Caller { principal: Principal::user(USER), proof: Proof::Registry, ..stranger };
            let node = self.on_core(|home| home.node().number).await?;
            Some(User {
                dialer: inner::dialer(self.stage.active_cores()?, node, caller.clone()),
                caller,
                node,
            })
        })
    }

    fn has_acls(&self) -> bool {
        self.has_acls
    }

    fn may_read(&self, caller: Caller, all: Vec<Arc<str>>) -> Asked<'_, Vec<bool>> {
        self.on_core(move |home| {
            all.iter().map(|one| subjects::may(home, &caller, Operation::Read, one)).collect()
        })
    }

    fn check(
        &self,
        caller: Caller,
        operation: Operation,
        subject: Option<String>,
    ) -> Asked<'_, Result<(), String>> {
        self.on_core(move |home| {
            subjects::check(home, &caller, operation, subject.as_deref()).map_err(|denied| denied.to_string())
        })
    }

    fn changed(&self, caller: Caller, action: &'static str, what: String) -> Asked<'_, ()> {
        self.on_core(move |home| home.security().audit.changed(&caller, action, what))
    }
}
