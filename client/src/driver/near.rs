//! Finds the replica in the rack of the client, at which its consumers read (KIP-392). The leader chooses it.
//!
//! A follower is used only when it has reached the end that the leader has named before. So no
//! consumer takes an earlier end for that of its partition.

use std::sync::Arc;

use ringlog_protocol::messages::{Open, OpenNear, Opened};
use ringlog_protocol::{Kind, SITES_VERSION};

use super::connection::{Connection, RequestError, unexpected_reply};
use super::node_shard::NodeShard;
use super::pool::{Pool, Seat};
use crate::limits::{FOLLOWER_READY_WITHIN, NEAREST_ASKED_EVERY, QUIET_AFTER};
use crate::platform::{now, oneshot};
use crate::session::Reply;

/// How often a follower is asked whether it has reached the leader's end.
const ATTEMPTS: u32 = 20;

/// A partition that is open for a consumer. It is closed when this is dropped.
pub(super) struct Reading {
    seat: Seat,
    pub handle: u32,
    pub opened: Opened,
    /// Another node, at which the consumer is to read instead.
    pub nearer: Option<NodeShard>,
}

impl Reading {
    /// Opens a partition. A broker of an earlier release does not support racks.
    pub async fn open(seat: Seat, rack: &str, topic: &str, partition: u32) -> Result<Reading, RequestError> {
        let connection = seat.connection();
        if rack.is_empty() || connection.welcome().version < SITES_VERSION {
            let (handle, opened) = connection.open_partition(topic, partition).await?;
            return Ok(Reading { seat, handle, opened, nearer: None });
        }
        let open = OpenNear { open: Open { topic: topic.to_owned(), partition }, rack: rack.to_owned() };
        match connection.ask(Kind::OpenNear, 0, &open).await? {
            Reply::OpenedNear { handle, near } => {
                let is_other = ![0, connection.shard().node].contains(&near.node);
                let nearer = is_other.then_some(NodeShard { node: near.node, shard: near.shard });
                Ok(Reading { seat, handle, opened: near.opened, nearer })
            }
            other => Err(unexpected_reply(&other)),
        }
    }

    pub fn connection(&self) -> &Arc<Connection> {
        self.seat.connection()
    }
}

impl Drop for Reading {
    fn drop(&mut self) {
        self.connection().close_partition(self.handle);
    }
}

impl Pool {
    /// Opens a partition at the follower that its leader has named. `None` if that is not possible now.
    pub(super) async fn open_at_follower(
        self: &Arc<Self>,
        leader: &Reading,
        topic: &Arc<str>,
        partition: u32,
    ) -> Option<Reading> {
        let (follower, Opened { topic_id, high_watermark, .. }) = (leader.nearer?, leader.opened);
        let (pool, topic) = (Arc::clone(self), Arc::clone(topic));
        let (sender, opened) = oneshot::channel();
        let open = async move {
            for _ in 0..ATTEMPTS {
                let seat = pool.seat_at(pool.connection(Some(follower)).await.ok()?).await.ok()?;
                let reading = Reading::open(seat, &pool.config.rack, &topic, partition).await.ok()?;
                if reading.opened.topic_id == topic_id && reading.opened.high_watermark >= high_watermark {
                    return Some(reading);
                }
                pool.runtime.sleep(FOLLOWER_READY_WITHIN / ATTEMPTS).await;
            }
            None
        };
        // A task of its own, so that a handle that comes too late is closed.
        self.runtime.spawn(async move { sender.send(open.await) });
        self.runtime.timeout(FOLLOWER_READY_WITHIN, opened).await.ok()??
    }

    /// Returns when the follower stops answering, or when the leader names another replica to read from.
    pub(super) async fn until_misplaced(
        self: &Arc<Self>,
        used: &Connection,
        is_follower: bool,
        (topic, partition): (&Arc<str>, u32),
    ) {
        loop {
            let asks_at = now() + NEAREST_ASKED_EVERY;
            while now() < asks_at {
                self.runtime.sleep(if is_follower { QUIET_AFTER } else { NEAREST_ASKED_EVERY }).await;
                if is_follower && used.is_silent(now()) {
                    return;
                }
            }
            let (pool, topic) = (Arc::clone(self), Arc::clone(topic));
            let (sender, answer) = oneshot::channel();
            self.runtime.spawn(async move { sender.send(pool.nearest(&topic, partition).await) });
            if matches!(answer.await, Some(Some(node)) if node != used.shard().node) {
                return;
            }
        }
    }

    /// The node at which to read. `None` if the leader does not answer.
    async fn nearest(self: &Arc<Self>, topic: &Arc<str>, partition: u32) -> Option<u32> {
        let (_, seat) = self.seat(topic, partition).await.ok()?;
        let reading = Reading::open(seat, &self.config.rack, topic, partition).await.ok()?;
        Some(reading.nearer.unwrap_or(reading.connection().shard()).node)
    }
}
