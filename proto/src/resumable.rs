//! Defines what the client of a resumable task and its node exchange within an access stream.
//!
//! On each connection, the input begins with [`StreamOffsets`], and each chunk of standard error is
//! a [`Remark`]. The output is unchanged.

use bytes::{Buf, Bytes};
use std::time::Duration;

/// How long the command goes on without a connection: enough to restart a daemon and elect a leader
/// on a busy machine.
pub const RESUME_TIMEOUT: Duration = Duration::from_secs(120);

/// Bytes of input that a client takes only as the command reads them, at one round trip for each
/// chunk. A command that has read a whole window is loading data, so the rest is sent ahead.
pub const EXACT_INPUT: u64 = 1 << 20;

/// The signal by which a manager says that the client has left for good: SIGHUP.
pub const CLIENT_LEFT: i32 = 1;

/// The positions at which a connection continues, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamOffsets {
    /// In standard input.
    pub input: u64,
    /// In standard output and standard error together.
    pub output: u64,
}

impl StreamOffsets {
    /// Returns the bytes to send.
    pub fn encode(self) -> Bytes {
        [self.input, self.output].into_iter().flat_map(u64::to_be_bytes).collect()
    }

    /// Reads the bytes that were sent.
    pub fn decode(bytes: [u8; 16]) -> Self {
        let mut bytes = bytes.as_slice();
        Self { input: bytes.get_u64(), output: bytes.get_u64() }
    }
}

/// What a node sends beside the output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remark {
    /// Standard error: at most [`Remark::MAX_BYTES`].
    Errors(Bytes),
    /// The command has read this many bytes of its input so far.
    InputRead(u64),
}

impl Remark {
    /// What a chunk holds after the kind.
    pub const MAX_BYTES: usize = crate::access::CHUNK - 1;
    const ERRORS: u8 = 1;
    const INPUT_READ: u8 = 2;

    /// Returns the chunk to send.
    pub fn encode(&self) -> Bytes {
        match self {
            Self::Errors(data) => [&[Self::ERRORS][..], data].concat().into(),
            Self::InputRead(bytes) => {
                [&[Self::INPUT_READ][..], &bytes.to_be_bytes()].concat().into()
            }
        }
    }

    /// Reads a chunk; `None` if it is invalid.
    pub fn decode(mut chunk: Bytes) -> Option<Self> {
        match chunk.try_get_u8().ok()? {
            Self::ERRORS => Some(Self::Errors(chunk)),
            Self::INPUT_READ => chunk.try_get_u64().ok().map(Self::InputRead),
            _ => None,
        }
    }
}
