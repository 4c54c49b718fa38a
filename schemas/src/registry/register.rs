//! Requests that contain a schema: register it, look it up, or check its compatibility.
//!
//! Invariants:
//! - An id stands for one schema, and a schema that is registered again writes nothing.
//! - A new version is compatible with the older ones as its subject's compatibility level requires, unless it
//!   is imported.
//!
//! Tested by `random_requests_keep_the_rules_also_after_compaction` and `each_level_checks_its_versions`.

use std::collections::HashSet;
use std::sync::Arc;

use serde_json::Value;

use super::content::{Content, Reference, Version};
use super::read::Pick;
use super::refusal::{Code, Refusal};
use super::settings::{Level, Mode};
use super::state::{State, hash_of};
use super::stored::{Fields, LAST_ID, Plan, id_in, version_in};
use crate::Schema;
use crate::limits::{MAX_REFERENCES, MAX_REGISTRY_BYTES, MAX_SCHEMA_BYTES, MAX_VERSION_BYTES, MAX_VERSIONS};

/// The body of a request.
#[derive(Clone, Debug)]
pub struct Proposal {
    /// The schema.
    pub content: Content,
    /// The id that the schema must get.
    pub id: Option<u32>,
    /// The version number that the schema must get.
    pub version: Option<i32>,
    /// Whether schemas are compared by their normalized forms.
    pub normalize: bool,
}

impl Proposal {
    /// Reads a body. Clients send 0 or -1 for an id or a version that they leave to the registry.
    pub fn new(mut body: Fields, normalize: bool) -> Result<Proposal, Refusal> {
        let mut content = Content::take_from(&mut body).map_err(|why| Code::INVALID_SCHEMA.because(why))?;
        content.kind = content.kind.trim().to_ascii_uppercase();
        if content.text.len() > MAX_SCHEMA_BYTES || content.references.len() > MAX_REFERENCES {
            let why =
                format!("a schema has at most {MAX_SCHEMA_BYTES} bytes and {MAX_REFERENCES} references");
            return Err(Code::TOO_LARGE.because(why));
        }
        let stated = |name| body.get(name).filter(|value| !value.is_null() && **value != 0 && **value != -1);
        let wrong = |name| format!("`{name}` must be a number from 1 to {LAST_ID}");
        let id = stated("id").map(|id| id_in(id).ok_or_else(|| Code::INVALID_SCHEMA.because(wrong("id"))));
        let version = stated("version")
            .map(|number| version_in(number).ok_or_else(|| Code::INVALID_VERSION.because(wrong("version"))));
        Ok(Proposal { content, id: id.transpose()?, version: version.transpose()?, normalize })
    }
}

/// A proposal with a valid schema.
struct Checked {
    /// The content as it would be stored.
    content: Content,
    schema: Schema,
}

/// Which text of two parsed schemas is compared.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Parsed,
    Normalized,
}

impl Form {
    fn of(self, schema: &Schema) -> String {
        if self == Form::Parsed { schema.text().to_owned() } else { schema.normalized() }
    }
}

/// Whether all fields except the text match. Metadata and rules may be missing in `wanted`, because
/// serializers do not know them.
fn fits(wanted: &Content, stored: &Content) -> bool {
    let has = |wanted: &Option<Value>, stored| wanted.is_none() || wanted == stored;
    wanted.kind == stored.kind
        && HashSet::<&Reference>::from_iter(&wanted.references) == HashSet::from_iter(&stored.references)
        && has(&wanted.metadata, &stored.metadata)
        && has(&wanted.rule_set, &stored.rule_set)
}

impl State {
    /// Registers a schema in a subject. The answer is its id.
    pub fn register(&self, subject: &str, proposal: &Proposal) -> Result<Plan<u32>, Refusal> {
        self.check_name(subject)?;
        let is_import = self.mode(Some(subject)) == Mode::Import;
        let is_wanted = |version: &&Arc<Version>| {
            proposal.version.is_none_or(|number| number == version.number)
                && proposal.id.is_none_or(|id| id == version.id || !is_import)
        };
        let versions = Vec::from_iter(self.visible(subject, false).rev().filter(is_wanted));
        let known = |version: &Arc<Version>| match proposal.id {
            Some(id) if id != version.id => {
                Err(Code::OTHER_ID.because(format!("this schema has the id {}, and not {id}", version.id)))
            }
            _ => Ok(Plan::new([], version.id)),
        };
        if let Some(version) = with_text(&versions, &proposal.content) {
            return known(version);
        }
        let form =
            if proposal.normalize || self.normalizes(subject) { Form::Normalized } else { Form::Parsed };
        let checked = self.check(proposal, form)?;
        if let Some(version) = self.equal_to(&versions, &checked, form) {
            return known(version);
        }
        self.check_writable(Some(subject))?;
        let last = self.newest(subject, true).map_or(0, |version| version.number);
        let number = proposal.version.or(last.checked_add(1));
        let number = number.ok_or_else(|| Code::NOT_PERMITTED.because("the subject has no number left"))?;
        let id = match proposal.id {
            Some(id) if is_import => self.check_import((subject, number), id, &checked).map(|()| id)?,
            None if !is_import && number - 1 == last => self.id_of_new(subject, &checked)?,
            None if !is_import => {
                let why = format!("the next version of the subject follows {last}, and is not {number}");
                return Err(Code::INVALID_SCHEMA.because(why));
            }
            Some(_) => {
                return Err(Code::NOT_PERMITTED.because("a request with an `id` needs the mode IMPORT"));
            }
            None => {
                return Err(Code::NOT_PERMITTED.because("the mode is IMPORT, so the request needs an `id`"));
            }
        };
        let record = Version::new((subject.into(), number), id, checked.content).to_record(false);
        self.check_room(record.value.as_ref().map_or(0, Vec::len))?;
        Ok(Plan::new([record], id))
    }

