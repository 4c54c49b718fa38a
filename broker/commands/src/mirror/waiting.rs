//! Waits for the end of a promotion or a failback, and says what the cluster waits for.

use std::thread::sleep;
use std::time::{Duration, Instant};

use ringlog_client::{Admin, MirrorState};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::say;

use super::status::find;
use crate::failure::Failure;

const LOOK_EVERY: Duration = Duration::from_millis(250);
/// Each promotion waits a few seconds for a quiet source, so the command explains only a longer wait.
const SILENT_FOR: Duration = Duration::from_secs(6);
/// The cluster may fail to answer for this long, as during an election.
const UNANSWERED_FOR: Duration = Duration::from_secs(30);

/// Waits while `goes_on` holds for a mirror. Returns the mirror then, unless it has ended.
pub fn wait_while(
    admin: &Admin,
    name: &str,
    goes_on: fn(&MirrorState) -> bool,
) -> Result<Option<MirrorState>, Failure> {
    let (began, mut answered_at, mut said) = (Instant::now(), Instant::now(), String::new());
    loop {
        sleep(LOOK_EVERY);
        let mirror = match find(admin, name) {
            Ok(Some(mirror)) if goes_on(&mirror) => mirror,
            Ok(other) => return Ok(other),
            Err(_) if answered_at.elapsed() < UNANSWERED_FOR => continue,
            Err(error) => return Err(error.into()),
        };
        answered_at = Instant::now();
        // The numbers in the message change at each check, so they are not compared.
        let message = mirror.waits_for.replace(|letter: char| letter.is_ascii_digit(), "");
        if began.elapsed() >= SILENT_FOR && !message.is_empty() && message != said {
            say!("ringlog: waiting: {}", one_line(&mirror.waits_for));
            said = message;
        }
    }
}
