//! Formats keys, values and schemas for display: JSON with indentation, other text as it is, and else
//! hexadecimal.

use ringlog_reactor::escape;
use serde::de::IgnoredAny;

use super::display::{self, SHOWN_CHARS, shown};

/// The rest of a longer value is available only as a download.
pub const SHOWN_BYTES: usize = 64 << 10;
/// Deeper JSON is neither indented further nor folded.
const MOST_INDENTS: usize = 24;

/// The names of the empty parts around an object or an array that can be folded: before its first line, after
/// that line, and after its last line.
pub const FOLD: &str = "fold";
pub const FOLD_BODY: &str = "fold-body";
pub const FOLD_END: &str = "fold-end";

/// The name of a line end in JSON.
const LINE_END: &str = "break";

/// A text in parts, each with the name of its colour.
#[derive(Default)]
pub struct Code {
    pub title: String,
    pub parts: Vec<(&'static str, String)>,
    pub is_half: bool,
}

/// A one-line preview for a table. The flag is false for a placeholder such as `null` or `empty`, so that it
/// looks different from a value with the same text.
pub fn preview(bytes: Option<&[u8]>) -> (String, bool) {
    let Some(bytes) = bytes.filter(|bytes| !bytes.is_empty()) else {
        return (if bytes.is_some() { "empty" } else { "null" }.to_owned(), false);
    };
    match beginning(bytes, 4 * SHOWN_CHARS + 4) {
        Some(text) => (shown(text), true),
        None => (
            format!("{}: {}", display::bytes(bytes.len() as f64), hexadecimal(&bytes[..bytes.len().min(32)])),
            false,
        ),
    }
}

/// The first bytes, if they are text.
fn beginning(bytes: &[u8], most: usize) -> Option<&str> {
    match str::from_utf8(&bytes[..bytes.len().min(most)]) {
        Err(error) if bytes.len() > most && error.error_len().is_none() => {
            str::from_utf8(&bytes[..error.valid_up_to()]).ok()
        }
        text => text.ok(),
    }
    .filter(|text| !text.contains('\0'))
}

fn hexadecimal(bytes: &[u8]) -> String {
    Vec::from_iter(bytes.iter().map(|byte| format!("{byte:02x}"))).join(" ")
}

impl Code {
    pub fn of(title: &str, bytes: Option<&[u8]>) -> Code {
        let mut code = Code { title: shown(title), ..Code::default() };
        let Some(bytes) = bytes.filter(|bytes| !bytes.is_empty()) else {
            code.parts.push(("mark", preview(bytes).0));
            return code;
        };
        let (text, is_json) =
            (beginning(bytes, SHOWN_BYTES), serde_json::from_slice::<IgnoredAny>(bytes).is_ok());
        let most = if text.is_some() { SHOWN_BYTES } else { SHOWN_BYTES / 16 };
        match text {
            Some(text) if is_json => code.add_json(text),
            Some(text) => code.parts.push(("", escape::columns(text).into_owned())),
            None => code.add_dump(&bytes[..bytes.len().min(most)]),
        }
        if bytes.len() > most {
            code.parts
                .push(("mark", format!("\n… and {} more", display::bytes((bytes.len() - most) as f64))));
        }
        code
    }

    fn add_dump(&mut self, bytes: &[u8]) {
        for (number, line) in bytes.chunks(8).enumerate() {
            let letters =
                line.iter().map(|byte| if byte.is_ascii_graphic() { char::from(*byte) } else { '.' });
            self.parts.push(("mark", format!("{:04x}  ", number * 8)));
            self.parts.push(("", format!("{:25}", hexadecimal(line))));
            self.parts.push(("mark", letters.chain(['\n']).collect()));
        }
    }

    /// Makes each object and array foldable that has lines of its own.
    pub fn folded(self) -> Code {
        let (mut parts, mut line, mut depth) = (Vec::new(), Vec::new(), 0);
        let edge = |name| (name, String::new());
        for part in self.parts {
            let is_line_end = part.0 == LINE_END;
            line.push(part);
            if !is_line_end {
                continue;
            }
            let has = |brackets: [&str; 2]| {
                line.iter().any(|(name, text)| *name == "mark" && brackets.contains(&&**text))
            };
            let (opens, closes) = (has(["{", "["]), has(["}", "]"]));
            depth += usize::from(opens);
            let folds = depth <= MOST_INDENTS;
            depth -= usize::from(closes);
            parts.extend((folds && opens).then(|| edge(FOLD)));
            parts.append(&mut line);
            parts
                .extend((folds && (opens || closes)).then(|| edge(if opens { FOLD_BODY } else { FOLD_END })));
        }
        // The last line has no end, and a value that is shown in part has folds that are still open.
        parts.append(&mut line);
        parts.extend((0..depth.min(MOST_INDENTS)).map(|_| edge(FOLD_END)));
        Code { parts, ..self }
    }