    /// The newest version of a subject that has this schema. `deleted`: also a soft-deleted one.
    pub fn look_up(
        &self,
        subject: &str,
        proposal: &Proposal,
        deleted: bool,
    ) -> Result<&Arc<Version>, Refusal> {
        self.newest(subject, deleted)?;
        let versions = Vec::from_iter(self.visible(subject, deleted).rev());
        if let Some(version) = with_text(&versions, &proposal.content) {
            return Ok(version);
        }
        let checked = self.check(proposal, Form::Parsed)?;
        // Another registry may have stored the schema in its own normalized form.
        let mut forms = [Form::Parsed, Form::Normalized].into_iter();
        let found = forms.find_map(|form| self.equal_to(&versions, &checked, form));
        found.ok_or_else(|| Code::UNKNOWN_SCHEMA.because("Schema not found"))
    }

    /// Why a schema is not compatible with one version, or with those that a registration would check.
    pub fn conflicts(
        &self,
        subject: &str,
        with: Option<Pick>,
        proposal: &Proposal,
    ) -> Result<Vec<String>, Refusal> {
        let schema = self.check(proposal, Form::Parsed)?.schema;
        let level = self.level(Some(subject));
        Ok(match with {
            Some(pick @ Pick::Number(_)) => {
                let version = self.version(subject, pick, false);
                self.conflicts_with(
                    version.map_err(|why| Code::UNKNOWN_VERSION.because(why))?,
                    &schema,
                    level,
                )
            }
            Some(Pick::Latest) => {
                self.conflicts_in(subject, &schema, Level { is_transitive: false, ..level })
            }
            None => self.conflicts_in(subject, &schema, level),
        })
    }

    /// The version that a reference in a request names.
    pub fn target_of(&self, reference: &Reference) -> Result<&Arc<Version>, Refusal> {
        let Reference { subject, version, .. } = reference;
        let pick = if *version == -1 { Pick::Latest } else { Pick::Number(*version) };
        self.version(subject, pick, true).map_err(|_| {
            Code::INVALID_SCHEMA
                .because(format!("Invalid schema: subject '{subject}' has no version {version}"))
        })
    }

    fn check(&self, proposal: &Proposal, form: Form) -> Result<Checked, Refusal> {
        let mut content = proposal.content.clone();
        for reference in &mut content.references {
            reference.version = self.target_of(reference)?.number;
        }
        let (schema, _) = self.parse(&content)?;
        content.text = form.of(&schema);
        if form == Form::Normalized {
            content.references.sort_unstable();
        }
        Ok(Checked { content, schema })
    }

