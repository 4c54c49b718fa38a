//! The configuration and the mode of a subject, or with `None` of the whole registry.

use std::sync::Arc;

use serde_json::{Value, json};

use super::refusal::{Code, Refusal};
use super::state::State;
use super::stored::{CONTEXT, Fields, Key, PLACEHOLDER, Plan, Record};
use crate::limits::{MAX_CONFIG_BYTES, MAX_SETTINGS, MAX_SUBJECT_BYTES};

/// The field of a stored configuration. Requests call it `compatibility`.
const LEVEL: &str = "compatibilityLevel";
/// The fields of a configuration that are stored and returned, and have no effect here.
const ONLY_STORED: [&str; 4] = ["defaultMetadata", "overrideMetadata", "defaultRuleSet", "overrideRuleSet"];
/// The fields of a configuration that this registry does not implement, and that would change decisions.
const UNSUPPORTED: [&str; 2] = ["alias", "compatibilityGroup"];

/// A compatibility level: which versions a new version must be compatible with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Level {
    /// The name of the level in requests.
    pub name: &'static str,
    /// The new schema must read the records of older ones.
    pub(super) is_backward: bool,
    /// Older schemas must read the records of the new one.
    pub(super) is_forward: bool,
    /// All older versions count, and not only the latest.
    pub(super) is_transitive: bool,
}

/// All compatibility levels. The first is the default.
const LEVELS: [Level; 7] = {
    const fn level(name: &'static str, is_backward: bool, is_forward: bool, is_transitive: bool) -> Level {
        Level { name, is_backward, is_forward, is_transitive }
    }
    [
        level("BACKWARD", true, false, false),
        level("BACKWARD_TRANSITIVE", true, false, true),
        level("FORWARD", false, true, false),
        level("FORWARD_TRANSITIVE", false, true, true),
        level("FULL", true, true, false),
        level("FULL_TRANSITIVE", true, true, true),
        level("NONE", false, false, false),
    ]
};

impl Level {
    fn named(name: &Value) -> Option<Level> {
        let name = name.as_str()?.trim();
        LEVELS.into_iter().find(|level| level.name.eq_ignore_ascii_case(name))
    }
}

/// The mode of a subject or of the registry: which changes are allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The registry assigns ids and versions. This is the default.
    ReadWrite,
    /// Requests can change only modes.
    ReadOnly,
    /// Like `ReadOnly`. As the global mode, it overrides the modes of subjects.
    ReadOnlyOverride,
    /// Requests state ids and versions, and compatibility is not checked.
    Import,
}

impl Mode {
    /// The name of the mode in requests.
    pub fn name(self) -> &'static str {
        match self {
            Mode::ReadWrite => "READWRITE",
            Mode::ReadOnly => "READONLY",
            Mode::ReadOnlyOverride => "READONLY_OVERRIDE",
            Mode::Import => "IMPORT",
        }
    }

    /// The field `mode` of a request or a record.
    pub fn of(fields: &Fields) -> Result<Mode, Refusal> {
        let name = fields.get("mode").and_then(Value::as_str).unwrap_or_default().trim();
        let all = [Mode::ReadWrite, Mode::ReadOnly, Mode::ReadOnlyOverride, Mode::Import];
        all.into_iter().find(|mode| mode.name().eq_ignore_ascii_case(name)).ok_or_else(|| {
            Code::INVALID_MODE.because(format!("`mode` must be one of {}", all.map(Mode::name).join(", ")))
        })
    }
}

fn config_key(subject: Option<&str>) -> Key {
    Key::Config(subject.map(Arc::from))
}

fn mode_key(subject: Option<&str>) -> Key {
    Key::Mode(subject.map(Arc::from))
}

impl State {
    /// The compatibility level that applies to a subject.
    pub fn level(&self, subject: Option<&str>) -> Level {
        let own = |subject| Level::named(self.settings.get(&config_key(subject))?.get(LEVEL)?);
        own(subject).or_else(|| own(None)).unwrap_or(LEVELS[0])
    }

