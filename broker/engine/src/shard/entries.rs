//! Typed copies of the entries in the settings of the cluster: mirrors, the object store, and routing.
//!
//! A [`Table`] parses an entry once for each text that it has. `ChangedKeys` names the keys to check, so a
//! change does not cost a comparison of all entries.
//!
//! Invariant: an entry that cannot be parsed is an error, and never looks absent. Tested by
//! `an_unreadable_entry_is_an_error_that_has_its_key_and_not_its_text`.

use std::any::Any;
use std::collections::{BTreeMap, VecDeque};
use std::marker::PhantomData;
use std::rc::Rc;

use ringlog_broker_base::limits::{MAX_CHANGED_KEYS, MAX_SHOWN_KEY_BYTES};
use ringlog_replication::cluster::settings::Settings;

/// The keys that one type of entries has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keys {
    /// One key. The name of its entry is empty.
    Exactly(&'static str),
    /// All keys with this prefix. The rest of a key is the name of its entry.
    Under(&'static str),
}

impl Keys {
    fn prefix(self) -> &'static str {
        let (Keys::Exactly(prefix) | Keys::Under(prefix)) = self;
        prefix
    }

    fn has(self, name: &str) -> bool {
        name.is_empty() || matches!(self, Keys::Under(_))
    }
}

/// A type of entries.
pub trait Entry: Sized + 'static {
    const KEYS: Keys;

    fn parse(name: &str, text: &str) -> serde_json::Result<Self>;
}

/// An entry exists, and cannot be parsed. The parser's message is left out, because it can quote a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "this broker cannot read the entry `{key}` in the settings of the cluster, and leaves it unchanged; if a later release wrote it, upgrade this broker"
)]
pub struct Unreadable {
    key: Rc<str>,
}

impl Unreadable {
    pub fn new(key: &str) -> Unreadable {
        Unreadable { key: key[..key.floor_char_boundary(MAX_SHOWN_KEY_BYTES)].into() }
    }
}

/// An entry that exists.
pub type Parsed<E> = Result<Rc<E>, Unreadable>;

/// An entry that was added, changed or removed. `None`: it did not exist, or does not exist any more.
pub struct Change<E: ?Sized> {
    pub name: Rc<str>,
    pub old: Option<Parsed<E>>,
    pub new: Option<Parsed<E>>,
}

/// The keys that the last versions of the settings have changed.
///
/// A key is announced before its change, and the version grows after it. So a table that is updated in
/// between sees the change too.
#[derive(Default)]
pub(crate) struct ChangedKeys {
    version: u64,
    /// `keys` has all changes of the versions after this one.
    complete_after: u64,
    keys: VecDeque<(u64, String)>,
}

impl ChangedKeys {
    pub fn version(&self) -> u64 {
        self.version
    }

    /// The next version changes this key. `None`: it may change any key.
    pub fn announce(&mut self, key: Option<&str>) {
        let next = self.version + 1;
        let Some(key) = key else {
            self.keys.clear();
            self.complete_after = next;
            return;
        };
        self.keys.push_back((next, key.to_owned()));
        if self.keys.len() > MAX_CHANGED_KEYS {
            let (dropped, _) = self.keys.pop_front().expect("it is not empty");
            self.complete_after = dropped;
        }
    }

    /// The announced changes are made.
    pub fn advance(&mut self) {
        self.version += 1;
    }

    /// The keys that may have changed after a version. `None`: they are not known.
    fn since(&self, version: u64) -> Option<impl Iterator<Item = &str>> {
        let later = self.keys.range(self.keys.partition_point(|(changed, _)| *changed <= version)..);
        (version >= self.complete_after).then(|| later.map(|(_, key)| key.as_str()))
    }
}

/// The entries of one type, as they were at the last update.
pub struct Table<E>(pub(crate) AnyTable, PhantomData<E>);

/// A [`Table`] without its type, so that its code is compiled once.
pub(crate) struct AnyTable {
    keys: Keys,
    parse: fn(&str, &str) -> Option<Rc<dyn Any>>,
    /// `None` before the first update.
    version: Option<u64>,
    /// The text and the value of each entry, by its name.
    known: BTreeMap<Rc<str>, (String, Parsed<dyn Any>)>,
}

fn typed<E: Entry>(parsed: Parsed<dyn Any>) -> Parsed<E> {
    parsed.map(|value| value.downcast().expect("a table has one type"))
}

impl<E: Entry> Default for Table<E> {
    fn default() -> Table<E> {
        let parse = |name: &str, text: &str| Some(Rc::new(E::parse(name, text).ok()?) as Rc<dyn Any>);
        Table(AnyTable { keys: E::KEYS, parse, version: None, known: BTreeMap::new() }, PhantomData)
    }
}

impl<E: Entry> Table<E> {
    /// The version of the settings at the last update.
    pub fn version(&self) -> Option<u64> {
        self.0.version
    }

    /// The entry with this name. `Ok(None)`: it does not exist.
    pub fn get(&self, name: &str) -> Result<Option<Rc<E>>, Unreadable> {
        self.0.known.get(name).map(|(_, parsed)| typed(parsed.clone())).transpose()
    }

    /// The stored text of an entry, also if it cannot be parsed.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.0.known.get(name).map(|(text, _)| text.as_str())
    }

    /// All entries, in the order of their names.
    pub fn all(&self) -> Vec<Parsed<E>> {
        self.0.known.values().map(|(_, parsed)| typed(parsed.clone())).collect()
    }
}

