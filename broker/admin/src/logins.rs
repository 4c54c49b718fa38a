//! Caches valid credentials for a minute, because HTTP sends them with each request and hashing a password is
//! slow.
//!
//! Invariant: a login is checked again after any change of users or ACLs, and when its token expires. Tested
//! by `this_machine_needs_a_login_for_records`.

use std::cell::RefCell;
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::rc::Rc;

use ringlog_broker_base::cores::{Cores, HOME_SHARD};
use ringlog_broker_base::limits::{HTTP_USER_KEPT_FOR, MAX_HTTP_USERS};
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::state::Security;
use ringlog_reactor::{Instant, now};

use super::guards::{self, PortClient, Refusal};

struct Known {
    caller: Caller,
    /// [`Security::version`] before the check.
    version: u64,
    until: Instant,
}

/// Recent authentications, indexed by a hash with two secret keys, so that no password stays in memory.
#[derive(Default)]
pub struct Logins {
    keys: [RandomState; 2],
    known: RefCell<HashMap<[u64; 2], Known>>,
}

impl Logins {
    /// Authenticates a client. `None`: the node stops.
    pub async fn check(
        &self,
        cores: &Cores,
        client: PortClient,
        authorization: Option<&str>,
    ) -> Option<Result<Caller, Refusal>> {
        let Caller { address, has_tls, is_local, .. } = client.caller;
        let key = self
            .keys
            .each_ref()
            .map(|key| key.hash_one((authorization, &client.certificate, address, has_tls, is_local)));
        let version = cores.call(HOME_SHARD, async |security: Rc<Security>| security.version()).await?;
        let is_valid = |known: &Known| known.version == version && now() < known.until;
        if let Some(known) = self.known.borrow().get(&key).filter(|known| is_valid(known)) {
            return Some(Ok(known.caller.clone()));
        }
        let authorization = authorization.map(str::to_owned);
        let log_in = async move |security: Rc<Security>| {
            guards::log_in(&security, client, authorization.as_deref()).await
        };
        let checked = cores.call(HOME_SHARD, log_in).await?;
        let mut known = self.known.borrow_mut();
        known.retain(|_, known| is_valid(known));
        if let Some(caller) = checked.as_ref().ok().filter(|_| known.len() < MAX_HTTP_USERS) {
            let until = caller.expires.into_iter().fold(now() + HTTP_USER_KEPT_FOR, Instant::min);
            known.insert(key, Known { caller: caller.clone(), version, until });
        }
        Some(checked)
    }
}
