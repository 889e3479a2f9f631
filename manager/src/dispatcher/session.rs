//! Runs one agent's session: sends assignments, receives heartbeats and reports.

use crate::dispatcher::data_requests::SentDataRequests;
use crate::dispatcher::duplicate_identity::{already_connected, wait_for_takeover};
use crate::dispatcher::node_hello::NodeHello;
use crate::dispatcher::node_role::SentRole;
use crate::dispatcher::server::Shared;
use crate::dispatcher::snapshot::send_snapshot;
use crate::dispatcher::sync_state::AgentSyncState;
use crate::dispatcher::volume_removals::SentRemovals;
use crate::dispatcher::{certificates, needed_images, node_hello, report};
use crate::sessions::SessionHandle;
use crate::store::{State, View};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};
use tonic::{Status, Streaming};
use weft_proto::assignment::Assignments;
use weft_proto::time::Timestamp;
use weft_proto::wire::agent_message::Kind as FromAgent;
use weft_proto::wire::manager_message::Kind as ToAgent;
use weft_proto::{NodeId, wire};

/// Missed heartbeats after which a session ends.
const MAX_MISSED_HEARTBEATS: u32 = 3;
/// Maximum number of reports in one message: more than a node can have tasks.
const MAX_REPORTS: usize = 16_384;

pub(super) type Outbound = mpsc::Sender<Result<wire::ManagerMessage, Status>>;

/// Serves a session until it ends, and sends the agent the reason. The agent then connects to
/// another manager, or again to this one.
pub(super) async fn serve(
    shared: Arc<Shared>,
    node: NodeId,
    inbound: Streaming<wire::AgentMessage>,
    outbound: Outbound,
) {
    let ended = tokio::select! {
        () = shared.shutdown.cancelled() => Status::unavailable("this manager is stopping"),
        ended = run_session(&shared, node, inbound, &outbound) => ended,
    };
    tracing::info!(%node, why = ended.message(), "session ended");
    // An agent that does not read needs no reason.
    let _ = outbound.try_send(Err(ended));
}

async fn run_session(
    shared: &Arc<Shared>,
    node: NodeId,
    mut inbound: Streaming<wire::AgentMessage>,
    outbound: &Outbound,
) -> Status {
    let hello = match read_hello(&mut inbound, shared.timings.hello).await {
        Ok(hello) => hello,
        Err(refused) => return refused,
    };
    // Two heartbeat periods: one heartbeat may be late on a busy machine, and a second machine with
    // its identity would take over. An agent waits three periods for the welcome.
    let max_wait = shared.timings.heartbeat * 5 / 2;
    let instance = hello.instance;
    if let Err(refused) = wait_for_takeover(&shared.sessions, node, instance, max_wait).await {
        return refused;
    }
    node_hello::withdraw_features(&hello, &*shared.proposer, node, &shared.timings).await;
    let handle = shared.sessions.register(node, instance);
    tracing::info!(%node, session = handle.session, "session started");
    let mut views = shared.delta_log.subscribe();
    let Some(sync_state) = send_snapshot(shared, node, &mut views, outbound).await else {
        return gone();
    };
    let session = Session {
        shared,
        node,
        said: Instant::now(),
        sync_state,
        standing: SentRole::default(),
        removals: SentRemovals::default(),
        data_requests: SentDataRequests::default(),
        certificate: certificates::ReportedCertificate::default(),
        policy: certificates::Policy::default(),
        handle,
        outbound,
    };
    session.run(inbound, views, hello).await
}

async fn read_hello(
    inbound: &mut Streaming<wire::AgentMessage>,
    max_wait: Duration,
) -> Result<NodeHello, Status> {
    let first = tokio::time::timeout(max_wait, inbound.message())
        .await
        .map_err(|_| Status::deadline_exceeded("timed out waiting for hello"))??
        .ok_or_else(gone)?;
    match first.kind {
        Some(FromAgent::Hello(hello)) => NodeHello::read(hello),
        Some(
            FromAgent::Heartbeat(_)
            | FromAgent::Status(_)
            | FromAgent::Log(_)
            | FromAgent::KeysHeld(_)
            | FromAgent::Certificate(_)
            | FromAgent::ImageQuestion(_)
            | FromAgent::Trace(_),
        )
        | None => Err(Status::invalid_argument("a session must start with hello")),
    }
}

