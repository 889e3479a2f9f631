//! Serves a live web view of a cluster, as a client of the cluster's API.
//!
//! Users have the permissions of their certificate or session: each request becomes calls to `weft.v1.Control`
//! over that user's connection. `weft top` shows the same [`Overview`] in a terminal.
#![forbid(unsafe_code)]

mod actions;
mod assets;
mod audit;
mod cluster;
mod diff;
mod error;
mod event;
mod explain;
mod json;
mod lists;
mod live;
mod logs;
mod overview;
mod passwords;
mod problem;
mod row;
mod screen;
mod security;
mod server;
mod sessions;
mod shell;
mod single_sign_on;
mod state;
mod stream;
mod task_list;
#[cfg(test)]
mod tests;
mod views;

pub use cluster::{Cluster, Connect};
pub use lists::Lists;
pub use overview::{Managers, Overview};
pub use passwords::Dial;
pub use problem::{Grade, Problem};
pub use row::{Health, NetworkRow, NodeRow, ServiceRow, TaskRow, UpdateRow};
pub use security::Site;
pub use server::serve;
pub use state::Console;
