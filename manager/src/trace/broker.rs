//! Sends trace requests to the agents connected to this manager, and returns their responses.

use crate::sessions::{SendError, SentOn, SessionRegistry};
use crate::trace::NoTrace;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;
use weft_proto::wire::manager_message::Kind as ToAgent;
use weft_proto::{NodeId, wire};

/// Timeout for a trace whose probes all time out: six seconds for DNS, four to connect, and a
/// margin for a busy machine.
const TRACE_TIMEOUT: Duration = Duration::from_secs(15);

/// Routes traces to sessions. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct TraceBroker {
    sessions: Arc<SessionRegistry>,
    open: Arc<Mutex<Open>>,
}

#[derive(Debug, Default)]
struct Open {
    /// Last trace number; never reused.
    last: u64,
    /// Open traces by number, with their session.
    traces: BTreeMap<u64, (u64, oneshot::Sender<wire::Trace>)>,
}

impl TraceBroker {
    /// Creates a broker for the agents in `sessions`.
    pub fn new(sessions: Arc<SessionRegistry>) -> Self {
        let open = Arc::default();
        TraceBroker { sessions, open }
    }

    /// Sends a trace request to a node whose agent is connected here. Request and response are
    /// passed through unparsed.
    ///
    /// # Errors
    /// The agent is not connected, or does not respond.
    pub async fn ask(
        &self,
        node: NodeId,
        query: wire::TraceRequest,
    ) -> Result<wire::Trace, NoTrace> {
        let (response, carrier) = self.send(node, query)?;
        tokio::select! {
            // A response counts even if the session closed right after it.
            biased;
            response = timeout(TRACE_TIMEOUT, response) => {
                response.ok().and_then(Result::ok).ok_or(NoTrace::Silent)
            }
            () = carrier.ended.cancelled() => Err(NoTrace::Silent),
        }
    }

    fn send(
        &self,
        node: NodeId,
        query: wire::TraceRequest,
    ) -> Result<(oneshot::Receiver<wire::Trace>, SentOn), NoTrace> {
        // Hold the lock until the trace is registered: the agent may respond immediately.
        let mut open = self.open.lock();
        open.last += 1;
        let id = open.last;
        let request = ToAgent::Trace(wire::TraceRequest { id, ..query });
        let carrier = self.sessions.send(node, request).map_err(|error| match error {
            SendError::NotConnected => NoTrace::NoSession,
            SendError::Busy => NoTrace::Silent,
        })?;
        let (waiting, response) = oneshot::channel();
        // Drop traces whose callers have gone away.
        open.traces.retain(|_, (_, waiting)| !waiting.is_closed());
        open.traces.insert(id, (carrier.session, waiting));
        Ok((response, carrier))
    }

    /// Delivers a response that an agent sent on its session.
    pub(crate) fn deliver(&self, session: u64, report: wire::TraceReport) {
        let mut open = self.open.lock();
        // An agent may only respond to requests of its own session.
        let known = open.traces.get(&report.id);
        if known.is_none_or(|(carrier, _)| *carrier != session) {
            return;
        }
        if let Some((_, waiting)) = open.traces.remove(&report.id) {
            // The caller may have gone.
            let _ = waiting.send(report.trace.unwrap_or_default());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::node_id;
    use crate::sessions::SessionHandle;

    fn question() -> wire::TraceRequest {
        wire::TraceRequest { name: "web".to_owned(), ..wire::TraceRequest::default() }
    }

    fn trace(applied_revision: u64) -> wire::Trace {
        wire::Trace { applied_revision, ..wire::Trace::default() }
    }

    async fn asked(session: &mut SessionHandle) -> wire::TraceRequest {
        let Some(ToAgent::Trace(request)) = session.messages.recv().await else {
            panic!("nothing was asked");
        };
        request
    }

    #[tokio::test]
    async fn only_the_queried_session_can_respond() {
        let broker = TraceBroker::default();
        let [mut one, other] = [1, 2].map(|n| broker.sessions.register(node_id(n), 0));
        let response = async {
            let request = asked(&mut one).await;
            assert_eq!(request.name, "web");
            let report =
                |applied| wire::TraceReport { id: request.id, trace: Some(trace(applied)) };
            broker.deliver(other.session, report(666));
            broker.deliver(one.session, report(7));
        };
        let (answered, ()) = tokio::join!(broker.ask(node_id(1), question()), response);
        assert_eq!(answered, Ok(trace(7)));
    }

    #[tokio::test]
    async fn a_node_without_a_session_and_one_whose_session_ends_give_no_trace() {
        let broker = TraceBroker::default();
        let nobody = broker.ask(node_id(1), question()).await;
        assert_eq!(nobody, Err(NoTrace::NoSession));
        let mut session = broker.sessions.register(node_id(1), 0);
        let end = async {
            asked(&mut session).await;
            drop(session);
        };
        let (answered, ()) = tokio::join!(broker.ask(node_id(1), question()), end);
        assert_eq!(answered, Err(NoTrace::Silent));
    }
}
