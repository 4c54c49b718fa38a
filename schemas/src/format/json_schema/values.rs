//! The conditions of a claim for the keywords of numbers, strings, arrays and objects.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use super::compare::Judge;
use super::decimal::Decimal;
use super::graph::{
    ANY, ARRAY, At, Bound, Constant, Count, FRACTION, Keyword, NUMBER, OBJECT, STRING, Types,
};
use super::writer::Writer;
use crate::format::errors::{quoted, shortened};
use crate::format::proof::TooComplex;

impl<'a> Judge<'a, '_> {
    /// Checks the keywords for these types. `constants` has all values of the writer, if the writer lists
    /// them.
    pub fn values(&mut self, types: Types, constants: Option<&[&'a Constant]>) -> Result<(), TooComplex> {
        match constants {
            Some(constants) => {
                for constant in constants.iter().filter(|constant| constant.kind() & types != 0) {
                    if let Some(keyword) = self.refusing_keyword(constant)? {
                        let value = shortened(&constant.text(), 100);
                        self.never(format!("the writer allows {value}, and the reader's {keyword} does not"));
                    }
                }
            }
            None if types != 0 && self.reader.checks().constants.is_some() => {
                self.never("the reader has an enum or const, and the writer does not".into());
            }
            None => {
                if types & NUMBER != 0 {
                    self.numbers(types)?;
                }
                if types & STRING != 0 {
                    self.strings()?;
                }
            }
        }
        if types & (ARRAY | OBJECT) != 0 {
            self.budget.spend(self.writer.parts.iter().map(|part| part.node().steps).sum())?;
        }
        if types & ARRAY != 0 {
            self.arrays()?;
        }
        if types & OBJECT != 0 {
            self.properties()?;
            self.other_properties()?;
            self.presence()?;
        }
        Ok(())
    }

    /// The keyword of the reader that may refuse a constant.
    fn refusing_keyword(&mut self, constant: &Constant) -> Result<Option<&'static str>, TooComplex> {
        let checks = self.reader.checks();
        self.budget.spend(constant.steps() + self.reader.node().steps)?;
        if checks.constants.as_ref().is_some_and(|constants| !constants.contains(constant)) {
            return Ok(Some("enum or const"));
        }
        Ok(match constant {
            Constant::Number(number)
                if checks.multiple_of.as_ref().is_some_and(|step| !number.is_multiple_of(step)) =>
            {
                Some("multipleOf")
            }
            Constant::Number(number) => {
                checks.bounds.iter().find(|bound| !bound.covers(number, false)).map(Bound::name)
            }
            Constant::String(text) => {
                let length = text.chars().count() as u64;
                match &checks.pattern {
                    _ if length < checks.length.min => Some("minLength"),
                    _ if checks.length.max.is_some_and(|max| length > max) => Some("maxLength"),
                    Some(pattern) if self.writer.checks().all(|own| own.pattern != checks.pattern) => {
                        (self.patterns.matches(pattern, text, self.budget)? != Some(true))
                            .then_some("pattern")
                    }
                    _ => None,
                }
            }
            _ => None,
        })
    }

    fn numbers(&mut self, types: Types) -> Result<(), TooComplex> {
        let checks = self.reader.checks();
        let writer = self.writer;
        self.budget.spend(self.reader.node().steps * writer.parts.len())?;
        for bound in &checks.bounds {
            let mut written = writer.checks().flat_map(|checks| &checks.bounds);
            if !written
                .any(|own| own.is_upper == bound.is_upper && bound.covers(&own.limit, own.is_exclusive))
            {
                self.stricter(bound.name(), &bound.limit);
            }
        }
        if let Some(step) = &checks.multiple_of {
            let one = (types & FRACTION == 0).then(|| Decimal::of("1"));
            if !writer
                .checks()
                .flat_map(|checks| &checks.multiple_of)
                .chain(&one)
                .any(|own| own.is_multiple_of(step))
            {
                self.stricter("multipleOf", step);
            }
        }
        Ok(())
    }

    fn strings(&mut self) -> Result<(), TooComplex> {
        let checks = self.reader.checks();
        self.budget.spend(self.reader.node().steps * self.writer.parts.len())?;
        self.counts("Length", checks.length, self.writer.count(|checks| checks.length));
        if checks.pattern.is_some() && self.writer.checks().all(|own| own.pattern != checks.pattern) {
            self.cannot_judge("pattern");
        }
        Ok(())
    }

    fn arrays(&mut self) -> Result<(), TooComplex> {
        let reader = self.reader;
        let writer = self.writer;
        let item = |array: At<'a>, key: &str| {
            array.child(Keyword::FirstItems, key).or(array.child(Keyword::OtherItems, ""))
        };
        let first_items = |array: &At<'a>| array.children(Keyword::FirstItems).count() as u64;
        let is_closed =
            |array: &&At<'a>| array.child(Keyword::OtherItems, "").is_some_and(At::allows_nothing);
        let mut count = writer.count(|checks| checks.items);
        count.max = writer.parts.iter().filter(is_closed).map(first_items).chain(count.max).min();
        self.counts("Items", reader.checks().items, count);
        let may_repeat =
            count.max.is_none_or(|max| max > 1) && !writer.checks().any(|own| own.has_unique_items);
        if reader.checks().has_unique_items && may_repeat {
            self.never("the reader has uniqueItems, and the writer does not".into());
        }
        // The last index stands for all further items.
        let last = writer.parts.iter().chain([&reader]).map(first_items).max().unwrap_or_default();
        for index in (0..=last).take_while(|&index| count.max.is_none_or(|max| index < max)) {
            let key = index.to_string();
            self.budget.spend(writer.parts.len())?;
            if let Some(read) = item(reader, &key) {
                let written = Writer::of(
                    writer.parts.iter().filter_map(|&part| item(part, &key)).collect(),
                    self.budget,
                )?;
                self.also(if index == last { "items" } else { &key }, read, written)?;
            }
        }
        if let Some(read) = reader.child(Keyword::Contains, "") {
            let mut is_implied = false;
            for part in
                writer.parts.iter().filter(|part| part.checks().contained == reader.checks().contained)
            {
                if let Some(written) = part.child(Keyword::Contains, "") {
                    is_implied |= self.same.check(read, written, self.budget)?;
                }
            }
            if !is_implied {
                self.cannot_judge("contains");
            }
        }
        Ok(())
    }

    /// Checks the properties that the reader or the writer names.
    fn properties(&mut self) -> Result<(), TooComplex> {
        let reader = self.reader;
        let writer = self.writer;
        let declared =
            writer.parts.iter().chain([&reader]).flat_map(|object| object.children(Keyword::Properties));
        let mut names = BTreeSet::new();
        names.extend(declared.map(|(name, _)| name));
        for name in names {
            let applied = self.patterns.schemas_of(reader, name, self.budget)?;
            for read in applied.certain.into_iter().chain(applied.possible) {
                let written = writer.property(name, self.patterns, self.budget)?;
                let is_declared =
                    writer.parts.iter().any(|part| part.child(Keyword::Properties, name).is_some());
                if !is_declared && written.types == ANY {
                    self.new_in_open_object(name, read, written);
                } else {
                    self.also(name, read, written)?;
                }
            }
        }
        if let Some(read) = reader.child(Keyword::PropertyNames, "") {
            let names = writer.parts.iter().filter_map(|part| part.child(Keyword::PropertyNames, ""));
            let written = Writer::of(names.collect(), self.budget)?;
            self.also("propertyNames", read, Writer { types: written.types & STRING, ..written })?;
        }
        Ok(())
    }

    /// Checks the properties that neither side names.
    fn other_properties(&mut self) -> Result<(), TooComplex> {
        let reader = self.reader;
        let writer = self.writer;
        let additional = |object: &At<'a>| object.child(Keyword::AdditionalProperties, "");
        // Of several parts with patterns, only the first narrows the writer.
        let (with_patterns, plain): (Vec<At<'a>>, Vec<At<'a>>) =
            writer.parts.iter().partition(|part| part.has(Keyword::PatternProperties));
        let common = Writer::of(plain.iter().filter_map(additional).collect(), self.budget)?;
        let first = with_patterns.first();
        let patterns = || first.into_iter().flat_map(|part| part.children(Keyword::PatternProperties));
        let unmatched = first.and_then(additional);
        for (pattern, read) in reader.children(Keyword::PatternProperties) {
            let cases = match first.and_then(|part| part.child(Keyword::PatternProperties, pattern)) {
                Some(written) => vec![Some(written)],
                None => patterns().map(|(_, written)| Some(written)).chain([unmatched]).collect(),
            };
            for case in cases {
                let written = common.and(case, self.budget)?;
                self.also(pattern, read, written)?;
            }
        }
        if let Some(read) = additional(&reader) {
            let others =
                patterns().filter(|(pattern, _)| reader.child(Keyword::PatternProperties, pattern).is_none());
            for case in others.map(|(_, written)| Some(written)).chain([unmatched]) {
                let written = common.and(case, self.budget)?;
                self.also("additionalProperties", read, written)?;
            }
        }
        Ok(())
    }

    /// Checks the keywords that limit which and how many properties an object has.
    fn presence(&mut self) -> Result<(), TooComplex> {
        let reader = self.reader;
        let writer = self.writer;
        let required = writer.required();
        for name in reader.checks().required.iter().filter(|name| !required.contains(name.as_str())) {
            self.never(format!("the reader requires the property {}, and the writer does not", quoted(name)));
        }
        let mut count = writer.count(|checks| checks.properties);
        count.min = count.min.max(required.len() as u64);
        self.counts("Properties", reader.checks().properties, count);
        for (name, others) in &reader.checks().dependent_required {
            self.budget.spend(others.len() * writer.parts.len())?;
            let is_implied = |other: &String| {
                let mut lists = writer.checks().filter_map(|checks| checks.dependent_required.get(name));
                other == name || required.contains(other.as_str()) || lists.any(|list| list.contains(other))
            };
            if let Some(other) = others.iter().find(|other| !is_implied(other))
                && writer.property(name, self.patterns, self.budget)?.types != 0
            {
                self.never(format!("with {}, only the reader requires {}", quoted(name), quoted(other)));
            }
        }
        for (name, read) in reader.children(Keyword::DependentSchemas) {
            if writer.property(name, self.patterns, self.budget)?.types != 0 {
                let own = writer.parts.iter().filter_map(|part| part.child(Keyword::DependentSchemas, name));
                let written = writer.and(own, self.budget)?;
                self.also("", read, Writer { types: written.types & OBJECT, ..written })?;
            }
        }
        Ok(())
    }

    fn counts(&mut self, what: &str, read: Count, written: Count) {
        if written.min < read.min {
            self.stricter(&format!("min{what}"), read.min);
        }
        if let Some(max) = read.max.filter(|&max| written.max.is_none_or(|own| own > max)) {
            self.stricter(&format!("max{what}"), max);
        }
    }

    fn stricter(&mut self, keyword: &str, limit: impl ToString) {
        let limit = shortened(&limit.to_string(), 100);
        self.never(format!("the reader's {keyword} of {limit} refuses values that the writer allows"));
    }
}

impl Bound {
    /// Whether a number is within the bound. With `is_exclusive`, the number may also equal an exclusive
    /// bound.
    fn covers(&self, number: &Decimal, is_exclusive: bool) -> bool {
        match number.cmp(&self.limit) {
            Ordering::Equal => is_exclusive || !self.is_exclusive,
            order => order.is_lt() == self.is_upper,
        }
    }

    fn name(&self) -> &'static str {
        match (self.is_upper, self.is_exclusive) {
            (false, false) => "minimum",
            (false, true) => "exclusiveMinimum",
            (true, false) => "maximum",
            (true, true) => "exclusiveMaximum",
        }
    }
}
