//! Reads the JSON of an Avro schema, and writes its stored form.
//!
//! The stored form has the attributes in the order that the Java library writes, so that it equals the text
//! in Confluent's registry. Avro's own canonical form is not enough for identity: it drops defaults.
//!
//! Like Confluent's registry with its default settings, the parser does not check a default against the type
//! of its field. Schemas with such defaults are in wide use.

use std::collections::{BTreeSet, HashMap, HashSet};

use super::{Field, Id, Name, Type, Types, split};
use crate::format::errors::{Invalid, quoted};
use crate::format::json::{Json, sort_by_name};
use crate::format::source::Source;
use crate::limits::{MAX_ALIASES, MAX_NAME_BYTES, MAX_PARTS};

const PRIMITIVES: [&str; 8] = ["null", "boolean", "int", "long", "float", "double", "string", "bytes"];

type Members = Vec<(String, Json)>;

/// Returns the stored form and the types.
pub fn parse(text: &str, references: &[Source<'_>]) -> Result<(String, Types), Invalid> {
    let mut parser = Parser::default();
    for source in references {
        parser.document(source.text).map_err(|error| error.in_reference(source.name))?;
    }
    let (root, stored) = parser.document(text)?;
    Ok((stored.to_string(), Types { all: parser.all, root }))
}

/// Sorts the aliases and custom properties of a stored form.
pub fn normalized(stored: &str) -> String {
    let Ok(mut schema) = Json::parse(stored) else { return stored.to_owned() };
    normalize(&mut schema, false);
    schema.to_string()
}

fn normalize(schema: &mut Json, is_field: bool) {
    let kind = if is_field { "field" } else { schema.get("type").and_then(Json::as_str).unwrap_or_default() };
    let known = attributes(kind);
    match schema {
        Json::Array(items) => items.iter_mut().for_each(|item| normalize(item, is_field)),
        Json::Object(members) => {
            let is_custom = |name: &str| !known.contains(&name);
            let start = members.iter().position(|(name, _)| is_custom(name)).unwrap_or_default();
            let count = members.iter().filter(|(name, _)| is_custom(name)).count();
            sort_by_name(&mut members[start..start + count]);
            for (name, value) in members {
                match (name.as_str(), value) {
                    (name, value) if is_custom(name) || name == "default" => value.sort(),
                    ("aliases", Json::Array(names)) => {
                        names.sort_unstable_by(|a, b| a.as_str().cmp(&b.as_str()))
                    }
                    (name, value) => normalize(value, name == "fields"),
                }
            }
        }
        _ => {}
    }
}

/// The attributes that the specification defines for a kind of type, or for a field.
fn attributes(kind: &str) -> &'static [&'static str] {
    match kind {
        "field" => &["name", "type", "doc", "default", "order", "aliases"],
        "record" | "error" => &["type", "name", "namespace", "doc", "fields", "aliases"],
        "enum" => &["type", "name", "namespace", "doc", "symbols", "default", "aliases"],
        "fixed" => &["type", "name", "namespace", "doc", "size", "aliases"],
        "array" => &["type", "items"],
        "map" => &["type", "values"],
        _ => &["type"],
    }
}

#[derive(Default)]
struct Parser {
    all: Vec<Type>,
    /// The named types by their full names.
    named: HashMap<String, Id>,
    /// The first type of the current document. Earlier types are from references.
    first: Id,
    parts: usize,
}

impl Parser {
    fn document(&mut self, text: &str) -> Result<(Id, Json), Invalid> {
        self.first = self.all.len();
        self.schema(&Json::parse(text)?, "")
    }

