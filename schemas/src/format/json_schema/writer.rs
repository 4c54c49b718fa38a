//! What is known about the values that a writer can produce at one place.
//!
//! Each answer may describe more values than the writer has, never fewer. So the comparison never reports
//! "compatible" wrongly.

use std::collections::{BTreeSet, HashMap, HashSet};

use regex_lite::{Regex, RegexBuilder};

use super::graph::{ANY, At, BOOLEAN, Checks, Constant, Count, Keyword, NULL, OBJECT, Types};
use crate::format::proof::{Budget, TooComplex};

/// The levels of properties and choices in which [`Writer::excludes`] looks for a difference.
const EXCLUSION_DEPTH: usize = 4;
/// The size limit of a compiled regular expression. A larger one is not run, because the time grows with the
/// size.
const MAX_REGEX_BYTES: usize = 32 << 10;

/// The values that all of `parts` allow.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Writer<'a> {
    /// The subschemas, with the targets of each `$ref` and `allOf`, in the order of their ids.
    pub parts: Vec<At<'a>>,
    /// For an `anyOf` or `oneOf` in a part, the branch that the values match. It is one of `parts`.
    pub chosen: Vec<(At<'a>, Keyword, At<'a>)>,
    pub types: Types,
    /// The one value that is left of an `enum`.
    pub only: Option<&'a Constant>,
}

impl<'a> Writer<'a> {
    pub fn of(mut open: Vec<At<'a>>, budget: &mut Budget) -> Result<Writer<'a>, TooComplex> {
        let mut parts = Vec::new();
        let mut seen = HashSet::new();
        let mut types = ANY;
        while let Some(part) = open.pop() {
            budget.spend(1)?;
            if seen.insert(part) {
                types &= !part.checks().forbidden_types;
                open.extend(part.children(Keyword::All).map(|(_, child)| child));
                parts.push(part);
            }
        }
        parts.sort_unstable_by_key(|part| part.id);
        Ok(Writer { parts, chosen: Vec::new(), types, only: None })
    }

    /// The values that also match `more`.
    pub fn and(
        &self,
        more: impl IntoIterator<Item = At<'a>>,
        budget: &mut Budget,
    ) -> Result<Writer<'a>, TooComplex> {
        let both = Writer::of(self.parts.iter().copied().chain(more).collect(), budget)?;
        Ok(Writer {
            parts: both.parts,
            chosen: self.chosen.clone(),
            types: self.types & both.types,
            only: self.only,
        })
    }

    /// The steps of the budget that copying or hashing this writer costs.
    pub fn steps(&self) -> usize {
        self.parts.len() + 3 * self.chosen.len() + self.only.map_or(0, Constant::steps)
    }

