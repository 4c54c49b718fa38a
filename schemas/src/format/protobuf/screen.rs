//! Refuses schemas that would make `protox` or `prost-reflect` overflow the stack, panic, or take too long.

use std::collections::HashSet;

use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
};

use crate::format::errors::{Invalid, quoted};
use crate::limits::{MAX_DEPTH, MAX_MEMBERS, MAX_NAME_BYTES, MAX_NAME_DOTS, MAX_PARTS, MAX_RANGES};

/// Counts the parts of a schema and its imports.
#[derive(Default)]
pub struct Screen {
    parts: usize,
    /// The number of each extension, with the last name of the message that it extends.
    extensions: HashSet<(String, i32)>,
}

impl Screen {
    pub fn count(&mut self, parts: usize) -> Result<(), Invalid> {
        self.parts += parts;
        at_most(self.parts, MAX_PARTS, "declarations in a schema with its imports")
    }

    /// Checks the depth of a text, and replaces its comments with spaces. Without comments, the parser cannot
    /// disagree with this check on which brackets count.
    pub fn text(&mut self, text: &str) -> Result<String, Invalid> {
        let mut plain = String::with_capacity(text.len());
        let mut rest = text.trim_start_matches('\u{feff}');
        let mut closers = Vec::new();
        let mut clause = Clause::default();
        while let Some(first) = rest.chars().next() {
            let at = |reason: &str| Invalid(format!("line {}: {reason}", 1 + plain.matches('\n').count()));
            let (token, after) = rest.split_at(token_bytes(rest, first).map_err(at)?);
            rest = after;
            if first == '#' || token.starts_with("//") || token.starts_with("/*") {
                plain.extend(token.chars().map(|sign| if sign == '\n' { sign } else { ' ' }));
                continue;
            }
            match first {
                '{' => closers.push('}'),
                '[' => closers.push(']'),
                '<' => closers.push('>'),
                '}' | ']' | '>' if closers.pop() != Some(first) => {
                    return Err(at(&format!("unexpected {first}")));
                }
                _ => {}
            }
            clause.add(token).map_err(|reason| at(&reason))?;
            if matches!(first, ';' | ',' | ':' | '{' | '<') {
                // The parser stores the whole path of each declaration, so a deep one needs more memory.
                self.count(1 + closers.len() / 8)?;
            }
            if closers.len() > MAX_DEPTH {
                return Err(at(&format!("the schema is nested more than {MAX_DEPTH} levels deep")));
            }
            if token.is_ascii() {
                plain.push_str(token);
            } else {
                plain += &escaped(token).map_err(at)?;
            }
        }
        match plain.trim_start() {
            "" => Err(Invalid("the schema is empty".into())),
            start if start.starts_with("edition") => Err(no_editions()),
            _ => Ok(plain),
        }
    }

    /// Checks a parsed file before it is linked.
    pub fn file(&mut self, file: &FileDescriptorProto) -> Result<(), Invalid> {
        let package = full_name("", file.package())?;
        for service in &file.service {
            let scope = full_name(&package, service.name())?;
            service.method.iter().try_for_each(|method| full_name(&scope, method.name()).map(drop))?;
        }
        file.dependency.iter().try_for_each(|path| full_name("", path).map(drop))?;
        self.scope(&package, &file.message_type, &file.enum_type, &file.extension)
    }

    fn scope(
        &mut self,
        scope: &str,
        messages: &[DescriptorProto],
        enums: &[EnumDescriptorProto],
        extensions: &[FieldDescriptorProto],
    ) -> Result<(), Invalid> {
        for extension in extensions {
            let name = full_name(scope, extension.name())?;
            // The linker does not check this, and panics when an option mixes the types of two extensions.
            let extended = extension.extendee().rsplit('.').next().unwrap_or_default();
            if !self.extensions.insert((extended.to_owned(), extension.number())) {
                return Err(Invalid(format!("{name} has the number of another extension of {extended}")));
            }
            at_most(self.extensions.len(), MAX_RANGES, "extensions in a schema with its imports")?;
        }
        for declared in enums {
            let name = full_name(scope, declared.name())?;
            at_most(declared.value.len(), MAX_MEMBERS, "values in an enum")?;
            declared.value.iter().try_for_each(|value| full_name(scope, value.name()).map(drop))?;
            ranges(&name, declared.reserved_range.iter().map(|range| (range.start(), range.end())))?;
        }
        for message in messages {
            let name = full_name(scope, message.name())?;
            // The linker reads the options of all files with these types, and trusts their contents.
            if scope == "google.protobuf" && (name.ends_with("Options") || name.ends_with("DescriptorProto"))
            {
                return Err(Invalid(format!("{name} is built in, and cannot be defined again")));
            }
            at_most(message.field.len(), MAX_MEMBERS, "fields in a message")?;
            message.field.iter().try_for_each(|field| full_name(&name, field.name()).map(drop))?;
            message.oneof_decl.iter().try_for_each(|oneof| full_name(&name, oneof.name()).map(drop))?;
            let reserved = message.reserved_range.iter().map(|range| (range.start(), range.end()));
            let extensible = message.extension_range.iter().map(|range| (range.start(), range.end()));
            ranges(&name, reserved.chain(extensible).map(|(start, end)| (start, end.saturating_sub(1))))?;
            map_entry(&name, message)?;
            self.scope(&name, &message.nested_type, &message.enum_type, &message.extension)?;
        }
        Ok(())
    }
}

/// Limits the names and lists in a text, because the parser makes many copies of some of them.
#[derive(Default)]
struct Clause {
    name_bytes: usize,
    dots: usize,
    ends_with_word: bool,
    /// The number of ranges so far, in a statement `extensions`.
    extension_ranges: usize,
}