    /// Returns the type and its stored form. `space` is the namespace of the enclosing type.
    fn schema(&mut self, schema: &Json, space: &str) -> Result<(Id, Json), Invalid> {
        let kind = match schema {
            Json::Array(branches) => return self.union(branches, space),
            Json::String(name) => name,
            Json::Object(_) => text(schema, "type", "a type")?,
            _ => return Err(Invalid(format!("{} is not a type", quoted(&schema.to_string())))),
        };
        let is_object = matches!(schema, Json::Object(_));
        let mut stored = vec![member("type", kind)];
        let parsed = match kind {
            "null" => Type::Null,
            "boolean" => Type::Boolean,
            "int" => Type::Int,
            "long" => Type::Long,
            "float" => Type::Float,
            "double" => Type::Double,
            "string" => Type::String,
            "bytes" => Type::Bytes { scale: scale(schema) },
            "array" if is_object => {
                Type::Array(self.inner(schema, "items", "an array", space, &mut stored)?)
            }
            "map" if is_object => Type::Map(self.inner(schema, "values", "a map", space, &mut stored)?),
            "record" | "error" | "enum" | "fixed" if is_object => return self.define(kind, schema, space),
            name => return self.look_up(name, space),
        };
        stored.extend(custom(schema, kind));
        Ok((self.add(parsed)?, if stored.len() == 1 { kind.into() } else { Json::Object(stored) }))
    }

    /// Parses the type in an attribute, and adds the attribute to `stored`.
    fn inner(
        &mut self,
        outer: &Json,
        attribute: &str,
        owner: &str,
        space: &str,
        stored: &mut Members,
    ) -> Result<Id, Invalid> {
        let schema = outer.get(attribute).ok_or_else(|| Invalid(format!("{owner} needs \"{attribute}\"")))?;
        let (id, form) = self.schema(schema, space)?;
        stored.push(member(attribute, form));
        Ok(id)
    }

    fn union(&mut self, branches: &[Json], space: &str) -> Result<(Id, Json), Invalid> {
        let mut ids = Vec::new();
        let mut stored = Vec::new();
        let mut seen = HashSet::new();
        for branch in branches {
            self.count()?;
            let (id, form) = self.schema(branch, space)?;
            let parsed = &self.all[id];
            if matches!(parsed, Type::Union(_)) {
                return Err(Invalid("a union cannot have a union as a branch".into()));
            }
            if !seen.insert(parsed.name().map_or(parsed.keyword(), |name| &name.full).to_owned()) {
                return Err(Invalid(format!("a union has {} twice", parsed.describe())));
            }
            ids.push(id);
            stored.push(form);
        }
        Ok((self.add(Type::Union(ids))?, Json::Array(stored)))
    }

    fn look_up(&self, name: &str, space: &str) -> Result<(Id, Json), Invalid> {
        let full = qualified(name, space)?;
        // A type without a namespace can be used inside any namespace.
        let Some((full, &id)) = self.named.get_key_value(&full).or_else(|| self.named.get_key_value(name))
        else {
            return Err(Invalid(format!(
                "the type {} is not defined before its use, nor in a reference",
                quoted(&full)
            )));
        };
        let is_hidden = !full.contains('.') && self.named.contains_key(&format!("{space}.{full}"));
        Ok((id, if is_hidden || full.contains('.') { relative(full, space) } else { full.as_str().into() }))
    }

    fn define(&mut self, kind: &str, schema: &Json, outer: &str) -> Result<(Id, Json), Invalid> {
        let name = name_of(schema, outer)?;
        let (space, short) = split(&name.full);
        let owner = format!("the {kind} {}", name.full);
        // The fields of a record can refer to the record, so the record gets its id first.
        let id = self.add(Type::Record { name: name.clone(), fields: Vec::new(), places: HashMap::new() })?;
        // Two references often contain the same type, so only a second definition in one document is an
        // error.
        if self.named.insert(name.full.clone(), id).is_some_and(|earlier| earlier >= self.first) {
            return Err(Invalid(format!("the type {} is defined twice", name.full)));
        }
        let mut stored = vec![member("type", kind), member("name", short)];
        stored.extend((space != outer).then(|| member("namespace", space)));
        stored.extend(doc(schema));
        self.all[id] = match kind {
            "enum" => enumeration(name.clone(), schema, &owner, &mut stored)?,
            "fixed" => {
                let size = schema.get("size").and_then(Json::as_u32).filter(|&size| size < 1 << 31);
                let size =
                    size.ok_or_else(|| Invalid(format!("{owner} needs a number of bytes as \"size\"")))?;
                stored.push(member("size", Json::Number(size.to_string())));
                Type::Fixed { name: name.clone(), size, scale: scale(schema) }
            }
            _ => self.record(name.clone(), schema, &owner, &mut stored)?,
        };
        stored.extend(custom(schema, kind));
        let aliases =
            aliases(schema)?.into_iter().map(|alias| Ok(relative(&qualified(alias, space)?, space)));
        let aliases = aliases.collect::<Result<Vec<Json>, Invalid>>()?;
        stored.extend((!aliases.is_empty()).then(|| member("aliases", Json::Array(aliases))));
        self.parts += name.aliases.len();
        Ok((id, Json::Object(stored)))
    }

