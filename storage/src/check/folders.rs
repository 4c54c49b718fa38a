//! Reports files and folders that do not belong to the known partitions. It changes nothing.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use ringlog_reactor::cold::ColdCollect;

use super::report::{CheckReport, Known};
use crate::config::PreviousGeneration;
use crate::error::RecoveryError;
use crate::files::folders::list;
use crate::files::layout;
use crate::recovery::{PartitionState, Survey};

const SET_ASIDE: &str =
    "a start puts it aside and then removes it: its acknowledged records are in the journal";
const LEFT_ALONE: &str = "a start leaves it alone";
const LEFT_UNLESS_EMPTY: &str = "a start removes it if it is empty, and leaves it alone otherwise";

/// Lists the folders of journals, topics and side files.
pub(super) async fn look(
    data_dir: &Path,
    known: &Known,
    survey: &Survey,
    report: &mut CheckReport,
) -> Result<(), RecoveryError> {
    look_at_journals(data_dir, known.previous, report).await?;
    look_at_topics(data_dir, known, report).await?;
    for state in survey.states.values() {
        look_at_partition(state, report).await?;
    }
    look_at_side_files(data_dir, report).await
}

async fn look_at_side_files(data_dir: &Path, report: &mut CheckReport) -> Result<(), RecoveryError> {
    for (path, entry) in list(&layout::side_dir(data_dir)).await? {
        if layout::is_side_file(&entry.name) {
            let what = "a side file: records that were cut from a log, and may have been acknowledged";
            report.note(path, what, "it stays until you delete it; read it with `ringlog side-file print`");
        } else if layout::is_incomplete_side_file(&entry.name) {
            report.note(path, "an incomplete side file; its log was not cut", "a start removes it");
        } else {
            report.note(path, "not a file of Ringlog", LEFT_ALONE);
        }
    }
    Ok(())
}

async fn look_at_journals(
    data_dir: &Path,
    previous: Option<PreviousGeneration>,
    report: &mut CheckReport,
) -> Result<(), RecoveryError> {
    let live = previous.map(|previous| layout::generation_dir(data_dir, previous.generation));
    let next = previous.map_or(1, |previous| previous.generation + 1);
    for (path, entry) in list(&layout::journals_dir(data_dir)).await? {
        let is_damaged = path.extension().is_some_and(|extension| extension == "damaged");
        match () {
            () if Some(&path) == live.as_ref() => {}
            () if layout::generation_number(&entry.name).is_some_and(|generation| generation >= next) => {
                report.note(path, "journals of a start that failed", "a start removes them");
            }
            () if is_damaged => {
                report.note(path, "damaged journals that were kept", LEFT_ALONE);
            }
            () => report.note(path, "journals of a generation that is not the live one", LEFT_ALONE),
        }
    }
    Ok(())
}

async fn look_at_topics(
    data_dir: &Path,
    known: &Known,
    report: &mut CheckReport,
) -> Result<(), RecoveryError> {
    let deleted: BTreeSet<PathBuf> =
        known.deleted.iter().map(|(name, id)| layout::topic_dir(data_dir, name, *id)).collect_cold();
    let known: BTreeSet<PathBuf> = known
        .partitions
        .iter()
        .map(|spec| layout::partition_dir(data_dir, &spec.topic_name, spec.id))
        .collect_cold();
    let topics: BTreeSet<&Path> = known.iter().filter_map(|partition| partition.parent()).collect_cold();
    for (topic, _) in list(&layout::topics_dir(data_dir)).await? {
        if deleted.contains(&topic) {
            report.note(topic, "a folder of a deleted topic", "a start removes it");
            continue;
        }
        if !topics.contains(topic.as_path()) {
            report.note(topic, "a folder of an unknown topic", LEFT_UNLESS_EMPTY);
            continue;
        }
        for (partition, entry) in list(&topic).await? {
            if layout::unsynced_dir_of(&entry.name).is_some() {
                report.note(partition, "put aside by an earlier start", SET_ASIDE);
            } else if layout::is_damaged_dir(&entry.name) {
                report.note(partition, "the old files of a damaged replica that was reset", LEFT_ALONE);
            } else if !known.contains(&partition) {
                report.note(partition, "a folder of an unknown partition", LEFT_ALONE);
            }
        }
    }
    Ok(())
}

async fn look_at_partition(state: &PartitionState, report: &mut CheckReport) -> Result<(), RecoveryError> {
    let set_aside = match state.is_quarantined() {
        true => LEFT_ALONE,
        false => SET_ASIDE,
    };
    for (path, entry) in list(&state.dir).await? {
        let base = layout::segment_base(&entry.name).or_else(|| layout::index_base(&entry.name));
        match base {
            Some(base) if state.unknown.contains(&base) => match entry.len {
                0 if !state.is_quarantined() => {
                    report.note(path, "an empty file of a removed segment", "a start removes it");
                }
                _ => report.note(path, "a file of an unknown segment", set_aside),
            },
            Some(base) if state.knows(base) => {}
            Some(_) => report.note(path, "an index without its segment", LEFT_ALONE),
            None if layout::is_unsynced_file(&entry.name) => {
                report.note(path, "put aside by an earlier start", set_aside);
            }
            None => report.note(path, "not a file of Ringlog, or an incomplete one", LEFT_ALONE),
        }
    }
    Ok(())
}
