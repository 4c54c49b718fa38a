//! Checks that the store has everything that a restore point needs. It changes nothing.

use std::cell::RefCell;

use ringlog_protocol::messages::RemoteCheck;
use ringlog_storage::PartitionId;

use crate::bucket::Error;
use crate::journals::JournalWalk;
use crate::limits::{MANY_NAMES, MAX_FINDINGS, MAX_RANGE_BYTES};
use crate::names::{self, Listed, Name, PointName};
use crate::objects::Objects;
use crate::pack::{Block, read_blocks};
use crate::point::{LogRow, Point};
use crate::segments::{Found, Walk};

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
            check.segments(id, log).await?;
        }
        findings.borrow_mut().checked += 1;
        ringlog_reactor::yield_now().await;
    }
    check.journals(listed.name).await?;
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

    fn count(&self, bytes: u64) {
        let mut findings = self.findings.borrow_mut();
        (findings.objects, findings.bytes) = (findings.objects + 1, findings.bytes + bytes);
    }

    async fn segments(&self, id: PartitionId, log: &LogRow) -> Result<(), Error> {
        let mut walk = Walk::new(self.objects, id, &log.part, 0);
        loop {
            let checked = match walk.next().await {
                Ok(None) => return Ok(()),
                Ok(Some(found)) => self.segment(&found).await,
                Err(error) => Err(error),
            };
            checked.or_else(|error| self.note(Some(id), error))?;
        }
    }

    async fn segment(&self, found: &Found) -> Result<(), Error> {
        self.count(found.segment.bytes);
        if self.reads {
            let range = |block: &Block| block.bytes.start / MAX_RANGE_BYTES as u64;
            for blocks in
                found.footer(self.objects).await?.blocks.chunk_by(|one, next| range(one) == range(next))
            {
                read_blocks(self.objects, &found.segment.name.to_string(), blocks.to_vec(), false).await?;
            }
        }
        Ok(())
    }

    async fn journals(&self, name: PointName) -> Result<(), Error> {
        let logs = self.point.share.rows.iter().flat_map(|row| row.logs());
        let mut walk = JournalWalk::new(self.objects, name, logs).await?;
        while let Some((journal, groups)) = walk.next().await? {
            self.count(groups.iter().flatten().map(|block| block.bytes.end - block.bytes.start).sum());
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