    /// The first of these versions whose schema has the same form.
    fn equal_to<'a>(
        &self,
        versions: &[&'a Arc<Version>],
        checked: &Checked,
        form: Form,
    ) -> Option<&'a Arc<Version>> {
        let text = form.of(&checked.schema);
        let hash = hash_of(&text);
        let is_equal = |version: &&Arc<Version>| {
            if version.forms.get().is_some_and(|forms| forms[form as usize] != hash) {
                return false;
            }
            let Ok(schema) = self.parsed(version) else { return false };
            let texts = [Form::Parsed, Form::Normalized].map(|form| form.of(&schema));
            version.forms.get_or_init(|| texts.each_ref().map(hash_of));
            texts[form as usize] == text
        };
        with_text(versions, &checked.content).or_else(|| {
            versions.iter().copied().filter(|version| fits(&checked.content, &version.content)).find(is_equal)
        })
    }

    /// Checks a schema that is new in its subject, and finds its id.
    fn id_of_new(&self, subject: &str, checked: &Checked) -> Result<u32, Refusal> {
        let mut targets = checked.content.references.iter().filter_map(|one| self.at(&one.place()));
        if let Some(Version { subject, number, .. }) = targets.find(|one| one.is_deleted).map(|one| &**one) {
            let why =
                format!("Invalid schema: it refers to the deleted version {number} of subject '{subject}'");
            return Err(Code::INVALID_SCHEMA.because(why));
        }
        let level = self.level(Some(subject));
        let conflicts = self.conflicts_in(subject, &checked.schema, level);
        if !conflicts.is_empty() {
            return Err(Code::INCOMPATIBLE.because(format!(
                "the schema is incompatible with an earlier schema of subject '{subject}', whose level is {}: {}",
                level.name,
                conflicts.join("; ")
            )));
        }
        let same = self.by_content.find(hash_of(&checked.content)).map(|place| self.indexed(place));
        let same = same.filter(|version| version.content == checked.content).min_by_key(|version| version.id);
        // A deleted version may have a text that another registry has formatted, so the parsed forms are
        // compared.
        let earlier = || self.equal_to(&Vec::from_iter(self.visible(subject, true)), checked, Form::Parsed);
        let earlier = || earlier().filter(|version| fits(&version.content, &checked.content));
        let next = Some(self.highest_id + 1).filter(|id| *id <= LAST_ID);
        let id = earlier().or(same).map(|version| version.id).or(next);
        id.ok_or_else(|| Code::NOT_PERMITTED.because(format!("no id is left: an import has used {LAST_ID}")))
    }

    /// Checks that an import does not change which schema an id or a version stands for.
    fn check_import(
        &self,
        (subject, number): (&str, i32),
        id: u32,
        checked: &Checked,
    ) -> Result<(), Refusal> {
        let differs = |version: &Arc<Version>| {
            let is_equal = |form| self.equal_to(&[version], checked, form).is_some();
            !(is_equal(Form::Parsed) || is_equal(Form::Normalized))
        };
        if self.schema(id).is_ok_and(differs) {
            return Err(Code::NOT_PERMITTED.because(format!("another schema has the id {id}")));
        }
        match self.at(&(subject.into(), number)).filter(|version| version.id != id) {
            Some(version) => Err(Code::NOT_PERMITTED
                .because(format!("version {number} of subject '{subject}' has the id {}", version.id))),
            None => Ok(()),
        }
    }

    fn check_room(&self, bytes: usize) -> Result<(), Refusal> {
        if bytes > MAX_VERSION_BYTES {
            let why = format!("a schema with its metadata and rules has at most {MAX_VERSION_BYTES} bytes");
            return Err(Code::TOO_LARGE.because(why));
        }
        if self.bytes + bytes > MAX_REGISTRY_BYTES || self.version_count() >= MAX_VERSIONS {
            return Err(Code::NOT_PERMITTED.because(format!(
                "the registry has at most {MAX_VERSIONS} versions and {MAX_REGISTRY_BYTES} bytes; delete some permanently"
            )));
        }
        Ok(())
    }

    /// The conflicts with the newest version that is not compatible with `schema`. Empty if there is none.
    fn conflicts_in(&self, subject: &str, schema: &Schema, level: Level) -> Vec<String> {
        let older = self.visible(subject, false).rev().take(if level.is_transitive { usize::MAX } else { 1 });
        let mut conflicts = older.map(|version| self.conflicts_with(version, schema, level));
        conflicts.find(|found| !found.is_empty()).unwrap_or_default()
    }

    fn conflicts_with(&self, version: &Version, new: &Schema, level: Level) -> Vec<String> {
        let number = version.number;
        let old = match self.parsed(version) {
            _ if !level.is_backward && !level.is_forward => return Vec::new(),
            Ok(old) if old.kind() == new.kind() => old,
            Ok(old) => return vec![format!("version {number} is {}, and not {}", old.kind(), new.kind())],
            Err(why) => return vec![format!("version {number} cannot be compared: {why}")],
        };
        let backward = level.is_backward.then(|| new.cannot_read(&old)).into_iter().flatten();
        let forward = level.is_forward.then(|| old.cannot_read(new)).into_iter().flatten();
        let backward =
            backward.map(|why| format!("the new schema cannot read records of version {number}: {why}"));
        let forward =
            forward.map(|why| format!("version {number} cannot read records of the new schema: {why}"));
        backward.chain(forward).collect()
    }
}

/// The first of these versions with exactly this text, also if this registry cannot parse the text.
fn with_text<'a>(versions: &[&'a Arc<Version>], wanted: &Content) -> Option<&'a Arc<Version>> {
    versions
        .iter()
        .copied()
        .find(|version| version.content.text == wanted.text && fits(wanted, &version.content))
}