    fn record(
        &mut self,
        name: Name,
        schema: &Json,
        owner: &str,
        stored: &mut Members,
    ) -> Result<Type, Invalid> {
        let Some(Json::Array(declared)) = schema.get("fields") else {
            return Err(Invalid(format!("{owner} needs an array as \"fields\"")));
        };
        let mut fields = Vec::new();
        let mut forms = Vec::new();
        let mut places = HashMap::new();
        for field in declared {
            let (field, form) = self.field(field, owner, split(&name.full).0)?;
            if places.insert(field.name.clone(), fields.len()).is_some() {
                return Err(Invalid(format!("{owner} has the field {} twice", field.name)));
            }
            fields.push(field);
            forms.push(form);
        }
        stored.push(member("fields", Json::Array(forms)));
        Ok(Type::Record { name, fields, places })
    }

    fn field(&mut self, field: &Json, record: &str, space: &str) -> Result<(Field, Json), Invalid> {
        self.count()?;
        let name = identifier(text(field, "name", &format!("each field of {record}"))?)?;
        let owner = format!("the field {name} of {record}");
        let mut stored = vec![member("name", name)];
        let id = self.inner(field, "type", &owner, space, &mut stored)?;
        stored.extend(doc(field));
        let default = field.get("default");
        stored.extend(default.map(|value| member("default", value.clone())));
        match field.get("order").map(|order| order.as_str().map(str::to_ascii_lowercase)) {
            None => {}
            Some(Some(order)) if order == "ascending" => {}
            Some(Some(order)) if order == "descending" || order == "ignore" => {
                stored.push(member("order", order.as_str()));
            }
            Some(_) => {
                return Err(Invalid(format!("the order of {owner} is not ascending, descending or ignore")));
            }
        }
        let aliases = aliases(field)?;
        if !aliases.is_empty() {
            stored.push(member("aliases", Json::Array(aliases.iter().map(|&alias| alias.into()).collect())));
        }
        stored.extend(custom(field, "field"));
        let aliases = aliases.into_iter().map(str::to_owned).collect();
        Ok((
            Field { name: name.to_owned(), aliases, id, has_default: default.is_some() },
            Json::Object(stored),
        ))
    }

    fn add(&mut self, parsed: Type) -> Result<Id, Invalid> {
        self.count()?;
        self.all.push(parsed);
        Ok(self.all.len() - 1)
    }

    fn count(&mut self) -> Result<(), Invalid> {
        self.parts += 1;
        if self.parts > MAX_PARTS {
            return Err(Invalid(format!("the schema has more than {MAX_PARTS} types and fields")));
        }
        Ok(())
    }
}

fn enumeration(name: Name, schema: &Json, owner: &str, stored: &mut Members) -> Result<Type, Invalid> {
    let no_symbols = || Invalid(format!("{owner} needs an array of strings as \"symbols\""));
    let Some(list @ Json::Array(declared)) = schema.get("symbols") else { return Err(no_symbols()) };
    let mut symbols = Vec::new();
    let mut seen = HashSet::new();
    for symbol in declared {
        let symbol = identifier(symbol.as_str().ok_or_else(no_symbols)?)?;
        if !seen.insert(symbol) {
            return Err(Invalid(format!("{owner} has the symbol {symbol} twice")));
        }
        symbols.push(symbol.to_owned());
    }
    stored.push(member("symbols", list.clone()));
    let default = schema.get("default").and_then(Json::as_str);
    if default.is_some_and(|default| !seen.contains(default)) {
        return Err(Invalid(format!("the default of {owner} is not one of its symbols")));
    }
    stored.extend(default.map(|default| member("default", default)));
    Ok(Type::Enum { name, symbols, has_default: default.is_some() })
}

