//! `ringlog mirror promote`: ends a mirror, and waits until its topics accept producers.

use ringlog_client::{Admin, MirrorAction, MirrorStage, MirroredTopic, block_on};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::say;

use super::history;
use super::status::find;
use super::waiting::wait_while;
use crate::failure::Failure;

/// Promotes a mirror.
pub fn promote(admin: &Admin, name: &str, now: bool) -> Result<(), Failure> {
    let (topics, problems) =
        find(admin, name)?.map(|mirror| (mirror.topics, mirror.problems)).unwrap_or_default();
    let earlier = block_on(admin.mirror_history()).unwrap_or_default();
    block_on(admin.change_mirror(name, if now { MirrorAction::PromoteNow } else { MirrorAction::Promote }))?;
    say!("promoting mirror {name}");
    problems.iter().for_each(|problem| say!("ringlog: the mirror has a problem: {}", one_line(problem)));
    if wait_while(admin, name, |mirror| matches!(mirror.stage, MirrorStage::Promoting | MirrorStage::Ending))?
        .is_some()
    {
        return Err(Failure::said(format!("the promotion of mirror {name} was cancelled")));
    }
    say!("mirror {name} has ended: producers may write to its topics");
    if now {
        let lacking = match topics.iter().map(MirroredTopic::lag).sum::<Option<i64>>() {
            Some(offsets @ 1..) => format!("at least {offsets} offsets of the source are"),
            _ => "the newest records of the source may be".to_owned(),
        };
        say!(
            "{lacking} missing; a transaction may be committed in only some of its partitions, and groups may read records again"
        );
    }
    history::show_new(admin, name, MirrorStage::Ending, &earlier).map(drop)
}
