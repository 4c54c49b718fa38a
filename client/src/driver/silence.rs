//! Disconnects from a broker that does not answer any more: its process hangs, or its machine has failed
//! without closing the connection.
//!
//! A connection alone does not show that, so the client asks the other brokers. If one of them names a later
//! leader for a partition that the connection is used for, the connection ends, and its users move to that
//! leader. It also ends if the broker answers at another address: its machine was lost, and another one runs
//! it. Otherwise the broker may only be slow, and the client waits for as long as its time-outs allow.

use std::sync::Arc;

use super::connection::{Connection, End};
use super::pool::Pool;
use crate::limits::{NEXT_BROKER_AFTER, SILENCE_CHECKED_EVERY};
use crate::platform::marks::reached;
use crate::platform::now;

impl Pool {
    /// Watches a connection until it ends.
    pub async fn notice_silence(self: Arc<Self>, connection: Arc<Connection>) {
        while !connection.has_ended() {
            self.runtime.sleep(SILENCE_CHECKED_EVERY).await;
            if !self.is_cluster() {
                continue;
            }
            self.refresh_nodes();
            connection.ping_if_quiet(now());
            if connection.is_silent(now())
                && (self.is_replaced(&connection).await || self.has_moved(&connection).await)
            {
                reached("silent broker left");
                connection.end(End::Replaced);
            }
        }
    }

    /// Whether the node of a silent connection answers at another address. At the same one, it may only be
    /// slow, and the requests would have to be sent again.
    async fn has_moved(&self, connection: &Connection) -> bool {
        // The last address may be that of the lost machine, so the other addresses are tried soon.
        let connecting = self.connect_to_shard(connection.shard(), NEXT_BROKER_AFTER / 10);
        let Ok(Ok(new)) = self.runtime.timeout(NEXT_BROKER_AFTER, connecting).await else { return false };
        new.end(End::Unwanted);
        new.address() != connection.address()
    }

    /// Whether another node leads a partition that the connection is used for.
    async fn is_replaced(self: &Arc<Self>, connection: &Connection) -> bool {
        let node = connection.shard().node;
        let routes = connection.routes();
        let leads_elsewhere = || {
            routes.iter().any(|(topic, partition, epoch)| {
                let now = self.cached(topic, *partition);
                now.is_some_and(|now| {
                    now.leader_epoch > *epoch && self.is_known(now.leader) && now.leader != node
                })
            })
        };
        if leads_elsewhere() {
            return true;
        }
        self.distrust_node(node);
        let mut topics: Vec<String> = routes.iter().map(|(topic, ..)| topic.to_string()).collect();
        topics.dedup();
        // Without a partition, only the time-out of the requests can end the connection.
        !topics.is_empty() && self.refresh(topics).await.is_ok() && leads_elsewhere()
    }
}