    /// Indents the beginning of valid JSON. The JSON is not parsed, so numbers and the order of fields are
    /// unchanged.
    fn add_json(&mut self, text: &str) {
        let (mut rest, mut depth) = (text.trim_start(), 0_usize);
        let new_line =
            |depth: usize| [(LINE_END, "\n".to_owned()), ("", "  ".repeat(depth.min(MOST_INDENTS)))];
        while let Some(first) = rest.chars().next() {
            let mut is_escaped = false;
            let ends_text = |letter| {
                !std::mem::replace(&mut is_escaped, false) && {
                    is_escaped = letter == '\\';
                    letter == '"'
                }
            };
            let length = match first {
                '"' => rest[1..].find(ends_text).map(|end| end + 2),
                '{' | '}' | '[' | ']' | ',' | ':' => Some(1),
                _ => rest.find([',', '}', ']', ' ', '\n', '\r', '\t']),
            };
            let (token, after) = rest.split_at(length.unwrap_or(rest.len()));
            rest = after.trim_ascii_start();
            let part = match first {
                '{' | '[' if rest.starts_with(['}', ']']) => {
                    rest = rest[1..].trim_ascii_start();
                    ("mark", if first == '{' { "{}" } else { "[]" }.to_owned())
                }
                '{' | '[' | ',' => {
                    depth += usize::from(first != ',');
                    self.parts.push(("mark", token.to_owned()));
                    self.parts.extend(new_line(depth));
                    continue;
                }
                '}' | ']' => {
                    depth -= 1;
                    self.parts.extend(new_line(depth));
                    ("mark", token.to_owned())
                }
                ':' => ("mark", ": ".to_owned()),
                '"' => (if rest.starts_with(':') { "name" } else { "text" }, escape::json(token)),
                _ => ("", token.to_owned()),
            };
            self.parts.push(part);
        }
    }

    pub fn text(&self) -> String {
        self.parts.iter().map(|(_, text)| &**text).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(bytes: &[u8]) -> String {
        Code::of("", Some(bytes)).folded().text()
    }

    #[test]
    fn json_keeps_its_numbers_and_its_order() {
        let json = br#" {"z":[ ],"a":[12345678901234567890123,1.10,"\\\"}"]} "#;
        let lines = [
            "{",
            r#"  "z": [],"#,
            r#"  "a": ["#,
            "    12345678901234567890123,",
            "    1.10,",
            r#"    "\\\"}""#,
            "  ]",
            "}",
        ];
        assert_eq!(text(json), lines.join("\n"));
    }

    /// The text, with `<`, `|` and `>` for the edges of folds.
    fn folds(bytes: &[u8]) -> String {
        let parts = Code::of("", Some(bytes)).folded().parts;
        String::from_iter(parts.iter().map(|(name, text)| match *name {
            FOLD => "<",
            FOLD_BODY => "|",
            FOLD_END => ">",
            _ => text,
        }))
    }

    #[test]
    fn objects_and_arrays_fold_up_to_a_depth() {
        let lines = ["<{", r#"|<  "a": ["#, "|    1.10", "  ],", r#">  "{": {}"#, "}>"];
        assert_eq!(folds(br#"{"a":[1.10],"{":{}}"#), lines.join("\n"));
        assert_eq!(folds(b"{\nno JSON\n}"), "{\nno JSON\n}");
        // The second value is shown only in part.
        for depth in [100, SHOWN_BYTES] {
            let deep = folds(["[", "1", "]"].map(|part| part.repeat(depth)).concat().as_bytes());
            assert_eq!(["<", "|", ">"].map(|edge| deep.matches(edge).count()), [MOST_INDENTS; 3]);
        }
    }

    #[test]
    fn other_values_show_each_byte() {
        assert_eq!(text("a\u{202e}\x1b\n".as_bytes()), "a\\u{202e}\\u{1b}\n");
        assert!(text(b"\0A\xff").starts_with("0000  00 41 ff"));
        assert!(text("é".repeat(SHOWN_BYTES).as_bytes()).ends_with("é\n… and 65.5 kB more"));
        assert_ne!(preview(None), preview(Some(b"null")));
    }

    #[test]
    fn fuzz_shown_value() {
        ringlog_fuzz::Target::new("shown-value").seeds([br#"{"a":[1,{},"\u00e9\"",null]}"#.to_vec()]).run(
            |bytes| {
                let (shown, _) = (text(bytes), preview(Some(bytes)));
                let parsed =
                    serde_json::from_slice::<serde_json::Value>(bytes).map_err(|error| error.to_string())?;
                assert!(
                    bytes.len() > SHOWN_BYTES || serde_json::from_str(&shown).ok() == Some(parsed),
                    "{shown}"
                );
                Ok::<_, String>(())
            },
        );
    }
}