struct Session<'a> {
    shared: &'a Arc<Shared>,
    node: NodeId,
    /// When the last delta was sent.
    said: Instant,
    sync_state: AgentSyncState,
    standing: SentRole,
    removals: SentRemovals,
    data_requests: SentDataRequests,
    certificate: certificates::ReportedCertificate,
    policy: certificates::Policy,
    handle: SessionHandle,
    outbound: &'a Outbound,
}

impl Session<'_> {
    async fn run(
        mut self,
        mut inbound: Streaming<wire::AgentMessage>,
        mut views: watch::Receiver<View>,
        hello: NodeHello,
    ) -> Status {
        let silence = self.shared.timings.heartbeat * MAX_MISSED_HEARTBEATS;
        let shared = Arc::clone(self.shared);
        let (introduced, itself) = watch::channel(hello);
        let recording = node_hello::record(itself, &*shared.proposer, self.node, &shared.timings);
        let mut recording = Box::pin(recording);
        let reported = self.certificate.subscribe();
        let retry = shared.timings.retry;
        let certificate = certificates::record(reported, &*shared.proposer, self.node, retry);
        let mut certificate = Box::pin(certificate);
        let mut silent_at = Instant::now() + silence;
        // The state may have changed since the snapshot.
        let mut look_at = Some(Instant::now() + self.shared.timings.delta_interval);
        let mut request = None;
        loop {
            // Every arm is cancel-safe: a partly read message stays in the stream's buffer, and
            // cancelling a pending reservation loses no permit.
            tokio::select! {
                () = self.handle.replaced.cancelled() => {
                    return Status::aborted("another session of this node started");
                }
                () = self.handle.duplicate.cancelled() => return already_connected(),
                () = sleep_until(silent_at) => {
                    return Status::deadline_exceeded(format!("no heartbeat for {silence:?}"));
                }
                never = &mut recording => match never {},
                never = &mut certificate => match never {},
                message = inbound.message() => {
                    match message {
                        Ok(Some(message)) => {
                            let beat = matches!(message.kind, Some(FromAgent::Heartbeat(_)));
                            if let Some(FromAgent::Hello(hello)) = &message.kind
                                && let Ok(hello) = NodeHello::read(hello.clone())
                            {
                                // The node's description has changed.
                                introduced.send_replace(hello);
                            }
                            if matches!(message.kind, Some(FromAgent::Certificate(_))) {
                                look_at = Some(Instant::now());
                            }
                            self.handle_message(message);
                            // An agent too slow for this has other messages to read.
                            if beat && let Ok(permit) = self.outbound.try_reserve() {
                                permit.send(Ok(assignments(&self.sync_state.empty_delta())));
                            }
                        }
                        Ok(None) => return gone(),
                        Err(broken) => return broken,
                    }
                    silent_at = Instant::now() + silence;
                }
                changed = views.changed() => {
                    if changed.is_err() {
                        return Status::unavailable("this manager is stopping");
                    }
                    // The delta log paces all sessions.
                    look_at = Some(Instant::now());
                }
                next = self.handle.messages.recv(), if request.is_none() => request = next,
                permit = self.outbound.reserve(), if request.is_some() => match permit {
                    Ok(permit) => {
                        let kind = request.take();
                        permit.send(Ok(wire::ManagerMessage { kind }));
                    }
                    Err(_) => return gone(),
                },
                // Backpressure: a slow agent gets fewer and larger deltas.
                permit = reserve_at(self.outbound, look_at), if look_at.is_some() => {
                    let Ok(permit) = permit else { return gone() };
                    let view = views.borrow_and_update().clone();
                    let Some(node) = view.node(self.node) else {
                        return removed(&view, self.node);
                    };
                    let news = self
                        .standing
                        .changed(node)
                        .or_else(|| self.removals.changed(node))
                        .or_else(|| self.data_requests.changed(&view, node));
                    if let Some(news) = news {
                        permit.send(Ok(news));
                        look_at = Some(Instant::now());
                        continue;
                    }
                    // Only agents that report their certificate understand the policy.
                    let says = self.certificate.borrow().is_some();
                    if says && let Some(policy) = self.policy.changed(&view) {
                        permit.send(Ok(policy));
                        look_at = Some(Instant::now());
                        continue;
                    }
                    if let Some(delta) = self.next_delta(view) {
                        permit.send(Ok(assignments(&delta)));
                    }
                    // A revision that changes nothing is sent later, to report progress.
                    look_at = (self.sync_state.sent() < self.sync_state.seen())
                        .then(|| self.said + self.progress_interval());
                }
            }
        }
    }

    fn progress_interval(&self) -> Duration {
        let agents = self.shared.sessions.count();
        self.shared.timings.progress_among(agents)
    }

    fn next_delta(&mut self, view: View) -> Option<Assignments> {
        let now = Instant::now();
        // Read after the view was taken: the deltas may go beyond it, and the state then advances
        // with them.
        let steps = self.shared.delta_log.since(self.sync_state.seen());
        let progress = now >= self.said + self.progress_interval();
        let delta = self.sync_state.next_delta(&view, steps.as_deref(), progress);
        if delta.is_some() {
            self.said = now;
        }
        delta
    }

    fn handle_message(&self, message: wire::AgentMessage) {
        let mut applied = None;
        match message.kind {
            Some(FromAgent::Heartbeat(beat)) => {
                // An agent cannot have applied what was not sent.
                applied = Some(beat.applied_revision.min(self.sync_state.sent()));
            }
            Some(FromAgent::Status(report)) => self.report(report),
            Some(FromAgent::Log(chunk)) => {
                self.shared.logs.deliver(self.node, self.handle.session, chunk);
            }
            Some(FromAgent::Trace(report)) => {
                self.shared.traces.deliver(self.handle.session, report);
            }
            Some(FromAgent::Certificate(reported)) => match certificates::read(reported) {
                Some(reported) => {
                    self.certificate.send_replace(Some(reported));
                }
                None => tracing::warn!(node = %self.node, "malformed certificate"),
            },
            Some(FromAgent::KeysHeld(held)) => self.handle.holds_keys(held.epoch),
            Some(FromAgent::ImageQuestion(query)) => {
                let response = needed_images::answer(&self.shared.store.view(), self.node, query);
                // An agent too slow for this repeats its request.
                let _ = self.outbound.try_send(Ok(response));
            }
            // Unknown messages of another version do not end the session.
            Some(FromAgent::Hello(_)) | None => {}
        }
        self.handle.heard(applied);
    }

    fn report(&self, reports: wire::StatusReport) {
        let now = self.shared.clock.timestamp();
        let sent = Some(reports.sent_at_ms).filter(|sent| *sent != 0).map(Timestamp::from_millis);
        let read = |one| {
            let read = report::read(one, sent, now);
            if read.is_none() {
                tracing::warn!(node = %self.node, "malformed task status");
            }
            read
        };
        let tasks = reports.tasks.into_iter().take(MAX_REPORTS);
        let (session, reporter) = (self.handle.session, &self.shared.reporter);
        reporter.report(self.node, session, tasks.filter_map(read).collect());
    }
}

