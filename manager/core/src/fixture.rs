//! Builds states for tests, from the objects of [`weft_proto::fixture`].
#![allow(clippy::unwrap_used, reason = "only tests use it")]

pub use weft_proto::fixture::*;

use crate::problems::{Observations, Timeline, find};
use crate::store::{Applied, ChangeSet, History, Lagged, State, View, apply};
use std::cell::RefCell;
use std::sync::Arc;
use weft_proto::command::{Change, Command, CommandResult};
use weft_proto::label::KnownLabel;
use weft_proto::object::{
    Cluster, IngressNodes, KeyDigest, ManagerStatus, Meta, Node, Object, UpdateState, UpdateStatus,
    User, UserRole, Volume,
};
use weft_proto::spec::{Mount, MountSource, Port, Protocol, VolumeSource, VolumeSpec};
use weft_proto::time::Timestamp;
use weft_proto::{CommandId, Role, UserId, VolumeId};

/// A state at revision 1 that holds these objects.
pub fn state(objects: Vec<Object>) -> State {
    after(
        &State::default(),
        Timestamp::default(),
        objects.into_iter().map(Change::create).collect(),
    )
}

/// A command without an actor.
pub fn command(id: u128, at: Timestamp, changes: Vec<Change>) -> Command {
    Command { id: CommandId::from_entropy(id), at, changes, actor: None }
}

/// Applies changes as the next entry of the log.
pub fn try_changes(state: &State, at: Timestamp, changes: Vec<Change>) -> Applied {
    let index = state.index().max(state.revision()) + 1;
    apply(state, index, &command(u128::from(index) << 64, at, changes))
}

/// Returns the state after changes that must be accepted.
#[track_caller]
pub fn after(state: &State, at: Timestamp, changes: Vec<Change>) -> State {
    let applied = try_changes(state, at, changes);
    applied.result.unwrap();
    applied.state
}

/// A writable mount of a named volume.
pub fn volume_mount(name: &str, target: &str) -> Mount {
    let source = VolumeSource { name: Some(name.to_owned()), ..VolumeSource::default() };
    Mount { target: target.to_owned(), read_only: false, source: MountSource::Volume(source) }
}

/// A volume without copies.
pub fn volume_of(id: VolumeId, spec: VolumeSpec) -> Volume {
    Volume {
        meta: Meta::default(),
        id,
        spec,
        slot: None,
        dump_author: None,
        replaced_at: None,
        hostnames: Default::default(),
        copies: [].into(),
    }
}

/// A TCP port that is published on all addresses.
pub fn tcp_port(published: u16, target: u16) -> Port {
    Port { protocol: Protocol::Tcp, target, published: Some(published), address: None }
}

/// The status of an update, without an end or a message.
pub fn update_status(state: UpdateState, started: Timestamp) -> UpdateStatus {
    UpdateStatus {
        state,
        started,
        ended: None,
        message: String::new(),
        restart_from: None,
        automatic: false,
        forced: false,
        shortage: 0,
        superseded: false,
    }
}

/// A cluster in which only labeled nodes serve published ports.
pub fn cluster_with_ingress_nodes() -> Cluster {
    let mut cluster = cluster();
    cluster.settings.ingress_nodes = IngressNodes::Labeled;
    cluster
}

/// A manager whose Raft ID is its number.
pub fn manager(n: u16) -> Node {
    let mut node = node(n);
    let addr = format!("192.0.2.{n}:2377").parse().unwrap();
    node.spec.role = Role::Manager;
    node.manager = Some(ManagerStatus { raft_id: n.into(), addr });
    node
}

/// A worker with the label of ingress nodes.
pub fn ingress_node(n: u16) -> Node {
    let mut node = node(n);
    node.spec.labels.insert(KnownLabel::Ingress.key().to_owned(), "true".to_owned());
    node
}

/// An operator who is limited to a stack.
pub fn stack_user(n: u128, stack: &str, allow: &[&str]) -> User {
    User {
        meta: Meta::default(),
        id: UserId::from_entropy(n),
        name: name(&format!("user{n}")),
        role: UserRole::Operator,
        stack: Some(name(stack)),
        certificate_ttl: std::time::Duration::from_secs(3600),
        key: KeyDigest::from_bytes([1; 32]),
        expires: Timestamp::default(),
        issuer: None,
        allow: allow.iter().map(|text| text.parse().unwrap()).collect(),
        password: None,
        rule: None,
        sessions: Vec::new(),
    }
}

/// A state and its recent changes, for tests that follow them as the leader does.
#[derive(Debug, Default)]
pub struct TestStore {
    view: RefCell<View>,
    history: RefCell<History>,
}

impl TestStore {
    /// Starts from a state.
    pub fn new(state: State) -> Self {
        TestStore {
            history: History::begin(state.revision()).into(),
            view: View::new(state).into(),
        }
    }

    /// Returns the current state.
    pub fn view(&self) -> View {
        self.view.borrow().clone()
    }

    /// Returns the changes after a revision.
    pub fn changes_since(&self, revision: u64) -> Result<Vec<Arc<ChangeSet>>, Lagged> {
        self.history.borrow().sets(revision)
    }

    /// Applies changes that must be accepted.
    #[track_caller]
    pub fn write(&self, at: Timestamp, changes: Vec<Change>) {
        let index = self.view().revision() + 1;
        self.apply(index, &command(index.into(), at, changes)).unwrap();
    }

    /// Applies a command as this entry of the log.
    pub fn apply(&self, index: u64, command: &Command) -> CommandResult {
        let mut state = State::clone(&self.view());
        let (result, steps, before) = state.transact(index, command.clone());
        state.advance(index);
        if let Ok(revision) = result {
            self.history.borrow_mut().push(revision, command.at, steps, before, 0);
        }
        self.view.replace(View::new(state));
        result
    }
}

/// Returns the titles of the problems that are listed.
pub fn reported_titles(state: &State, now: Timestamp) -> Vec<String> {
    let found = find(state, &Observations::default(), &Timeline::new(now), now).into_iter();
    found.filter(|problem| !problem.inhibited).map(|problem| problem.title).collect()
}

/// Returns the commands that those problems advise.
pub fn advised_commands(state: &State, now: Timestamp) -> Vec<String> {
    let found = find(state, &Observations::default(), &Timeline::new(now), now).into_iter();
    found.filter(|problem| !problem.inhibited).map(|problem| problem.to_wire(now).command).collect()
}
