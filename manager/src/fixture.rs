//! Builds states for tests, from the objects of [`weft_proto::fixture`].

pub(crate) use weft_proto::fixture::*;

use crate::store::{State, apply};
use weft_proto::command::{Change, Command};
use weft_proto::label::KnownLabel;
use weft_proto::object::{Cluster, IngressNodes, KeyDigest, Meta, Node, Object, User, UserRole};
use weft_proto::time::Timestamp;
use weft_proto::{CommandId, UserId};

/// A state at revision 1 that holds these objects.
pub(crate) fn state(objects: Vec<Object>) -> State {
    let changes = objects.into_iter().map(Change::create).collect();
    let command =
        Command { id: CommandId::from_entropy(7), at: Timestamp::default(), changes, actor: None };
    let applied = apply(&State::default(), 1, &command);
    applied.result.unwrap();
    applied.state
}

/// A cluster in which only labeled nodes serve published ports.
pub(crate) fn cluster_with_ingress_nodes() -> Cluster {
    let mut cluster = cluster();
    cluster.settings.ingress_nodes = IngressNodes::Labeled;
    cluster
}

/// A worker with that label.
pub(crate) fn ingress_node(n: u16) -> Node {
    let mut node = node(n);
    node.spec.labels.insert(KnownLabel::Ingress.key().to_owned(), "true".to_owned());
    node
}

/// An operator who is limited to a stack.
pub(crate) fn stack_user(n: u128, stack: &str, allow: &[&str]) -> User {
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
