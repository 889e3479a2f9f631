//! Defines access to running tasks (exec, port forwarding and file copies), and the flow control of
//! its streams.

use crate::wire;
use crate::wire::access_frame::Kind;
use std::fmt;

/// Maximum size of a chunk of data, in bytes.
pub const CHUNK: usize = 32 << 10;

/// Number of chunks that one side may send before it needs more credit: 1 MiB in flight, which
/// gives 10 MB/s between continents. Every hop must be able to buffer this much.
pub const WINDOW: u32 = 32;

/// Capacity of a queue of frames: a window of chunks, and as many frames without data.
pub const FRAMES: usize = 2 * WINDOW as usize;

/// Number of chunks for which credit is granted at a time.
const GRANT: u32 = WINDOW / 4;

/// Exit code of a command that could not be run to its end, as in `docker run` and `podman exec`.
pub const NOT_RUN: u8 = 125;

/// An operation that a user requests on a running task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccessOperation {
    /// Run a command.
    Exec(ExecSpec),
    /// Start a task that waits for its client, and carry its [`AttachedStreams`].
    Attach,
    /// Allow connections to these ports for as long as the stream is open.
    Forward(Vec<u16>),
    /// Connect to a port.
    Connect {
        /// The port.
        port: u16,
        /// The ticket returned by the `Forward` operation.
        ticket: String,
    },
    /// Read files, as a tar archive.
    ReadFiles {
        /// File or directory in the task.
        path: String,
        /// Directory to prepend to the names in the archive; empty: none.
        prefix: String,
    },
    /// Write files from a tar archive.
    WriteFiles {
        /// Destination in the task.
        path: String,
        /// What the archive contains.
        source: CopySource,
        /// Preserve the owners in the archive, instead of using root.
        owners: bool,
    },
}

/// A command to run in a task.
#[derive(Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ExecSpec {
    /// Program and arguments.
    pub command: Vec<String>,
    /// Variables in addition to the task's own, as `NAME=VALUE`.
    pub environment: Vec<String>,
    /// User, in the format of a service's `--user`; `None`: the task's.
    pub user: Option<String>,
    /// Working directory; `None`: the task's.
    pub working_dir: Option<String>,
    /// Attach standard input; otherwise it is empty.
    pub input: bool,
    /// Allocate a terminal of this size.
    pub terminal: Option<TerminalSize>,
}

impl ExecSpec {
    /// Returns the names of the variables, without their values.
    pub fn variables(&self) -> impl Iterator<Item = &str> {
        self.environment
            .iter()
            .map(|variable| variable.split_once('=').map_or(&**variable, |(name, _)| name))
    }
}

impl fmt::Debug for ExecSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Values may be passwords.
        let variables: Vec<_> = self.variables().collect();
        f.debug_struct("ExecSpec")
            .field("command", &self.command)
            .field("variables", &variables)
            .field("user", &self.user)
            .field("working_dir", &self.working_dir)
            .field("input", &self.input)
            .field("terminal", &self.terminal)
            .finish()
    }
}

/// The standard streams of a task that belongs to a client. The task starts once the client has
/// attached, and is stopped when it leaves. Its output is not logged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct AttachedStreams {
    /// Standard input comes from the client; otherwise it is empty.
    pub input: bool,
    /// Allocate a terminal of this size.
    pub terminal: Option<TerminalSize>,
    /// They [outlive a connection](crate::resumable). Never with a terminal.
    #[serde(default)]
    pub resumable: bool,
}

/// Size of a terminal, in characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct TerminalSize {
    /// Number of rows.
    pub rows: u16,
    /// Number of columns.
    pub columns: u16,
}

/// The source of a copy, which determines how the destination is resolved.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct CopySource {
    /// Kind.
    pub kind: SourceKind,
    /// Last component of its path.
    pub name: String,
}

/// Kind of a copy's source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum SourceKind {
    /// A file, or a symbolic link.
    File,
    /// A directory.
    Directory,
    /// The contents of a directory, without the directory itself: `DIR/.`, or an archive.
    Contents,
}

/// Counts the chunks that may still be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SendCredit(u32);

