//! Finds the target of a `$ref` in a schema and its references. A URI is only a name here.

use std::collections::HashMap;
use std::rc::Rc;

use serde_json::Value;

use crate::format::errors::{Invalid, quoted, shortened};
use crate::format::json::Json;
use crate::limits::{MAX_EXPLAINED_BYTES, MAX_NAME_BYTES, MAX_PARTS};

#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub enum Draft {
    Four,
    Six,
    Seven,
    Of2019,
    Of2020,
}

impl Draft {
    pub fn of(document: &Json) -> Option<Draft> {
        let (_, path) = document.get("$schema")?.as_str()?.split_once("://json-schema.org/")?;
        match path.trim_end_matches('#') {
            "draft-04/schema" => Some(Draft::Four),
            "draft-06/schema" => Some(Draft::Six),
            "draft-07/schema" => Some(Draft::Seven),
            "draft/2019-09/schema" => Some(Draft::Of2019),
            "draft/2020-12/schema" => Some(Draft::Of2020),
            _ => None,
        }
    }

    /// Checks a document against the meta-schema. `text` is the same document.
    pub fn check(self, mut json: &Json, text: &str) -> Result<(), Invalid> {
        let document: Value = serde_json::from_str(text)
            .map_err(|error| Invalid(format!("the schema is not JSON: {error}")))?;
        let meta = match self {
            Draft::Four => jsonschema::draft4::meta::validator(),
            Draft::Six => jsonschema::draft6::meta::validator(),
            Draft::Seven => jsonschema::draft7::meta::validator(),
            Draft::Of2019 => jsonschema::draft201909::meta::validator(),
            Draft::Of2020 => jsonschema::draft202012::meta::validator(),
        };
        if meta.is_valid(&document) {
            return Ok(());
        }
        // An error of the crate has a copy of the schema for each level. So only the innermost invalid
        // subschema is asked for its error.
        let (mut value, mut path) = (&document, String::new());
        while let Some((step, inner_json, inner_value)) = subschemas(json).find_map(|(step, inner)| {
            let invalid = value.pointer(&step).filter(|inner| inner.is_object() && !meta.is_valid(inner));
            invalid.map(|invalid| (step, inner, invalid))
        }) {
            (json, value, path) = (inner_json, inner_value, path + &step);
        }
        let error =
            if json.to_string().len() > MAX_EXPLAINED_BYTES { None } else { meta.validate(value).err() };
        path.extend(error.iter().map(|error| error.instance_path().as_str()));
        let reason =
            error.map_or("the subschema is not valid in its draft".into(), |error| error.to_string());
        Err(Invalid(format!(
            "at /{}: {}",
            shortened(path.trim_start_matches('/'), 300),
            shortened(&reason, 300)
        )))
    }
}

/// A subschema, with what its keywords depend on.
#[derive(Clone)]
pub struct Place<'a> {
    pub json: &'a Json,
    pub draft: Draft,
    base: Rc<str>,
}

#[derive(Default)]
pub struct Documents<'a> {
    /// The documents and the subschemas with an `$id` or an anchor, by their URIs.
    named: HashMap<String, Place<'a>>,
    /// The subschemas by their addresses.
    places: HashMap<*const Json, Place<'a>>,
    /// The members of each object that a pointer has led through. A search in thousands of them would be
    /// slow.
    members: HashMap<*const Json, HashMap<&'a str, &'a Json>>,
}

