//! Reads the fields of a descriptor.

use std::borrow::Cow;

use prost_reflect::{DynamicMessage, Value};

/// A message of `descriptor.proto`. The types of `prost-types` are not usable, because they drop custom
/// options.
#[derive(Clone, Copy)]
pub struct Part<'a>(pub &'a DynamicMessage);

impl<'a> Part<'a> {
    /// The value of a field, if it is set.
    pub fn get(self, field: &str) -> Option<&'a Value> {
        match self.0.get_field_by_name(field)? {
            Cow::Borrowed(value) => Some(value),
            Cow::Owned(_) => None,
        }
    }

    pub fn text(self, field: &str) -> Option<&'a str> {
        self.get(field)?.as_str()
    }

    /// A name or a path of names. Any other text becomes `?`, which the parser refuses.
    pub fn name(self, field: &str) -> &'a str {
        let is_name =
            |name: &&str| name.bytes().all(|sign| sign.is_ascii_alphanumeric() || b"_.".contains(&sign));
        self.text(field).filter(|name| !name.is_empty()).filter(is_name).unwrap_or("?")
    }

    pub fn number(self, field: &str) -> Option<i32> {
        self.get(field).and_then(|value| value.as_i32().or(value.as_enum_number()))
    }

    pub fn flag(self, field: &str) -> bool {
        self.get(field).and_then(Value::as_bool).unwrap_or_default()
    }

    pub fn values(self, field: &str) -> &'a [Value] {
        self.get(field).and_then(Value::as_list).unwrap_or_default()
    }

    pub fn parts(self, field: &str) -> Vec<Part<'a>> {
        self.values(field).iter().filter_map(Value::as_message).map(Part).collect()
    }

    pub fn options(self) -> Option<Part<'a>> {
        self.get("options")?.as_message().map(Part)
    }
}