impl Default for SendCredit {
    fn default() -> Self {
        Self(WINDOW)
    }
}

impl SendCredit {
    /// Returns true if a chunk may be sent.
    pub fn is_open(self) -> bool {
        self.0 > 0
    }

    /// Records that a chunk was sent.
    pub fn spend(&mut self) {
        self.0 = self.0.saturating_sub(1);
    }

    /// Records credit from the other side.
    pub fn grant(&mut self, chunks: u32) {
        self.0 = self.0.saturating_add(chunks).min(WINDOW);
    }
}

/// Counts the chunks that were consumed but not yet acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Taken(u32);

impl Taken {
    /// Records that a chunk was consumed. Returns the credit to grant, if any is due.
    pub fn add(&mut self) -> Option<u32> {
        self.0 += 1;
        (self.0 >= GRANT).then(|| std::mem::take(&mut self.0))
    }
}

/// Enforces the window on a manager that relays frames. A sender that ignored it could fill
/// connections that others share.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FlowMeter(SendCredit);

/// One side sent more than its credit allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("more data was sent than the window permits")]
pub struct Overflow;

impl FlowMeter {
    /// Checks a frame from this side.
    ///
    /// # Errors
    /// The frame is a chunk that is too large, or not covered by credit.
    pub fn check(&mut self, frame: &wire::AccessFrame) -> Result<(), Overflow> {
        let Some(Kind::Data(chunk) | Kind::Errors(chunk)) = &frame.kind else {
            return Ok(());
        };
        if chunk.len() > CHUNK || !self.0.is_open() {
            return Err(Overflow);
        }
        self.0.spend();
        Ok(())
    }

    /// Records credit that the other side grants with a frame.
    pub fn hear(&mut self, frame: &wire::AccessFrame) {
        if let Some(Kind::Credit(chunks)) = frame.kind {
            self.0.grant(chunks);
        }
    }
}

impl From<Kind> for wire::AccessFrame {
    fn from(kind: Kind) -> Self {
        wire::AccessFrame { kind: Some(kind) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunk(size: usize) -> wire::AccessFrame {
        Kind::Data(vec![0; size].into()).into()
    }

    #[test]
    fn a_sender_that_waits_for_credit_never_exceeds_the_window_and_never_stalls() {
        let (mut credit, mut taken, mut meter) =
            (SendCredit::default(), Taken::default(), FlowMeter::default());
        let mut waiting = 0;
        for _ in 0..10 * WINDOW {
            while credit.is_open() {
                credit.spend();
                meter.check(&chunk(CHUNK)).unwrap();
                waiting += 1;
            }
            assert!(waiting <= WINDOW);
            // A reader that consumes everything.
            while waiting > 0 {
                waiting -= 1;
                if let Some(granted) = taken.add() {
                    meter.hear(&Kind::Credit(granted).into());
                    credit.grant(granted);
                }
            }
            assert!(credit.is_open());
        }
    }

    #[test]
    fn a_sender_that_ignores_the_window_is_detected() {
        let mut meter = FlowMeter::default();
        for _ in 0..WINDOW {
            meter.check(&chunk(1)).unwrap();
        }
        assert_eq!(meter.check(&chunk(1)), Err(Overflow));
        assert_eq!(meter.check(&Kind::End(true).into()), Ok(()));
        meter.hear(&Kind::Credit(1).into());
        assert_eq!(meter.check(&chunk(1)), Ok(()));
        assert_eq!(FlowMeter::default().check(&chunk(CHUNK + 1)), Err(Overflow));
    }

    #[test]
    fn no_credit_exceeds_the_window() {
        let mut credit = SendCredit::default();
        credit.grant(u32::MAX);
        assert_eq!(credit, SendCredit::default());
    }

    #[test]
    fn values_of_variables_are_not_shown() {
        let order =
            ExecSpec { environment: vec!["PGPASSWORD=hunter2".to_owned()], ..ExecSpec::default() };
        let shown = format!("{order:?}");
        assert!(shown.contains("PGPASSWORD") && !shown.contains("hunter2"), "{shown}");
    }
}
