//! `ringlog_broker::admin` is this crate. Under its own name it is internal, and changes without notice.
//!
//! The admin port: health checks, metrics, and the figures of `ringlog top`, over HTTP.
//!
//! A dedicated thread serves the port from before the recovery until the process ends. `server` answers
//! requests, after `guards` has checked them. `observer` collects what the answers need: `core_report` and
//! `lag` run on the cores. `health`, `metrics` and `top` turn that into pages.
//!
//! The port also has the paths of `ringlog_broker_http`. `api` and `logins` authenticate their requests, and
//! `inner` connects their handlers with the cluster. For the console, `recorder` keeps a `history`,
//! `sessions` has the logins of browsers, and `console` gives it access to the node.
//!
//! Invariants:
//! - No core waits for this thread, and no core works for it for long without a pause (`pace`).
//! - A core works on at most one report of each kind, however many clients ask (`refreshed`). Only
//!   credentials are checked for each request.
//!
//! Tested by `the_core_asks_the_kernel_for_news_during_a_long_walk`, `requests_share_a_value` and
//! `work_that_hangs_is_not_begun_again_and_leaves_the_old_value`.
#![forbid(unsafe_code)]

mod api;
mod console;
mod core_report;
mod exposition;
mod guards;
mod half_close;
mod health;
mod history;
mod inner;
mod lag;
mod logins;
mod metrics;
mod observer;
mod pace;
mod process;
mod queues;
mod recorder;
mod refreshed;
mod registry;
mod server;
mod sessions;
mod stage;
pub mod top;
mod trend;

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use ringlog_broker_http::registry::Port;
use ringlog_reactor::probe;

use self::guards::Hosts;
use self::server::Server;
pub use self::server::{LISTEN_HEADER, THREADS};
pub use self::stage::{Phase, Stage};
use ringlog_broker_base::config::{AdminConfig, BrokerConfig, Console, NodeConfig};
use ringlog_broker_base::limits::MAX_ADMIN_CONNECTIONS;

/// Opens the admin port, if the settings have one, and takes its descriptors from those of the node. If that
/// fails, the log says why, and the node runs without it.
pub fn start(config: &mut BrokerConfig, stage: &Stage) {
    let mut all = NodeConfig::from(config.clone());
    start_with(&mut all, stage);
    *config = all.broker;
}

/// Opens the admin port as [`start`] does, for a node with settings of later versions.
pub fn start_with(config: &mut NodeConfig, stage: &Stage) {
    let Some(admin) = config.broker.admin.clone() else { return };
    if let Err(error) = try_start(&admin, config, stage) {
        tracing::warn!(
            "no health checks and no metrics: cannot listen on {}: {}; choose another address with --admin-listen HOST:PORT",
            admin.listen,
            // Scripts search the log for "ready", so avoid the system's text "already in use".
            if error.kind() == io::ErrorKind::AddrInUse {
                "the port is taken".to_owned()
            } else {
                error.to_string()
            }
        );
    }
}

/// Starts the schema registry and opens its port, if the settings enable them.
///
/// # Errors
/// If the port is taken, or there is no room for a thread.
pub fn start_registry(config: &mut NodeConfig, stage: &Stage) -> io::Result<()> {
    if let Some(listener) = registry::start(config, stage)? {
        let address = serve(listener, Port::Own, &config.registry.names.clone(), config, stage)?;
        tracing::info!("the schema registry listens on {address}");
    }
    Ok(())
}

fn try_start(admin: &AdminConfig, all: &mut NodeConfig, stage: &Stage) -> io::Result<()> {
    let address = serve(TcpListener::bind(admin.listen)?, Port::Admin, &admin.names, all, stage)?;
    tracing::info!("health checks and metrics are at http://{address}/");
    if all.console != Console::Off {
        let local = if address.ip().is_unspecified() {
            (Ipv4Addr::LOCALHOST, address.port()).into()
        } else {
            address
        };
        tracing::info!("the console is at http://{local}/console");
    }
    Ok(())
}

/// Serves a port on a thread of its own. `names` are its host names.
fn serve(
    listener: TcpListener,
    port: Port,
    names: &[String],
    all: &mut NodeConfig,
    stage: &Stage,
) -> io::Result<SocketAddr> {
    let (settings, config) = (all.clone(), &mut all.broker);
    listener.set_nonblocking(true)?;
    let address = listener.local_addr()?;
    let files = config.open_files.min(usize::try_from(probe::open_files()?.soft).unwrap_or(usize::MAX));
    // With a low limit of open files, allow two connections: they fit into the node's spare descriptors.
    let has_many = files >= 16 * MAX_ADMIN_CONNECTIONS;
    let connections = if has_many { MAX_ADMIN_CONNECTIONS } else { 2 };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let listener = {
        let _entered = runtime.enter();
        tokio::net::TcpListener::from_std(listener)?
    };
    let hosts = Hosts::new(names.iter().chain(&config.advertise));
    let stage = stage.clone();
    ringlog_reactor::threads::start(THREADS[0], move || {
        let server = Server::new(stage, settings, hosts, port);
        tokio::task::LocalSet::new().block_on(&runtime, server.accept(listener, connections));
    })?;
    config.open_files = if has_many { files - connections } else { files };
    Ok(address)
}
