//! Decides whether one JSON Schema accepts all values that another allows.
//!
//! The result "compatible" is certain. "Incompatible" can also mean that no rule here can judge a change; the
//! reason then states that. `format` and `default` are annotations, so they are ignored. In particular, a
//! default does not make up for a required property, although it does in Confluent's registry.

use super::graph::{ARRAY, At, Constant, FRACTION, Graph, Keyword, NUMBER, OBJECT, TYPE_NAMES, Types};
use super::same::Same;
use super::writer::{Patterns, Writer};
use crate::format::errors::quoted;
use crate::format::proof::{self, Budget, Need, TooComplex};

/// The claim that the reader accepts all values of the writer.
pub type Claim<'a> = (At<'a>, Writer<'a>);

pub fn cannot_read(reader: &Graph, writer: &Graph) -> Vec<String> {
    if reader.dynamic_scope.is_some() && reader.dynamic_scope == writer.dynamic_scope {
        return Vec::new();
    }
    let mut same = Same::default();
    let mut patterns = Patterns::default();
    let [reader, writer] = [reader, writer].map(|graph| At { graph, id: 0 });
    // The first claim stands for the two roots, because collecting their parts already needs the budget.
    proof::failures(None, |claim: &Option<Claim<'_>>, budget| {
        let Some((reader, writer)) = claim else {
            return Ok(vec![Need::Also(String::new(), Some((reader, Writer::of(vec![writer], budget)?)))]);
        };
        let mut judge = Judge {
            reader: *reader,
            writer,
            same: &mut same,
            patterns: &mut patterns,
            budget,
            needs: Vec::new(),
        };
        judge.claim()?;
        Ok(judge.needs)
    })
}

/// Collects the conditions (`Need`) of one claim.
pub struct Judge<'a, 'b> {
    pub reader: At<'a>,
    pub writer: &'b Writer<'a>,
    pub same: &'b mut Same<'a>,
    pub patterns: &'b mut Patterns<'a>,
    pub budget: &'b mut Budget,
    needs: Vec<Need<Option<Claim<'a>>>>,
}

