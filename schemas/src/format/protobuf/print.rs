//! Turns a `FileDescriptorProto` into text. Comments are not kept, as in Confluent's registry.
//!
//! # Invariant
//! Each message keeps its index among the messages of its scope, because records name their type by these
//! indexes. A map or a group declares a message at the place of its field, and that message has an index too.
//! Tested by `messages_keep_their_indexes_between_maps`.

use std::collections::{BTreeMap, HashMap, HashSet};

use prost_reflect::DescriptorPool;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};

use super::options::{Names, assignments, string};
use super::part::Part;
use super::screen::no_editions;
use crate::format::errors::Invalid;
use crate::limits::{MAX_BYTES_WITH_REFERENCES, MAX_NAME_BYTES};

const MAX_FIELD_NUMBER: i32 = (1 << 29) - 1;

#[derive(Clone, Copy, PartialEq)]
pub enum Form {
    /// Names as in the descriptor, which is not checked yet.
    Given,
    /// Names as short as an author would write them.
    Stored,
    /// Full names. Imports, fields, values and ranges are sorted.
    Normalized,
}

pub fn print(file: Part<'_>, form: Form, pool: &DescriptorPool) -> Result<String, Invalid> {
    let syntax = match file.text("syntax") {
        None | Some("" | "proto2") => "proto2",
        Some("proto3") => "proto3",
        Some("editions") => return Err(no_editions()),
        Some(_) => return Err(Invalid("the syntax is neither \"proto2\" nor \"proto3\"".into())),
    };
    let package = if file.text("package").is_none_or(str::is_empty) { "" } else { file.name("package") };
    let names = Names::of(pool);
    let mut printer = Printer { form, names, package, syntax, text: String::new(), depth: 0 };
    printer.file(file)?;
    Ok(printer.text)
}

struct Printer<'a> {
    form: Form,
    names: Names,
    package: &'a str,
    syntax: &'a str,
    text: String,
    depth: usize,
}

/// The messages of a file or of a message.
struct Scope<'a> {
    name: String,
    messages: Vec<Part<'a>>,
    /// The map entries and groups with their indexes in `messages`, by the names of their fields.
    implied: HashMap<&'a str, usize>,
    implied_places: HashSet<usize>,
    /// The first index in `messages` that the text has not reached.
    next: usize,
    /// The map entries and groups in the text that `next` has not passed yet.
    written_implied: usize,
}

impl<'a> Scope<'a> {
    fn new(name: String, messages: Vec<Part<'a>>, fields: &[Part<'a>]) -> Result<Scope<'a>, Invalid> {
        if name.len() > MAX_NAME_BYTES {
            return Err(Invalid(format!("a name has more than {MAX_NAME_BYTES} bytes")));
        }
        let mut places: HashMap<&str, usize> =
            messages.iter().map(|message| message.name("name")).zip(0..).collect();
        let prefix = if name.is_empty() { ".".to_owned() } else { format!(".{name}.") };
        let mut implied = HashMap::new();
        for &field in fields {
            let written = field.name("type_name");
            let short = written.strip_prefix(&prefix).unwrap_or(written);
            let is_implied =
                |&place: &usize| kind(field) == Some(Type::Group) || is_map(field, messages[place]);
            if let Some(place) = places.get(short).copied().filter(is_implied) {
                places.remove(short);
                implied.insert(field.name("name"), place);
            }
        }
        Ok(Scope {
            name,
            implied_places: implied.values().copied().collect(),
            messages,
            implied,
            next: 0,
            written_implied: 0,
        })
    }

    fn inner(&self, declaration: Part<'_>) -> String {
        let name = declaration.name("name");
        if self.name.is_empty() { name.to_owned() } else { format!("{}.{name}", self.name) }
    }
}

