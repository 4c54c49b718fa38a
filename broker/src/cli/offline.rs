//! The actions on a data directory that no broker uses: `topic delete --data` and `cluster recover`.

use std::path::Path;

use crate::offline::recover::{RemainingCopy, RemainingPartition, Remains};
use crate::offline::{self, recover};
use ringlog_broker_commands::failure::Failure;
use ringlog_broker_commands::output::joined;
use ringlog_reactor::units::{grouped, period};
use ringlog_reactor::{say, wall_clock_ms};
use ringlog_replication::cluster::settings::{REMOTE, Settings};

/// The most partitions that are named one by one.
const NAMED: usize = 20;

/// Deletes a topic and its files.
pub fn delete_topic(data: &Path, name: &str) -> Result<(), Failure> {
    offline::delete_topic(data, name).map_err(Failure::said)
}

/// Shows what the data directory has stored about its cluster. Makes the directory a cluster of its own only
/// if the loss is accepted.
pub fn recover(data: &Path, accepts_loss: bool) -> Result<(), Failure> {
    let (remains, settings) = recover::recover_with_settings(data, accepts_loss).map_err(Failure::said)?;
    let Remains { node, others, .. } = &remains;
    if !remains.is_done {
        show(&remains);
    }
    if let Some(advice) = about_store(&settings) {
        say!("{advice}");
    }
    if !accepts_loss && !remains.is_done {
        let message = format!(
            "nothing was changed; if the disks of other nodes are left, start those nodes instead. To go on with this folder alone, and lose what it lacks, run `ringlog cluster recover --data {} --accept-loss`",
            data.display()
        );
        return Err(Failure::said(message));
    }
    say!("the folder is a cluster of its own now: start node {node} as always");
    if !others.is_empty() {
        say!(
            "start the nodes {} only with empty folders: they then get their replicas again. If one is lost for ever, use `ringlog cluster empty` and `remove`",
            joined(others, ", ")
        );
    }
    if !remains.safer_topics.is_empty() {
        say!(
            "one replica is enough to acknowledge a record now; when the others are in sync, use `ringlog topic alter NAME --set min.insync.replicas=2` for {}",
            remains.safer_topics.join(", ")
        );
    }
    Ok(())
}

/// What to do about the object store of the lost cluster, if that has written to one.
fn about_store(settings: &Settings) -> Option<String> {
    let store: serde_json::Value = serde_json::from_str(settings.0.get(&format!("{REMOTE}store"))?).ok()?;
    let url = store["address"]["url"].as_str()?;
    let keep = period(store["keep_ms"].as_u64()?);
    (store["mode"] == "active").then(|| {
        format!(
            "the object store {url} may have records that this folder lacks, and their offsets are given again. After the start, `ringlog remote status` and the log name them, and `ringlog restore --topic NAME --as NAME-saved --partial` brings them back. They stay until {keep} after `ringlog remote set`"
        )
    })
}

fn show(remains: &Remains) {
    let Remains { node, cluster, voters, others, .. } = remains;
    say!("the folder belongs to node {node} of cluster {cluster}; the other nodes: {}", joined(others, ", "));
    if !voters.is_empty() {
        say!("voters of the metadata quorum: {}", joined(voters, ", "));
    }
    if let Some(changed_ms) = remains.changed_ms {
        say!("the newest change of the metadata here was made {} ago", age(wall_clock_ms() - changed_ms));
    }
    if let Some(damage) = &remains.damage {
        say!("the metadata log is damaged, so it is not known which records are missing: {damage}");
    }
    let of = |copy: RemainingCopy| remains.partitions.iter().filter(move |partition| partition.copy == copy);
    let count = of(RemainingCopy::Complete).count();
    say!("{count} of {} partitions are complete here, as far as this node knows", remains.partitions.len());
    list("acknowledged records may be missing at the end", of(RemainingCopy::MayLack));
    list("damaged, it can only be read", of(RemainingCopy::Damaged));
    list("nothing is left, it begins empty", of(RemainingCopy::Missing));
}

fn list<'a>(what: &str, partitions: impl Iterator<Item = &'a RemainingPartition>) {
    let partitions: Vec<_> = partitions.collect();
    for RemainingPartition { topic, partition, end_offset, .. } in partitions.iter().take(NAMED) {
        let end = grouped(end_offset.unsigned_abs());
        say!("  {topic}, partition {partition}, {end} offsets here: {what}");
    }
    if partitions.len() > NAMED {
        say!("  and {} more: {what}", partitions.len() - NAMED);
    }
}

/// A time span in human-readable form.
fn age(ms: i64) -> String {
    match ms / 1_000 {
        seconds @ ..120 => format!("{} s", seconds.max(0)),
        seconds @ ..7_200 => format!("{} min", seconds / 60),
        seconds @ ..172_800 => format!("{} h", seconds / 3_600),
        seconds => format!("{} days", seconds / 86_400),
    }
}
