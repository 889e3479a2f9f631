//! Hands the terminal over to a program elsewhere: raw mode, and its size.

use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetwinsize, tcsetattr};
use std::io;
use weft_proto::access::TerminalSize;

/// The terminal in raw mode: all keys go to the program. Dropping it restores the former mode.
#[derive(Debug)]
pub(crate) struct RawTerminal(Termios);

impl RawTerminal {
    /// Puts the terminal of standard input into raw mode.
    pub(crate) fn enter() -> io::Result<RawTerminal> {
        let former = tcgetattr(io::stdin())?;
        let mut raw = former.clone();
        raw.make_raw();
        tcsetattr(io::stdin(), OptionalActions::Now, &raw)?;
        Ok(RawTerminal(former))
    }
}

impl Drop for RawTerminal {
    fn drop(&mut self) {
        // A terminal that is gone has no mode.
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.0);
    }
}

/// Size that programs expect if there is none to be found.
const USUAL: TerminalSize = TerminalSize { rows: 24, columns: 80 };

/// Returns the size of the terminal that shows standard output.
pub(crate) fn size() -> TerminalSize {
    let found = tcgetwinsize(io::stdout())
        .or_else(|_| tcgetwinsize(io::stdin()))
        .map(|size| TerminalSize { rows: size.ws_row, columns: size.ws_col });
    // Serial lines do not know theirs.
    found.ok().filter(|size| size.rows > 0 && size.columns > 0).unwrap_or(USUAL)
}