impl<'a> Printer<'a> {
    fn file(&mut self, file: Part<'a>) -> Result<(), Invalid> {
        self.line(&format!("syntax = \"{}\";", self.syntax))?;
        if !self.package.is_empty() {
            self.line(&format!("package {};", self.package))?;
        }
        self.gap();
        let indexes =
            |field| file.values(field).iter().filter_map(|index| index.as_i32()).collect::<HashSet<i32>>();
        let public = indexes("public_dependency");
        let weak = indexes("weak_dependency");
        let imports = (0..).zip(file.values("dependency")).map(|(index, path)| {
            let word = if public.contains(&index) {
                "public "
            } else if weak.contains(&index) {
                "weak "
            } else {
                ""
            };
            format!("import {word}{};", string(path.as_str().unwrap_or_default().as_bytes()))
        });
        self.lines(imports.collect())?;
        self.gap();
        self.options(file, self.package)?;
        let mut scope =
            Scope::new(self.package.to_owned(), file.parts("message_type"), &file.parts("extension"))?;
        self.declarations(file, &mut scope)?;
        for service in file.parts("service") {
            self.service(service, &scope.inner(service))?;
        }
        self.text.truncate(self.text.trim_end().len() + 1);
        Ok(())
    }

    /// Writes the extensions, the enums, and the messages that are left.
    fn declarations(&mut self, owner: Part<'a>, scope: &mut Scope<'a>) -> Result<(), Invalid> {
        self.messages_before_implied(scope)?;
        for fields in
            owner.parts("extension").chunk_by(|one, other| one.text("extendee") == other.text("extendee"))
        {
            // A message cannot be declared inside an `extend`, so the block ends after each group.
            for fields in fields.split_inclusive(|&field| kind(field) == Some(Type::Group)) {
                self.gap();
                self.open(&format!("extend {}", self.type_name(fields[0].name("extendee"), &scope.name)))?;
                fields.iter().try_for_each(|&field| self.field(field, scope, false))?;
                self.close()?;
                self.messages_before_implied(scope)?;
            }
        }
        owner.parts("enum_type").into_iter().try_for_each(|declared| self.enumeration(declared, &scope.name))
    }

    /// Writes the next messages, up to one that a field declares.
    fn messages_before_implied(&mut self, scope: &mut Scope<'a>) -> Result<(), Invalid> {
        while let Some(&message) = scope.messages.get(scope.next) {
            if !scope.implied_places.contains(&scope.next) {
                self.gap();
                self.message(&format!("message {}", message.name("name")), message, scope.inner(message))?;
            } else if scope.written_implied > 0 {
                scope.written_implied -= 1;
            } else {
                break;
            }
            scope.next += 1;
        }
        Ok(())
    }