    /// Whether schemas of a subject are normalized even if the request does not ask for it.
    pub(super) fn normalizes(&self, subject: &str) -> bool {
        let own = |subject| self.settings.get(&config_key(subject))?.get("normalize")?.as_bool();
        own(Some(subject)).or_else(|| own(None)) == Some(true)
    }

    /// The configuration of a subject. With `or_global`, a subject without its own gets the global
    /// configuration.
    pub fn config(&self, subject: Option<&str>, or_global: bool) -> Result<Fields, Refusal> {
        let own = self.settings.get(&config_key(subject));
        if let Some(subject) = subject.filter(|_| own.is_none() && !or_global) {
            let why = format!("subject '{subject}' has no compatibility level of its own");
            return Err(Code::NO_SUBJECT_CONFIG.because(why));
        }
        let mut fields = own.or(self.settings.get(&config_key(None))).cloned().unwrap_or_default();
        fields.retain(|name, value| name != "subject" && !value.is_null());
        fields.insert(LEVEL.to_owned(), json!(self.level(subject).name));
        Ok(fields)
    }

    /// Changes the fields that the request has. The answer repeats them.
    pub fn set_config(&self, subject: Option<&str>, request: &Fields) -> Result<Plan<Fields>, Refusal> {
        self.check_writable(subject)?;
        let key = config_key(subject);
        let mut answer = Fields::new();
        let mut value = Value::from(self.settings.get(&key).cloned().unwrap_or_default());
        for (name, field) in request.iter().filter(|(_, field)| !field.is_null() && *field != "") {
            let (name, stored, field) = match name.as_str() {
                "compatibility" | LEVEL => {
                    let names = LEVELS.map(|level| level.name).join(", ");
                    let wrong =
                        Code::INVALID_LEVEL.because(format!("`compatibility` must be one of {names}"));
                    ("compatibility", LEVEL, json!(Level::named(field).ok_or(wrong)?.name))
                }
                "normalize" if field.is_boolean() => ("normalize", "normalize", field.clone()),
                name if ONLY_STORED.contains(&name) && field.is_object() => (name, name, field.clone()),
                name if UNSUPPORTED.contains(&name) => {
                    return Err(Code::NOT_PERMITTED.because(format!("this registry does not have `{name}`")));
                }
                _ => continue,
            };
            value[stored] = field.clone();
            answer.insert(name.to_owned(), field);
        }
        if answer.is_empty() {
            return Err(Code::INVALID_LEVEL.because(r#"expected a body such as {"compatibility":"FULL"}"#));
        }
        Ok(Plan::new(self.store(&key, subject, &value)?, answer))
    }

    /// Removes a configuration. The answer is the removed configuration.
    pub fn delete_config(&self, subject: Option<&str>) -> Result<Plan<Fields>, Refusal> {
        self.check_writable(subject)?;
        let mut before = self.config(subject, false).map_err(|why| Code::UNKNOWN_SUBJECT.because(why))?;
        // Some clients read the level from `compatibility` here, and others from `compatibilityLevel`.
        before.insert("compatibility".to_owned(), json!(self.level(subject).name));
        Ok(Plan::new(self.unset(&config_key(subject)), before))
    }

    /// The mode that was set for exactly this subject.
    pub fn own_mode(&self, subject: &str) -> Result<Mode, Refusal> {
        let missing = || Code::NO_SUBJECT_MODE.because(format!("subject '{subject}' has no mode of its own"));
        self.stored_mode(Some(subject)).ok_or_else(missing)
    }

    fn stored_mode(&self, subject: Option<&str>) -> Option<Mode> {
        // A mode of another registry that is not known here must not allow changes.
        self.settings.get(&mode_key(subject)).map(|fields| Mode::of(fields).unwrap_or(Mode::ReadOnly))
    }

    /// The mode that applies to a subject.
    pub fn mode(&self, subject: Option<&str>) -> Mode {
        match self.stored_mode(None).unwrap_or(Mode::ReadWrite) {
            Mode::ReadOnlyOverride => Mode::ReadOnlyOverride,
            global => self.stored_mode(subject).unwrap_or(global),
        }
    }

    /// Sets a mode. Without `force`, an import begins only where there are no schemas.
    pub fn set_mode(&self, subject: Option<&str>, mode: Mode, force: bool) -> Result<Plan<Mode>, Refusal> {
        let has_schemas = match subject {
            Some(subject) => self.newest(subject, false).is_ok(),
            None => self.subjects("", false).next().is_some(),
        };
        if mode == Mode::Import && self.mode(subject) != Mode::Import && has_schemas && !force {
            return Err(
                Code::NOT_PERMITTED.because("there are schemas already; add ?force=true to import more")
            );
        }
        Ok(Plan::new(self.store(&mode_key(subject), subject, &json!({ "mode": mode.name() }))?, mode))
    }

    /// Removes a mode. The answer is the removed mode.
    pub fn delete_mode(&self, subject: Option<&str>) -> Result<Plan<Mode>, Refusal> {
        let before = subject.map_or(Ok(self.mode(None)), |subject| self.own_mode(subject));
        let before = before.map_err(|why| Code::UNKNOWN_SUBJECT.because(why))?;
        Ok(Plan::new(self.unset(&mode_key(subject)), before))
    }

    /// The records that remove the configuration and the mode of a subject.
    pub(super) fn unset_all(&self, subject: &str) -> Vec<Record> {
        [config_key(Some(subject)), mode_key(Some(subject))].iter().flat_map(|key| self.unset(key)).collect()
    }

    fn unset(&self, key: &Key) -> Vec<Record> {
        if self.settings.contains_key(key) { self.tombstones(key).collect() } else { Vec::new() }
    }

    /// The record for a setting, unless it has this value already.
    fn store(&self, key: &Key, subject: Option<&str>, value: &Value) -> Result<Option<Record>, Refusal> {
        subject.map_or(Ok(()), |subject| self.check_name(subject))?;
        let before = self.settings.get(key);
        let record = key.with(value);
        if record.value.as_ref().is_some_and(|value| value.len() > MAX_CONFIG_BYTES) {
            return Err(
                Code::TOO_LARGE.because(format!("a configuration has at most {MAX_CONFIG_BYTES} bytes"))
            );
        }
        if before.is_none() && subject.is_some() && self.settings.len() >= MAX_SETTINGS {
            let why = format!("the registry has {MAX_SETTINGS} configurations and modes; delete some");
            return Err(Code::NOT_PERMITTED.because(why));
        }
        Ok((before != value.as_object()).then_some(record))
    }

    pub(super) fn check_writable(&self, subject: Option<&str>) -> Result<(), Refusal> {
        match self.mode(subject) {
            Mode::ReadWrite | Mode::Import => Ok(()),
            mode => Err(Code::NOT_PERMITTED.because(format!("the mode is {}; see /mode", mode.name()))),
        }
    }

    /// Refuses an invalid name for a new subject. Names that another registry has stored stay usable.
    pub(super) fn check_name(&self, subject: &str) -> Result<(), Refusal> {
        let why = match subject {
            _ if self.subjects.contains_key(subject) => return Ok(()),
            _ if subject.is_empty() || subject.len() > MAX_SUBJECT_BYTES => {
                &format!("a subject has 1 to {MAX_SUBJECT_BYTES} bytes")
            }
            _ if subject.contains(char::is_control) => "a subject has no control characters",
            _ if subject.starts_with(CONTEXT) => {
                "this registry has no contexts, so no subject begins with `:.`"
            }
            PLACEHOLDER | "__GLOBAL" | "__EMPTY" => "this name of a subject is reserved",
            _ => return Ok(()),
        };
        Err(Code::INVALID_SUBJECT.because(why))
    }
}
