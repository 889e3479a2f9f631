//! Opens ways into running tasks (`weft exec`, `weft forward`, `weft cp`), through whichever managers
//! hold the agents' sessions.
//!
//! An agent is never dialled. It is asked on its session, and answers on a connection of its own, so
//! that bulk data does not delay assignments and heartbeats. Managers pass frames on unread, except for
//! [`relay`], which checks that both sides keep to the window of [`weft_proto::access`].
//!
//! ```text
//! person ══ manager ══ manager with the session ══ agent ── task
//!                                   └── request ──►┘
//! ```

mod broker;
mod cluster;
mod relay;
mod tickets;

pub use broker::AccessBroker;
pub use cluster::{AccessPeers, ClusterAccess};
pub use relay::relay;
pub use tickets::{BadTicket, Ticket, Tickets};

use futures::stream::BoxStream;
use std::fmt;
use tokio::sync::mpsc;
use tonic::Status;
use weft_proto::NodeId;
use weft_proto::wire::AccessFrame;

/// Frames from the other side. Ends or fails when that is gone.
pub type Frames = BoxStream<'static, Result<AccessFrame, Status>>;

/// An open stream to an agent. Dropping it ends what was begun in the task.
pub struct AgentLink {
    /// Frames to the agent.
    pub to_agent: mpsc::Sender<AccessFrame>,
    /// Frames from the agent.
    pub from_agent: Frames,
}

impl fmt::Debug for AgentLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AgentLink").finish_non_exhaustive()
    }
}

/// Why a node's agent could not be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoAccess {
    /// It is not connected to any manager.
    #[error("it holds no session with any manager")]
    NoSession,
    /// It did not answer.
    #[error("it does not answer")]
    Silent,
    /// It is connected to a manager that does not know such requests.
    #[error("its manager runs an older release")]
    OlderManager(NodeId),
}
