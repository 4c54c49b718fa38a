//! Turns the documents of a JSON Schema into a [`Graph`], in which all drafts look alike.
//!
//! A `$ref` can lead into an unknown keyword, which the meta-schema does not check. So a keyword can have a
//! value of the wrong type here, and is ignored then.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::decimal::Decimal;
use super::documents::{Documents, Draft, Place, too_many};
use super::graph::{ANY, ARRAY, Bound, Checks, Constant, Count, Graph, Keyword, Node, OBJECT, TYPE_NAMES};
use super::meta;
use crate::format::errors::Invalid;
use crate::format::json::Json;
use crate::format::source::Source;
use crate::limits::{MAX_DEPTH, MAX_PARTS};

/// Returns the stored form and the graph.
pub fn parse(text: &str, references: &[Source<'_>]) -> Result<(String, Graph), Invalid> {
    let schema = Json::parse(text)?;
    let draft = Draft::of(&schema).unwrap_or(Draft::Seven);
    let parsed = references
        .iter()
        .map(|source| Json::parse(source.text).map_err(|error| error.in_reference(source.name)));
    let parsed = parsed.collect::<Result<Vec<Json>, Invalid>>()?;
    let mut builder = Builder::default();
    for (source, json) in references.iter().zip(&parsed) {
        let draft = Draft::of(json).unwrap_or(draft);
        builder.documents.add(source.name, json, draft).map_err(|error| error.in_reference(source.name))?;
    }
    let root = builder.documents.add("", &schema, draft)?;
    let stored = schema.to_string();
    meta::check(draft, &stored)?;
    builder.id(root)?;
    let mut nodes = Vec::new();
    while let Some(place) = builder.found.get(nodes.len()).cloned() {
        nodes.push(builder.node(&place)?);
    }
    let mut heights = vec![None; nodes.len()];
    (0..nodes.len()).try_for_each(|id| height(&nodes, id, 0, &mut heights).map(drop))?;
    let dynamic_scope = nodes.iter().any(|node| node.checks.is_dynamic).then(|| {
        references
            .iter()
            .fold(normalized(&stored), |all, source| all + "\0" + source.name + "\0" + source.text)
    });
    Ok((stored, Graph { nodes, dynamic_scope }))
}

/// Sorts the members of all objects.
pub fn normalized(stored: &str) -> String {
    let Ok(mut schema) = Json::parse(stored) else { return stored.to_owned() };
    schema.sort();
    schema.to_string()
}

/// The length of the longest chain of subschemas that apply to the same value. A cycle is an error, because a
/// validator would loop forever.
fn height(nodes: &[Node], id: usize, above: usize, heights: &mut [Option<usize>]) -> Result<usize, Invalid> {
    let mut longest = heights[id].unwrap_or_default();
    if above + longest > MAX_DEPTH {
        let chain = "a chain of $ref and keywords such as allOf";
        return Err(Invalid(format!("{chain} is a circle, or is more than {MAX_DEPTH} levels deep")));
    }
    if heights[id].is_none() {
        for (_, children) in nodes[id].children.iter().filter(|(keyword, _)| keyword.is_in_place()) {
            for &child in children.values() {
                longest = longest.max(1 + height(nodes, child, above + 1, heights)?);
            }
        }
        heights[id] = Some(longest);
    }
    Ok(longest)
}

#[derive(Default)]
struct Builder<'a> {
    documents: Documents<'a>,
    /// The subschemas in the order of their ids.
    found: Vec<Place<'a>>,
    ids: HashMap<*const Json, usize>,
}

impl<'a> Builder<'a> {
    fn id(&mut self, place: Place<'a>) -> Result<usize, Invalid> {
        let id = *self.ids.entry(place.json).or_insert(self.found.len());
        if id == self.found.len() {
            self.found.push(place);
        }
        if self.found.len() > MAX_PARTS { Err(too_many()) } else { Ok(id) }
    }

