//! The payload of a record, after its stamp.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;

use ringlog_reactor::{Random, small_file};

/// The largest file with payloads. The file is kept in memory.
const MAX_FILE_BYTES: u64 = 256 << 20;

/// The source of payloads, as an option of the command line.
#[derive(Clone, Debug, PartialEq)]
pub enum Payload {
    /// Random bytes, which cannot be compressed.
    Random,
    /// The lines of a file, in turn. Their lengths are the sizes of the payloads.
    Lines(PathBuf),
}

impl FromStr for Payload {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once(':') {
            None if text == "random" => Ok(Payload::Random),
            Some(("lines", path)) => Ok(Payload::Lines(PathBuf::from(path))),
            _ => Err(format!("`{text}` is not a payload: use `random` or `lines:FILE`")),
        }
    }
}

impl fmt::Display for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Payload::Random => f.write_str("random"),
            Payload::Lines(path) => write!(f, "lines:{}", path.display()),
        }
    }
}

/// Makes payloads. Clones share the file.
#[derive(Clone, Debug)]
pub enum PayloadSource {
    /// See [`Payload::Random`].
    Random,
    /// See [`Payload::Lines`].
    Lines(Arc<Lines>),
}

/// A file and the positions of its lines.
#[derive(Debug)]
pub struct Lines {
    text: Vec<u8>,
    /// Start and end of each line.
    places: Vec<(usize, usize)>,
}

impl PayloadSource {
    /// Reads the file, if there is one.
    ///
    /// # Errors
    /// A message for the user, if the file cannot be used.
    pub fn open(payload: &Payload) -> Result<PayloadSource, String> {
        match payload {
            Payload::Random => Ok(PayloadSource::Random),
            Payload::Lines(path) => {
                let lines =
                    read_lines(path).map_err(|error| format!("--payload {}: {error}", path.display()))?;
                Ok(PayloadSource::Lines(Arc::new(lines)))
            }
        }
    }

    /// The length of the payload of record `number`. `None` if [`Sizes`](super::sizes::Sizes) decides it.
    pub fn length(&self, number: u64) -> Option<usize> {
        match self {
            PayloadSource::Random => None,
            PayloadSource::Lines(lines) => Some(lines.line(number).len()),
        }
    }

    /// Writes the payload of record `number`.
    pub fn fill(&self, number: u64, random: &Random, into: &mut [u8]) {
        match self {
            PayloadSource::Random => {
                for word in into.chunks_mut(8) {
                    word.copy_from_slice(&random.next().to_le_bytes()[..word.len()]);
                }
            }
            PayloadSource::Lines(lines) => into.copy_from_slice(lines.line(number)),
        }
    }
}

impl Lines {
    fn line(&self, number: u64) -> &[u8] {
        let (begin, end) = self.places[(number % self.places.len() as u64) as usize];
        &self.text[begin..end]
    }
}

fn read_lines(path: &Path) -> io::Result<Lines> {
    let text = small_file::read(path, MAX_FILE_BYTES)?;
    let mut places = Vec::new();
    let mut begin = 0;
    for line in text.split_inclusive(|byte| *byte == b'\n') {
        let end = begin + line.strip_suffix(b"\n").unwrap_or(line).len();
        places.push((begin, end));
        begin += line.len();
    }
    if places.is_empty() {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the file is empty"));
    }
    Ok(Lines { text, places })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_come_in_turn_without_their_ends() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("lines");
        std::fs::write(&path, "first\n\nthird").expect("it can be written");
        let source = PayloadSource::open(&Payload::Lines(path)).expect("it can be read");
        let line = |number| {
            let mut bytes = vec![0; source.length(number).expect("lines have lengths")];
            source.fill(number, &Random::new(0), &mut bytes);
            String::from_utf8(bytes).expect("text")
        };
        assert_eq!([line(0), line(1), line(2), line(3)], ["first", "", "third", "first"]);
    }

    #[test]
    fn a_missing_or_empty_file_is_named() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("empty");
        let error = PayloadSource::open(&Payload::Lines(path.clone())).expect_err("it is missing");
        assert!(error.contains("empty"), "{error}");
        std::fs::write(&path, "").expect("it can be written");
        assert!(
            PayloadSource::open(&Payload::Lines(path))
                .expect_err("it is empty")
                .contains("the file is empty")
        );
    }

    #[test]
    fn an_error_says_what_is_allowed() {
        for text in ["", "zeros", "file", "random:3"] {
            assert!(text.parse::<Payload>().is_err_and(|error| error.contains("lines:FILE")), "{text:?}");
        }
    }
}
