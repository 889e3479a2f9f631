//! Builds states for tests, from the objects of [`weft_proto::fixture`].

pub(crate) use weft_proto::fixture::*;

use crate::store::{State, apply};
use weft_proto::command::{Change, Command};
use weft_proto::object::{KeyDigest, Meta, Object, User, UserRole};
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
