//! What the console needs from its node, besides the inner client.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use ringlog_broker_base::cores::listings::Listing;
use ringlog_broker_base::security::caller::Caller;
use ringlog_client::access::{Operation, ResourceKind};
use serde::Deserialize;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::pace::Pace;
use crate::figures::Present;

/// The figures of the nodes that have answered, by their numbers.
pub(super) type Figures = BTreeMap<u32, Present>;

/// A record of the audit topic.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct AuditEntry {
    /// The record's time in Unix milliseconds, its offset and its partition.
    #[serde(skip)]
    pub place: (i64, i64, u32),
    pub principal: String,
    pub address: String,
    pub action: String,
    pub resource: String,
    pub result: String,
    pub reason: String,
}

/// The changes in the audit topic. Only users who may read that topic get them.
#[derive(Default)]
pub(super) struct Changes {
    /// The first offset that was not read, by partition.
    pub next: BTreeMap<u32, i64>,
    pub newest: Vec<AuditEntry>,
}

/// The node that serves the console.
pub trait Host: Send + Sync {
    /// Whether the ACLs allow this. A refusal gets no audit record.
    fn may(
        &self,
        caller: Caller,
        operation: Operation,
        resource: (ResourceKind, String),
    ) -> BoxFuture<'_, bool>;

    /// Sends a [`FiguresRequest`](crate::figures::FiguresRequest) to a node, and returns its reply. Both are
    /// JSON.
    fn ask(&self, node: u32, request: String) -> BoxFuture<'_, Option<Vec<u8>>>;

    /// The exchanges, queues and sessions that a user may see, if this node listens for their protocols.
    fn listing(&self, caller: Caller) -> BoxFuture<'_, Listing>;
}

/// The state that all pages of a node share. It is an extension of their requests.
pub struct Console {
    pub(super) host: Box<dyn Host>,
    pub(super) is_read_only: bool,
    /// The newest figures, and when they were asked for.
    pub(super) figures: Mutex<Option<(Instant, Arc<Figures>)>>,
    pub(super) changes: Mutex<Changes>,
    pub(super) pace: Pace,
}

impl Console {
    /// The console of this node.
    pub fn new(host: Box<dyn Host>, is_read_only: bool) -> Arc<Console> {
        Arc::new(Console {
            host,
            is_read_only,
            figures: Mutex::default(),
            changes: Mutex::default(),
            pace: Pace::new(),
        })
    }
}

/// An extension of a request whose user has logged in with the form, and so can log out.
#[derive(Clone, Copy)]
pub struct HasSession;
