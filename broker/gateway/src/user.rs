//! The permissions and quotas of one client.
//!
//! Invariant: a permission is remembered only while the ACLs and the client's authentication stay the same.
//! Tested by `a_client_of_a_gateway_loses_a_permission_at_once`.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::fmt::Display;
use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::throttle::Throttle;
use ringlog_broker_engine::ops::access::{check, is_denied, may};
use ringlog_broker_engine::ops::permissions::Action;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_reactor::marks::mutant;
use ringlog_reactor::random_u64;
pub use ringlog_security::access::Rate;
use ringlog_security::access::{Operation, Resource, ResourceKind};

use crate::refusal::Refusal;

/// The number of permissions that a connection remembers.
const REMEMBERED: usize = 8;

/// The name of a resource in ACLs, in two parts. So a remembered check needs no allocation.
pub type Name<'a> = (&'a str, &'a str);

pub struct User {
    shard: Rc<Shard>,
    /// No other connection to the cluster has this number.
    pub connection: u64,
    throttle: RefCell<Rc<Throttle>>,
    /// The version of the ACLs for which `allowed` is valid.
    version: Cell<u64>,
    allowed: RefCell<VecDeque<(Operation, ResourceKind, String)>>,
}

impl User {
    pub(crate) fn new(shard: &Rc<Shard>, caller: Caller) -> User {
        let throttle = RefCell::new(Rc::new(Throttle::new(shard.security(), Arc::new(caller))));
        User {
            shard: Rc::clone(shard),
            connection: random_u64(),
            throttle,
            version: Default::default(),
            allowed: Default::default(),
        }
    }

    pub fn caller(&self) -> Arc<Caller> {
        Arc::clone(&self.throttle.borrow().caller)
    }

    /// Replaces the caller after the client has authenticated again. The new token may name other groups.
    pub fn renew(&self, caller: Caller) {
        self.throttle.replace(Rc::new(Throttle::new(self.shard.security(), Arc::new(caller))));
        self.allowed.take();
    }

    /// Checks what the client has asked for. A refusal gets an audit record.
    pub fn check<A: Action>(&self, name: Name<'_>) -> Result<(), Refusal> {
        if self.may::<A>(name) {
            Ok(())
        } else {
            Ok(check::<A, _>(&self.shard, &self.caller(), [name.0, name.1].concat()).map(drop)?)
        }
    }

    /// Whether the client may do something. A refusal gets no audit record.
    pub fn may<A: Action>(&self, name: Name<'_>) -> bool {
        self.may_by::<A>(name, |shard, caller, name| may::<A>(shard, caller, name))
    }

    /// Checks what the client does with a topic of its own, for which it needs no ACL.
    pub fn check_own<A: Action>(&self, topic: &str) -> Result<(), Refusal> {
        if self.may_by::<A>(("", topic), |shard, caller, name| !is_denied::<A>(shard, caller, name)) {
            Ok(())
        } else {
            self.check::<A>(("", topic))
        }
    }

    /// Whether the client may do something, as `decide` says. The result is remembered, so one name must
    /// always get the same `decide`.
    fn may_by<A: Action>(
        &self,
        (prefix, rest): Name<'_>,
        decide: impl FnOnce(&Shard, &Caller, &str) -> bool,
    ) -> bool {
        let version = self.shard.security().version();
        let mut allowed = self.allowed.borrow_mut();
        if self.version.replace(version) != version && !mutant("gateway-rights-kept") {
            allowed.clear();
        }
        let is_it = |(operation, kind, name): &(Operation, ResourceKind, String)| {
            (*operation, *kind) == (A::OPERATION, A::RESOURCE) && name.strip_prefix(prefix) == Some(rest)
        };
        if allowed.iter().any(is_it) {
            return true;
        }
        let name = [prefix, rest].concat();
        let is_allowed = decide(&self.shard, &self.caller(), &name);
        if is_allowed && name.len() < 512 {
            allowed.truncate(REMEMBERED - 1);
            allowed.push_front((A::OPERATION, A::RESOURCE, name));
        }
        is_allowed
    }

    /// Waits until the client is within a quota, and then counts this amount.
    pub async fn take(&self, rate: Rate, amount: usize) {
        if self.shard.security().has_quotas() {
            let throttle = Rc::clone(&self.throttle.borrow());
            Box::pin(throttle.take(rate, amount)).await;
        }
    }

    /// Counts an amount. The next [`User::take`] waits for it.
    pub fn charge(&self, rate: Rate, amount: usize) {
        self.throttle.borrow().charge(rate, amount);
    }

    /// Whether [`User::take`] would wait.
    pub fn is_paused(&self, rate: Rate) -> bool {
        !self.throttle.borrow().pause(rate).is_zero()
    }

    /// Charges and audits a change of a topic, a queue or an exchange.
    pub fn has_changed(&self, action: impl Display, (prefix, rest): Name<'_>) {
        self.charge(Rate::Mutations, 1);
        self.shard.security().audit.changed(
            &self.caller(),
            action,
            Resource::topic(&[prefix, rest].concat()),
        );
    }
}
