//! Answers the requests of a manager for logs, traces and the use of resources.

use crate::agent::logs::LogSubscriptions;
use crate::agent::trace::RunningTraces;
use crate::agent::{Agent, Tracer};
use crate::stats::Sampler;
use std::sync::Arc;
use tokio::sync::mpsc;
use weft_proto::wire;
use weft_proto::wire::manager_message::Kind as Down;
use weft_runtime::log::store::LogStore;

/// The sources of the answers.
#[derive(Clone, Debug)]
pub struct Diagnostics {
    /// The output of tasks.
    pub logs: Arc<LogStore>,
    /// Traces connections of tasks, for `weft explain`.
    pub tracer: Arc<dyn Tracer>,
    /// Measures the use of resources, for `weft stats`.
    pub sampler: Arc<Sampler>,
}

/// The requests of one session. Dropping it cancels them.
pub(super) struct DiagnosticRequests<'a> {
    agent: &'a Agent,
    store: &'a LogStore,
    logs: LogSubscriptions,
    traces: RunningTraces,
}

impl<'a> DiagnosticRequests<'a> {
    /// Sends the answers to `up`. `None` if the agent has no diagnostics.
    pub(super) fn new(agent: &'a Agent, up: &mpsc::Sender<wire::AgentMessage>) -> Option<Self> {
        let sources = agent.config.diagnostics.as_ref()?;
        let node = agent.config.hello.node;
        Some(DiagnosticRequests {
            agent,
            store: &sources.logs,
            logs: LogSubscriptions::new(node, Arc::clone(&sources.logs), up.clone()),
            traces: RunningTraces::new(sources, up.clone()),
        })
    }

    /// Handles a request, and returns any other message.
    pub(super) fn handle(&mut self, message: Down) -> Option<Down> {
        match message {
            Down::LogRequest(request) => {
                let desired = Arc::clone(&self.agent.desired.borrow());
                self.logs.open(request, desired);
            }
            Down::LogCancel(cancel) => self.logs.cancel(cancel.subscription),
            Down::LogCredit(credit) => self.logs.grant(credit.subscription, credit.chunks),
            Down::LogRetention(retention) => self.store.set_retention(retention.into()),
            Down::Trace(request) => self.traces.begin(request, self.agent),
            other @ (Down::Welcome(_)
            | Down::Assignments(_)
            | Down::Standing(_)
            | Down::Certificates(_)
            | Down::Move(_)
            | Down::VolumeRemovals(_)
            | Down::Access(_)
            | Down::DataRequests(_)
            | Down::ImageAnswer(_)) => return Some(other),
        }
        None
    }
}