impl Change<dyn Any> {
    pub(crate) fn typed<E: Entry>(self) -> Change<E> {
        Change { name: self.name, old: self.old.map(typed), new: self.new.map(typed) }
    }
}

impl AnyTable {
    /// Parses the entries whose texts have changed, and returns the changes.
    pub fn update(&mut self, settings: &Settings, changed: &ChangedKeys) -> Vec<Change<dyn Any>> {
        let texts = match self.version.and_then(|version| changed.since(version)) {
            Some(keys) => {
                let text_of = |key| settings.0.get::<str>(key).map(String::as_str);
                keys.filter_map(|key| Some((Rc::from(key.strip_prefix(self.keys.prefix())?), text_of(key))))
                    .collect()
            }
            None => self.differences(settings),
        };
        self.version = Some(changed.version);
        texts.into_iter().filter_map(|(name, text)| self.set(name, text)).collect()
    }

    /// Compares all entries. Returns those that differ, with their new texts.
    fn differences<'a>(&self, settings: &'a Settings) -> Vec<(Rc<str>, Option<&'a str>)> {
        let mut known = self.known.iter().peekable();
        let mut found = Vec::new();
        for (name, text) in settings.under(self.keys.prefix()) {
            while let Some((gone, _)) = known.next_if(|(earlier, _)| &***earlier < name) {
                found.push((Rc::clone(gone), None));
            }
            if known.next_if(|(same, _)| &***same == name).is_none_or(|(_, (old, _))| old != text) {
                found.push((name.into(), Some(text.as_str())));
            }
        }
        found.extend(known.map(|(gone, _)| (Rc::clone(gone), None)));
        found
    }

    fn set(&mut self, name: Rc<str>, text: Option<&str>) -> Option<Change<dyn Any>> {
        if !self.keys.has(&name) || self.known.get(&name).map(|(old, _)| old.as_str()) == text {
            return None;
        }
        let old = self.known.remove(&name).map(|(_, parsed)| parsed);
        let new = text.map(|text| {
            let unreadable = || Unreadable::new(&[self.keys.prefix(), &name].concat());
            let parsed = (self.parse)(&name, text).ok_or_else(unreadable);
            self.known.insert(Rc::clone(&name), (text.to_owned(), parsed.clone()));
            parsed
        });
        Some(Change { name, old, new })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq)]
    struct Number(u32);

    impl Entry for Number {
        const KEYS: Keys = Keys::Under("n.");

        fn parse(_: &str, text: &str) -> serde_json::Result<Number> {
            serde_json::from_str(text).map(Number)
        }
    }

    /// Settings, and a table that follows them.
    #[derive(Default)]
    struct Followed {
        settings: Settings,
        changed: ChangedKeys,
        table: Table<Number>,
    }

    impl Followed {
        fn announce_and_set(&mut self, key: &str, text: Option<&str>) {
            self.changed.announce(Some(key));
            match text {
                Some(text) => self.settings.0.insert(key.to_owned(), text.to_owned()),
                None => self.settings.0.remove(key),
            };
        }

        /// Returns the names of the changed entries.
        fn update(&mut self) -> Vec<String> {
            let changes = self.table.0.update(&self.settings, &self.changed);
            changes.iter().map(|change| change.name.to_string()).collect()
        }
    }

    #[test]
    fn an_unreadable_entry_is_an_error_that_has_its_key_and_not_its_text() {
        let mut one = Followed::default();
        one.announce_and_set("n.a", Some(r#""secret""#));
        one.announce_and_set("n.b", Some("2"));
        one.update();
        let error = one.table.get("a").unwrap_err().to_string();
        assert!(error.contains("`n.a`") && !error.contains("secret"), "{error}");
        assert_eq!(one.table.get("c"), Ok(None));
        assert_eq!(one.table.all(), [Err(Unreadable::new("n.a")), Ok(Rc::new(Number(2)))]);
    }

    #[test]
    fn a_table_sees_a_change_before_the_version_grows_and_parses_it_once() {
        let mut one = Followed::default();
        one.update();
        one.announce_and_set("n.a", Some("1"));
        one.announce_and_set("other", Some("1"));
        assert_eq!(one.update(), ["a"]);
        let first = one.table.get("a").unwrap().unwrap();
        one.changed.advance();
        assert!(one.update().is_empty());
        assert!(Rc::ptr_eq(&first, &one.table.get("a").unwrap().unwrap()));
        one.announce_and_set("n.a", None);
        assert_eq!(one.update(), ["a"]);
        assert_eq!(one.table.get("a"), Ok(None));
    }

    #[test]
    fn a_table_compares_all_entries_only_if_the_changed_keys_are_not_known() {
        let mut one = Followed::default();
        one.announce_and_set("n.a", Some("1"));
        one.changed.advance();
        one.update();
        one.settings.0 = [("n.b".to_owned(), "2".to_owned())].into();
        assert!(one.update().is_empty());
        one.changed.announce(None);
        one.changed.advance();
        assert_eq!(one.update(), ["a", "b"]);

        one.announce_and_set("n.c", Some("3"));
        for _ in 0..MAX_CHANGED_KEYS {
            one.changed.advance();
            one.announce_and_set("other", None);
        }
        assert_eq!(one.update(), ["c"]);
    }
}
