//! Builds states for tests, from the objects of [`weft_proto::fixture`].
#![allow(clippy::unwrap_used, reason = "only tests use it")]

pub use weft_proto::fixture::*;

use crate::problems::{Observations, find};
use crate::store::{ChangeSet, History, Lagged, State, View, apply};
use std::cell::RefCell;
use std::sync::Arc;
use weft_proto::command::{Change, Command, CommandResult};
use weft_proto::label::KnownLabel;
use weft_proto::object::{Cluster, IngressNodes, KeyDigest, Meta, Node, Object, User, UserRole};
use weft_proto::time::Timestamp;
use weft_proto::{CommandId, UserId};

/// A state at revision 1 that holds these objects.
pub fn state(objects: Vec<Object>) -> State {
    let changes = objects.into_iter().map(Change::create).collect();
    let command =
        Command { id: CommandId::from_entropy(7), at: Timestamp::default(), changes, actor: None };
    let applied = apply(&State::default(), 1, &command);
    applied.result.unwrap();
    applied.state
}

/// A cluster in which only labeled nodes serve published ports.
pub fn cluster_with_ingress_nodes() -> Cluster {
    let mut cluster = cluster();
    cluster.settings.ingress_nodes = IngressNodes::Labeled;
    cluster
}

/// A worker with that label.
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
    let found = find(state, &Observations::default(), now).into_iter();
    found.filter(|problem| !problem.inhibited).map(|problem| problem.title).collect()
}
