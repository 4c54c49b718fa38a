//! JSON that keeps the order of members and the digits of numbers.
//!
//! `serde_json::Value` can do both only with features that change its behaviour in the whole program.

use std::collections::HashMap;
use std::fmt;

use super::errors::Invalid;
use crate::limits::MAX_DEPTH;

/// A value. It is nested at most [`MAX_DEPTH`] levels deep, so recursion over it is safe.
#[derive(Clone, Debug, PartialEq)]
pub enum Json {
    Null,
    Bool(bool),
    /// The number as it was written.
    Number(String),
    String(String),
    Array(Vec<Json>),
    /// The members of an object, in their order. No name occurs twice.
    Object(Vec<(String, Json)>),
}

impl Json {
    pub fn parse(text: &str) -> Result<Json, Invalid> {
        let compact = compact(text).map_err(|reason| Invalid(format!("the schema {reason}")))?;
        Reader { rest: &compact }.value().map_err(|error| Invalid(format!("the schema is not JSON: {error}")))
    }

    /// The member of an object with this name.
    pub fn get(&self, name: &str) -> Option<&Json> {
        self.members().iter().find(|(known, _)| known == name).map(|(_, value)| value)
    }

    /// The members of an object. Other values have none.
    pub fn members(&self) -> &[(String, Json)] {
        if let Json::Object(members) = self { members } else { &[] }
    }

    /// The items of an array. Other values have none.
    pub fn items(&self) -> &[Json] {
        if let Json::Array(items) = self { items } else { &[] }
    }

    pub fn as_str(&self) -> Option<&str> {
        if let Json::String(text) = self { Some(text) } else { None }
    }

    pub fn as_u32(&self) -> Option<u32> {
        if let Json::Number(digits) = self { digits.parse().ok() } else { None }
    }

    /// Sorts the members of all objects by their names.
    pub fn sort(&mut self) {
        match self {
            Json::Array(items) => items.iter_mut().for_each(Json::sort),
            Json::Object(members) => {
                sort_by_name(members);
                members.iter_mut().for_each(|(_, value)| value.sort());
            }
            _ => {}
        }
    }
}

/// Sorts the members of an object, but not those of its values.
pub fn sort_by_name(members: &mut [(String, Json)]) {
    members.sort_unstable_by(|one, other| one.0.cmp(&other.0));
}

impl From<&str> for Json {
    fn from(text: &str) -> Json {
        Json::String(text.to_owned())
    }
}

/// Writes the value without spaces.
impl fmt::Display for Json {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let comma = |index| if index == 0 { "" } else { "," };
        match self {
            Json::Null => out.write_str("null"),
            Json::Bool(value) => write!(out, "{value}"),
            Json::Number(digits) => out.write_str(digits),
            Json::String(text) => write!(out, "{}", Quoted(text)),
            Json::Array(items) => {
                out.write_str("[")?;
                for (index, item) in items.iter().enumerate() {
                    write!(out, "{}{item}", comma(index))?;
                }
                out.write_str("]")
            }
            Json::Object(members) => {
                out.write_str("{")?;
                for (index, (name, value)) in members.iter().enumerate() {
                    write!(out, "{}{}:{value}", comma(index), Quoted(name))?;
                }
                out.write_str("}")
            }
        }
    }
}

/// Writes a text as a string of JSON.
pub struct Quoted<'a>(pub &'a str);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&serde_json::to_string(self.0).map_err(|_| fmt::Error)?)
    }
}

/// Checks the syntax and the depth of a text, and removes its spaces. The error is a sentence without a
/// subject.
pub fn compact(text: &str) -> Result<String, String> {
    // `serde_json` skips an ignored value without recursion.
    serde_json::from_str::<serde::de::IgnoredAny>(text).map_err(|error| format!("is not JSON: {error}"))?;
    let mut compact = String::with_capacity(text.len());
    let mut rest = text;
    let mut depth = 0;
    while let Some(&first) = rest.as_bytes().first() {
        let (token, after) = rest.split_at(if first == b'"' { string_bytes(rest) } else { 1 });
        rest = after;
        match first {
            b'[' | b'{' if depth == MAX_DEPTH => {
                return Err(format!("is nested more than {MAX_DEPTH} levels deep"));
            }
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth -= 1,
            b' ' | b'\t' | b'\r' | b'\n' => continue,
            _ => {}
        }
        compact.push_str(token);
    }
    Ok(compact)
}

/// The length of the string at the start of valid JSON, with its quotes.
fn string_bytes(text: &str) -> usize {
    let mut at = 1;
    while let Some(&byte) = text.as_bytes().get(at) {
        match byte {
            b'"' => return at + 1,
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
    text.len()
}

/// Builds the value of a text that [`compact`] has returned.
struct Reader<'a> {
    rest: &'a str,
}

impl Reader<'_> {
    fn value(&mut self) -> serde_json::Result<Json> {
        if self.skip('[') {
            let mut items = Vec::new();
            while !self.skip(']') {
                items.push(self.value()?);
                self.skip(',');
            }
            return Ok(Json::Array(items));
        }
        if self.skip('{') {
            return self.object();
        }
        if self.rest.starts_with('"') {
            return self.string().map(Json::String);
        }
        let (word, rest) = self.rest.split_at(self.rest.find([',', ']', '}']).unwrap_or(self.rest.len()));
        self.rest = rest;
        Ok(match word {
            "null" => Json::Null,
            "true" => Json::Bool(true),
            "false" => Json::Bool(false),
            digits => Json::Number(digits.to_owned()),
        })
    }

    /// Reads an object. If a name occurs twice, the last value counts, as in the parsers of the clients.
    fn object(&mut self) -> serde_json::Result<Json> {
        let mut members = Vec::new();
        let mut places = HashMap::new();
        while !self.skip('}') {
            let name = self.string()?;
            self.skip(':');
            let place = *places.entry(name.clone()).or_insert(members.len());
            let member = (name, self.value()?);
            match members.get_mut(place) {
                Some(earlier) => *earlier = member,
                None => members.push(member),
            }
            self.skip(',');
        }
        Ok(Json::Object(members))
    }

    fn string(&mut self) -> serde_json::Result<String> {
        let (string, rest) = self.rest.split_at(string_bytes(self.rest));
        self.rest = rest;
        serde_json::from_str(string)
    }

    fn skip(&mut self, sign: char) -> bool {
        self.rest.strip_prefix(sign).map(|rest| self.rest = rest).is_some()
    }
}