    fn node(&mut self, place: &Place<'a>) -> Result<Node, Invalid> {
        let mut node = Node { checks: Checks::default(), children: BTreeMap::new(), steps: 0 };
        let reference = place.json.get("$ref").and_then(Json::as_str);
        if let Some(reference) = reference {
            let target = self.documents.resolve(place, reference)?;
            node.children.entry(Keyword::All).or_default().insert("$ref".into(), self.id(target)?);
        }
        // The older drafts ignore all keywords beside a `$ref`.
        if reference.is_none() || place.draft >= Draft::Of2019 {
            node.checks = checks(place);
            for (keyword, key, json) in children(place) {
                let id = self.id(self.documents.inside(place, json))?;
                node.children.entry(keyword).or_default().insert(key, id);
            }
        }
        simplify_unevaluated(&mut node);
        node.steps = steps(&node);
        Ok(node)
    }
}

/// The value of a keyword, if the draft has that keyword.
fn keyword<'a>(place: &Place<'a>, name: &str) -> Option<&'a Json> {
    let is_known = match name {
        "const" | "contains" | "propertyNames" => place.draft >= Draft::Six,
        "if" | "then" | "else" => place.draft >= Draft::Seven,
        "dependencies" => place.draft <= Draft::Seven,
        "dependentRequired" | "dependentSchemas" | "minContains" | "maxContains" => {
            place.draft >= Draft::Of2019
        }
        "unevaluatedItems" | "unevaluatedProperties" => place.draft >= Draft::Of2019,
        "$recursiveRef" => place.draft == Draft::Of2019,
        "prefixItems" | "$dynamicRef" => place.draft == Draft::Of2020,
        _ => true,
    };
    place.json.get(name).filter(|_| is_known)
}

fn children<'a>(place: &Place<'a>) -> Vec<(Keyword, String, &'a Json)> {
    let get = |name| keyword(place, name);
    let (first_items, other_items) = match get("items") {
        Some(Json::Array(_)) => ("items", "additionalItems"),
        _ => ("prefixItems", "items"),
    };
    let mut children = Vec::new();
    for (kind, name) in [
        (Keyword::All, "allOf"),
        (Keyword::AnyOf, "anyOf"),
        (Keyword::OneOf, "oneOf"),
        (Keyword::FirstItems, first_items),
    ] {
        let items = get(name).map(Json::items).unwrap_or_default();
        children.extend(items.iter().enumerate().map(|(index, json)| (kind, index.to_string(), json)));
    }
    for (kind, name) in [
        (Keyword::Properties, "properties"),
        (Keyword::PatternProperties, "patternProperties"),
        (Keyword::DependentSchemas, "dependentSchemas"),
        (Keyword::DependentSchemas, "dependencies"),
    ] {
        let members = get(name).map(Json::members).unwrap_or_default().iter();
        let schemas = members.filter(|(_, json)| !matches!(json, Json::Array(_)));
        children.extend(schemas.map(|(key, json)| (kind, key.clone(), json)));
    }
    for (kind, name) in [
        (Keyword::Not, "not"),
        (Keyword::AdditionalProperties, "additionalProperties"),
        (Keyword::PropertyNames, "propertyNames"),
        (Keyword::UnevaluatedProperties, "unevaluatedProperties"),
        (Keyword::OtherItems, other_items),
        (Keyword::Contains, "contains"),
        (Keyword::UnevaluatedItems, "unevaluatedItems"),
    ] {
        children.extend(get(name).map(|json| (kind, String::new(), json)));
    }
    for name in ["if", "then", "else"].into_iter().filter(|_| get("if").is_some()) {
        children.extend(get(name).map(|json| (Keyword::Condition, name.to_owned(), json)));
    }
    children
}

/// Without subschemas that apply in place, `unevaluatedProperties` means `additionalProperties`, and likewise
/// for items. Only these simpler keywords can be compared.
fn simplify_unevaluated(node: &mut Node) {
    if node.checks.is_dynamic
        || node.children.keys().any(|kind| kind.is_in_place() || *kind == Keyword::Contains)
    {
        return;
    }
    for (unevaluated, simple) in [
        (Keyword::UnevaluatedProperties, Keyword::AdditionalProperties),
        (Keyword::UnevaluatedItems, Keyword::OtherItems),
    ] {
        if let Some(child) = node.children.remove(&unevaluated) {
            node.children.entry(simple).or_insert(child);
        }
    }
}

