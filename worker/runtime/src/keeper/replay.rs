//! Remembers the output that may not have reached the client. Pure.

use crate::ProgramEvent;
use std::collections::VecDeque;

/// More than is in flight at most: a window of 1 MiB, another in the daemon's queue, and the buffer of
/// a socket.
const KEPT_BYTES: u64 = 3 << 20;
/// Bounds the memory for tiny chunks, of which a socket holds a few hundred, and the two windows
/// half of this number: see [`weft_proto::send_queue`].
const KEPT_CHUNKS: usize = 16 << 10;

/// The latest chunks, with their offsets.
#[derive(Default)]
pub(super) struct Replay {
    chunks: VecDeque<(u64, ProgramEvent)>,
    end: u64,
}

impl Replay {
    pub(super) fn push(&mut self, event: &ProgramEvent) {
        let (ProgramEvent::Output(data) | ProgramEvent::Errors(data)) = event else { return };
        self.chunks.push_back((self.end, event.clone()));
        self.end += data.len() as u64;
        while self.chunks.len() > KEPT_CHUNKS
            || self.chunks.front().is_some_and(|(offset, _)| self.end - offset > KEPT_BYTES)
        {
            self.chunks.pop_front();
        }
    }

    /// Returns the chunks from an offset on; `None` if some are forgotten.
    pub(super) fn since(&self, from: u64) -> Option<impl Iterator<Item = &ProgramEvent>> {
        let first = self.chunks.partition_point(|(offset, _)| *offset < from);
        let found = self.chunks.get(first).map_or(self.end, |(offset, _)| *offset);
        (found == from).then(|| self.chunks.range(first..).map(|(_, event)| event))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_is_replayed_whole_or_not_at_all() {
        let mut replay = Replay::default();
        for _ in 0..=KEPT_CHUNKS {
            replay.push(&ProgramEvent::Output("ab".into()));
        }
        let count = |from| replay.since(from).map(Iterator::count);
        assert_eq!([0, 2, 3].map(count), [None, Some(KEPT_CHUNKS), None]);
        assert_eq!([replay.end, replay.end + 1].map(count), [Some(0), None]);
    }
}
