//! `weft demo`: runs five nodes, a network and three services on this machine, with the commands
//! that a user would type.

mod down;
mod error;
mod exec;
mod node;
mod probe;
mod stack;
mod status;
mod up;

pub use down::down;
pub use error::DemoError;
pub use exec::exec;
pub use node::{kill, start};
pub use status::{NodeStatus, Status, status};
pub use up::{Progress, Summary, up};
