//! Fetches that wait for records on another core than that of their client.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ringlog_broker_base::cores::ConnectionId;
use ringlog_broker_engine::ops::watch::Watch;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_reactor::{Task, mailbox, spawn, timeout};

/// The fetches on this core whose client has its socket on another one. A client has at most one of them, so
/// earlier ones do not pile up while the records come from other cores.
#[derive(Default)]
pub struct FetchWaits {
    by_client: RefCell<BTreeMap<ConnectionId, Task<()>>>,
}

impl FetchWaits {
    /// Answers when the watch has ended, if that happens `within` this time. This replaces the earlier watch
    /// of the client.
    pub fn watch(
        &self,
        shard: Rc<Shard>,
        client: ConnectionId,
        watch: Watch,
        (within, done): (Duration, mailbox::Sender<()>),
    ) {
        let watch = spawn(async move {
            if timeout(within, watch.wait(&shard)).await.is_ok() {
                let _ = done.try_send(());
            }
        });
        let mut all = self.by_client.borrow_mut();
        all.retain(|_, watch| !watch.is_finished());
        all.insert(client, watch);
    }
}