impl Clause {
    fn add(&mut self, token: &str) -> Result<(), String> {
        match token {
            // Each range would get a copy of the options.
            "[" if self.extension_ranges > 1 => return Err("options need a statement with one range".into()),
            "," if self.extension_ranges > 0 => self.extension_ranges += 1,
            ";" | "," | "=" | ":" | "{" | "[" | "<" => *self = Clause::default(),
            "." => {
                (self.dots, self.name_bytes, self.ends_with_word) =
                    (self.dots + 1, self.name_bytes + 1, false)
            }
            word if word.starts_with(is_in_word) => {
                self.name_bytes = word.len() + if self.ends_with_word { 0 } else { self.name_bytes };
                self.ends_with_word = true;
                self.extension_ranges += usize::from(word == "extensions" && self.extension_ranges == 0);
            }
            _ => {}
        }
        if self.dots > MAX_NAME_DOTS {
            return Err(format!("a name has more than {MAX_NAME_DOTS} dots"));
        }
        // A full name can have a dot before it.
        if self.name_bytes > MAX_NAME_BYTES + 1 {
            return Err(format!("a name or number has more than {MAX_NAME_BYTES} bytes"));
        }
        Ok(())
    }
}

fn is_in_word(sign: char) -> bool {
    sign.is_ascii_alphanumeric() || sign == '_'
}

/// The length of the comment, word, string or other character at the start of `rest`.
fn token_bytes(rest: &str, first: char) -> Result<usize, &'static str> {
    if first == '#' || rest.starts_with("//") {
        return Ok(rest.find('\n').unwrap_or(rest.len()));
    }
    if let Some(comment) = rest.strip_prefix("/*") {
        return comment.find("*/").map(|end| end + 4).ok_or("a comment has no end");
    }
    if is_in_word(first) {
        return Ok(rest.find(|sign| !is_in_word(sign)).unwrap_or(rest.len()));
    }
    if first != '"' && first != '\'' {
        return Ok(first.len_utf8());
    }
    let mut is_escaped = false;
    for (at, sign) in rest.char_indices().skip(1).take_while(|&(_, sign)| sign != '\n' && sign != '\0') {
        if sign == first && !is_escaped {
            return Ok(at + 1);
        }
        is_escaped = sign == '\\' && !is_escaped;
    }
    Err("a string has no end")
}

/// Escapes the non-ASCII bytes of a string. In an unoptimized build, the lexer of `protox` takes a stack
/// frame for each such byte.
fn escaped(token: &str) -> Result<String, &'static str> {
    let mut ascii = String::new();
    let mut is_escaped = false;
    for byte in token.bytes() {
        match byte {
            ..0x80 => ascii.push(char::from(byte)),
            _ if is_escaped || ascii.is_empty() => return Err("a character is not allowed at its place"),
            _ => ascii += &format!("\\{byte:03o}"),
        }
        is_escaped = byte == b'\\' && !is_escaped;
    }
    Ok(ascii)
}

fn full_name(scope: &str, name: &str) -> Result<String, Invalid> {
    let full = if scope.is_empty() { name.to_owned() } else { format!("{scope}.{name}") };
    if full.len() > MAX_NAME_BYTES {
        return Err(Invalid(format!("the name {} has more than {MAX_NAME_BYTES} bytes", quoted(&full))));
    }
    Ok(full)
}

/// Refuses ranges that overlap, are empty or are too many. The linker compares each member with each range,
/// and keeps an error for each range that contains the member.
fn ranges(owner: &str, ranges: impl Iterator<Item = (i32, i32)>) -> Result<(), Invalid> {
    let mut ranges: Vec<(i32, i32)> = ranges.collect();
    at_most(ranges.len(), MAX_RANGES, "ranges of numbers in a message or enum")?;
    ranges.sort_unstable();
    if ranges.iter().any(|(first, last)| first > last) || ranges.windows(2).any(|two| two[1].0 <= two[0].1) {
        return Err(Invalid(format!("{owner} has ranges of numbers that overlap or are empty")));
    }
    Ok(())
}

/// Checks a message with the option `map_entry`, which older clients write for a map. The linker assumes that
/// the message has the right shape.
fn map_entry(name: &str, message: &DescriptorProto) -> Result<(), Invalid> {
    let mut options = message.options.iter().flat_map(|options| &options.uninterpreted_option);
    let is_entry = options.any(|option| {
        option.name.first().is_some_and(|part| part.name_part == "map_entry")
            && option.identifier_value() != "false"
    });
    let is_single =
        |field: &FieldDescriptorProto| field.label() == Label::Optional && field.oneof_index.is_none();
    let is_valid = matches!(&message.field[..], [key, value]
        if (key.name(), key.number(), value.name(), value.number()) == ("key", 1, "value", 2)
            && is_single(key) && is_single(value) && value.r#type() != Type::Group
            && key.type_name.is_none() && !matches!(key.r#type(), Type::Float | Type::Double | Type::Bytes));
    if is_entry && !is_valid {
        return Err(Invalid(format!("{name} has the option map_entry, but not the key and value of a map")));
    }
    Ok(())
}

pub fn no_editions() -> Invalid {
    Invalid("Protobuf editions are not supported: use the syntax \"proto2\" or \"proto3\"".into())
}

fn at_most(count: usize, limit: usize, things: &str) -> Result<(), Invalid> {
    if count > limit {
        return Err(Invalid(format!("there may be at most {limit} {things}")));
    }
    Ok(())
}
