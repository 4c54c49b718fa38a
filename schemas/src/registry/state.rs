//! The state that results from the records of `_schemas`.
//!
//! Invariants:
//! - A stored record is never refused, and its schema is not parsed. An unreadable record is counted.
//! - A compacted topic gives the same state as the whole one.
//!
//! Tested by `fuzz_stored_records` and `random_requests_keep_the_rules_also_after_compaction`.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex};

use super::content::{Place, Version};
use super::stored::{Fields, Key, PLACEHOLDER, Record, version_in};
use crate::Schema;

/// The subjects, ids and settings of a registry.
#[derive(Default)]
pub struct State {
    /// The versions by subject and number. Each subject has at least one version.
    pub(super) subjects: BTreeMap<Arc<str>, BTreeMap<i32, Arc<Version>>>,
    pub(super) by_id: Index<u32>,
    /// The versions by the [`hash_of`] their content.
    pub(super) by_content: Index<u64>,
    /// For each version, the versions that refer to it.
    pub(super) referrers: Index<Place>,
    /// The values of the keys for configurations and modes.
    pub(super) settings: BTreeMap<Key, Fields>,
    /// The keys that other registries have written with other bytes than [`Key::to_bytes`].
    spellings: BTreeMap<Key, BTreeSet<Vec<u8>>>,
    /// The highest id of any version, also of a deleted one.
    pub(super) highest_id: u32,
    /// The size of the records of all versions.
    pub(super) bytes: usize,
    skipped: u64,
    pub(super) parsed: Mutex<Parsed>,
}

/// A cache of parsed schemas.
#[derive(Default)]
pub(super) struct Parsed {
    pub schemas: BTreeMap<Place, Arc<Schema>>,
    /// The size of the cached schemas' texts, with their references.
    pub bytes: usize,
}

/// An index from a value, such as a schema id, to the versions that have this value.
#[derive(Default)]
pub(super) struct Index<T>(BTreeSet<(T, Place)>);

impl<T: Ord + Clone> Index<T> {
    pub fn find(&self, value: T) -> impl Iterator<Item = &Place> {
        let from = self.0.range((value.clone(), Place::default())..);
        from.take_while(move |(own, _)| *own == value).map(|(_, place)| place)
    }

    /// The first entry that is not before this one.
    pub fn from(&self, entry: (T, Place)) -> Option<&(T, Place)> {
        self.0.range(entry..).next()
    }

    fn set(&mut self, value: T, place: Place, is_there: bool) {
        if is_there {
            self.0.insert((value, place));
        } else {
            self.0.remove(&(value, place));
        }
    }
}

pub(super) fn hash_of(value: &(impl Hash + ?Sized)) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl State {
    /// Applies the next record of the topic.
    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) {
        if self.try_apply(key, value).is_none() {
            self.skipped += 1;
        }
    }

    fn try_apply(&mut self, spelling: &[u8], value: Option<&[u8]>) -> Option<()> {
        let key = Key::parse(spelling)?;
        let fields = value.map(serde_json::from_slice::<Fields>).transpose().ok()?;
        match (&key, fields) {
            (Key::Schema(place), Some(fields)) => {
                self.insert(Version::from_stored(place.clone(), fields, value?.len())?);
            }
            // Compaction may have removed the soft delete before this record.
            (Key::Schema(place), None) => self.remove(place),
            (Key::Config(_) | Key::Mode(_), Some(fields)) => drop(self.settings.insert(key.clone(), fields)),
            (Key::Config(_) | Key::Mode(_), None) => drop(self.settings.remove(&key)),
            (Key::DeleteSubject(subject), Some(fields)) => {
                let last = version_in(fields.get("version")?)?;
                let versions =
                    self.subjects.get_mut(subject).into_iter().flat_map(|all| all.range_mut(..=last));
                versions.for_each(|(_, version)| Arc::make_mut(version).is_deleted = true);
            }
            (Key::DeleteSubject(_), None) => {}
            (Key::Noop, _) => return Some(()),
        }
        if key.to_bytes() != spelling {
            let known = self.spellings.entry(key.clone()).or_default();
            match value {
                Some(_) => known.insert(spelling.to_vec()),
                None => known.remove(spelling),
            };
            if known.is_empty() {
                self.spellings.remove(&key);
            }
        }
        Some(())
    }

    fn insert(&mut self, version: Version) {
        self.highest_id = self.highest_id.max(version.id);
        if *version.subject != *PLACEHOLDER {
            self.remove(&version.place());
            self.index(&version, true);
            self.bytes += version.bytes;
            let versions = self.subjects.entry(Arc::clone(&version.subject)).or_default();
            versions.insert(version.number, Arc::new(version));
        }
    }

    fn remove(&mut self, (subject, number): &Place) {
        let Some(versions) = self.subjects.get_mut(subject) else { return };
        let Some(version) = versions.remove(number) else { return };
        if versions.is_empty() {
            self.subjects.remove(subject);
        }
        self.index(&version, false);
        self.bytes -= version.bytes;
        // Clears the cache: another schema may get this place, and cached schemas contain their references.
        self.parsed = Mutex::default();
    }

    fn index(&mut self, version: &Version, is_there: bool) {
        self.by_id.set(version.id, version.place(), is_there);
        self.by_content.set(hash_of(&version.content), version.place(), is_there);
        for reference in &version.content.references {
            self.referrers.set(reference.place(), version.place(), is_there);
        }
    }

    pub(super) fn at(&self, (subject, number): &Place) -> Option<&Arc<Version>> {
        self.subjects.get(subject)?.get(number)
    }

    /// The version that an index names.
    pub(super) fn indexed(&self, place: &Place) -> &Arc<Version> {
        self.at(place).expect("a version leaves the indexes when it is removed")
    }

    /// The tombstones for all spellings of a key. A spelling without a tombstone would survive compaction.
    pub(super) fn tombstones(&self, key: &Key) -> impl Iterator<Item = Record> + use<'_> {
        let others = self.spellings.get(key).into_iter().flatten().cloned();
        others.chain([key.to_bytes()]).map(|key| Record { key, value: None })
    }

    /// How many versions there are, with the soft-deleted ones.
    pub fn version_count(&self) -> usize {
        self.by_id.0.len()
    }

    /// The highest id that was used. A new schema gets a higher one.
    pub fn highest_id(&self) -> u32 {
        self.highest_id
    }

    /// How many records could not be read.
    pub fn skipped(&self) -> u64 {
        self.skipped
    }
}
