//! What the demo sends: a file, standard input if something comes from there, or text of Ringlog's own
//! repository.

use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use ringlog_broker_commands::failure::Failure;
use ringlog_broker_commands::stop::Stop;
use ringlog_protocol::limits::DEFAULT_MAX_BATCH_BYTES;
use ringlog_reactor::say;
use ringlog_reactor::stdio::Stdin;

use super::super::input::Input;
use super::super::lines::Lines;

/// Files of this package. They are part of the binary, so an installed one has them too.
const TEXT: &[&str] = &[
    include_str!("mod.rs"),
    include_str!("../produce.rs"),
    include_str!("../consume.rs"),
    include_str!("../serve.rs"),
    include_str!("../side_file.rs"),
];
/// A pipe that sends nothing for this long was probably inherited, for example from a service manager.
const SILENT_AFTER: Duration = Duration::from_secs(5);
/// A record must fit into a batch, with its header.
const MOST_LINE_BYTES: usize = DEFAULT_MAX_BATCH_BYTES - 1024;
/// This many short lines at the beginning of the input are sent again one at a time.
const KEPT_LINES: usize = 1_000;
const KEPT_LINE_BYTES: usize = 4 << 10;

/// The lines to send.
pub struct Source {
    name: String,
    lines: Either,
    /// The beginning of the input.
    kept: Vec<Bytes>,
}

enum Either {
    Given(Lines<Box<dyn Read>>),
    /// The repository's text, which is in `kept`: how many lines are left, and the index of the next one.
    Own {
        left: u64,
        next: usize,
    },
}

impl Source {
    /// Chooses the input. `records` is for the repository's text, which is repeated as often as necessary.
    pub fn open(file: Option<&Path>, records: u64) -> Result<Source, Failure> {
        let given = |name: String, input: Box<dyn Read>| {
            let lines = Either::Given(Lines::new(input, MOST_LINE_BYTES));
            Source { name, lines, kept: Vec::new() }
        };
        if let Some(path) = file {
            let file = File::open(path).map_err(Failure::cannot_read(path))?;
            return Ok(given(format!("the lines of {}", path.display()), Box::new(file)));
        }
        if let Some(input) = piped_input()? {
            return Ok(given("the lines of standard input".to_owned(), Box::new(input)));
        }
        let text = TEXT.iter().flat_map(|text| text.lines());
        let kept = text.map(|line| Bytes::from_static(line.as_bytes())).collect();
        Ok(Source {
            name: "Ringlog's own text".to_owned(),
            lines: Either::Own { left: records, next: 0 },
            kept,
        })
    }

    /// The name of the input, for messages.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The next line; `None` at the end.
    pub fn next_line(&mut self) -> Result<Option<Bytes>, String> {
        let lines = match &mut self.lines {
            Either::Own { left: 0, .. } => return Ok(None),
            Either::Own { left, next } => {
                let line = self.kept[*next].clone();
                *left -= 1;
                *next = (*next + 1) % self.kept.len();
                return Ok(Some(line));
            }
            Either::Given(lines) => lines,
        };
        let line = lines.next_line();
        let line = line.map_err(|error| format!("cannot read {}: {error}", self.name))?;
        if let Some(line) = &line
            && self.kept.len() < KEPT_LINES
            && line.len() <= KEPT_LINE_BYTES
        {
            // A copy, because a slice would keep the memory of the whole read.
            self.kept.push(Bytes::copy_from_slice(line));
        }
        Ok(line)
    }

    /// The beginning of the input, again and again. One empty line if all lines were too long.
    pub fn again(&self) -> impl Iterator<Item = Bytes> {
        let empty = self.kept.is_empty().then(Bytes::new);
        self.kept.iter().cloned().chain(empty).cycle()
    }
}

/// Standard input, if it is a pipe, a socket or a file, and something comes from it.
fn piped_input() -> Result<Option<Input>, Failure> {
    let is_piped = fs::metadata("/dev/stdin").is_ok_and(|input| {
        let kind = input.file_type();
        kind.is_fifo() || kind.is_socket() || kind.is_file()
    });
    let Ok(input) = Stdin::open() else { return Ok(None) };
    if !is_piped {
        return Ok(None);
    }
    let mut input = Input::start(input, &Stop::default()).map_err(Failure::said)?;
    if input.begins_within(SILENT_AFTER).map_err(Failure::cannot("read standard input"))? {
        return Ok(Some(input));
    }
    say!("nothing comes from standard input, so Ringlog's own text is sent");
    Ok(None)
}
