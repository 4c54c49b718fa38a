//! Refuses requests about topics that a restore has not completed.
//!
//! Invariant: no client reads or changes the offsets or the queues of such a topic. Tested by
//! `the_offsets_of_a_topic_are_closed_until_its_restore_is_complete`.

use std::rc::Rc;

use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_broker_base::metadata::remote_config::RESTORED_FROM;
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_control::inside::Inside;
use ringlog_reactor::boxed;

use super::error::ErrorKind;
use super::owners::named;
use crate::shard::state::Shard;

/// Whether a restore still writes to the topic.
pub fn is_restoring(topic: &Topic) -> bool {
    topic.config.contains_key(RESTORED_FROM)
}

/// Refuses a topic that is being restored, as far as this core knows.
pub fn check_restored(shard: &Shard, topic: &str) -> Result<(), ErrorKind> {
    let known = shard.topics().borrow().get(topic).map(|topic| is_restoring(topic));
    let is_closed = known.unwrap_or_else(|| named(shard, topic).is_some_and(|topic| is_restoring(&topic)));
    if is_closed { Err(ErrorKind::Restoring) } else { Ok(()) }
}

/// Refuses topics that this core does not know, if their restore has begun. Another node or core may have
/// shown them to the client already.
#[boxed]
pub async fn check_unknown(shard: &Shard, mut topics: Vec<String>) -> Result<(), ErrorKind> {
    topics.retain(|topic| named(shard, topic).is_none());
    if topics.is_empty() {
        return Ok(());
    }
    let catch_up = async |home: Rc<Shard>| match home.quorum() {
        Some(quorum) => quorum.catch_up().await,
        None => true,
    };
    if shard.cores().call(HOME_SHARD, catch_up).await != Some(true) {
        return Err(ErrorKind::CoordinatorNotAvailable);
    }
    for core in 0..shard.cores().count() {
        let topics = topics.clone();
        let check =
            async move |there: Rc<Shard>| topics.iter().try_for_each(|one| check_restored(&there, one));
        shard.cores().call(core, check).await.unwrap_or(Err(ErrorKind::NotCoordinator))?;
    }
    Ok(())
}
