//! Looks up the offset that a position in a partition means.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ringlog_protocol::Kind;
use ringlog_protocol::batch::split_batches;
use ringlog_protocol::codec::first_since;
use ringlog_protocol::limits::MAX_DECOMPRESSED_BYTES;
use ringlog_protocol::messages::{Fetch, ListOffsets, ListOffsetsReply, Opened, Position};

use super::connection::{BatchReceiver, Connection, RequestError, unexpected_reply};
use super::next_leader::{NextLeader, is_without_leader};
use super::pool::Pool;
use crate::error::{AdminError, ErrorCode, Refusal};
use crate::session::Reply;

/// A position whose offset is looked up.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sought {
    pub position: Position,
    /// The offset is for a reader of committed records, whose end is before any open transaction.
    pub is_committed: bool,
}

/// Looks up the offset that a position means now, and the state of the partition. If the partition's leader
/// has failed, this waits for the next one.
pub(crate) async fn find(
    pool: &Arc<Pool>,
    topic: &Arc<str>,
    partition: u32,
    at: Sought,
    patience: Duration,
) -> Result<(Opened, ListOffsetsReply), AdminError> {
    let mut next_leader = NextLeader::within(patience);
    loop {
        let answer = find_now(pool, topic, partition, at).await;
        if !answer.as_ref().is_err_and(|error| is_without_leader(pool, error)) {
            return answer;
        }
        pool.distrust_leader(topic, partition);
        if !next_leader.wait(pool, topic).await {
            return answer;
        }
    }
}

async fn find_now(
    pool: &Arc<Pool>,
    topic: &Arc<str>,
    partition: u32,
    at: Sought,
) -> Result<(Opened, ListOffsetsReply), AdminError> {
    let answer = match look_up(pool, topic, partition, at).await {
        // The cached topic metadata is out of date.
        Err(
            AdminError::TopicRecreated { .. }
            | AdminError::UnknownTopic { .. }
            | AdminError::UnknownPartition { .. }
            | AdminError::Refused(Refusal {
                code: ErrorCode::UnknownTopic | ErrorCode::UnknownPartition, ..
            }),
        ) => {
            pool.forget_name(topic);
            look_up(pool, topic, partition, at).await
        }
        // The connection may have been stale, and repeating this request is safe.
        Err(AdminError::OutcomeUnknown) => look_up(pool, topic, partition, at).await,
        answer => answer,
    };
    answer.map_err(|error| error.with_topic(topic))
}

async fn look_up(
    pool: &Arc<Pool>,
    topic: &Arc<str>,
    partition: u32,
    at: Sought,
) -> Result<(Opened, ListOffsetsReply), AdminError> {
    let (known, connection) = pool.route(topic, partition).await?;
    let (handle, opened) = connection.open_partition(topic, partition).await?;
    if opened.topic_id != known.id {
        connection.close_partition(handle);
        return Err(AdminError::TopicRecreated { topic: Arc::clone(topic) });
    }
    let found = match at {
        Sought { position: Position::End, is_committed: true } => stable_end(&connection, handle).await,
        Sought { position, .. } => ask_offset(&connection, handle, position).await,
    };
    connection.close_partition(handle);
    Ok((opened, found?))
}

/// The last stable offset, which is the end for a reader of committed records. Only the reply to a
/// subscription has it.
async fn stable_end(connection: &Connection, handle: u32) -> Result<ListOffsetsReply, RequestError> {
    struct WithoutCredit;
    impl BatchReceiver for WithoutCredit {
        fn deliver(&self, _: &Bytes, _: i64) {}
        fn refuse(&self, _: Refusal) {}
        fn wake(&self) {}
    }
    let end = ask_offset(connection, handle, Position::End).await?;
    let (id, answer) = connection.subscribe(handle, Position::End, true, 0, Arc::new(WithoutCredit))?;
    let answer = answer.recv_async().await.unwrap_or(Err(RequestError::Lost { sent: true }));
    connection.unsubscribe(id);
    match answer {
        Ok(Reply::Subscribed(stable)) => {
            Ok(ListOffsetsReply { offset: end.offset.min(stable.next_offset), ..end })
        }
        Ok(other) => Err(unexpected_reply(&other)),
        // The reader gets this error from its own subscription.
        Err(RequestError::Refused(refusal)) if refusal.code == ErrorCode::NOT_AUTHORIZED => Ok(end),
        Err(error) => Err(error),
    }
}

async fn ask_offset(
    connection: &Connection,
    handle: u32,
    at: Position,
) -> Result<ListOffsetsReply, RequestError> {
    let found = match connection.ask(Kind::ListOffsets, handle, &ListOffsets { at }).await? {
        Reply::Offsets(found) => found,
        other => return Err(unexpected_reply(&other)),
    };
    match at {
        Position::Time(time_ms) if found.timestamp >= 0 => exact(connection, handle, time_ms, found).await,
        _ => Ok(found),
    }
}

/// The broker finds the batch, not the record. This finds the first record in that batch with this time or a
/// later one.
async fn exact(
    connection: &Connection,
    handle: u32,
    time_ms: i64,
    found: ListOffsetsReply,
) -> Result<ListOffsetsReply, RequestError> {
    let fetch = Fetch { offset: found.offset, max_bytes: 1, min_bytes: 0, max_wait_ms: 0 };
    let batches = match connection.ask(Kind::Fetch, handle, &fetch).await? {
        Reply::Fetched { batches, .. } => batches,
        other => return Err(unexpected_reply(&other)),
    };
    let invalid = |why: String| RequestError::Invalid(why.into());
    let first = split_batches(&batches).next().transpose().map_err(|error| invalid(error.to_string()))?;
    let record = match first {
        Some((_, batch)) => {
            first_since(batch, found.offset, time_ms, MAX_DECOMPRESSED_BYTES).map_err(invalid)?
        }
        None => None,
    };
    Ok(match record {
        Some((offset, timestamp)) => ListOffsetsReply { offset, timestamp, ..found },
        None => found,
    })
}
