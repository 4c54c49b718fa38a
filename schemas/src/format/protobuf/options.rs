//! Writes the values of options, and the names that a text uses for types.

use std::collections::HashSet;
use std::fmt::Write;

use prost_reflect::{DescriptorPool, DynamicMessage, Kind, MapKey, Value};

use super::part::Part;

/// The packages, types and extensions that a name in a text can stand for.
pub struct Names {
    all: HashSet<String>,
}

impl Names {
    pub fn of(pool: &DescriptorPool) -> Names {
        let mut all = HashSet::new();
        for file in pool.files() {
            all.extend(scopes(file.package_name()).map(str::to_owned));
        }
        all.extend(pool.all_messages().map(|message| message.full_name().to_owned()));
        all.extend(pool.all_enums().map(|declared| declared.full_name().to_owned()));
        all.extend(pool.all_extensions().map(|extension| extension.full_name().to_owned()));
        all.extend(pool.services().map(|service| service.full_name().to_owned()));
        Names { all }
    }

    /// The name as an author would write it in `scope`: relative inside `package`, and otherwise in full. It
    /// keeps its leading dot if an inner declaration hides it.
    pub fn short<'a>(&self, absolute: &'a str, scope: &str, package: Option<&str>) -> &'a str {
        let Some(full) = absolute.strip_prefix('.') else { return absolute };
        let inside = |outer: &str| {
            if outer.is_empty() { Some(full) } else { full.strip_prefix(outer)?.strip_prefix('.') }
        };
        for outer in scopes(scope) {
            let is_near = package.is_some_and(|package| outer.len() >= package.len());
            let Some(name) = inside(outer).filter(|_| is_near || outer.is_empty()) else { continue };
            let first = name.split('.').next().unwrap_or(name);
            let mut inner = scopes(scope).take_while(|inner| inner.len() > outer.len());
            if !KEYWORDS.split(' ').any(|word| word == first)
                && !inner.any(|inner| self.all.contains(&format!("{inner}.{first}")))
            {
                return name;
            }
        }
        absolute
    }
}

/// The keywords that the parser does not read as the name of a type.
const KEYWORDS: &str = "double float int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool \
    string bytes map group stream optional required repeated message enum oneof option reserved extensions extend";

/// A scope and all scopes around it, up to the one without a name.
fn scopes(scope: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(scope), |scope| {
        (!scope.is_empty()).then(|| scope.rsplit_once('.').map_or("", |(outer, _)| outer))
    })
}

/// The options of a declaration as `name = value`, in the order of their numbers.
pub fn assignments(declaration: Part<'_>, names: &Names, scope: &str) -> Vec<String> {
    let Some(Part(options)) = declaration.options() else { return Vec::new() };
    let mut list = Vec::new();
    for (field, value) in options.fields().filter(|(field, _)| field.name() != "uninterpreted_option") {
        list.extend(literals(value, &field.kind()).iter().map(|value| format!("{} = {value}", field.name())));
    }
    for (extension, value) in options.extensions() {
        let absolute = format!(".{}", extension.full_name());
        let name = names.short(&absolute, scope, None);
        let is_float = matches!(extension.kind(), Kind::Float | Kind::Double);
        for value in literals(value, &extension.kind()) {
            // Outside of braces, `prost-reflect` takes infinity only as a number that is too large.
            list.push(format!("({name}) = {}", if is_float { value.replace("inf", "1e999") } else { value }));
        }
    }
    list
}

/// A value in Protobuf's text format. A list or map has a literal for each item.
fn literals(value: &Value, kind: &Kind) -> Vec<String> {
    vec![match value {
        Value::Bool(value) => value.to_string(),
        Value::I32(number) => number.to_string(),
        Value::I64(number) => number.to_string(),
        Value::U32(number) => number.to_string(),
        Value::U64(number) => number.to_string(),
        Value::F32(number) => format!("{number:?}").to_lowercase(),
        Value::F64(number) => format!("{number:?}").to_lowercase(),
        Value::String(text) => string(text.as_bytes()),
        Value::Bytes(bytes) => string(bytes),
        Value::EnumNumber(number) => match kind.as_enum().and_then(|declared| declared.get_value(*number)) {
            Some(value) => value.name().to_owned(),
            None => number.to_string(),
        },
        Value::Message(fields) => message(fields),
        Value::List(items) => return items.iter().flat_map(|item| literals(item, kind)).collect(),
        Value::Map(entries) => {
            let inner = kind
                .as_message()
                .and_then(|entry| entry.get_field(2))
                .map_or(Kind::Int32, |field| field.kind());
            let entry = |(key, value): (&MapKey, _)| {
                let key = literals(&key.clone().into(), &inner).concat();
                format!("{{ key: {key}, value: {} }}", literals(value, &inner).concat())
            };
            // The entries come from a hash table, so they are sorted to get a stable text.
            let mut entries: Vec<String> = entries.iter().map(entry).collect();
            entries.sort();
            return entries;
        }
    }]
}

fn message(message: &DynamicMessage) -> String {
    let mut members = Vec::new();
    let mut add = |name: &str, value, kind: Kind| match &literals(value, &kind)[..] {
        [one] => members.push(format!("{name}: {one}")),
        many => members.push(format!("{name}: [{}]", many.join(", "))),
    };
    for (field, value) in message.fields() {
        // The text format names a group by its type.
        let group = field.kind().as_message().filter(|_| field.is_group()).cloned();
        add(group.as_ref().map_or(field.name(), |group| group.name()), value, field.kind());
    }
    for (extension, value) in message.extensions() {
        add(&format!("[{}]", extension.full_name()), value, extension.kind());
    }
    if members.is_empty() { "{}".to_owned() } else { format!("{{ {} }}", members.join(", ")) }
}

/// A string literal. Control characters and bytes that are not UTF-8 are escaped.
pub fn string(bytes: &[u8]) -> String {
    let mut literal = String::from('"');
    for chunk in bytes.utf8_chunks() {
        for sign in chunk.valid().chars() {
            match sign {
                '"' | '\\' | '\n' | '\r' | '\t' => literal.extend(sign.escape_default()),
                _ if sign.is_ascii_control() => _ = write!(literal, "\\{:03o}", u32::from(sign)),
                _ => literal.push(sign),
            }
        }
        literal.extend(chunk.invalid().iter().map(|byte| format!("\\{byte:03o}")));
    }
    literal + "\""
}
