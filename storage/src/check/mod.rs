//! Checks a data directory while no broker runs: every checksum and every rule of `docs/on_disk.md`. It
//! changes nothing.
//!
//! First the check runs the survey of a recovery, so it finds what a start would find. Then it reads every
//! segment completely, which a start does not do, and lists every folder.

mod folders;
mod report;
mod segments;

use std::path::Path;

pub use report::{CheckProgress, CheckReport, CheckedPartition, Finding, Known, Weight};

use crate::config::StoreConfig;
use crate::error::RecoveryError;
use crate::files::folders::refuse_later_journals;
use crate::partition::Shared;
use crate::recovery::{RecoverySummary, Survey, survey};

/// Checks all files of the storage below `data_dir`, and changes nothing. The caller holds the lock of the
/// data directory.
///
/// # Errors
/// If recovery would fail too: a file has another format version, or cannot be read.
pub async fn check(
    data_dir: &Path,
    known: &Known,
    progress: &mut dyn FnMut(CheckProgress),
) -> Result<CheckReport, RecoveryError> {
    let generation = known.previous.map_or(1, |previous| previous.generation + 1);
    let config = StoreConfig { previous: known.previous, ..StoreConfig::new(data_dir, 0, generation) };
    let shared = Shared::new(&config);
    let mut report = CheckReport::default();
    let mut summary = RecoverySummary::default();
    refuse_later_journals(data_dir, generation).await?;
    let survey = survey(&config, known.partitions.clone(), &shared, &mut summary, true).await?;
    report_survey(&survey, &summary, &mut report);
    segments::look(&survey, &shared, &mut report, progress).await;
    folders::look(data_dir, known, &survey, &mut report).await?;
    Ok(report)
}

/// Reports what the survey has found.
fn report_survey(survey: &Survey, summary: &RecoverySummary, report: &mut CheckReport) {
    report.journal_frames = survey.plan.frames.iter().map(|frames| frames.len() as u64).sum();
    for damage in &summary.damage {
        let outcome = match damage.partition {
            Some(_) => QUARANTINES,
            None => KEEPS_JOURNALS,
        };
        report.findings.push(Finding {
            weight: Weight::AtStart,
            path: damage.path.clone(),
            offset: damage.offset,
            partition: damage.partition,
            offsets: None,
            what: damage.reason.clone(),
            outcome: outcome.to_owned(),
        });
    }
    for copy in &summary.spare_copies {
        report.findings.push(Finding {
            weight: Weight::AtStart,
            path: copy.path.clone(),
            offset: copy.offset,
            partition: None,
            offsets: None,
            what: copy.reason.clone(),
            outcome: SPARE_COPY.to_owned(),
        });
    }
    for state in survey.states.values().filter(|state| state.point.quarantined) {
        report.findings.push(Finding {
            weight: Weight::AtStart,
            path: state.dir.clone(),
            offset: 0,
            partition: Some(state.spec.id),
            offsets: None,
            what: "quarantined by an earlier start, which had found damage".to_owned(),
            outcome: "the quarantine stays: no appends; the segments can be read".to_owned(),
        });
    }
    for torn in &survey.plan.torn {
        report.findings.push(Finding {
            weight: Weight::Harmless,
            path: torn.path.clone(),
            offset: torn.offset,
            partition: None,
            offsets: None,
            what: format!(
                "a torn tail: {} bytes from frame {} on, never acknowledged",
                torn.bytes, torn.sequence
            ),
            outcome: "a start cuts it".to_owned(),
        });
    }
}

const SPARE_COPY: &str =
    "nothing is lost: a start uses the other copy, and both are written again at the first checkpoint";
const QUARANTINES: &str =
    "a start quarantines the partition: no appends; its segments can be read up to the checkpoint";
const KEEPS_JOURNALS: &str = "a start names it, keeps this generation's journals as `.damaged`, and quarantines the partitions that \
     cannot be shown to be complete";