fn checks(place: &Place<'_>) -> Checks {
    let get = |name| keyword(place, name);
    let number = |name| if let Some(Json::Number(digits)) = get(name) { Some(digits.as_str()) } else { None };
    let whole = |name| {
        number(name).and_then(|text| text.parse().ok().or(text.parse::<f64>().ok().map(|large| large as u64)))
    };
    let count = |min, max| Count { min: whole(min).unwrap_or_default(), max: whole(max) };
    let names = |list: &Json| {
        list.items().iter().filter_map(Json::as_str).map(str::to_owned).collect::<BTreeSet<_>>()
    };
    let mut bounds = Vec::new();
    for (is_upper, inclusive, exclusive) in
        [(false, "minimum", "exclusiveMinimum"), (true, "maximum", "exclusiveMaximum")]
    {
        // In draft 4, `exclusiveMinimum` and `exclusiveMaximum` are flags of `minimum` and `maximum`.
        for (name, is_exclusive) in
            [(inclusive, get(exclusive) == Some(&Json::Bool(true))), (exclusive, true)]
        {
            bounds.extend(number(name).map(|limit| Bound {
                limit: Decimal::of(limit),
                is_upper,
                is_exclusive,
            }));
        }
    }
    let is_named = |list: &Json, name: &str| {
        list.as_str() == Some(name) || list.items().iter().any(|item| item.as_str() == Some(name))
    };
    let allowed = |list| {
        TYPE_NAMES.iter().filter(|(name, _)| is_named(list, name)).fold(0, |all, (_, bits)| all | bits)
    };
    let dependencies =
        get("dependentRequired").or(get("dependencies")).map(Json::members).unwrap_or_default();
    let mut dependent_required = BTreeMap::new();
    dependent_required.extend(dependencies.iter().map(|(name, list)| (name.clone(), names(list))));
    Checks {
        forbidden_types: if *place.json == Json::Bool(false) {
            ANY
        } else {
            ANY & !get("type").map_or(ANY, allowed)
        },
        constants: constants(place),
        bounds,
        multiple_of: number("multipleOf").map(Decimal::of),
        length: count("minLength", "maxLength"),
        pattern: get("pattern").and_then(Json::as_str).map(str::to_owned),
        items: count("minItems", "maxItems"),
        has_unique_items: get("uniqueItems") == Some(&Json::Bool(true)),
        contained: Count { min: whole("minContains").unwrap_or(1), max: whole("maxContains") },
        properties: count("minProperties", "maxProperties"),
        required: get("required").map(names).unwrap_or_default(),
        dependent_required,
        is_dynamic: get("$dynamicRef").or(get("$recursiveRef")).is_some(),
    }
}

/// The values that both `enum` and `const` allow, if there is one of these keywords.
fn constants(place: &Place<'_>) -> Option<BTreeSet<Constant>> {
    let mut allowed = BTreeSet::new();
    match (keyword(place, "enum"), keyword(place, "const").map(constant)) {
        (None, None) => return None,
        (None, Some(only)) => _ = allowed.insert(only),
        (Some(list), only) => {
            let listed = list.items().iter().map(constant);
            allowed.extend(listed.filter(|value| only.as_ref().is_none_or(|only| only == value)));
        }
    }
    Some(allowed)
}

fn constant(json: &Json) -> Constant {
    match json {
        Json::Null => Constant::Null,
        Json::Bool(value) => Constant::Bool(*value),
        Json::Number(digits) => Constant::Number(Decimal::of(digits)),
        Json::String(text) => Constant::String(text.clone()),
        Json::Array(items) => {
            let items: Vec<String> = items.iter().map(|item| constant(item).text()).collect();
            Constant::Nested(ARRAY, format!("[{}]", items.join(",")))
        }
        Json::Object(members) => {
            let member = |(name, value): &(String, Json)| {
                format!("{}:{}", Json::from(name.as_str()), constant(value).text())
            };
            let mut members: Vec<String> = members.iter().map(member).collect();
            members.sort();
            Constant::Nested(OBJECT, format!("{{{}}}", members.join(",")))
        }
    }
}

fn steps(node: &Node) -> usize {
    let checks = &node.checks;
    let dependencies = checks.dependent_required.iter().flat_map(|(name, names)| names.iter().chain([name]));
    let keys = node.children.values().flat_map(BTreeMap::keys);
    let texts = keys.chain(&checks.required).chain(&checks.pattern).chain(dependencies).map(String::len);
    let numbers =
        checks.bounds.iter().map(|bound| &bound.limit).chain(&checks.multiple_of).map(Decimal::digit_count);
    1 + texts.chain(numbers).map(|bytes| 1 + bytes / 32).sum::<usize>()
}
