//! Handles the changes that the page offers. Each is an [`change::Action`] that says which request its
//! command would send; [`change::Change`] checks it, sends it and reports its outcome.

mod caller;
mod change;
mod drain;
mod job;
mod node;
mod outcome;
mod problem;
mod reporter;
mod send;
mod service;
mod stack;
mod storage;
mod task;
mod volume;

use crate::state::Console;
use axum::Router;

pub(crate) fn routes() -> Router<Console> {
    Router::new()
        .merge(node::routes())
        .merge(problem::routes())
        .merge(service::routes())
        .merge(stack::routes())
        .merge(storage::routes())
        .merge(task::routes())
        .merge(volume::routes())
}
