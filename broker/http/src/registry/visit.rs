//! The registry as one user may see and change it.
//!
//! Invariant: a user gets a schema only if it may read a subject that has it or that refers to it. Tested by
//! `subjects_have_the_permissions_of_their_topics_and_their_own`.

use std::sync::Arc;

use ringlog_broker_base::limits::MAX_SUBJECTS_IN_A_CHECK;
use ringlog_broker_base::security::caller::Caller;
use ringlog_schemas::registry::{Code, Pick, Refusal, State, Version};
use ringlog_security::access::Operation;
use serde_json::Value;

use super::host::Host;
use super::log::{Decide, Log};

/// One request of a user.
#[derive(Clone)]
pub struct Visit {
    pub log: Arc<Log>,
    pub host: Arc<dyn Host>,
    pub caller: Caller,
}

fn stopping() -> Refusal {
    Code::STORE_FAILED.because("this broker stops")
}

impl Visit {
    /// Checks an operation on a subject, or with `None` on the whole registry.
    pub async fn check(&self, operation: Operation, subject: Option<&str>) -> Result<(), Refusal> {
        if !self.host.has_acls() {
            return Ok(());
        }
        let checked = self.host.check(self.caller.clone(), operation, subject.map(str::to_owned)).await;
        checked.ok_or_else(stopping)?.map_err(|why| Code::NOT_AUTHORIZED.because(why))
    }

    /// The items whose subjects the user may read.
    pub async fn readable<T>(
        &self,
        mut items: Vec<T>,
        subject: fn(&T) -> &Arc<str>,
    ) -> Result<Vec<T>, Refusal> {
        if self.host.has_acls() {
            let mut allowed = Vec::with_capacity(items.len());
            for part in Vec::from_iter(items.iter().map(subject).cloned()).chunks(MAX_SUBJECTS_IN_A_CHECK) {
                allowed.extend(
                    self.host.may_read(self.caller.clone(), part.to_vec()).await.ok_or_else(stopping)?,
                );
            }
            let mut allowed = allowed.into_iter();
            items.retain(|_| allowed.next() == Some(true));
        }
        Ok(items)
    }

    /// Whether the user may read one of these versions, or one that refers to them.
    async fn needs(&self, versions: &[Arc<Version>]) -> Result<bool, Refusal> {
        if !self.host.has_acls() {
            return Ok(true);
        }
        let subjects = self.log.view().state.dependents(versions);
        for part in subjects.chunks(MAX_SUBJECTS_IN_A_CHECK) {
            if !self.readable(part.to_vec(), |subject| subject).await?.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Calls `ask` with a state that has all changes that any node has made.
    pub async fn current<T>(&self, ask: impl FnOnce(&State) -> Result<T, Refusal>) -> Result<T, Refusal> {
        self.log.catch_up().await?;
        ask(&self.log.view().state)
    }

    /// Answers at once if this node knows an answer, so also without a quorum.
    pub async fn known<T>(&self, ask: impl Fn(&State) -> Result<T, Refusal>) -> Result<T, Refusal> {
        let known = ask(&self.log.view().state);
        if known.is_ok() { known } else { self.current(ask).await }
    }

    /// The schema with an id, as far as this node has read.
    pub async fn known_schema(&self, id: u32) -> Result<Arc<Version>, Refusal> {
        let (first, all) = {
            let state = &self.log.view().state;
            let all = state.with_id(id).take_while(|_| self.host.has_acls());
            (Arc::clone(state.schema(id)?), Vec::from_iter(all.cloned()))
        };
        let denied = || {
            Code::NOT_AUTHORIZED
                .because(format!("{} may read no subject with schema {id}", self.caller.principal))
        };
        self.needs(&all).await?.then_some(first).ok_or_else(denied)
    }

    /// The schema with an id. Its subject may be one that the user must not see.
    pub async fn schema(&self, id: u32) -> Result<Arc<Version>, Refusal> {
        if let Ok(known) = self.known_schema(id).await {
            return Ok(known);
        }
        self.log.catch_up().await?;
        self.known_schema(id).await
    }

    /// A version of a subject.
    pub async fn version(&self, subject: &str, pick: Pick, deleted: bool) -> Result<Arc<Version>, Refusal> {
        let ask = |state: &State| state.version(subject, pick, deleted).cloned();
        if pick == Pick::Latest {
            self.check(Operation::Read, Some(subject)).await?;
            return self.current(ask).await;
        }
        // A deserializer fetches the references of a schema by their numbers.
        let found = self.known(ask).await;
        if let Ok(version) = &found {
            let versions = std::slice::from_ref(version);
            // The version that refers to this one may be new, so a refusal is checked again after catching
            // up.
            if self.needs(versions).await?
                || self.log.catch_up().await.is_ok() && self.needs(versions).await?
            {
                return found;
            }
        }
        self.check(Operation::Read, Some(subject)).await?;
        found
    }

    /// The subjects with this beginning that the user may read.
    pub async fn subjects(&self, prefix: &str, deleted: bool) -> Result<Vec<Arc<str>>, Refusal> {
        let all = self.current(|state| Ok(Vec::from_iter(state.subjects(prefix, deleted).cloned()))).await?;
        self.readable(all, |subject| subject).await
    }

    /// The versions of a subject, the oldest first.
    pub async fn versions(&self, subject: &str, deleted: bool) -> Result<Vec<Arc<Version>>, Refusal> {
        self.check(Operation::Read, Some(subject)).await?;
        self.current(|state| {
            state.newest(subject, deleted)?;
            Ok(Vec::from_iter(state.visible(subject, deleted).cloned()))
        })
        .await
    }

    /// Makes a change that was checked. `describe` gives the resource of its audit record. The change is
    /// completed even if the client disconnects, because it may consist of several records.
    pub async fn change(
        &self,
        action: &'static str,
        decide: Decide,
        describe: Box<dyn FnOnce(&Value) -> String + Send>,
    ) -> Result<Value, Refusal> {
        let Visit { log, host, caller } = self.clone();
        let changing = tokio::spawn(async move {
            let (answer, has_written) = log.change(decide).await?;
            if has_written {
                host.changed(caller, action, describe(&answer)).await;
            }
            Ok(answer)
        });
        let failed =
            |_| Err(Code::STORE_FAILED.because("the request has failed; the broker's log has the cause"));
        changing.await.unwrap_or_else(failed)
    }
}
