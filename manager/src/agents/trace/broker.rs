//! Sends trace requests to the agents connected to this manager, and returns their responses.

use crate::agents::sessions::SessionRegistry;
use crate::agents::{Pending, Responder, Unreachable};
use std::sync::Arc;
use std::time::Duration;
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
    pending: Arc<Pending<wire::Trace>>,
}

impl TraceBroker {
    /// Creates a broker for the agents in `sessions`.
    pub fn new(sessions: Arc<SessionRegistry>) -> Self {
        TraceBroker { sessions, pending: Arc::default() }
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
    ) -> Result<wire::Trace, Unreachable> {
        let request = |id| ToAgent::Trace(wire::TraceRequest { id, ..query });
        let (response, carrier) = self.pending.send(&self.sessions, node, request)?;
        tokio::select! {
            // A response counts even if the session closed right after it.
            biased;
            response = timeout(TRACE_TIMEOUT, response) => {
                response.ok().and_then(Result::ok).ok_or(Unreachable::Silent)
            }
            () = carrier.ended.cancelled() => Err(Unreachable::Silent),
        }
    }

    /// Delivers a response that an agent sent on its session.
    pub(crate) fn deliver(&self, session: u64, report: wire::TraceReport) {
        if let Some(waiting) = self.pending.take(report.id, Responder::Session(session)) {
            // The caller may have gone.
            let _ = waiting.send(report.trace.unwrap_or_default());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agents::sessions::SessionHandle;
    use weft_core::fixture::node_id;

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
        assert_eq!(nobody, Err(Unreachable::NoSession));
        let mut session = broker.sessions.register(node_id(1), 0);
        let end = async {
            asked(&mut session).await;
            drop(session);
        };
        let (answered, ()) = tokio::join!(broker.ask(node_id(1), question()), end);
        assert_eq!(answered, Err(Unreachable::Silent));
    }
}
