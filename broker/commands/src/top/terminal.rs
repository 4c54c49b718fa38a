//! The terminal of `ringlog top`: a screen of its own, and keys without Enter.
//!
//! Invariant: when [`Terminal`] is dropped, the terminal is as it was.
//! Tested by `the_modes_of_a_terminal_are_restored`.

use std::io::{self, Read, Write};
use std::os::fd::AsFd;

use ringlog_reactor::stdio::{Stdin, Stdout};
use rustix::termios::{
    LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcgetwinsize, tcsetattr,
};

/// Switches to the alternate screen, hides the cursor, and turns line wrapping off. `LEAVE` undoes that.
const ENTER: &[u8] = b"\x1b[?1049h\x1b[?25l\x1b[?7l";
const LEAVE: &[u8] = b"\x1b[?7h\x1b[?25h\x1b[?1049l";

/// The terminal of `ringlog top`: a screen of its own, and keys without Enter.
pub struct Terminal {
    _keys: RawMode<io::Stdin>,
}

/// Until it is dropped, a terminal delivers keys without Enter, and does not show them.
struct RawMode<F: AsFd> {
    terminal: F,
    before: Termios,
}

impl<F: AsFd> RawMode<F> {
    fn set(terminal: F) -> io::Result<RawMode<F>> {
        let before = tcgetattr(&terminal)?;
        let mut raw = before.clone();
        raw.local_modes.remove(LocalModes::ICANON | LocalModes::ECHO);
        // A read waits for a tenth of a second. Ctrl-Z is disabled: it would leave the shell on this screen.
        for (code, value) in
            [(SpecialCodeIndex::VMIN, 0), (SpecialCodeIndex::VTIME, 1), (SpecialCodeIndex::VSUSP, 0)]
        {
            raw.special_codes[code] = value;
        }
        tcsetattr(&terminal, OptionalActions::Now, &raw)?;
        Ok(RawMode { terminal, before })
    }
}

impl<F: AsFd> Drop for RawMode<F> {
    fn drop(&mut self) {
        // If the terminal has gone, nothing is left to restore.
        let _ = tcsetattr(&self.terminal, OptionalActions::Now, &self.before);
    }
}

impl Terminal {
    /// Takes over standard input and standard output, which are a terminal.
    pub fn open() -> io::Result<Terminal> {
        let terminal = Terminal { _keys: RawMode::set(io::stdin())? };
        Stdout::open()?.write_all(ENTER).map(|()| terminal)
    }

    /// The columns and rows of the terminal.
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
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_modes_of_a_terminal_are_restored() {
        let terminal = std::fs::File::open("/dev/ptmx").expect("a new pseudo-terminal");
        let modes = || format!("{:?}", tcgetattr(&terminal).unwrap());
        let (before, raw) = (modes(), RawMode::set(&terminal).unwrap());
        assert_ne!(modes(), before);
        drop(raw);
        assert_eq!(modes(), before);
    }
}
