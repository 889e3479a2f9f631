//! Remembers the results of recent commands, so that a retry is applied only once.
//!
//! Every write adds a random ID and, under load, removes one. A persistent tree of that size would
//! copy two long paths for it. Here the commands are appended to chunks that all versions of the
//! state share, and each version knows how much of them is its own.

use parking_lot::RwLock;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use weft_proto::CommandId;
use weft_proto::command::{AppliedCommand, CommandResult};

/// Time for which applied commands are remembered to deduplicate retries, by the commands'
/// timestamps: longer than proposers and the command line retry.
const RECENT: Duration = Duration::from_secs(60);
/// Minimum number of commands to remember, however old: hours of normal use, regardless of clocks.
const RECENT_MIN: usize = 8192;
/// Maximum number of commands to remember, to bound the memory: about 30 MB, reached after half a
/// minute of thousands per second.
const RECENT_MAX: usize = 131_072;

/// Commands in a chunk. An ID comes again only after it was forgotten, so never within one chunk.
const CHUNK: usize = RECENT_MIN;

/// Recent commands, oldest first. A clone is cheap, and never sees what is added to another.
#[derive(Clone, Debug, Default)]
pub(super) struct RecentCommands {
    chunks: Arc<Vec<Arc<RwLock<Chunk>>>>,
    /// Position of the oldest command, in the first chunk.
    start: usize,
    /// Position after the newest command, counted from the beginning of the first chunk.
    end: usize,
}

#[derive(Debug, Default)]
struct Chunk {
    commands: Vec<AppliedCommand>,
    offsets: HashMap<CommandId, u16>,
}

impl Chunk {
    fn push(&mut self, applied: AppliedCommand) {
        let offset = u16::try_from(self.commands.len()).unwrap_or(u16::MAX);
        self.offsets.insert(applied.id, offset);
        self.commands.push(applied);
    }
}

impl RecentCommands {
    pub(super) fn result(&self, id: CommandId) -> Option<CommandResult> {
        self.chunks.iter().enumerate().find_map(|(number, chunk)| {
            let chunk = chunk.read();
            let offset = usize::from(*chunk.offsets.get(&id)?);
            let is_own = (self.start..self.end).contains(&(number * CHUNK + offset));
            chunk.commands.get(offset).filter(|_| is_own).map(|applied| applied.result.clone())
        })
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = AppliedCommand> {
        (self.start..self.end).filter_map(|position| self.get(position))
    }

    /// Adds a command, and forgets those that are too old or too many.
    pub(super) fn push(&mut self, applied: AppliedCommand) {
        let now = applied.at;
        self.append(applied);
        while let Some(oldest) = self.get(self.start) {
            let count = self.end - self.start;
            if count <= RECENT_MIN || !(now.since(oldest.at) > RECENT || count > RECENT_MAX) {
                return;
            }
            self.start += 1;
            if self.start == CHUNK {
                Arc::make_mut(&mut self.chunks).remove(0);
                (self.start, self.end) = (0, self.end - CHUNK);
            }
        }
    }

    fn get(&self, position: usize) -> Option<AppliedCommand> {
        self.chunks.get(position / CHUNK)?.read().commands.get(position % CHUNK).cloned()
    }

    fn append(&mut self, applied: AppliedCommand) {
        let (number, offset) = (self.end / CHUNK, self.end % CHUNK);
        self.end += 1;
        let mut own = Chunk::default();
        if let Some(shared) = self.chunks.get(number) {
            let mut shared = shared.write();
            if shared.commands.len() == offset {
                return shared.push(applied);
            }
            // Another version has continued from here, as in a dry run.
            shared.commands.iter().take(offset).for_each(|earlier| own.push(earlier.clone()));
        }
        own.push(applied);
        let chunks = Arc::make_mut(&mut self.chunks);
        chunks.truncate(number);
        chunks.push(Arc::new(RwLock::new(own)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::VecDeque;
    use weft_proto::time::Timestamp;

    /// The commands, beside a plain queue that follows the same rule.
    #[derive(Clone, Default)]
    struct Checked(RecentCommands, VecDeque<AppliedCommand>);

    impl Checked {
        fn push(&mut self, number: u64, at_ms: i64) {
            let (id, at) = (CommandId::from_entropy(number.into()), Timestamp::from_millis(at_ms));
            let applied = AppliedCommand { id, at, result: Ok(number) };
            self.0.push(applied.clone());
            self.1.push_back(applied);
            while self.1.len() > RECENT_MAX
                || (self.1.len() > RECENT_MIN && at.since(self.1[0].at) > RECENT)
            {
                self.1.pop_front();
            }
        }

        /// Compares the order, and the results of a sample of the numbers up to `last`.
        fn check(&self, last: u64) {
            assert!(self.0.iter().eq(self.1.iter().cloned()));
            let known: HashMap<_, _> = self.1.iter().map(|one| (one.id, &one.result)).collect();
            let oldest = self.1.front().map_or(0, |one| one.result.clone().unwrap());
            for number in (0..=last).step_by(97).chain([oldest.saturating_sub(1), oldest, last]) {
                let id = CommandId::from_entropy(number.into());
                assert_eq!(self.0.result(id).as_ref(), known.get(&id).copied(), "{number}");
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(8))]

        #[test]
        fn versions_that_share_chunks_do_not_see_each_others_commands(
            steps in prop::collection::vec(
                (any::<prop::sample::Index>(), prop_oneof![1..3_usize, Just(CHUNK), 1..CHUNK], 0..50_000_i64),
                8,
            ),
        ) {
            let (mut versions, mut number, mut now) = (vec![Checked::default()], 0, 0);
            for (parent, count, pause) in steps {
                let mut next = parent.get(&versions[versions.len().saturating_sub(2)..]).clone();
                now += pause;
                for _ in 0..count {
                    number += 1;
                    next.push(number, now);
                }
                versions.push(next);
            }
            versions.iter().for_each(|version| version.check(number));
        }
    }

    #[test]
    fn a_forgotten_command_can_come_again_and_its_chunk_is_freed() {
        let mut recent = Checked::default();
        let last = u64::try_from(RECENT_MIN).unwrap() + 1;
        (1..=last).for_each(|number| recent.push(number, 0));
        recent.push(last + 1, 61_000);
        assert_eq!(recent.0.result(CommandId::from_entropy(1)), None);
        recent.push(1, 61_000);
        assert_eq!(recent.0.result(CommandId::from_entropy(1)), Some(Ok(1)));
        (last + 2..2 * last).for_each(|number| recent.push(number, 61_000));
        recent.check(2 * last);
        assert_eq!(recent.0.chunks.len(), 2);
    }
}
