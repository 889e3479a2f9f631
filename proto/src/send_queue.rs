//! Fills the chunks of an [access stream](crate::access), whose window counts chunks and not bytes.
//!
//! While there is credit, everything is sent as it comes. Without credit, the sender reads up to a
//! window ahead and joins the pieces, so that the next credit is spent on full chunks.

use crate::access::{CHUNK, SendCredit, WINDOW};
use crate::wire::access_frame::Kind;
use bytes::{Bytes, BytesMut};
use std::collections::VecDeque;

/// Pieces in a chunk with [`Packing::Resumable`]. Two windows of them are half of the pieces that a
/// node keeps for a client that resumes.
const MAX_PIECES: usize = 128;

/// How pieces of data may be put into chunks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Packing {
    /// Only the bytes and their order matter.
    Bytes,
    /// The output may be [resumable](crate::resumable). A client resumes only between two pieces, so
    /// none is split. Each piece of standard error is a message, so those are not joined.
    Resumable,
}

/// The frames that one side has yet to send, and its credit.
#[derive(Debug)]
pub struct SendQueue {
    packing: Packing,
    credit: SendCredit,
    frames: VecDeque<Kind>,
    /// Number of pieces in the last frame.
    pieces: usize,
}

impl SendQueue {
    /// Creates an empty queue with a window of credit.
    pub fn new(packing: Packing) -> Self {
        Self { packing, credit: SendCredit::default(), frames: VecDeque::new(), pieces: 0 }
    }

    /// Returns true if more may be read for it.
    pub fn has_room(&self) -> bool {
        self.frames.len() < WINDOW as usize
    }

    /// Returns true if everything was sent.
    pub fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    /// Records credit from the other side.
    pub fn grant(&mut self, chunks: u32) {
        self.credit.grant(chunks);
    }

    /// Adds a piece of at most [`CHUNK`] bytes, or another frame that must keep its place.
    pub fn push(&mut self, mut frame: Kind) {
        let splits = self.packing == Packing::Bytes;
        let joinable = match (self.frames.back_mut(), &mut frame) {
            (Some(Kind::Data(last)), Kind::Data(piece)) => Some((last, piece)),
            (Some(Kind::Errors(last)), Kind::Errors(piece)) if splits => Some((last, piece)),
            _ => None,
        };
        if let Some((last, piece)) = joinable {
            let room = CHUNK.saturating_sub(last.len());
            if piece.len() <= room && (splits || self.pieces < MAX_PIECES) {
                append(last, piece);
                self.pieces += 1;
                return;
            }
            if splits && room > 0 {
                append(last, &piece.split_to(room));
            }
        }
        self.frames.push_back(frame);
        self.pieces = 1;
    }

    /// Returns the next frame if it may be sent now.
    pub fn pop(&mut self) -> Option<Kind> {
        if matches!(self.frames.front()?, Kind::Data(_) | Kind::Errors(_)) {
            if !self.credit.is_open() {
                return None;
            }
            self.credit.spend();
        }
        self.frames.pop_front()
    }
}

fn append(chunk: &mut Bytes, more: &[u8]) {
    // This copies only the first time, while the chunk shares its buffer.
    let mut joined = BytesMut::from(std::mem::take(chunk));
    joined.extend_from_slice(more);
    *chunk = joined.freeze();
}

#[cfg(test)]
mod tests {
    use super::*;

    fn data(size: usize) -> Kind {
        Kind::Data(vec![7; size].into())
    }

    fn errors(size: usize) -> Kind {
        Kind::Errors(vec![7; size].into())
    }

    /// Returns what is sent for pieces that arrive while there is no credit.
    fn packed(packing: Packing, pieces: Vec<Kind>) -> Vec<Kind> {
        let mut queue = SendQueue::new(packing);
        for _ in 0..WINDOW {
            queue.push(data(1));
            assert_eq!(queue.pop(), Some(data(1)), "with credit, nothing waits");
        }
        for piece in pieces {
            queue.push(piece);
            assert_eq!(queue.pop(), None);
        }
        queue.grant(WINDOW);
        std::iter::from_fn(|| queue.pop()).collect()
    }

    #[test]
    fn waiting_pieces_fill_chunks_and_keep_their_order() {
        let end = || Kind::End(true);
        let pieces = vec![data(CHUNK - 1), data(3), errors(1), errors(2), data(4), end()];
        let chunks = [data(CHUNK), data(2), errors(3), data(4), end()];
        assert_eq!(packed(Packing::Bytes, pieces), chunks);
    }

    #[test]
    fn resumable_output_keeps_its_remarks_and_the_places_to_resume_at() {
        let pieces = vec![data(CHUNK - 1), data(3), data(4), errors(1), errors(2)];
        let chunks = [data(CHUNK - 1), data(7), errors(1), errors(2)];
        assert_eq!(packed(Packing::Resumable, pieces), chunks);
        let tiny = vec![data(1); MAX_PIECES + 1];
        assert_eq!(packed(Packing::Resumable, tiny), [data(MAX_PIECES), data(1)]);
    }

    #[test]
    fn at_most_a_window_is_read_ahead() {
        let mut queue = SendQueue::new(Packing::Bytes);
        let mut read = 0;
        while queue.has_room() {
            queue.push(data(CHUNK));
            queue.pop();
            read += 1;
        }
        assert_eq!(read, 2 * WINDOW);
    }
}
