//! How the cores ask the schema registry of their node which ids a subject has. The registry has a thread of
//! its own.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ringlog_reactor::mailbox::{Receiver, Sender, channel};
use ringlog_reactor::{boxed, oneshot};

use crate::limits::WAITING_SCHEMA_QUESTIONS;

/// The ids that the subject does not have, or why the registry cannot know that now.
pub type Answer = Result<Vec<u32>, String>;

/// Asks whether a subject has these ids.
#[derive(Debug)]
pub struct IdsRequest {
    pub subject: String,
    pub ids: Vec<u32>,
    pub answer: oneshot::Sender<Answer>,
}

/// The channel to the registry. Clones use the same channel.
#[derive(Clone, Debug)]
pub struct RegistryLink {
    requests: Sender<IdsRequest>,
    changes: Arc<AtomicU64>,
}

impl RegistryLink {
    /// Creates the link. Also returns the requests, which the registry must answer.
    pub fn new() -> (RegistryLink, Receiver<IdsRequest>) {
        let (requests, asked) = channel(WAITING_SCHEMA_QUESTIONS);
        (RegistryLink { requests, changes: Arc::default() }, asked)
    }

    /// How often the registry has changed. An answer is valid if this has not changed since its request.
    pub fn changes(&self) -> u64 {
        self.changes.load(Ordering::Acquire)
    }

    /// The registry calls this after a change, and before it confirms the change to a client.
    pub fn note_change(&self) {
        self.changes.fetch_add(1, Ordering::Release);
    }

    /// Asks, and waits for the answer.
    #[boxed]
    pub async fn unknown_ids(&self, subject: String, ids: Vec<u32>) -> Answer {
        let (answer, answered) = oneshot::channel();
        // Without a registry the request is dropped, and so the wait for its answer ends.
        drop(self.requests.send(IdsRequest { subject, ids, answer }).await);
        answered.await.unwrap_or_else(|| Err("the schema registry has failed".to_owned()))
    }
}
