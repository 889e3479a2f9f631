//! Builds states for tests, from the objects of [`weft_proto::fixture`].

pub(crate) use weft_proto::fixture::*;

use crate::store::{State, apply};
use weft_proto::CommandId;
use weft_proto::command::{Change, Command};
use weft_proto::object::Object;
use weft_proto::time::Timestamp;

/// A state at revision 1 that holds these objects.
pub(crate) fn state(objects: Vec<Object>) -> State {
    let changes = objects.into_iter().map(Change::create).collect();
    let command =
        Command { id: CommandId::from_entropy(7), at: Timestamp::default(), changes, actor: None };
    let applied = apply(&State::default(), 1, &command);
    applied.result.unwrap();
    applied.state
}
