//! Soft and hard deletes of versions and subjects.
//!
//! Invariants:
//! - An id is never given to a second schema, also after its records have left the topic.
//! - A version stays while another one refers to it.
//!
//! Tested by `random_requests_keep_the_rules_also_after_compaction` and `a_referenced_version_stays`.

use std::sync::Arc;

use serde_json::json;

use super::content::{Content, Version};
use super::read::Pick;
use super::refusal::{Code, Refusal};
use super::settings::Mode;
use super::state::State;
use super::stored::{Fields, Key, LAST_ID, PLACEHOLDER, Plan, Record, id_in};

/// The most ids that an error lists as the reason why a version cannot be deleted.
const NAMED_REFERRERS: usize = 10;

impl State {
    /// Deletes one version. The answer is its number.
    pub fn delete_version(&self, subject: &str, pick: Pick, permanent: bool) -> Result<Plan<i32>, Refusal> {
        self.check_writable(Some(subject))?;
        let version = match pick {
            Pick::Latest => self.newest(subject, permanent)?,
            Pick::Number(_) => self.version(subject, pick, true)?,
        };
        let name = format!("version {} of subject '{subject}'", version.number);
        if version.is_deleted && !permanent {
            let why = format!("{name} is soft-deleted already; ?permanent=true removes it");
            return Err(Code::VERSION_SOFT_DELETED.because(why));
        }
        if !version.is_deleted && permanent {
            let why = format!("{name} must be deleted without ?permanent=true first");
            return Err(Code::VERSION_NOT_SOFT_DELETED.because(why));
        }
        self.check_unused(version, |referrer| permanent || !referrer.is_deleted)?;
        if permanent {
            return Ok(Plan::new(self.remove_all(subject, &[version]), version.number));
        }
        let is_last = self.visible(subject, false).count() == 1;
        let cleanup = if is_last { self.unset_all(subject) } else { Vec::new() };
        Ok(Plan { records: vec![version.to_record(true)], cleanup, answer: version.number })
    }

    /// Deletes all versions of a subject, and its settings. The answer is their numbers.
    pub fn delete_subject(&self, subject: &str, permanent: bool) -> Result<Plan<Vec<i32>>, Refusal> {
        self.check_writable(Some(subject))?;
        let last = self.newest(subject, true)?;
        let is_deleted = self.newest(subject, false).is_err();
        if is_deleted && !permanent {
            let why = format!("subject '{subject}' is soft-deleted already; ?permanent=true removes it");
            return Err(Code::SUBJECT_SOFT_DELETED.because(why));
        }
        if !is_deleted && permanent {
            let why = format!("subject '{subject}' must be deleted without ?permanent=true first");
            return Err(Code::SUBJECT_NOT_SOFT_DELETED.because(why));
        }
        let versions = Vec::from_iter(self.visible(subject, permanent));
        for version in &versions {
            self.check_unused(version, |other| {
                *other.subject != *subject && (permanent || !other.is_deleted)
            })?;
        }
        let value = json!({ "subject": subject, "version": last.number });
        let records = if permanent {
            self.remove_all(subject, &versions)
        } else {
            vec![Key::DeleteSubject(subject.into()).with(&value)]
        };
        let answer = versions.iter().map(|version| version.number).collect();
        Ok(Plan { records, cleanup: self.unset_all(subject), answer })
    }

    /// Reserves the ids up to `maxId`, so that no new schema gets one. An import needs this for the ids that
    /// the old registry has deleted, because records may still have them. The answer is that id.
    pub fn reserve_ids(&self, request: &Fields) -> Result<Plan<u32>, Refusal> {
        let wrong = || Code::INVALID_SCHEMA.because(format!("`maxId` must be a number up to {LAST_ID}"));
        let id = request.get("maxId").and_then(id_in).ok_or_else(wrong)?;
        if self.mode(None) != Mode::Import {
            return Err(Code::NOT_PERMITTED.because("ids are reserved only in the mode IMPORT"));
        }
        Ok(Plan::new((id > self.highest_id).then(|| placeholder((id + 1).min(LAST_ID))), id))
    }

    /// Refuses the delete if a version refers to this one. A soft-deleted referrer prevents only a hard
    /// delete, because its id must still resolve.
    fn check_unused(&self, version: &Version, counts: impl Fn(&Version) -> bool) -> Result<(), Refusal> {
        let referrers = self.referrers(version).filter(|referrer| counts(referrer));
        let ids = Vec::from_iter(referrers.take(NAMED_REFERRERS).map(|referrer| referrer.id));
        if ids.is_empty() {
            return Ok(());
        }
        Err(Code::REFERENCED.because(format!(
            "the schemas with the ids {ids:?} refer to version {} of subject '{}'; delete them first",
            version.number, version.subject
        )))
    }

    /// The records of a hard delete. The state is valid after each of them.
    fn remove_all(&self, subject: &str, versions: &[&Arc<Version>]) -> Vec<Record> {
        let mut records = Vec::new();
        if versions.iter().any(|one| one.id == self.highest_id) {
            records.push(placeholder((self.highest_id + 1).min(LAST_ID)));
        }
        // The newest version is deleted first, because it may refer to an older one.
        records.extend(versions.iter().rev().flat_map(|one| self.tombstones(&Key::Schema(one.place()))));
        if versions.len() == self.visible(subject, true).count() {
            records.extend(self.tombstones(&Key::DeleteSubject(subject.into())));
        }
        records
    }
}

/// A record that keeps a high id in the topic. It is a valid version, so that other registries count it too.
fn placeholder(id: u32) -> Record {
    let text = json!({ "type": "fixed", "name": format!("ringlog_placeholder_{id}"), "size": 1 }).to_string();
    let content =
        Content { kind: "AVRO".to_owned(), text, references: Vec::new(), metadata: None, rule_set: None };
    Version::new((PLACEHOLDER.into(), 1), id, content).to_record(true)
}
