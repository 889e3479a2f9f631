//! Encodes and decodes a journal: a snapshot followed by deltas, each in a frame with a checksum or
//! sealed.
//!
//! ```text
//! frame    length of the body (u32, little endian), CRC-32C of these four bytes, body
//! plain    message, CRC-32C of context and message
//! sealed   message, encrypted and authenticated with the context
//! ```
//!
//! The context is the tail of the previous frame, so that no frame can be lost, moved or repeated
//! unnoticed.

use std::io;
use weft_pki::LocalKey;

const CHECKSUM: usize = 4;
const HEADER: usize = 4 + CHECKSUM;
/// Length of the context, equal to the shortest frame. A sealed frame ends with its authentication
/// tag, a plain one with its checksum.
const CONTEXT: usize = HEADER + CHECKSUM;

/// The result of decoding the next frame.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// A message, and the offset of the end of its frame.
    Message(Vec<u8>, usize),
    /// The end of the journal.
    End,
    /// A frame that was cut short by a crash. Earlier frames are intact.
    Torn,
    /// Corrupt data.
    Damaged,
}

/// Returns the context for a frame that is appended to `journal`.
pub(super) fn context(journal: &[u8]) -> &[u8] {
    &journal[journal.len().saturating_sub(CONTEXT)..]
}

/// Encodes a message as the frame that follows `context`.
pub(super) fn frame(key: Option<&LocalKey>, context: &[u8], message: &[u8]) -> io::Result<Vec<u8>> {
    let body = match key {
        Some(key) => key.seal(context, message).map_err(io::Error::other)?,
        None => [message, &checksum(context, message)].concat(),
    };
    let length = u32::try_from(body.len()).map_err(io::Error::other)?.to_le_bytes();
    Ok([&length, &checksum(&[], &length), body.as_slice()].concat())
}

/// Decodes the frame that begins at `at`.
pub(super) fn next(key: Option<&LocalKey>, journal: &[u8], at: usize) -> Next {
    let (before, rest) = journal.split_at(at);
    if rest.is_empty() {
        return Next::End;
    }
    let Some((header, rest)) = rest.split_first_chunk::<HEADER>() else {
        return Next::Torn;
    };
    let [a, b, c, d, sum @ ..] = *header;
    let length = [a, b, c, d];
    if sum != checksum(&[], &length) {
        // After a power failure a file may have its new length, and zeros instead of the data.
        let blank = header.iter().chain(rest).all(|byte| *byte == 0);
        return if blank { Next::Torn } else { Next::Damaged };
    }
    let length = usize::try_from(u32::from_le_bytes(length)).unwrap_or(usize::MAX);
    let message = rest.get(..length).and_then(|body| open(key, context(before), body));
    match message {
        Some(message) => Next::Message(message, at + HEADER + length),
        // Only the last frame can be torn: each is written after the previous one is on disk.
        None if length >= rest.len() => Next::Torn,
        None => Next::Damaged,
    }
}

fn open(key: Option<&LocalKey>, context: &[u8], body: &[u8]) -> Option<Vec<u8>> {
    if let Some(key) = key {
        return key.open(context, body);
    }
    let (message, sum) = body.split_last_chunk::<CHECKSUM>()?;
    (*sum == checksum(context, message)).then(|| message.to_vec())
}

fn checksum(context: &[u8], bytes: &[u8]) -> [u8; CHECKSUM] {
    crc32c::crc32c_append(crc32c::crc32c(context), bytes).to_le_bytes()
}