fn name_of(schema: &Json, outer: &str) -> Result<Name, Invalid> {
    let space = schema.get("namespace").and_then(Json::as_str).unwrap_or(outer);
    let full = qualified(text(schema, "name", "a record, enum or fixed")?, space)?;
    let (space, short) = split(&full);
    identifier(short)?;
    if PRIMITIVES.contains(&full.as_str()) {
        return Err(Invalid(format!("{full} is a primitive type, and cannot be the name of another")));
    }
    // Connectors make namespaces from the names of topics and hosts, and the Java library accepted their
    // special characters until 1.12.
    let is_allowed = |sign: char| sign.is_alphanumeric() || matches!(sign, '_' | '-' | '$');
    if !space.is_empty() && space.split('.').any(|part| part.is_empty() || !part.chars().all(is_allowed)) {
        return Err(Invalid(format!("{} is not a valid namespace", quoted(space))));
    }
    let aliases = aliases(schema)?.into_iter().map(|alias| qualified(alias, space));
    Ok(Name { aliases: aliases.collect::<Result<BTreeSet<String>, Invalid>>()?, full })
}

/// The full name for a name inside a namespace. A leading dot stands for no namespace.
fn qualified(name: &str, space: &str) -> Result<String, Invalid> {
    let full = match name.rsplit_once('.') {
        Some(("", short)) => short.to_owned(),
        None if !space.is_empty() => format!("{space}.{name}"),
        _ => name.to_owned(),
    };
    if full.len() > MAX_NAME_BYTES {
        return Err(Invalid(format!("the name {} has more than {MAX_NAME_BYTES} bytes", quoted(&full))));
    }
    Ok(full)
}

/// The shortest name that [`qualified`] turns into `full`.
fn relative(full: &str, space: &str) -> Json {
    match split(full) {
        (own, short) if own == space && !PRIMITIVES.contains(&short) => short.into(),
        ("", short) => Json::String(format!(".{short}")),
        _ => full.into(),
    }
}

fn identifier(name: &str) -> Result<&str, Invalid> {
    let starts_well = name.starts_with(|sign: char| sign.is_alphabetic() || sign == '_');
    if !starts_well || !name.chars().all(|sign| sign.is_alphanumeric() || sign == '_') {
        let rule = "it must consist of letters, digits and _, and not begin with a digit";
        return Err(Invalid(format!("{} is not a valid name: {rule}", quoted(name))));
    }
    if name.len() > MAX_NAME_BYTES {
        return Err(Invalid(format!("the name {} has more than {MAX_NAME_BYTES} bytes", quoted(name))));
    }
    Ok(name)
}

fn aliases(schema: &Json) -> Result<Vec<&str>, Invalid> {
    let names = match schema.get("aliases") {
        None => Some(Vec::new()),
        Some(Json::Array(names)) => names.iter().map(Json::as_str).collect(),
        Some(_) => None,
    };
    let names = names.ok_or_else(|| Invalid("\"aliases\" must be an array of strings".into()))?;
    if names.len() > MAX_ALIASES {
        return Err(Invalid(format!("a type or field may have at most {MAX_ALIASES} aliases")));
    }
    Ok(names)
}

/// The scale, if the type is a valid decimal. The specification says to ignore an invalid logical type.
fn scale(schema: &Json) -> Option<u32> {
    let precision = schema.get("precision")?.as_u32()?;
    let scale = schema.get("scale").map_or(Some(0), Json::as_u32)?;
    (schema.get("logicalType")?.as_str()? == "decimal" && precision > 0 && scale <= precision)
        .then_some(scale)
}

fn text<'a>(schema: &'a Json, attribute: &str, owner: &str) -> Result<&'a str, Invalid> {
    let text = schema.get(attribute).and_then(Json::as_str);
    text.ok_or_else(|| Invalid(format!("{owner} needs a string as \"{attribute}\"")))
}

fn doc(schema: &Json) -> Option<(String, Json)> {
    schema.get("doc").and_then(Json::as_str).map(|doc| member("doc", doc))
}

fn custom(schema: &Json, kind: &str) -> impl Iterator<Item = (String, Json)> {
    let known = attributes(kind);
    schema.members().iter().filter(|(name, _)| !known.contains(&name.as_str())).cloned()
}

fn member(name: &str, value: impl Into<Json>) -> (String, Json) {
    (name.to_owned(), value.into())
}
