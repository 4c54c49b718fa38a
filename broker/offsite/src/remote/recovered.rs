//! Names the records that the store has and that a cluster lacks after `ringlog cluster recover`. Such a
//! cluster writes and deletes nothing there until `ringlog remote set`.
//!
//! Tested by `a_recovered_cluster_names_the_records_that_only_the_store_has`.

use std::rc::Rc;

use ringlog_broker_base::limits::REMOTE_RETRY_AFTER;
use ringlog_broker_cluster::replica::turn::Turn;
use ringlog_broker_control::inside::Inside;
use ringlog_reactor::sleep;
use ringlog_reactor::units::period;
use ringlog_remote::bucket::Error;
use ringlog_remote::homes;
use ringlog_remote::point::Point;

use super::registry::{Link, Remote, Work};
use super::replica_jobs::{end_before, restore_command};

/// The most partitions that a shard names.
const NAMED: usize = 10;

/// Shows the loss as a problem, until the task is dropped.
pub async fn watch(remote: Rc<Remote>, link: Rc<Link>) {
    let (point_ms, point) = loop {
        match newest_point(&link).await {
            Ok(Some(found)) => break found,
            Ok(None) | Err(_) => sleep(REMOTE_RETRY_AFTER).await,
        }
    };
    loop {
        let mut turn = Turn::default();
        let mut found = Vec::new();
        for row in &point.share.rows {
            if let Some(log) = link.shard.replicas().and_then(|all| all.led(row.id())) {
                let (start, end) = (row.records.part.start, row.records.end);
                let lacked = end - end_before(&log, row.epoch.saturating_add(1)).max(start);
                found.extend((lacked > 0).then(|| {
                    let topic = log.topic_name();
                    let command = restore_command(topic, point_ms);
                    format!("{lacked} of the offsets {start} to {end} of partition {} of topic `{topic}`, see {command}", row.partition)
                }));
            }
            turn.step().await;
        }
        if found.len() > NAMED {
            found[NAMED] = format!("and records of {} more partitions", found.len() - NAMED);
            found.truncate(NAMED + 1);
        }
        let keep = period(link.definition.borrow().keep_ms);
        let message = format!("{}; they stay until {keep} after `ringlog remote set`", found.join("; "));
        remote.note(Work::Recovery, &if found.is_empty() { Ok(()) } else { Err(message) });
        sleep(REMOTE_RETRY_AFTER).await;
    }
}

async fn newest_point(link: &Link) -> Result<Option<(i64, Point)>, Error> {
    let Some(newest) = homes::points(&link.objects, &[link.home()]).await?.pop() else { return Ok(None) };
    Ok(Some((newest.name.time_ms, Point::read(&link.objects, &newest).await?)))
}
