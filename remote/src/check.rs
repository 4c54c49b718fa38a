//! Checks that the store has everything that a restore point needs. It changes nothing.

use std::cell::RefCell;
use std::ops::Range;

use ringlog_protocol::messages::RemoteCheck;
use ringlog_reactor::yield_now;
use ringlog_storage::PartitionId;

use crate::bucket::Error;
use crate::journals::JournalWalk;
use crate::limits::{MANY_NAMES, MAX_FINDINGS};
use crate::names::{self, Listed, Name, PointName};
use crate::objects::Objects;
use crate::overlaps::find_difference;
use crate::pack::read_blocks;
use crate::point::{LogRow, Point};
use crate::segments::Walk;

/// What the segments of a log lack.
#[derive(Default)]
pub struct Survey {
    /// The number of the segments.
    pub segments: u64,
    /// The bytes of the segments.
    pub bytes: u64,
    /// The gaps, and the segments that cannot be read.
    pub faults: Vec<Error>,
    /// The first offsets of which a folder has two histories.
    pub mixed: Option<Range<i64>>,
}

/// Lists the segments that a point of this time has of a log. It reads them all with `reads`. Otherwise it
/// reads from the oldest one, which a rule of the bucket would archive first.
///
/// # Errors
/// If the store does not answer.
pub async fn survey(
    objects: &Objects,
    id: PartitionId,
    log: &LogRow,
    time_ms: i64,
    reads: bool,
) -> Result<Survey, Error> {
    let mut survey = Survey::default();
    let mut walk = Walk::new(objects, id, &log.part, 0).as_of(time_ms);
    loop {
        let step = async {
            let Some(found) = walk.next().await? else { return Ok(false) };
            survey.segments += 1;
            survey.bytes += found.segment.bytes;
            if reads {
                for blocks in found.ranges(objects).await? {
                    read_blocks(objects, &found.segment.name.to_string(), blocks, false).await?;
                }
            } else if survey.segments == 1 {
                found.footer(objects).await?;
            }
            if survey.mixed.is_none() {
                survey.mixed = find_difference(objects, &found, walk.overlapping(&found)).await?;
            }
            Ok::<_, Error>(true)
        };
        match step.await {
            Ok(true) => yield_now().await,
            Ok(false) => return Ok(survey),
            Err(error @ Error::Unavailable(_)) => return Err(error),
            Err(error) => survey.faults.push(error),
        }
    }
}

struct Check<'a> {
    objects: &'a Objects,
    point: &'a Point,
    /// All batches are read, and their checksums compared.
    reads: bool,
    findings: &'a RefCell<RemoteCheck>,
}

/// Checks a point, and keeps `findings` up to date.
///
/// # Errors
/// If the point cannot be read, or the store does not answer.
pub async fn check(
    objects: &Objects,
    listed: &Listed<PointName>,
    reads: bool,
    findings: &RefCell<RemoteCheck>,
) -> Result<(), Error> {
    let point = &Point::read(objects, listed).await?;
    let check = Check { objects, point, reads, findings };
    findings.borrow_mut().partitions = point.share.rows.len() as u64;
    for row in &point.share.rows {
        for (id, log) in row.logs() {
            check.segments(id, log, listed.name.time_ms).await?;
        }
        findings.borrow_mut().checked += 1;
        yield_now().await;
    }
    check.journals(listed.name).await?;
    // This listing fails at a store that cannot begin one after a name.
    objects.list(&names::points(listed.name.home), &listed.name.to_string(), 1).await?;
    let mut after = String::new();
    loop {
        let found = objects.list(&names::home(listed.name.home), &after, MANY_NAMES).await?;
        let unknown = found.iter().filter(|one| Name::parse(&one.name).is_none()).map(|one| one.name.clone());
        let known = &mut findings.borrow_mut().unknown;
        known.extend(unknown.take(MAX_FINDINGS - known.len()));
        let Some(last) = found.last().filter(|_| found.len() == MANY_NAMES) else { return Ok(()) };
        after.clone_from(&last.name);
    }
}

impl Check<'_> {
    /// Notes what is missing or corrupt, and passes other errors on.
    fn note(&self, log: Option<PartitionId>, error: Error) -> Result<(), Error> {
        if matches!(error, Error::Unavailable(_)) {
            return Err(error);
        }
        let topic = |log: PartitionId| {
            Some((log.label(), &self.point.topics.iter().find(|one| one.id == log.topic)?.name))
        };
        let place =
            log.and_then(topic).map(|(label, topic)| format!("partition {label} of topic `{topic}`: "));
        let mut findings = self.findings.borrow_mut();
        findings.fault_count += 1;
        if findings.faults.len() < MAX_FINDINGS {
            findings.faults.push(format!("{}{error}", place.unwrap_or_default()));
        }
        Ok(())
    }

    fn count(&self, objects: u64, bytes: u64) {
        let mut findings = self.findings.borrow_mut();
        findings.objects += objects;
        findings.bytes += bytes;
    }

    async fn segments(&self, id: PartitionId, log: &LogRow, time_ms: i64) -> Result<(), Error> {
        let found = survey(self.objects, id, log, time_ms, self.reads).await?;
        self.count(found.segments, found.bytes);
        let mixed = found.mixed.map(|offsets| {
            Error::Taken(format!(
                "the store has two histories of the offsets {} to {}, because an earlier release has switched the copy off and on; a restore takes the one of its point",
                offsets.start,
                offsets.end - 1
            ))
        });
        found.faults.into_iter().chain(mixed).try_for_each(|error| self.note(Some(id), error))
    }

    async fn journals(&self, name: PointName) -> Result<(), Error> {
        let logs = self.point.share.rows.iter().flat_map(|row| row.logs());
        let mut walk = JournalWalk::new(self.objects, name, logs).await?;
        while let Some((journal, groups)) = walk.next().await? {
            self.count(1, groups.iter().flatten().map(|block| block.bytes.end - block.bytes.start).sum());
            for blocks in groups.into_iter().filter(|_| self.reads) {
                read_blocks(self.objects, &journal, blocks, false)
                    .await
                    .map(drop)
                    .or_else(|error| self.note(None, error))?;
            }
        }
        walk.missing().try_for_each(|(id, error)| self.note(Some(id), error))?;
        walk.damaged.into_iter().try_for_each(|error| self.note(None, error))
    }
}
