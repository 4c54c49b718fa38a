//! `ringlog mirror promote`: ends a mirror, and waits until its topics accept producers.

use std::thread::sleep;
use std::time::{Duration, Instant};

use ringlog_client::{Admin, MirrorAction, MirrorStage, MirroredTopic, block_on};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::say;

use super::history;
use super::status::find;
use crate::failure::Failure;

const LOOK_EVERY: Duration = Duration::from_millis(250);
/// Each promotion waits a few seconds for a quiet source, so the command explains only a longer wait.
const SILENT_FOR: Duration = Duration::from_secs(6);
/// The cluster may fail to answer for this long, as during an election.
const UNANSWERED_FOR: Duration = Duration::from_secs(30);

/// Promotes a mirror.
pub fn promote(admin: &Admin, name: &str, now: bool) -> Result<(), Failure> {
    let (topics, problems) =
        find(admin, name)?.map(|mirror| (mirror.topics, mirror.problems)).unwrap_or_default();
    let earlier = block_on(admin.mirror_history()).unwrap_or_default();
    block_on(admin.change_mirror(name, if now { MirrorAction::PromoteNow } else { MirrorAction::Promote }))?;
    say!("promoting mirror {name}");
    problems.iter().for_each(|problem| say!("ringlog: the mirror has a problem: {}", one_line(problem)));
    wait(admin, name)?;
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
    history::show_new(admin, name, &earlier)
}

fn wait(admin: &Admin, name: &str) -> Result<(), Failure> {
    let (began, mut answered_at, mut said) = (Instant::now(), Instant::now(), String::new());
    loop {
        sleep(LOOK_EVERY);
        let mirror = match find(admin, name) {
            Ok(Some(mirror)) => mirror,
            Ok(None) => return Ok(()),
            Err(_) if answered_at.elapsed() < UNANSWERED_FOR => continue,
            Err(error) => return Err(error.into()),
        };
        answered_at = Instant::now();
        if matches!(mirror.stage, MirrorStage::Running | MirrorStage::Paused) {
            return Err(Failure::said(format!("the promotion of mirror {name} was cancelled")));
        }
        // The numbers in the message change at each check, so they are not compared.
        let message = mirror.waits_for.replace(|letter: char| letter.is_ascii_digit(), "");
        if began.elapsed() >= SILENT_FOR && !message.is_empty() && message != said {
            say!("ringlog: waiting: {}", one_line(&mirror.waits_for));
            said = message;
        }
    }
}