    pub fn checks(&self) -> impl Iterator<Item = &'a Checks> + Clone {
        self.parts.iter().map(|part| part.checks())
    }

    /// The first `anyOf` or `oneOf` whose branch is not chosen yet.
    pub fn open_choice(&self) -> Option<(At<'a>, Keyword)> {
        let closed: HashSet<(At<'a>, Keyword)> =
            self.chosen.iter().map(|&(part, kind, _)| (part, kind)).collect();
        let mut choices =
            self.parts.iter().flat_map(|&part| [(part, Keyword::AnyOf), (part, Keyword::OneOf)]);
        choices.find(|choice @ (part, kind)| part.has(*kind) && !closed.contains(choice))
    }

    /// All values, if the writer has a list of them.
    pub fn constants(&self, budget: &mut Budget) -> Result<Option<Vec<&'a Constant>>, TooComplex> {
        let lists: Vec<&BTreeSet<Constant>> =
            self.checks().filter_map(|checks| checks.constants.as_ref()).collect();
        let mut values: Vec<&Constant> = match (self.only, lists.first()) {
            (Some(only), _) => vec![only],
            (None, Some(list)) => list.iter().collect(),
            _ if self.types & !(NULL | BOOLEAN) == 0 => {
                vec![&Constant::Null, &Constant::Bool(false), &Constant::Bool(true)]
            }
            _ => return Ok(None),
        };
        budget.spend(values.iter().map(|value| value.steps() * lists.len()).sum())?;
        values
            .retain(|value| value.kind() & self.types != 0 && lists.iter().all(|list| list.contains(value)));
        Ok(Some(values))
    }

    /// The tightest bounds that the parts have for one count.
    pub fn count(&self, of: impl Fn(&Checks) -> Count) -> Count {
        let counts = || self.checks().map(&of);
        Count {
            min: counts().map(|count| count.min).max().unwrap_or_default(),
            max: counts().filter_map(|count| count.max).min(),
        }
    }

    pub fn required(&self) -> BTreeSet<&'a str> {
        let mut names = BTreeSet::new();
        names.extend(self.checks().flat_map(|checks| &checks.required).map(String::as_str));
        names
    }

    /// The values of a property.
    pub fn property(
        &self,
        name: &str,
        patterns: &mut Patterns<'a>,
        budget: &mut Budget,
    ) -> Result<Writer<'a>, TooComplex> {
        let mut schemas = Vec::new();
        for &part in &self.parts {
            schemas.extend(patterns.schemas_of(part, name, budget)?.certain);
        }
        Writer::of(schemas, budget)
    }

    /// Whether it is certain that no value of the writer matches `other`.
    pub fn excludes(
        &self,
        other: At<'a>,
        patterns: &mut Patterns<'a>,
        budget: &mut Budget,
    ) -> Result<bool, TooComplex> {
        self.and([other], budget)?.is_empty(EXCLUSION_DEPTH, patterns, budget)
    }

    fn is_empty(
        &self,
        depth: usize,
        patterns: &mut Patterns<'a>,
        budget: &mut Budget,
    ) -> Result<bool, TooComplex> {
        if self.types == 0 || self.constants(budget)?.is_some_and(|values| values.is_empty()) {
            return Ok(true);
        }
        let Some(depth) = depth.checked_sub(1) else { return Ok(false) };
        budget.spend(self.steps() + self.checks().map(|checks| checks.required.len()).sum::<usize>())?;
        for name in self.required().into_iter().filter(|_| self.types == OBJECT) {
            if self.property(name, patterns, budget)?.is_empty(depth, patterns, budget)? {
                return Ok(true);
            }
        }
        let Some((part, keyword)) = self.open_choice() else { return Ok(false) };
        for (_, branch) in part.children(keyword) {
            if !self.choose(part, keyword, branch, budget)?.is_empty(depth, patterns, budget)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub fn choose(
        &self,
        part: At<'a>,
        keyword: Keyword,
        branch: At<'a>,
        budget: &mut Budget,
    ) -> Result<Writer<'a>, TooComplex> {
        let mut narrower = self.and([branch], budget)?;
        narrower.chosen.push((part, keyword, branch));
        budget.spend(narrower.steps())?;
        Ok(narrower)
    }
}

/// The subschemas that apply to a property.
#[derive(Default)]
pub struct Applied<'a> {
    pub certain: Vec<At<'a>>,
    /// The subschemas that depend on a pattern that cannot be run.
    pub possible: Vec<At<'a>>,
}

/// The compiled regular expressions. A pattern with a look-around or a back reference cannot be compiled.
#[derive(Default)]
pub struct Patterns<'a>(HashMap<&'a str, Option<Regex>>);

impl<'a> Patterns<'a> {
    pub fn matches(
        &mut self,
        pattern: &'a str,
        text: &str,
        budget: &mut Budget,
    ) -> Result<Option<bool>, TooComplex> {
        // A counted repetition makes an expression much larger than its text.
        let states = if pattern.contains('{') { MAX_REGEX_BYTES / 32 } else { pattern.len() };
        let compiling = if self.0.contains_key(pattern) { 0 } else { 2_000 + pattern.len() };
        budget.spend(compiling + 1 + pattern.len() / 32 + states * (1 + text.len()) / 64)?;
        let compile = || RegexBuilder::new(pattern).size_limit(MAX_REGEX_BYTES).build().ok();
        Ok(self.0.entry(pattern).or_insert_with(compile).as_ref().map(|regex| regex.is_match(text)))
    }

    pub fn schemas_of(
        &mut self,
        object: At<'a>,
        name: &str,
        budget: &mut Budget,
    ) -> Result<Applied<'a>, TooComplex> {
        budget.spend(1 + name.len() / 32)?;
        let mut applied = Applied::default();
        applied.certain.extend(object.child(Keyword::Properties, name));
        for (pattern, schema) in object.children(Keyword::PatternProperties) {
            match self.matches(pattern, name, budget)? {
                Some(true) => applied.certain.push(schema),
                Some(false) => {}
                None => applied.possible.push(schema),
            }
        }
        if applied.certain.is_empty() {
            let list = if applied.possible.is_empty() { &mut applied.certain } else { &mut applied.possible };
            list.extend(object.child(Keyword::AdditionalProperties, ""));
        }
        Ok(applied)
    }
}
