//! Matches the responses of the agents connected to this manager with their requests.

use crate::agents::Unreachable;
use crate::agents::sessions::{SendError, SentOn, SessionRegistry};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::oneshot;
use weft_proto::NodeId;
use weft_proto::wire::manager_message::Kind as ToAgent;

/// Requests that each wait for one `T`.
#[derive(Debug)]
pub(crate) struct Pending<T> {
    /// Next request number; never reused.
    next: AtomicU64,
    requests: Mutex<BTreeMap<u64, Request<T>>>,
}

#[derive(Debug)]
struct Request<T> {
    node: NodeId,
    session: u64,
    caller: oneshot::Sender<T>,
}

/// Where a response comes from: a session, or a separate connection of a node.
pub(crate) enum Responder {
    Session(u64),
    Node(NodeId),
}

impl<T> Default for Pending<T> {
    fn default() -> Self {
        Pending { next: AtomicU64::new(1), requests: Mutex::default() }
    }
}

impl<T> Pending<T> {
    /// Sends a node's agent the message that `with_id` builds from the request's number.
    pub(crate) fn send(
        &self,
        sessions: &SessionRegistry,
        node: NodeId,
        with_id: impl FnOnce(u64) -> ToAgent,
    ) -> Result<(oneshot::Receiver<T>, SentOn), Unreachable> {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        // Hold the lock until the request is registered: the agent may respond immediately.
        let mut requests = self.requests.lock();
        let carrier = sessions.send(node, with_id(id)).map_err(|error| match error {
            SendError::NotConnected => Unreachable::NoSession,
            SendError::Busy => Unreachable::Silent,
        })?;
        let (caller, response) = oneshot::channel();
        requests.retain(|_, request| !request.caller.is_closed());
        requests.insert(id, Request { node, session: carrier.session, caller });
        Ok((response, carrier))
    }

    /// Removes a request and returns its caller. An agent may only respond to its own requests.
    pub(crate) fn take(&self, id: u64, from: Responder) -> Option<oneshot::Sender<T>> {
        let mut requests = self.requests.lock();
        requests.get(&id).filter(|request| match from {
            Responder::Session(session) => request.session == session,
            Responder::Node(node) => request.node == node,
        })?;
        requests.remove(&id).map(|request| request.caller)
    }
}
