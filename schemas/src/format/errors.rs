//! The errors of all formats. A message can show a part of the input, but never a long one.

/// Why a text is not a schema. The message is for the author of the schema.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(pub(super) String);

impl Invalid {
    pub(super) fn in_reference(self, name: &str) -> Invalid {
        Invalid(format!("in the reference {}: {}", quoted(name), self.0))
    }
}

/// Why the bytes of a record cannot be shown with a schema.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Undecodable(pub(super) String);

/// A part of the input for a message: in quotes, without control characters, and cut if it is long.
pub fn quoted(text: &str) -> String {
    format!("\"{}\"", shortened(text, 100).replace('"', "\\\""))
}

/// At most `limit` characters of a text, with its control characters escaped.
pub fn shortened(text: &str, limit: usize) -> String {
    let mut short = String::new();
    let mut characters = text.chars();
    for character in characters.by_ref().take(limit) {
        if character.is_control() {
            short.extend(character.escape_default());
        } else {
            short.push(character);
        }
    }
    short.extend(characters.next().map(|_| '…'));
    short
}
