//! Implements a proposer over an in-memory store, for tests.

use crate::consensus::propose::{BoxFuture, ProposeError, Proposer};
use crate::request_context;
use crate::store::Store;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use weft_core::store::{State, View, max_transaction_bytes};
use weft_proto::CommandId;
use weft_proto::command::{Change, Command};
use weft_proto::convert::encode_changes;
use weft_proto::object::Object;
use weft_proto::time::Timestamp;

type Rival = Box<dyn FnOnce(&State) -> Vec<Change> + Send>;

/// Applies every proposal immediately. Tests can queue concurrent changes that commit before it.
#[derive(Default)]
pub(crate) struct FakeProposer {
    pub(crate) store: Arc<Store>,
    rivals: Mutex<VecDeque<Rival>>,
    failures: Mutex<VecDeque<ProposeError>>,
    proposals: Mutex<Vec<Vec<Change>>>,
    old: Mutex<Option<View>>,
    fresh_reads: AtomicUsize,
    cut_off: AtomicBool,
}

impl FakeProposer {
    /// Creates a state at revision 1 with these objects.
    pub(crate) fn new(objects: Vec<Object>) -> Self {
        let fake = Self::default();
        fake.write(objects.into_iter().map(Change::create).collect());
        fake
    }

    /// Returns the store.
    pub(crate) fn store(&self) -> Arc<Store> {
        self.store.clone()
    }

    /// Returns the current state.
    pub(crate) fn view(&self) -> View {
        self.store.view()
    }

    /// Freezes the local view: it misses all later changes.
    pub(crate) fn fall_behind(&self) {
        *self.old.lock() = Some(self.store.view());
    }

    /// Makes linearizable reads fail, or succeed again.
    pub(crate) fn cut_off(&self, cut_off: bool) {
        self.cut_off.store(cut_off, Ordering::Relaxed);
    }

    /// Counts linearizable reads.
    pub(crate) fn fresh_reads(&self) -> usize {
        self.fresh_reads.load(Ordering::Relaxed)
    }

    /// Changes the state behind the back of the code under test.
    pub(crate) fn write(&self, changes: Vec<Change>) {
        self.apply(changes).unwrap();
    }

    /// Queues concurrent changes that commit between the next decision and its proposal.
    pub(crate) fn rival(&self, changes: Vec<Change>) {
        self.rival_with(|_| changes);
    }

    pub(crate) fn rival_with(&self, rival: impl FnOnce(&State) -> Vec<Change> + Send + 'static) {
        self.rivals.lock().push_back(Box::new(rival));
    }

    /// Makes the next proposal fail.
    pub(crate) fn fail(&self, error: ProposeError) {
        self.failures.lock().push_back(error);
    }

    /// Counts proposals.
    pub(crate) fn proposals(&self) -> usize {
        self.proposals.lock().len()
    }

    fn apply(&self, changes: Vec<Change>) -> Result<u64, ProposeError> {
        let next = self.store.view().revision() + 1;
        self.apply_as(CommandId::from_entropy(u128::from(next)), changes)
    }

    fn apply_as(&self, id: CommandId, mut changes: Vec<Change>) -> Result<u64, ProposeError> {
        changes.splice(0..0, request_context::grant_guard());
        let index = self.store.view().revision() + 1;
        let command = Command {
            id,
            at: Timestamp::from_millis(1_000 * i64::try_from(index).unwrap()),
            actor: request_context::current_actor(
                &self.store.view(),
                weft_core::fixture::node_id(1),
                &changes,
            ),
            changes,
        };
        Ok(self.store.apply(index, &command)?)
    }

    /// Simulates what happens to a proposal before it is applied.
    fn before(&self, changes: &[Change]) -> Result<(), ProposeError> {
        self.proposals.lock().push(changes.to_vec());
        if let Some(error) = self.failures.lock().pop_front() {
            return Err(error);
        }
        let rival = self.rivals.lock().pop_front();
        if let Some(rival) = rival {
            self.write(rival(&self.view()));
        }
        let size = encode_changes(changes).len();
        if size > max_transaction_bytes(&self.view(), changes) {
            return Err(ProposeError::TooLarge(format!("{size} bytes")));
        }
        Ok(())
    }
}

impl Proposer for FakeProposer {
    fn propose(&self, changes: Vec<Change>) -> BoxFuture<'_, Result<u64, ProposeError>> {
        Box::pin(async move {
            self.before(&changes)?;
            self.apply(changes)
        })
    }

    fn propose_as(
        &self,
        id: CommandId,
        changes: Vec<Change>,
    ) -> BoxFuture<'_, Result<u64, ProposeError>> {
        Box::pin(async move {
            self.before(&changes)?;
            self.apply_as(id, changes)
        })
    }

    fn local_view(&self) -> View {
        let old = self.old.lock().clone();
        old.unwrap_or_else(|| self.store.view())
    }

    fn fresh_view(&self) -> BoxFuture<'_, Result<View, ProposeError>> {
        Box::pin(async move {
            self.fresh_reads.fetch_add(1, Ordering::Relaxed);
            if self.cut_off.load(Ordering::Relaxed) {
                return Err(ProposeError::NoLeader("cut off".to_owned()));
            }
            Ok(self.store.view())
        })
    }
}
