//! Opens streams into running tasks (`weft exec`, `weft forward`, `weft cp`), through the managers
//! that hold the agents' sessions.
//!
//! Managers never dial an agent. They send a request on its session, and the agent opens a separate
//! connection, so that bulk data does not delay assignments and heartbeats. Managers forward frames
//! without inspecting them, except for [`relay`], which checks that both sides respect the
//! flow-control window of [`weft_proto::access`].
//!
//! ```text
//! client ══ manager ══ manager with the session ══ agent ── task
//!                                   └── request ──►┘
//! ```

mod broker;
mod cluster;
mod relay;
mod tickets;

pub use broker::AccessBroker;
pub use cluster::ClusterAccess;
pub use relay::relay;
pub use tickets::{BadTicket, Ticket, Tickets};

use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use std::fmt;
use std::task::Poll;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use weft_proto::wire::AccessFrame;

/// Frames from the peer. The stream ends or fails when the peer disconnects.
pub type Frames = BoxStream<'static, Result<AccessFrame, Status>>;

/// An open stream to an agent. Dropping it terminates whatever the stream started in the task.
pub struct AgentLink {
    /// Frames to the agent.
    pub to_agent: mpsc::Sender<AccessFrame>,
    /// Frames from the agent.
    pub from_agent: Frames,
}

impl AgentLink {
    /// Cancels `lost` when the agent's frames end or fail.
    pub(crate) fn notifying_loss(self, lost: CancellationToken) -> Self {
        let Self { to_agent, mut from_agent } = self;
        let watched = stream::poll_fn(move |context| {
            let frame = from_agent.poll_next_unpin(context);
            if matches!(frame, Poll::Ready(None | Some(Err(_)))) {
                lost.cancel();
            }
            frame
        });
        Self { to_agent, from_agent: watched.boxed() }
    }
}

impl fmt::Debug for AgentLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AgentLink").finish_non_exhaustive()
    }
}
