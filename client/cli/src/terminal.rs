//! Controls the local terminal for a remote command: raw mode and window size.

use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetwinsize, tcsetattr};
use std::io;
use weft_proto::access::TerminalSize;

/// The terminal in raw mode, in which all input goes to the remote command. Dropping it restores
/// the previous mode.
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
        // The terminal may already be gone.
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.0);
    }
}

/// Fallback size if the real one is unknown.
const DEFAULT_SIZE: TerminalSize = TerminalSize { rows: 24, columns: 80 };

/// Returns the size of the terminal that shows standard output.
pub(crate) fn size() -> TerminalSize {
    let found = tcgetwinsize(io::stdout())
        .or_else(|_| tcgetwinsize(io::stdin()))
        .map(|size| TerminalSize { rows: size.ws_row, columns: size.ws_col });
    // Serial consoles report a size of zero.
    found.ok().filter(|size| size.rows > 0 && size.columns > 0).unwrap_or(DEFAULT_SIZE)
}
