//! Warns of bytes that `produce` stores although the user probably did not mean them: byte order marks,
//! UTF-16, and carriage returns. The bytes are not removed, because a line may contain any bytes.

/// Examines the lines of an input until it has warned once.
pub struct TextForms {
    has_warned: bool,
}

impl TextForms {
    /// With `is_plain` false, an option has named the form of the input, and nothing is examined.
    pub fn new(is_plain: bool) -> TextForms {
        TextForms { has_warned: !is_plain }
    }

    /// The warning for line `number`, counted from 1.
    pub fn warning(&mut self, number: u64, line: &[u8]) -> Option<String> {
        if self.has_warned {
            return None;
        }
        let warning = match (number, line) {
            (1, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) => {
                "the input looks like UTF-16, and is split in wrong places; convert it with `iconv -f UTF-16 -t UTF-8`"
                    .to_owned()
            }
            (1, [0xef, 0xbb, 0xbf, ..]) => {
                "the input begins with a byte order mark, which becomes a part of line 1; --crlf removes it, and each CR"
                    .to_owned()
            }
            (_, [before @ .., b'\r']) if before.contains(&b'\r') => {
                format!("line {number} has several CR, which end no line; convert them with `tr '\\r' '\\n'`")
            }
            (_, [.., b'\r']) => {
                format!("line {number} ends with CR LF, and the CR becomes a part of its value; --crlf removes it")
            }
            _ => return None,
        };
        self.has_warned = true;
        Some(warning)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_is_named_once() {
        let forms: [(&[u8], _); 4] = [
            (b"\xff\xfea\0", "iconv"),
            (b"\xef\xbb\xbfa", "order mark"),
            (b"a\rb\r", "`tr "),
            (b"a\r", "CR LF"),
        ];
        for (line, message) in forms {
            let mut forms = TextForms::new(true);
            assert!(forms.warning(1, line).is_some_and(|warning| warning.contains(message)), "{message}");
            assert_eq!(forms.warning(2, b"a\r"), None);
        }
        assert_eq!(TextForms::new(true).warning(2, b"\xff\xfe"), None);
    }
}
