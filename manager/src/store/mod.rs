//! Applies committed commands to the live state, and notifies subscribers.

#[cfg(test)]
mod tests;

use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::watch;
use weft_core::store::{ChangeSet, Delta, History, Lagged, State, View};
use weft_proto::command::{Command, CommandResult, Conflict, Proposal};
use weft_proto::time::Timestamp;

/// Holds the live state. It has one writer (the log) and any number of readers.
#[derive(Debug)]
pub struct Store {
    current: watch::Sender<View>,
    /// Always in step with `current`: both change while this is locked.
    history: Mutex<History>,
}

impl Default for Store {
    fn default() -> Self {
        Store { current: watch::Sender::new(View::default()), history: Mutex::default() }
    }
}

impl Store {
    /// Returns the current state.
    pub fn view(&self) -> View {
        self.current.borrow().clone()
    }

    /// Subscribes to the state. A subscriber sees the latest view, not every one.
    pub fn subscribe(&self) -> watch::Receiver<View> {
        self.current.subscribe()
    }

    /// Returns every change after a revision, in order and without gaps.
    pub fn changes_since(&self, revision: u64) -> Result<Vec<Arc<ChangeSet>>, Lagged> {
        self.history.lock().sets(revision)
    }

    /// Returns the next `limit` changes after a revision, with the objects as they were then, in
    /// order and without gaps. Fewer than `limit` are all there are.
    pub fn deltas_since(&self, revision: u64, limit: usize) -> Result<Vec<Arc<Delta>>, Lagged> {
        self.history.lock().deltas(revision, limit)
    }

    /// Returns the revision of the last change before a time, as far back as changes are kept.
    pub fn revision_before(&self, at: Timestamp) -> u64 {
        self.history.lock().revision_before(at)
    }

    /// Waits until the state has reached `revision`.
    pub async fn wait_for(&self, revision: u64) -> View {
        self.wait_until(|view| view.revision() >= revision).await
    }

    /// Waits until the log entry at `index` is applied.
    pub async fn wait_applied(&self, index: u64) -> View {
        self.wait_until(|view| view.index() >= index).await
    }

    async fn wait_until(&self, reached: impl FnMut(&View) -> bool) -> View {
        let mut views = self.subscribe();
        let view = views.wait_for(reached).await.map(|view| view.clone());
        // `self` owns the sender, so the wait cannot end without a view.
        view.unwrap_or_else(|_| self.view())
    }

    /// Applies a committed log entry with a single command.
    pub fn apply(&self, index: u64, command: &Command) -> CommandResult {
        let mut results = self.apply_all(index, 0, [Ok(Proposal::Command(command.clone()))]);
        // One command has one result.
        results.pop().unwrap_or(Ok(index))
    }

    /// Applies the commands of a committed log entry in order, each atomically. Readers see the
    /// state before all of them or after, never one in between. A command that could not be decoded
    /// is rejected with its conflict. `bytes` is the size of the entry.
    pub fn apply_all(
        &self,
        index: u64,
        bytes: usize,
        commands: impl IntoIterator<Item = Result<Proposal, Conflict>>,
    ) -> Vec<CommandResult> {
        let commands = commands.into_iter();
        let (count, _) = commands.size_hint();
        let mut state = State::clone(&self.current.borrow());
        let mut results = Vec::with_capacity(count);
        let mut news = Vec::with_capacity(count);
        for command in commands {
            let (at, own_bytes, (result, steps, before)) = match command {
                Ok(Proposal::Command(command)) => {
                    (command.at, None, state.transact(index, command))
                }
                Ok(Proposal::Part(part)) => {
                    let whole = part.count.saturating_mul(part.data.len());
                    (part.at, Some(whole), state.transact_part(index, part))
                }
                Err(conflict) => {
                    results.push(Err(conflict));
                    continue;
                }
            };
            if let Ok(revision) = result
                && !steps.is_empty()
            {
                news.push((revision, at, steps, before, own_bytes));
            }
            results.push(result);
        }
        state.advance(index);
        let mut history = self.history.lock();
        for (revision, at, steps, before, own_bytes) in news {
            history.push(revision, at, steps, before, own_bytes.unwrap_or(bytes / results.len()));
        }
        self.current.send_replace(Arc::new(state));
        results
    }

    /// Advances past a log entry without a command.
    pub fn advance(&self, index: u64) {
        self.apply_all(index, 0, []);
    }

    /// Replaces the whole state by a restored one.
    pub fn restore(&self, state: State) {
        let mut history = self.history.lock();
        *history = History::begin(state.revision());
        self.current.send_replace(Arc::new(state));
    }
}