impl<'a> Documents<'a> {
    pub fn add(&mut self, name: &str, json: &'a Json, draft: Draft) -> Result<Place<'a>, Invalid> {
        let base = join("", name.trim_end_matches('#'))?;
        let place = self.walk(Place { json, draft, base: base.as_str().into() })?;
        self.named.insert(base, place.clone());
        Ok(place)
    }

    /// Records the names in a subschema. Returns the subschema with its own base.
    fn walk(&mut self, mut place: Place<'a>) -> Result<Place<'a>, Invalid> {
        let json = place.json;
        if let Some(id) =
            json.get(if place.draft == Draft::Four { "id" } else { "$id" }).and_then(Json::as_str)
        {
            let (uri, anchor) = id.split_once('#').unwrap_or((id, ""));
            if !uri.is_empty() {
                place.base = join(&place.base, uri)?.into();
                self.named.insert(place.base.to_string(), place.clone());
            }
            self.named.insert(format!("{}#{anchor}", place.base), place.clone());
        }
        for anchor in ["$anchor", "$dynamicAnchor"].iter().filter_map(|keyword| json.get(keyword)?.as_str()) {
            self.named.insert(format!("{}#{anchor}", place.base), place.clone());
        }
        self.places.insert(json, place.clone());
        if self.places.len() > MAX_PARTS {
            return Err(too_many());
        }
        for (_, inner) in subschemas(json) {
            self.walk(Place { json: inner, ..place.clone() })?;
        }
        Ok(place)
    }

    /// The place of a value inside `outer`.
    pub fn inside(&self, outer: &Place<'a>, json: &'a Json) -> Place<'a> {
        self.places.get(&std::ptr::from_ref(json)).cloned().unwrap_or_else(|| Place { json, ..outer.clone() })
    }

    pub fn resolve(&mut self, from: &Place<'a>, reference: &str) -> Result<Place<'a>, Invalid> {
        let missing =
            || Invalid(format!("the $ref {} is neither in the schema nor in a reference", quoted(reference)));
        let (path, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        // Clients use the text of a `$ref` as the name of its reference, whatever the base is.
        let uris = [join(&from.base, path)?, join("", path)?];
        let document = uris.iter().find_map(|uri| self.named.get(uri)).ok_or_else(missing)?.clone();
        let fragment = percent_decoded(fragment);
        let Some(pointer) = fragment.strip_prefix('/') else {
            let anchored = self.named.get(&format!("{}#{fragment}", document.base)).cloned();
            return if fragment.is_empty() { Ok(document) } else { anchored.ok_or_else(missing) };
        };
        let mut place = document;
        for step in pointer.split('/').map(|step| step.replace("~1", "/").replace("~0", "~")) {
            let inner = match place.json {
                Json::Array(items) => step.parse().ok().and_then(|index: usize| items.get(index)),
                object => {
                    let index =
                        || object.members().iter().map(|(name, value)| (name.as_str(), value)).collect();
                    self.members.entry(object).or_insert_with(index).get(step.as_str()).copied()
                }
            };
            place = self.inside(&place, inner.ok_or_else(missing)?);
        }
        if !matches!(place.json, Json::Object(_) | Json::Bool(_)) {
            return Err(Invalid(format!("the $ref {} does not lead to a schema", quoted(reference))));
        }
        Ok(place)
    }
}

pub fn too_many() -> Invalid {
    Invalid(format!("the schema has more than {MAX_PARTS} subschemas"))
}

/// The subschemas under the keywords of all drafts, each with its JSON pointer.
fn subschemas(schema: &Json) -> impl Iterator<Item = (String, &Json)> {
    schema.members().iter().flat_map(|(keyword, value)| match keyword.as_str() {
        "properties" | "patternProperties" | "definitions" | "$defs" | "dependencies"
        | "dependentSchemas" => {
            let pointer = |name: &str| format!("/{keyword}/{}", name.replace('~', "~0").replace('/', "~1"));
            value.members().iter().map(|(name, inner)| (pointer(name), inner)).collect()
        }
        "allOf" | "anyOf" | "oneOf" | "prefixItems" | "items" if matches!(value, Json::Array(_)) => {
            (0..).zip(value.items()).map(|(index, inner)| (format!("/{keyword}/{index}"), inner)).collect()
        }
        "items"
        | "additionalItems"
        | "unevaluatedItems"
        | "contains"
        | "additionalProperties"
        | "unevaluatedProperties"
        | "propertyNames"
        | "not"
        | "if"
        | "then"
        | "else" => {
            vec![(format!("/{keyword}"), value)]
        }
        _ => Vec::new(),
    })
}

/// Resolves a URI without a fragment against a base, as in section 5.2 of RFC 3986.
fn join(base: &str, uri: &str) -> Result<String, Invalid> {
    let has_scheme = uri.split('/').next().is_some_and(|first| first.contains(':'));
    let host_end =
        base.find("://").map_or(0, |at| base[at + 3..].find('/').map_or(base.len(), |end| at + 3 + end));
    let (host, path) = base.split_at(host_end);
    let joined = if has_scheme {
        uri.to_owned()
    } else if uri.is_empty() {
        base.to_owned()
    } else {
        let folder = if uri.starts_with('/') { "" } else { &path[..path.rfind('/').map_or(0, |at| at + 1)] };
        let mut steps = Vec::new();
        for step in folder.split('/').chain(uri.split('/')) {
            match step {
                "" | "." => {}
                ".." => _ = steps.pop(),
                _ => steps.push(step),
            }
        }
        let (start, end) =
            (if host.is_empty() { "" } else { "/" }, if uri.ends_with('/') { "/" } else { "" });
        format!("{host}{start}{}{end}", steps.join("/"))
    };
    if joined.len() > MAX_NAME_BYTES {
        return Err(Invalid(format!("the URI {} has more than {MAX_NAME_BYTES} bytes", quoted(&joined))));
    }
    Ok(joined)
}

fn percent_decoded(text: &str) -> String {
    let mut pieces = text.split('%');
    let mut bytes = pieces.next().unwrap_or_default().as_bytes().to_vec();
    for piece in pieces {
        match piece
            .split_at_checked(2)
            .and_then(|(hex, rest)| Some((u8::from_str_radix(hex, 16).ok()?, rest)))
        {
            Some((byte, rest)) => bytes.extend([byte].into_iter().chain(rest.bytes())),
            None => bytes.extend([b'%'].into_iter().chain(piece.bytes())),
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
