//! Finds the target of a `$ref` in a schema and its references. A URI is only a name here.

use std::collections::HashMap;
use std::rc::Rc;

use super::uri::{join, percent_decoded};
use crate::format::errors::{Invalid, quoted};
use crate::format::json::Json;
use crate::limits::MAX_PARTS;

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
    /// An index of the members of each object that a JSON pointer has passed through. A linear search in
    /// thousands of members would be slow.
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
        for inner in subschemas(json) {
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

/// The subschemas under the keywords of all drafts.
fn subschemas(schema: &Json) -> impl Iterator<Item = &Json> {
    schema.members().iter().flat_map(|(keyword, value)| match keyword.as_str() {
        "properties" | "patternProperties" | "definitions" | "$defs" | "dependencies"
        | "dependentSchemas" => value.members().iter().map(|(_, inner)| inner).collect(),
        "allOf" | "anyOf" | "oneOf" | "prefixItems" | "items" if matches!(value, Json::Array(_)) => {
            value.items().iter().collect()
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
        | "else" => vec![value],
        _ => Vec::new(),
    })
}
