//! Begins and ends the tasks of the mirrors of a shard.
//!
//! Invariant: when the tasks for a new revision of a mirror begin, the tasks of the last revision append
//! nothing any more. They are not cancelled, because a change of a topic or of a group must run to its end.
//! Tested by `a_mirror_ends_with_all_records_of_its_source_whichever_nodes_fail`.

use std::rc::Rc;

use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::messages::MirrorStage;
use ringlog_reactor::{boxed, spawn};

use super::definition::Mirror;
use super::registry::{Mirrors, Run};
use super::{failback, fetcher, groups, supervisor};

impl Mirrors {
    /// Begins and ends mirrors to match the settings, for as long as the node runs.
    #[boxed]
    pub async fn follow(&self) {
        loop {
            let changed = self.shard.settings_changed();
            // A mirror whose entry is unreadable does not run. Its topics stay closed to producers.
            let mut wanted =
                Vec::from_iter(Mirror::all(&self.shard).into_iter().flatten().map(Rc::unwrap_or_clone));
            self.runs.borrow_mut().retain(|run| {
                run.has_ended.set(wanted.extract_if(.., |mirror| *mirror == run.mirror).count() == 0);
                !run.has_ended.get()
            });
            self.runs.borrow_mut().extend(wanted.into_iter().map(|mirror| begin(&self.shard, mirror)));
            changed.await;
        }
    }
}

fn begin(shard: &Rc<Shard>, mirror: Mirror) -> Rc<Run> {
    let run = Run::new(shard, mirror);
    let is_home = shard.index() == HOME_SHARD;
    let stage = run.mirror.stage;
    spawn(fetcher::watch_partitions(Rc::clone(&run))).detach();
    if matches!(stage, MirrorStage::Running | MirrorStage::Promoting) {
        spawn(fetcher::find_leaders(Rc::clone(&run))).detach();
        if is_home {
            spawn(supervisor::follow_beginnings(Rc::clone(&run))).detach();
        }
        if is_home && !run.mirror.spec.groups.is_empty() {
            spawn(groups::follow(Rc::clone(&run))).detach();
        }
    }
    if let Some(plan) = &run.mirror.failback {
        failback::begin(&run, plan);
    }
    if is_home && (stage != MirrorStage::Paused || run.mirror.failback.is_some()) {
        spawn(supervisor::supervise(Rc::clone(&run))).detach();
    }
    run
}
