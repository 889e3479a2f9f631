//! Rejects a second machine that uses a node's identity with a copied or stolen key.
//!
//! An agent picks a random instance number at startup, and sends it in every hello. A session with
//! the same number as the last one is that agent, reconnecting. A session with another number is
//! either the agent after a restart, whose old session is dead but may not have timed out yet, or a
//! second machine, while the first one keeps sending heartbeats. So the new session waits for two
//! heartbeat periods, and an agent that sends a heartbeat in that time keeps its session.

use crate::agents::sessions::SessionRegistry;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tonic::Status;
use weft_proto::NodeId;

/// Poll period for heartbeats of the old session.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Error for the second machine.
const DUPLICATE_IDENTITY: &str = "another machine holds a session with this node's identity and is responding: if this is a \
     copy of that machine, run `weft cluster leave --force` here and join it as a node of its \
     own; if it was not copied on purpose, its key was stolen: run `weft node revoke` on a manager";

/// Waits, for at most `max_wait`, until a new session may replace the node's old one because that
/// has closed or is unresponsive.
///
/// # Errors
/// Another machine holds the session and is alive.
pub(super) async fn wait_for_takeover(
    registry: &SessionRegistry,
    node: NodeId,
    instance: u64,
    on_probation: bool,
    max_wait: Duration,
) -> Result<(), Status> {
    let arrived = Instant::now();
    loop {
        if registry.is_refused(node, instance) {
            return Err(already_connected());
        }
        match registry.rival(node, instance, on_probation) {
            None => return Ok(()),
            Some(heard) if heard > arrived => {
                registry.report_duplicate(node);
                return Err(already_connected());
            }
            Some(_) if arrived.elapsed() >= max_wait => return Ok(()),
            Some(_) => sleep(POLL_INTERVAL).await,
        }
    }
}

/// Returns the error for the second machine.
pub(super) fn already_connected() -> Status {
    Status::already_exists(DUPLICATE_IDENTITY)
}
