//! The terminal of `ringlog top`: a screen of its own, and keys without Enter.
//!
//! Invariant: when [`Terminal`] is dropped, the terminal is as it was.

use std::io::{self, Read, Write};

use ringlog_reactor::stdio::{Stdin, Stdout};
use rustix::termios::{
    LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcgetwinsize, tcsetattr,
};

/// The other screen, no cursor, and no wrapping of long lines; and back.
const ENTER: &[u8] = b"\x1b[?1049h\x1b[?25l\x1b[?7l";
const LEAVE: &[u8] = b"\x1b[?7h\x1b[?25h\x1b[?1049l";

/// See the head of this file.
pub struct Terminal {
    before: Termios,
}

impl Terminal {
    /// Takes over standard input and standard output, which are a terminal.
    pub fn open() -> io::Result<Terminal> {
        let before = tcgetattr(io::stdin())?;
        let mut raw = before.clone();
        raw.local_modes.remove(LocalModes::ICANON | LocalModes::ECHO);
        // A read waits for a tenth of a second. Ctrl-Z would leave the shell on this screen.
        for (code, value) in
            [(SpecialCodeIndex::VMIN, 0), (SpecialCodeIndex::VTIME, 1), (SpecialCodeIndex::VSUSP, 0)]
        {
            raw.special_codes[code] = value;
        }
        tcsetattr(io::stdin(), OptionalActions::Now, &raw)?;
        let terminal = Terminal { before };
        Stdout::open()?.write_all(ENTER).map(|()| terminal)
    }

    /// Its columns and rows.
    pub fn size(&self) -> (usize, usize) {
        let known = tcgetwinsize(io::stdout()).ok().filter(|size| size.ws_col > 0 && size.ws_row > 0);
        known.map_or((80, 24), |size| (size.ws_col.into(), size.ws_row.into()))
    }

    /// The next key, if one is pressed within a moment.
    pub fn key(&self) -> io::Result<Option<u8>> {
        let mut key = [0];
        Ok((Stdin::open()?.read(&mut key)? == 1).then_some(key[0]))
    }

    /// Replaces the screen by these lines.
    pub fn draw(out: &mut impl Write, lines: &[String]) -> io::Result<()> {
        (1..).zip(lines).try_for_each(|(row, line)| write!(out, "\x1b[{row}H\x1b[2K{line}"))
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // If the terminal has gone, nothing is left to restore.
        let _ = Stdout::open().and_then(|mut out| out.write_all(LEAVE));
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.before);
    }
}
