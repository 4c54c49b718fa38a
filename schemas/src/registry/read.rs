//! Requests that read subjects, versions and ids.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::str::FromStr;
use std::sync::Arc;

use super::content::Version;
use super::refusal::{Code, Refusal};
use super::state::State;

/// A version, as the path of a URL names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pick {
    /// The newest version that is not deleted.
    Latest,
    /// The version with this number.
    Number(i32),
}

impl FromStr for Pick {
    type Err = Refusal;

    fn from_str(text: &str) -> Result<Pick, Refusal> {
        match text.trim().parse() {
            Ok(number @ 1..) => Ok(Pick::Number(number)),
            Ok(-1) => Ok(Pick::Latest),
            _ if text.trim().eq_ignore_ascii_case("latest") => Ok(Pick::Latest),
            _ => Err(Code::INVALID_VERSION.because(format!(
                "`{text}` is no version; expected `latest` or a number from 1 to {}",
                i32::MAX
            ))),
        }
    }
}

impl State {
    /// The subjects with this prefix, in the order of their names. `deleted`: also the soft-deleted ones.
    pub fn subjects(&self, prefix: &str, deleted: bool) -> impl Iterator<Item = &Arc<str>> {
        let from = self.subjects.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        let names = from.map(|(name, _)| name).take_while(move |name| name.starts_with(prefix));
        names.filter(move |name| self.visible(name, deleted).next_back().is_some())
    }

    /// The versions of a subject, the oldest first. `deleted`: also the soft-deleted ones.
    pub fn visible(
        &self,
        subject: &str,
        deleted: bool,
    ) -> impl DoubleEndedIterator<Item = &Arc<Version>> + use<'_> {
        let all = self.subjects.get(subject).into_iter().flat_map(|versions| versions.values());
        all.filter(move |version| deleted || !version.is_deleted)
    }

    /// The newest version of a subject that is not deleted, or with `deleted` the newest of all.
    pub fn newest(&self, subject: &str, deleted: bool) -> Result<&Arc<Version>, Refusal> {
        // Some clients match the text of Confluent's messages for status 404.
        let unknown = || Code::UNKNOWN_SUBJECT.because(format!("Subject '{subject}' not found."));
        self.visible(subject, deleted).next_back().ok_or_else(unknown)
    }

    /// One version of a subject.
    pub fn version(&self, subject: &str, pick: Pick, deleted: bool) -> Result<&Arc<Version>, Refusal> {
        let newest = self.newest(subject, deleted)?;
        let Pick::Number(number) = pick else { return Ok(self.newest(subject, false).unwrap_or(newest)) };
        let found = self.subjects[subject].get(&number).filter(|version| deleted || !version.is_deleted);
        found.ok_or_else(|| Code::UNKNOWN_VERSION.because(format!("Version {number} not found.")))
    }

    /// The versions that have an id, also the soft-deleted ones.
    pub fn with_id(&self, id: u32) -> impl Iterator<Item = &Arc<Version>> {
        self.by_id.find(id).map(|place| self.indexed(place))
    }

    /// Whether a version of the subject has this id, also a soft-deleted one.
    pub fn has_id(&self, subject: &str, id: u32) -> bool {
        let first = (id, (Arc::from(subject), i32::MIN));
        self.by_id.from(first).is_some_and(|(found, (name, _))| *found == id && **name == *subject)
    }

    /// One of the versions that have an id.
    pub fn schema(&self, id: u32) -> Result<&Arc<Version>, Refusal> {
        self.with_id(id).next().ok_or_else(|| Code::UNKNOWN_SCHEMA.because(format!("Schema {id} not found")))
    }

    /// The versions that refer directly to this one, also the soft-deleted ones.
    pub fn referrers(&self, version: &Version) -> impl Iterator<Item = &Arc<Version>> + use<'_> {
        self.referrers.find(version.place()).map(|place| self.indexed(place))
    }

    /// The subjects of these versions, and of all that refer to them, directly or not. A reader of any of
    /// them needs these versions to decode its records.
    pub fn dependents<'a>(&'a self, versions: impl IntoIterator<Item = &'a Arc<Version>>) -> Vec<Arc<str>> {
        let mut waiting = Vec::from_iter(versions);
        let mut seen = BTreeSet::new();
        while let Some(version) = waiting.pop() {
            if seen.insert(version.place()) {
                waiting.extend(self.referrers(version));
            }
        }
        let mut subjects = Vec::from_iter(seen.into_iter().map(|(subject, _)| subject));
        subjects.dedup();
        subjects
    }
}
