//! The text of a referenced schema.

/// A schema that another schema refers to.
#[derive(Clone, Copy, Debug)]
pub struct Source<'a> {
    /// The name in the reference: the full name of an Avro type, the path of an import, or the URI of a
    /// `$ref`.
    pub name: &'a str,
    /// The referenced schema.
    pub text: &'a str,
}
