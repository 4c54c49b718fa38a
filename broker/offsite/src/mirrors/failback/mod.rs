//! Failback: makes topics that have records a prefix of the source, so that a mirror can continue them.
//!
//! It has two stages, which the controller ends (`steps`). In the first, the topics refuse producers, and
//! each leader finds where its log differs from the source (`comparison`). That stage removes nothing, and
//! can be cancelled. In the second, no node leads or follows the topics, and each replica cuts its own log
//! (`cuts`). The offsets of groups go back with them (`offsets`).
//!
//! Invariants:
//! - A replica cuts only records that are in a side file on its own disk.
//! - A topic gets leaders again only when all its replicas are cut. So no replica has the old records when
//!   others get their offsets, and replication needs no new leader epoch to distinguish them.
//!
//! Tested by `a_failback_keeps_the_common_prefix_whichever_nodes_fail`.

mod comparison;
mod cuts;
mod offsets;
pub mod retention;
pub mod steps;

use std::rc::Rc;

use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_reactor::spawn;

use super::definition::Failback;
use super::registry::Run;

/// Begins the tasks of a shard for one stage.
pub fn begin(run: &Rc<Run>, failback: &Failback) {
    if failback.is_cutting {
        spawn(cuts::follow(Rc::clone(run), failback.clone())).detach();
    } else {
        spawn(comparison::follow(Rc::clone(run), failback.clone())).detach();
    }
    if run.shard.index() == HOME_SHARD {
        spawn(offsets::follow(Rc::clone(run), failback.clone())).detach();
    }
}
