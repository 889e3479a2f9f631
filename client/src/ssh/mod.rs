//! Reaches machines with the system's `ssh`, so that the user's configuration, agent and known
//! hosts apply.

mod destination;
mod dial;
mod login;

pub use destination::{Destination, InvalidDestination};
pub use dial::GREETING;
pub(crate) use dial::connect;
pub use login::{Login, as_root, explain, spawn};
