//! Gives the console access to the ACLs of this node and the figures of all nodes.

use std::pin::Pin;
use std::rc::Rc;

use ringlog_broker_base::cores::listings::{Listing, Listings};
use ringlog_broker_base::cores::{Cores, HOME_SHARD};
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_engine::ops::access::allowed_operations;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_http::console::Host;
use ringlog_security::access::{Operation, Resource, ResourceKind};

use super::inner;
use super::stage::Stage;

type Answer<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// This node.
pub struct Node {
    pub number: u32,
    pub cores: Cores,
    pub stage: Stage,
}

impl Host for Node {
    fn may(
        &self,
        caller: Caller,
        operation: Operation,
        (kind, name): (ResourceKind, String),
    ) -> Answer<'_, bool> {
        let check = async move |home: Rc<Shard>| {
            allowed_operations(&home, &caller, &[operation], Resource(kind, &name)).count() == 1
        };
        Box::pin(async move { self.cores.call(HOME_SHARD, check).await == Some(true) })
    }

    fn listing(&self, caller: Caller) -> Answer<'_, Listing> {
        Box::pin(async move {
            let mut listing = Listing::default();
            for (core, caller) in (0..self.cores.count()).zip(std::iter::repeat(caller)) {
                let extend = async move |all: Rc<Listings>| all.extend(&caller, listing);
                listing = self.cores.call(core, extend).await.unwrap_or_default();
            }
            listing
        })
    }

    fn ask(&self, node: u32, request: String) -> Answer<'_, Option<Vec<u8>>> {
        match node == self.number {
            true => Box::pin(self.stage.figures(request)),
            false => Box::pin(async move { inner::ask(&self.cores, node, request).await.ok() }),
        }
    }
}