    fn message(&mut self, head: &str, message: Part<'a>, name: String) -> Result<(), Invalid> {
        let fields = self.sorted_by("number", message.parts("field"));
        let members = [fields.clone(), message.parts("extension")].concat();
        let mut scope = Scope::new(name, message.parts("nested_type"), &members)?;
        self.open(head)?;
        self.options(message, &scope.name)?;
        self.reserved(message, 1, MAX_FIELD_NUMBER)?;
        let ranges = self.ranges(message.parts("extension_range"), 1, MAX_FIELD_NUMBER);
        for (range, declared) in ranges {
            let options = brackets(assignments(declared, &self.names, &scope.name));
            // The parser takes options only after a range with two ends.
            let end = if options.is_empty() || range.contains(' ') {
                String::new()
            } else {
                format!(" to {range}")
            };
            self.line(&format!("extensions {range}{end}{options};"))?;
        }
        let oneofs = message.parts("oneof_decl");
        let oneof_of = |field: Part<'_>| {
            let index = field.number("oneof_index").filter(|_| !field.flag("proto3_optional"))?;
            usize::try_from(index).ok().filter(|&index| index < oneofs.len())
        };
        let mut choices: BTreeMap<usize, Vec<Part<'a>>> = BTreeMap::new();
        for &field in &fields {
            oneof_of(field).into_iter().for_each(|index| choices.entry(index).or_default().push(field));
        }
        for &field in &fields {
            let oneof = oneof_of(field);
            let together =
                oneof.map_or(Some(vec![field]), |index| choices.remove(&index)).unwrap_or_default();
            if together.iter().any(|field| scope.implied.contains_key(field.name("name"))) {
                self.messages_before_implied(&mut scope)?;
            }
            match oneof {
                None => self.field(field, &mut scope, false)?,
                Some(_) if together.is_empty() => {}
                Some(index) => {
                    self.open(&format!("oneof {}", oneofs[index].name("name")))?;
                    self.options(oneofs[index], &scope.name)?;
                    together.into_iter().try_for_each(|field| self.field(field, &mut scope, true))?;
                    self.close()?;
                }
            }
        }
        self.declarations(message, &mut scope)?;
        self.close()
    }

    fn field(&mut self, field: Part<'a>, scope: &mut Scope<'a>, is_in_oneof: bool) -> Result<(), Invalid> {
        let name = field.name("name");
        let number = field.number("number").unwrap_or_default();
        let label = match field.number("label").and_then(|label| Label::try_from(label).ok()) {
            _ if is_in_oneof => "",
            Some(Label::Repeated) => "repeated ",
            Some(Label::Required) => "required ",
            _ if self.syntax == "proto2" || field.flag("proto3_optional") => "optional ",
            _ => "",
        };
        let mut options = Vec::from_iter(field.text("default_value").map(|value| match kind(field) {
            Some(Type::String) => format!("default = {}", string(value.as_bytes())),
            // In a descriptor, the default of a `bytes` field is already escaped.
            Some(Type::Bytes) => format!("default = \"{value}\""),
            _ => format!("default = {}", value.replace("NaN", "nan")),
        }));
        let json_name = field.text("json_name").filter(|&json_name| json_name != camel_case(name, false));
        options.extend(json_name.map(|json_name| format!("json_name = {}", string(json_name.as_bytes()))));
        options.extend(assignments(field, &self.names, &scope.name));
        let rest = format!("= {number}{}", brackets(options));
        let Some(place) = scope.implied.remove(name) else {
            return self.line(&format!("{label}{} {name} {rest};", self.field_type(field, &scope.name)));
        };
        // Sorted fields can swap the indexes of their messages. No record has such a message as its type.
        scope.written_implied += 1;
        let implied = scope.messages[place];
        match &implied.parts("field")[..] {
            &[key, value] if kind(field) != Some(Type::Group) => {
                let inner = scope.inner(implied);
                let key = self.field_type(key, &inner);
                let value = self.field_type(value, &inner);
                self.line(&format!("map<{key}, {value}> {name} {rest};"))
            }
            _ => self.message(
                &format!("{label}group {} {rest}", implied.name("name")),
                implied,
                scope.inner(implied),
            ),
        }
    }

    fn enumeration(&mut self, declared: Part<'a>, scope: &str) -> Result<(), Invalid> {
        self.gap();
        self.open(&format!("enum {}", declared.name("name")))?;
        self.options(declared, scope)?;
        self.reserved(declared, 0, i32::MAX)?;
        // The first value is the default, so it keeps its place.
        let mut values = declared.parts("value");
        let rest = self.sorted_by("number", values.split_off(values.len().min(1)));
        for value in values.into_iter().chain(rest) {
            let options = brackets(assignments(value, &self.names, scope));
            self.line(&format!(
                "{} = {}{options};",
                value.name("name"),
                value.number("number").unwrap_or_default()
            ))?;
        }
        self.close()
    }

    fn service(&mut self, service: Part<'a>, scope: &str) -> Result<(), Invalid> {
        self.gap();
        self.open(&format!("service {}", service.name("name")))?;
        self.options(service, scope)?;
        for method in service.parts("method") {
            let [input, output] = [("client_streaming", "input_type"), ("server_streaming", "output_type")]
                .map(|(flag, name)| {
                    format!(
                        "{}{}",
                        if method.flag(flag) { "stream " } else { "" },
                        self.type_name(method.name(name), scope)
                    )
                });
            let head = format!("rpc {} ({input}) returns ({output})", method.name("name"));
            if assignments(method, &self.names, scope).is_empty() {
                self.line(&format!("{head};"))?;
            } else {
                self.open(&head)?;
                self.options(method, scope)?;
                self.close()?;
            }
        }
        self.close()
    }

    fn options(&mut self, declaration: Part<'_>, scope: &str) -> Result<(), Invalid> {
        let options = assignments(declaration, &self.names, scope);
        options.iter().try_for_each(|option| self.line(&format!("option {option};")))
    }

    fn reserved(&mut self, owner: Part<'a>, past_end: i32, max: i32) -> Result<(), Invalid> {
        for (range, _) in self.ranges(owner.parts("reserved_range"), past_end, max) {
            self.line(&format!("reserved {range};"))?;
        }
        let names = owner.values("reserved_name").iter().filter_map(|name| name.as_str());
        self.lines(names.map(|name| format!("reserved {};", string(name.as_bytes()))).collect())
    }

    /// `past_end` is 1 in a message, where the end of a range is not part of it, and 0 in an enum.
    fn ranges(&self, ranges: Vec<Part<'a>>, past_end: i32, max: i32) -> Vec<(String, Part<'a>)> {
        let text = |range: Part<'_>| {
            let first = range.number("start").unwrap_or_default();
            match range.number("end").unwrap_or_default().saturating_sub(past_end) {
                last if last == first => first.to_string(),
                last if last == max => format!("{first} to max"),
                last => format!("{first} to {last}"),
            }
        };
        self.sorted_by("start", ranges).into_iter().map(|range| (text(range), range)).collect()
    }

    /// In the normalized form, sorts parts by a field with a number.
    fn sorted_by(&self, field: &str, mut parts: Vec<Part<'a>>) -> Vec<Part<'a>> {
        if self.form == Form::Normalized {
            parts.sort_by_key(|part| part.number(field));
        }
        parts
    }

    fn field_type(&self, field: Part<'a>, scope: &str) -> String {
        match kind(field) {
            None | Some(Type::Message | Type::Enum | Type::Group) => {
                self.type_name(field.name("type_name"), scope).to_owned()
            }
            Some(scalar) => scalar.as_str_name().trim_start_matches("TYPE_").to_lowercase(),
        }
    }

    fn type_name(&self, name: &'a str, scope: &str) -> &'a str {
        if self.form == Form::Stored { self.names.short(name, scope, Some(self.package)) } else { name }
    }

    /// Writes lines whose order has no effect.
    fn lines(&mut self, mut lines: Vec<String>) -> Result<(), Invalid> {
        if self.form == Form::Normalized {
            lines.sort();
        }
        lines.iter().try_for_each(|line| self.line(line))
    }

    fn line(&mut self, line: &str) -> Result<(), Invalid> {
        self.text.extend(std::iter::repeat_n("  ", self.depth).chain([line, "\n"]));
        if self.text.len() > MAX_BYTES_WITH_REFERENCES {
            return Err(Invalid(format!(
                "as text, the schema has more than {MAX_BYTES_WITH_REFERENCES} bytes"
            )));
        }
        Ok(())
    }

    /// Adds an empty line, except at the start of a block.
    fn gap(&mut self) {
        if !self.text.ends_with("\n\n") && !self.text.ends_with("{\n") {
            self.text.push('\n');
        }
    }

    fn open(&mut self, head: &str) -> Result<(), Invalid> {
        self.line(&format!("{head} {{"))?;
        self.depth += 1;
        Ok(())
    }

    fn close(&mut self) -> Result<(), Invalid> {
        self.depth -= 1;
        self.line("}")
    }
}

fn kind(field: Part<'_>) -> Option<Type> {
    Type::try_from(field.number("type")?).ok()
}

/// Whether the notation `map<K, V>` declares exactly this field and this message.
fn is_map(field: Part<'_>, entry: Part<'_>) -> bool {
    let has_only =
        |part: Part<'_>, fields: &[&str]| part.0.fields().all(|(field, _)| fields.contains(&field.name()));
    let is_plain =
        |member: &Part<'_>| has_only(*member, &["name", "number", "label", "type", "type_name", "json_name"]);
    field.number("label") == Some(Label::Repeated.into())
        && field.text("extendee").is_none()
        && entry.name("name") == camel_case(field.name("name"), true) + "Entry"
        && entry.options().is_some_and(|options| options.flag("map_entry"))
        && has_only(entry, &["name", "field", "options"])
        && entry.values("field").len() == 2
        && entry.parts("field").iter().all(is_plain)
}

fn camel_case(name: &str, starts_upper: bool) -> String {
    let mut camel = String::new();
    for (index, word) in name.split('_').enumerate() {
        let mut signs = word.chars();
        camel.extend(
            signs.next().map(|sign| if index > 0 || starts_upper { sign.to_ascii_uppercase() } else { sign }),
        );
        camel.extend(signs);
    }
    camel
}

fn brackets(options: Vec<String>) -> String {
    if options.is_empty() { String::new() } else { format!(" [{}]", options.join(", ")) }
}
