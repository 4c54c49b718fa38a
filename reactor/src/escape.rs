//! Escapes text for a terminal. Names, settings and errors come from other programs, and must neither control
//! the terminal nor hide or reorder what it shows.

use std::borrow::Cow;

/// Whether a character is a control character, a mark for bidirectional text, or otherwise invisible.
pub fn is_special(letter: char) -> bool {
    letter.is_control()
        || matches!(letter, '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}')
        || matches!(letter, '\u{feff}' | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}')
}

/// Escapes all special characters as Rust does. Use it for a cell of a table, or another part of one line.
pub fn one_line(text: &str) -> Cow<'_, str> {
    escape(text, is_special)
}

/// Escapes all special characters except line feeds. Use it for a whole message or page.
pub fn lines(text: &str) -> Cow<'_, str> {
    escape(text, |letter| letter != '\n' && is_special(letter))
}

/// Escapes all special characters except line feeds and tabs. Use it for records.
pub fn columns(text: &str) -> Cow<'_, str> {
    escape(text, |letter| !matches!(letter, '\n' | '\t') && is_special(letter))
}

/// Escapes the special characters that remain in the output of `serde_json`, which escapes only those below
/// the space. They can occur only inside strings, so the JSON keeps its meaning.
pub fn json(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for letter in text.chars() {
        if letter > ' ' && is_special(letter) {
            escaped.extend(letter.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")));
        } else {
            escaped.push(letter);
        }
    }
    escaped
}

fn escape(text: &str, is_escaped: fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(is_escaped) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::new();
    for letter in text.chars() {
        if is_escaped(letter) { escaped.extend(letter.escape_default()) } else { escaped.push(letter) }
    }
    Cow::Owned(escaped)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_special_characters_are_escaped() {
        assert_eq!(one_line("\x1b[2J\n\u{9b}\u{202e}\u{2066}"), r"\u{1b}[2J\n\u{9b}\u{202e}\u{2066}");
        assert_eq!(lines("a\r\n\"é\\語\""), "a\\r\n\"é\\語\"");
    }
}