impl<'a> Judge<'a, '_> {
    pub fn never(&mut self, reason: String) {
        self.needs.push(Need::Never(reason));
    }

    pub fn also(&mut self, step: &str, reader: At<'a>, writer: Writer<'a>) -> Result<(), TooComplex> {
        self.budget.spend(writer.steps() + step.len() / 16)?;
        self.needs.push(Need::Also(step.to_owned(), Some((reader, writer))));
        Ok(())
    }

    /// Adds the claim for a property that only the reader names. Its failure surprises many users, so it has
    /// a reason of its own.
    pub fn new_in_open_object(&mut self, name: &str, reader: At<'a>, writer: Writer<'a>) {
        let reason = format!(
            "the reader adds the property {}, but the writer's object is open, so its records may have that \
             property with any value; only an object with \"additionalProperties\": false can get new properties",
            quoted(name)
        );
        self.needs.push(Need::OneOf(vec![Some((reader, writer))], reason));
    }

    pub fn cannot_judge(&mut self, keyword: &str) {
        self.never(format!("the reader's {keyword} is new or differs, and such a change cannot be judged"));
    }

    fn claim(&mut self) -> Result<(), TooComplex> {
        let reader = self.reader;
        let writer = self.writer;
        self.budget.spend(reader.node().steps + writer.steps())?;
        let constants = writer.constants(self.budget)?;
        let types = constants
            .as_ref()
            .map_or(writer.types, |values| values.iter().fold(0, |all, value| all | value.kind()));
        if types == 0 {
            return Ok(());
        }
        for &part in &writer.parts {
            if self.same.check(reader, part, self.budget)? {
                return Ok(());
            }
        }
        if let Some((part, keyword)) = writer.open_choice() {
            for (_, branch) in part.children(keyword) {
                let narrower = writer.choose(part, keyword, branch, self.budget)?;
                self.also("", reader, narrower)?;
            }
            return Ok(());
        }
        let has_choice = reader.has(Keyword::AnyOf) || reader.has(Keyword::OneOf);
        if has_choice && self.split(types, constants.as_deref())? {
            return Ok(());
        }
        let refused = types & reader.checks().forbidden_types;
        if reader.allows_nothing() {
            self.never("the writer allows a value here, and the reader does not".into());
        } else if refused != 0 {
            self.never(format!(
                "the writer allows the type {}, and the reader does not",
                type_names(refused)
            ));
        }
        self.values(types & !refused, constants.as_deref())?;
        self.in_place(types)
    }

    /// Makes a claim for each constant or type, because each can match another branch of the reader.
    fn split(&mut self, types: Types, constants: Option<&[&'a Constant]>) -> Result<bool, TooComplex> {
        let cases: Vec<(Types, Option<&Constant>)> = match constants {
            Some(values) => values.iter().map(|&value| (value.kind(), Some(value))).collect(),
            None => (0..7).map(|bit| (types & (1 << bit), None)).filter(|&(kind, _)| kind != 0).collect(),
        };
        if matches!(cases[..], [(kind, _)] if kind == self.writer.types) {
            return Ok(false);
        }
        for (types, only) in cases {
            self.also("", self.reader, Writer { types, only, ..self.writer.clone() })?;
        }
        Ok(true)
    }

    /// Checks the keywords whose subschemas apply to the value itself.
    fn in_place(&mut self, types: Types) -> Result<(), TooComplex> {
        let reader = self.reader;
        let writer = self.writer;
        for (_, part) in reader.children(Keyword::All) {
            self.also("", part, writer.clone())?;
        }
        for (keyword, name) in [(Keyword::AnyOf, "anyOf"), (Keyword::OneOf, "oneOf")] {
            if reader.has(keyword) && !self.writer_has_same(keyword)? {
                self.choice(keyword, name, types)?;
            }
        }
        if let Some(forbidden) = reader.child(Keyword::Not, "")
            && !writer.excludes(forbidden, self.patterns, self.budget)?
        {
            let mut claims = Vec::new();
            for wider in writer.parts.iter().filter_map(|part| part.child(Keyword::Not, "")) {
                claims.push(Some((wider, Writer::of(vec![forbidden], self.budget)?)));
            }
            self.needs.push(Need::OneOf(claims, "the reader's not may forbid values of the writer".into()));
        }
        if reader.has(Keyword::Condition) && !self.writer_has_same(Keyword::Condition)? {
            self.cannot_judge("if, then or else");
        }
        for (is_used, name) in [
            (reader.has(Keyword::UnevaluatedProperties) && types & OBJECT != 0, "unevaluatedProperties"),
            (reader.has(Keyword::UnevaluatedItems) && types & ARRAY != 0, "unevaluatedItems"),
            (reader.checks().is_dynamic, "a dynamic reference"),
        ] {
            if is_used {
                self.cannot_judge(&format!("subschema with {name}"));
            }
        }
        Ok(())
    }

    fn choice(&mut self, keyword: Keyword, name: &str, types: Types) -> Result<(), TooComplex> {
        let mut candidates = Vec::new();
        for (_, branch) in self.reader.children(keyword) {
            if !self.writer.excludes(branch, self.patterns, self.budget)? {
                candidates.push(branch);
            }
        }
        if keyword == Keyword::OneOf && candidates.len() > 1 {
            candidates = self.without_rivals(candidates)?;
            if candidates.len() > 1 {
                self.never("a value of the writer may match several branches of the reader's oneOf".into());
                return Ok(());
            }
        }
        // If only one branch can match, the reasons of that branch are more exact.
        if let [branch] = candidates[..] {
            return self.also("", branch, self.writer.clone());
        }
        self.budget.spend(candidates.len() * self.writer.steps())?;
        let claims = candidates.into_iter().map(|branch| Some((branch, self.writer.clone()))).collect();
        let reason = format!("no branch of the reader's {name} accepts the writer's {}", type_names(types));
        self.needs.push(Need::OneOf(claims, reason));
        Ok(())
    }

    /// Drops the candidates that are equal to a branch of the writer's `oneOf` other than the chosen one. A
    /// value that matches one branch of a `oneOf` matches no other.
    fn without_rivals(&mut self, candidates: Vec<At<'a>>) -> Result<Vec<At<'a>>, TooComplex> {
        let mut left = Vec::new();
        'candidates: for candidate in candidates {
            self.budget.spend(self.writer.chosen.len())?;
            for &(part, _, chosen) in self.writer.chosen.iter().filter(|choice| choice.1 == Keyword::OneOf) {
                for (_, rival) in part.children(Keyword::OneOf).filter(|&(_, rival)| rival != chosen) {
                    if self.same.check(candidate, rival, self.budget)? {
                        continue 'candidates;
                    }
                }
            }
            left.push(candidate);
        }
        Ok(left)
    }

    /// Whether a part of the writer has the same subschemas for a keyword as the reader.
    fn writer_has_same(&mut self, keyword: Keyword) -> Result<bool, TooComplex> {
        'parts: for part in self.writer.parts.iter().filter(|part| part.has(keyword)) {
            let mut written = part.children(keyword);
            for (key, read) in self.reader.children(keyword) {
                match written.next() {
                    Some((other_key, other))
                        if key == other_key && self.same.check(read, other, self.budget)? => {}
                    _ => continue 'parts,
                }
            }
            if written.next().is_none() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

fn type_names(types: Types) -> String {
    let shown = if types & FRACTION == 0 { types } else { types | NUMBER };
    let is_shown =
        |bits: Types| shown & bits == bits && (bits == NUMBER || bits & NUMBER == 0 || shown & FRACTION == 0);
    TYPE_NAMES
        .iter()
        .filter(|(_, bits)| is_shown(*bits))
        .map(|(name, _)| *name)
        .collect::<Vec<_>>()
        .join(" or ")
}
