//! An inner client for each user, so that the requests of a user share connections and batches.
//!
//! Invariant: two requests share a client only if ACLs, quotas and audit records cannot distinguish their
//! callers. Tested by `a_user_has_the_same_permissions_on_every_node`.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ringlog_broker_base::limits::{
    HTTP_REQUEST_WITHIN, HTTP_USER_KEPT_FOR, MAX_HTTP_BODY_BYTES, MAX_HTTP_USERS,
};
use ringlog_broker_base::security::caller::Caller;
use ringlog_client::dialer::Dialer;
use ringlog_client::{Client, MultiProducer};
use ringlog_reactor::marks::mutant;
use tokio::sync::OnceCell;
use tokio::time::{Instant, sleep};

use crate::describe::problem::Problem;

/// The id of inner clients, in quotas and audit records.
const CLIENT_ID: &str = "ringlog-http";

/// The authenticated sender of a request.
#[derive(Clone)]
pub struct User {
    /// The result of the authentication.
    pub caller: Caller,
    /// Connects as this user.
    pub dialer: Dialer,
    /// The number of this node.
    pub node: u32,
}

/// An inner client.
#[derive(Clone)]
pub struct Inner {
    pub client: Client,
    pub producer: MultiProducer,
}

struct Known {
    caller: Caller,
    inner: Arc<OnceCell<Inner>>,
    used_at: Instant,
}

/// The inner clients that were used recently. One that is removed here ends with its last request.
#[derive(Default)]
pub struct Users(Mutex<Vec<Known>>);

impl Users {
    fn known(&self) -> MutexGuard<'_, Vec<Known>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The inner client of a user.
    pub async fn inner(self: &Arc<Self>, user: &User) -> Result<Inner, Problem> {
        let connect = async || {
            let client = Client::builder().client_id(CLIENT_ID).dial(user.dialer.clone(), user.node).await?;
            let producer = client.multi_producer().buffer_bytes(MAX_HTTP_BODY_BYTES);
            Ok(Inner { producer: producer.delivery_timeout(HTTP_REQUEST_WITHIN).build()?, client })
        };
        self.place_of(&user.caller).get_or_try_init(connect).await.cloned()
    }

    fn place_of(self: &Arc<Self>, caller: &Caller) -> Arc<OnceCell<Inner>> {
        let (caller, mut known) = (Caller { expires: None, ..caller.clone() }, self.known());
        if known.is_empty() {
            tokio::spawn(Arc::clone(self).forget_unused());
        }
        let found = known.iter().position(|one| one.caller == caller || mutant("inner-client-shared"));
        let inner = found.map(|at| known.remove(at).inner).unwrap_or_default();
        if known.len() == MAX_HTTP_USERS {
            known.remove(0);
        }
        known.push(Known { caller, inner: Arc::clone(&inner), used_at: Instant::now() });
        inner
    }

    /// Removes unused clients regularly. Ends when no client is left.
    async fn forget_unused(self: Arc<Self>) {
        loop {
            sleep(HTTP_USER_KEPT_FOR / 4).await;
            let mut known = self.known();
            known.retain(|one| one.used_at.elapsed() < HTTP_USER_KEPT_FOR);
            if known.is_empty() {
                return;
            }
        }
    }
}