async fn reserve_at(
    outbound: &Outbound,
    at: Option<Instant>,
) -> Result<mpsc::Permit<'_, Result<wire::ManagerMessage, Status>>, mpsc::error::SendError<()>> {
    sleep_until(at.unwrap_or_else(Instant::now)).await;
    outbound.reserve().await
}

pub(super) fn welcome(shared: &Shared, managers: &[SocketAddr]) -> wire::ManagerMessage {
    let welcome = wire::Welcome {
        heartbeat_period_ms: u64::try_from(shared.timings.heartbeat.as_millis())
            .unwrap_or(u64::MAX),
        manager_addrs: managers.iter().map(ToString::to_string).collect(),
    };
    wire::ManagerMessage { kind: Some(ToAgent::Welcome(welcome)) }
}

pub(super) fn assignments(step: &Assignments) -> wire::ManagerMessage {
    wire::ManagerMessage { kind: Some(ToAgent::Assignments(step.into())) }
}

fn gone() -> Status {
    Status::cancelled("the agent ended the session")
}

/// Returns the error for a node that is not in the cluster. Only a node with a tombstone gets the
/// definitive error, which makes it stop its tasks.
pub(super) fn removed(view: &State, node: NodeId) -> Status {
    const WORDS: &str =
        "this node was removed from the cluster: `weft cluster join` makes it a new one";
    match view.removed_node(node) {
        Some(_) => weft_pki::removed_status(WORDS),
        None => Status::permission_denied(WORDS),
    }
}
