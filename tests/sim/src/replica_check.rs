//! Compares the replicas at every log entry: same entries, same states, same changes.

use crate::violations::Violations;
use parking_lot::Mutex;
use std::collections::hash_map::DefaultHasher;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};
use std::io::Read;
use std::sync::Arc;
use weft_core::store::State;
use weft_history::{Change, ChangeLog};
use weft_manager::store::Store;
use weft_proto::object::ObjectKey;
use weft_raft::{Capture, RestoreError, StateMachine};

/// What all replicas must agree on: the log, the state after each entry, and the changes of each
/// revision. Clones share it.
#[derive(Clone, Debug)]
pub struct ReplicaCheck {
    known: Arc<Mutex<ReplicaLog>>,
    violations: Violations,
}

#[derive(Debug, Default)]
struct ReplicaLog {
    /// Hash of each applied log entry.
    entries: BTreeMap<u64, u64>,
    /// Hash of the state after each entry.
    states: BTreeMap<u64, u64>,
    change_log: ChangeLog,

    applied: u64,
}

impl ReplicaCheck {
    /// Nothing is known yet; violations are added to `violations`.
    pub fn new(violations: Violations) -> ReplicaCheck {
        ReplicaCheck { known: Arc::default(), violations }
    }

    /// Forgets all entries, when the managers go back to an earlier state.
    pub fn forget(&self) {
        let mut known = self.known.lock();
        *known = ReplicaLog { applied: known.applied, ..ReplicaLog::default() };
    }

    /// The changes of all revisions, for checking watch streams.
    pub fn change_log(&self) -> ChangeLog {
        self.known.lock().change_log.clone()
    }

    /// Number of entries applied by all replicas together.
    pub fn applied(&self) -> u64 {
        self.known.lock().applied
    }

    /// Fingerprint of the run: equal only if two runs applied the same entries.
    pub fn fingerprint(&self) -> u64 {
        let known = self.known.lock();
        hash(&(&known.entries, &known.states))
    }

    fn entry(&self, who: &str, index: u64, command: &[u8]) {
        let found = hash(command);
        let known = *self.known.lock().entries.entry(index).or_insert(found);
        if known != found {
            let what = format!("{who} applied a different entry {index} than the others (log, I1)");
            self.violations.add(what);
        }
    }

    /// Checks an entry applied by a replica.
    fn state(&self, who: &str, index: u64, state: &State) {
        let found = hash(&state.to_snapshot().encode());
        let mut known = self.known.lock();
        known.applied += 1;
        if *known.states.entry(index).or_insert(found) != found {
            let what =
                format!("{who} has a different state after entry {index} than the others (I7)");
            self.violations.add(what);
        }
    }

    /// Checks the changes that a replica reports for a revision.
    fn changes(&self, who: &str, revision: u64, changes: Vec<Change>) {
        let entered = self.known.lock().change_log.enter(revision, changes);
        if entered.is_err() {
            let what = format!("{who} changed other objects at revision {revision} (I3)");
            self.violations.add(what);
        }
    }
}

fn hash(what: &(impl Hash + ?Sized)) -> u64 {
    // Its keys are fixed, unlike those of a `HashMap`.
    let mut hasher = DefaultHasher::new();
    what.hash(&mut hasher);
    hasher.finish()
}

/// A state machine wrapper that reports to [`ReplicaCheck`].
pub struct CheckedMachine {
    /// Name of the replica.
    pub who: String,
    /// Wrapped state machine.
    pub inner: Arc<dyn StateMachine>,
    /// Store with its state.
    pub store: Arc<Store>,
    /// Comparison with the other replicas.
    pub replica_check: ReplicaCheck,
    /// Cancelled when its process is dead; what it still applies has no effect.
    pub dead: tokio_util::sync::CancellationToken,
}

impl std::fmt::Debug for CheckedMachine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Witness").field("who", &self.who).finish_non_exhaustive()
    }
}

impl CheckedMachine {
    fn tell(&self, before: &State, index: u64) {
        if self.dead.is_cancelled() {
            return;
        }
        let after = self.store.view();
        if after.index() != index {
            let who = &self.who;
            let what = format!("{who} is at {} after entry {index}", after.index());
            self.replica_check.violations.add(what);
        }
        self.replica_check.state(&self.who, index, &after);
        let mut reported = BTreeSet::new();
        for set in self.store.changes_since(before.revision()).unwrap_or_default() {
            reported.extend(set.changed.iter().copied());
            let changes = set.changed.iter().map(|key| touched(*key)).collect();
            self.replica_check.changes(&self.who, set.revision, changes);
        }
        if let Some(key) = changed(before, &after).find(|key| !reported.contains(key)) {
            let who = &self.who;
            let what = format!("{who} changed {key} with entry {index} without reporting it (I3)");
            self.replica_check.violations.add(what);
        }
    }
}

/// Objects changed by an entry, found by comparing states instead of asking the store.
fn changed<'a>(before: &'a State, after: &'a State) -> impl Iterator<Item = ObjectKey> + 'a {
    let keys: BTreeSet<ObjectKey> = keys(before).chain(keys(after)).collect();
    keys.into_iter().filter(|key| before.version(*key) != after.version(*key))
}

fn keys(state: &State) -> impl Iterator<Item = ObjectKey> {
    let cluster = state.cluster().map(|_| ObjectKey::Cluster);
    let nodes = state.nodes().map(|node| ObjectKey::Node(node.id));
    let networks = state.networks().map(|net| ObjectKey::Network(net.id));
    let services = state.services().map(|one| ObjectKey::Service(one.id));
    let tasks = state.tasks().map(|task| ObjectKey::Task(task.id));
    let users = state.users().map(|user| ObjectKey::User(user.id));
    let tokens = state.join_tokens().map(|token| ObjectKey::JoinToken(token.id));
    let secrets_and_configs = state.secret_records().map(|secret_or_config| secret_or_config.key());
    let volumes = state.volumes().map(|volume| ObjectKey::Volume(volume.id));
    cluster
        .into_iter()
        .chain(nodes)
        .chain(networks)
        .chain(services)
        .chain(tasks)
        .chain(users)
        .chain(tokens)
        .chain(secrets_and_configs)
        .chain(volumes)
}

/// A change with its key only, since the store does not report values.
pub fn touched(key: ObjectKey) -> Change {
    Change { key: key.to_string(), value: None }
}

impl StateMachine for CheckedMachine {
    fn apply(&self, index: u64, command: &[u8]) -> Vec<u8> {
        let before = self.store.view();
        if !self.dead.is_cancelled() {
            self.replica_check.entry(&self.who, index, command);
        }
        let reply = self.inner.apply(index, command);
        self.tell(&before, index);
        reply
    }

    fn advance(&self, index: u64) {
        let before = self.store.view();
        if !self.dead.is_cancelled() {
            self.replica_check.entry(&self.who, index, &[]);
        }
        self.inner.advance(index);
        self.tell(&before, index);
    }

    fn snapshot(&self) -> Capture {
        self.inner.snapshot()
    }

    fn restore(&self, index: u64, from: &mut dyn Read) -> Result<(), RestoreError> {
        self.inner.restore(index, from)?;
        if !self.dead.is_cancelled() {
            self.replica_check.state(&self.who, index, &self.store.view());
        }
        Ok(())
    }
}
