//! Moves the start of a log over the segments that only the object store has. The collector deletes them
//! when no restore point needs them.

use std::time::Duration;

use ringlog_broker_base::limits::REMOTE_RETENTION_EVERY;
use ringlog_broker_control::inside::Inside;
use ringlog_reactor::marks::{reached, shortened};
use ringlog_reactor::now;
use ringlog_remote::bucket::Error;
use ringlog_remote::segments::Walk;
use ringlog_storage::{Partition, RemotePart};

use super::registry::{Leadership, Link};

fn is_expired(link: &Link, log: &Partition, time_ms: i64) -> bool {
    let is_over = |keep_ms: u64| link.shard.store().age_ms(time_ms).max(0) as u64 > keep_ms;
    time_ms < i64::MAX && log.config().retention_ms.is_some_and(is_over)
}

/// The number of bytes by which the whole log exceeds its retention size.
fn spare_bytes(log: &Partition, part: &RemotePart) -> u64 {
    log.config()
        .retention_bytes
        .map_or(0, |kept| (part.bytes + log.bytes_from(part.end).0).saturating_sub(kept))
}

/// Whether a listing may find segments that retention can remove.
pub fn is_due(link: &Link, one: &Leadership) -> bool {
    let log = &one.log;
    let listed = one.listed.get();
    let Some(part) = log.remote_part().filter(|part| part.start < log.local_start().min(log.retention_end()))
    else {
        return false;
    };
    let has_changed = listed.is_none_or(|(_, version)| version != log.remote_version());
    listed.is_none_or(|(at, _)| at.elapsed() >= shortened(REMOTE_RETENTION_EVERY, Duration::from_secs(2)))
        && (is_expired(link, log, part.oldest_ms)
            || log.config().retention_consumed
            || has_changed && spare_bytes(log, &part) > 0)
}

/// Moves the start past the segments that are too old, or that exceed the log's retention size.
pub async fn apply(link: &Link, one: &Leadership) -> Result<(), Error> {
    let log = &one.log;
    // Set the time first, so that a listing that fails is not repeated at once and does not block uploads.
    one.listed.set(Some((now(), 0)));
    let known = log.remote_part().expect("it has a job").clone();
    let mut walk = Walk::new(&link.objects, log.id(), &known, 0);
    let mut start = known.start;
    let mut dropped_bytes = 0;
    let oldest_ms = loop {
        let found = match walk.next().await {
            Ok(Some(found)) => found,
            Ok(None) => break i64::MAX,
            // A gap is dropped together with the next segment.
            Err(Error::Missing(_)) => continue,
            Err(error) => return Err(error),
        };
        let time_ms = found.segment.name.retention_ms();
        let is_spare = dropped_bytes + found.segment.bytes <= spare_bytes(log, &known);
        let is_over = is_spare || is_expired(link, log, time_ms) || log.config().retention_consumed;
        if !is_over || found.offsets.end > log.local_start().min(log.retention_end()) {
            break time_ms;
        }
        (start, dropped_bytes) = (found.offsets.end, dropped_bytes + found.segment.bytes);
    };
    if one.is_current(&link.shard) {
        log.change_remote_part(|part| {
            if (part.start, part.end) == (known.start, known.end) {
                reached("retention in the object store");
                part.begin_at(start);
                (part.bytes, part.oldest_ms) = (known.bytes.saturating_sub(dropped_bytes), oldest_ms);
            }
        });
    }
    one.listed.set(Some((now(), log.remote_version())));
    Ok(())
}
