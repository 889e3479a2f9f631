//! Runs one session with one manager: heartbeats, assignments, status reports, logs and traces.

use crate::agent::access::AccessStreams;
use crate::agent::certificate_renewal::learn;
use crate::agent::description::Description;
use crate::agent::diagnostics::DiagnosticRequests;
use crate::agent::{Agent, NodeAssignment, Outbox, RevisionCheck, check_revision, status_message};
use crate::volumes::VolumeRemovals;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, MissedTickBehavior, sleep_until, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::Streaming;
use tracing::{debug, info, warn};
use weft_desired::{Desired, KeyTable};
use weft_pki::renewal::Policy;
use weft_proto::assignment::{Assignment, AssignmentKey, Assignments};
use weft_proto::convert::ConvertError;
use weft_proto::metrics::Open;
use weft_proto::object::NodeCertificate;
use weft_proto::resume::Offer;
use weft_proto::wire;
use weft_proto::wire::agent_message::Kind as Up;
use weft_proto::wire::dispatcher_client::DispatcherClient;
use weft_proto::wire::manager_message::Kind as Down;
use weft_runtime::engine::{ImageAnswer, ImageQuestion};

/// Timeout for a manager's welcome, connecting included.
const WELCOME_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for a manager that has responded to heartbeats before, or three heartbeat periods if
/// that is longer. If it never has, only the connection's keepalive applies, which takes 4 s.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for a new manager to catch up with the state of the current session.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a manager to notice that the agent has closed the session.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// Heartbeat period until a manager sets one.
const DEFAULT_HEARTBEAT: Duration = Duration::from_secs(1);
/// Limits of the heartbeat period that a manager may set.
const HEARTBEAT_RANGE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(30));
/// Interval for resending unacknowledged reports: a manager may have lost its leader before it
/// could forward them.
const RESEND_INTERVAL: Duration = Duration::from_secs(2);
/// Capacity of the outgoing message queue.
const QUEUE: usize = 64;
/// Maximum number of tasks in one status message.
const REPORTS_PER_MESSAGE: usize = 500;
/// Maximum size of a message from a manager, in bytes: a snapshot for a node with thousands of
/// endpoints.
const MAX_MESSAGE: usize = 64 << 20;

/// Reasons for the end of a session, or for a failed attempt to open one.
#[derive(Debug, thiserror::Error)]
pub(super) enum SessionEnd {
    #[error("{0}")]
    Failed(String),
    #[error("{0}")]
    Removed(String),
    #[error("{0}")]
    Duplicate(String),
    #[error("the manager ended the session")]
    Closed,
    #[error("no welcome message within {WELCOME_TIMEOUT:?}")]
    NoWelcome,
    #[error("the manager did not respond for {0:?}")]
    Silent(Duration),
    #[error("the manager is not reading messages")]
    Stalled,
    #[error("the manager lags behind: it is at revision {theirs}, this node knows {ours}")]
    Behind { theirs: u64, ours: u64 },
    #[error("the manager did not catch up with this node's revision within {CATCH_UP_TIMEOUT:?}")]
    Late,
    #[error("the session moved to another manager")]
    Left,
    #[error("the manager sent a delta before the snapshot")]
    OutOfOrder,
    #[error("the manager sent something this version does not understand: {0}")]
    Garbled(#[from] ConvertError),
}

impl From<tonic::Status> for SessionEnd {
    fn from(status: tonic::Status) -> Self {
        if weft_pki::is_removed_status(&status) {
            return SessionEnd::Removed(status.message().to_owned());
        }
        if status.code() == tonic::Code::AlreadyExists {
            return SessionEnd::Duplicate(status_message(&status));
        }
        SessionEnd::Failed(status_message(&status))
    }
}

/// One session, from the connection attempt to its end.
pub(super) struct Session<'a> {
    agent: &'a Agent,
    /// True once the session's snapshot was applied.
    pub(super) synced: bool,
    /// Manager addresses learned in this session.
    pub(super) named: Vec<SocketAddr>,
    /// True once the manager has responded to a heartbeat. Only then does the response timeout
    /// apply.
    answers: bool,
    sent: Outbox,
    /// Set while the session is to take over from another one and has not caught up yet.
    successor: Option<Successor>,
    control: SessionControl,
    /// Key epoch last reported to the manager as held by this node.
    held: u64,
    /// What the hello offered to resume from, until the snapshot.
    offer: Offer,
    /// Held while the session keeps the assignments up to date.
    in_touch: Option<Open>,
    /// The revision at which the manager asked the agent to move.
    sent_away_at: Option<u64>,
    /// The manager has a quorum, and has sent all that was committed when the session began.
    is_confirmed: bool,
    /// The managers were set back, so their snapshot counts even if its revision is lower.
    is_set_back: bool,
}

/// Lets the agent close a session, and a session request a handover.
#[derive(Clone, Debug)]
pub(super) struct SessionControl {
    /// Cancelled when another session has taken over.
    pub(super) leave: CancellationToken,
    /// Requests of the manager to move the session to another manager.
    pub(super) moves: mpsc::Sender<wire::Move>,
    /// Streams into tasks, which outlive the session.
    pub(super) access: Arc<AccessStreams>,
}

/// A session that starts alongside the current one. The current one stays authoritative until the
/// new one has caught up, because state must never regress.
#[derive(Debug)]
pub(super) struct Successor {
    known: Option<Desired>,
    keys: KeyTable,
    took_over: oneshot::Sender<()>,
    late_at: Instant,
}

impl Successor {
    /// `took_over` is notified when the session has caught up.
    pub(super) fn new(took_over: oneshot::Sender<()>) -> Self {
        Successor {
            known: None,
            keys: KeyTable::default(),
            took_over,
            late_at: Instant::now() + CATCH_UP_TIMEOUT,
        }
    }
}

impl<'a> Session<'a> {
    pub(super) fn new(
        agent: &'a Agent,
        control: SessionControl,
        successor: Option<Successor>,
    ) -> Self {
        Session {
            agent,
            successor,
            control,
            synced: false,
            named: Vec::new(),
            answers: false,
            sent: Outbox::new(),
            held: 0,
            offer: Offer::default(),
            in_touch: None,
            sent_away_at: None,
            is_confirmed: false,
            is_set_back: false,
        }
    }

    /// Runs the session until it ends, and returns the reason.
    pub(super) async fn run(&mut self, addr: SocketAddr) -> SessionEnd {
        match self.try_run(addr).await {
            Ok(never) => match never {},
            Err(ended) => ended,
        }
    }

    async fn try_run(&mut self, addr: SocketAddr) -> Result<std::convert::Infallible, SessionEnd> {
        let (up, queue) = mpsc::channel(QUEUE);
        let mut description = Description::new(self.agent);
        send(&up, Up::Hello(self.first_hello(description.hello()))).await?;
        let mut node_certificate = self.agent.config.certificate.clone();
        send(&up, certificate(&mut node_certificate)).await?;
        let channel = (self.agent.config.dial)(addr);
        let mut client = DispatcherClient::new(channel).max_decoding_message_size(MAX_MESSAGE);
        let begin = async {
            let response = client.session(ReceiverStream::new(queue)).await?;
            let mut down = response.into_inner();
            let welcome = welcome(&mut down).await?;
            Ok::<_, SessionEnd>((down, welcome))
        };
        let (mut down, welcome) =
            timeout(WELCOME_TIMEOUT, begin).await.map_err(|_| SessionEnd::NoWelcome)??;
        self.take_welcome(&welcome);
        let period = heartbeat_period(&welcome);
        info!(manager = %addr, ?period, "session with manager established");
        let _open = self.agent.sessions.open();
        // The manager sends pending volume removals only if there are any, and those of an earlier
        // manager may be outdated.
        let removals = &self.agent.config.volumes.removals;
        removals.send_if_modified(|known| known.take().is_some());

        let agent = self.agent;
        let mut diagnostics = DiagnosticRequests::new(agent, &up);
        let (mut outbox, mut applied) = (agent.outbox.clone(), agent.applied.clone());
        let mut image_questions = agent.config.images.question.subscribe();
        // The previous manager may not have responded to the last query.
        image_questions.mark_changed();
        outbox.mark_changed();
        let mut beat = tokio::time::interval(period);
        beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut resend =
            tokio::time::interval_at(Instant::now() + RESEND_INTERVAL, RESEND_INTERVAL);
        resend.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let silence_timeout = SILENCE_TIMEOUT.max(period * 3);
        let mut heard = Instant::now();
        let late_at = self.successor.as_ref().map_or(heard, |one| one.late_at);
        loop {
            let answers = self.answers;
            let silence = async move {
                if answers {
                    sleep_until(heard + silence_timeout).await;
                } else {
                    std::future::pending().await
                }
            };
            // Every arm is cancel-safe, and its body runs to completion.
            tokio::select! {
                message = down.message() => {
                    heard = Instant::now();
                    let message = message?.ok_or(SessionEnd::Closed)?.kind;
                    let message = match &mut diagnostics {
                        Some(diagnostics) => message.and_then(|it| diagnostics.handle(it)),
                        None => message,
                    };
                    if let Some(message) = message {
                        self.handle(message, addr)?;
                        self.report_keys_held(&up).await?;
                    }
                }
                _ = beat.tick() => send(&up, heartbeat(agent)).await?,
                Ok(()) = applied.changed() => {
                    applied.mark_unchanged();
                    beat.reset();
                    send(&up, heartbeat(agent)).await?;
                }
                Ok(()) = outbox.changed() => {
                    outbox.mark_unchanged();
                    self.report(&outbox, &up).await?;
                }
                () = description.changed() => send(&up, Up::Hello(description.hello())).await?,
                Ok(()) = image_questions.changed() => {
                    send_image_query(&up, &mut image_questions).await?;
                }
                Ok(()) = node_certificate.changed() => {
                    send(&up, certificate(&mut node_certificate)).await?;
                }
                _ = resend.tick() => {
                    self.sent.clear();
                    self.report(&outbox, &up).await?;
                }
                () = silence => return Err(SessionEnd::Silent(silence_timeout)),
                () = sleep_until(late_at), if self.successor.is_some() => return Err(SessionEnd::Late),
                () = self.control.leave.cancelled() => break,
            }
        }
        // A graceful close shows the manager that the node has not failed.
        drop((up, diagnostics));
        let end = async { while let Ok(Some(_)) = down.message().await {} };
        drop(timeout(CLOSE_TIMEOUT, end).await);
        Err(SessionEnd::Left)
    }

    fn first_hello(&mut self, hello: wire::Hello) -> wire::Hello {
        let desired = Arc::clone(&self.agent.desired.borrow());
        let keys = Arc::clone(&self.agent.config.keys.borrow());
        let tunnels = keys.peers.values().cloned().map(Assignment::Tunnel);
        let (offer, mut resume) =
            Offer::new(desired.to_snapshot().upserts.into_iter().chain(tunnels), &keys.epochs);
        self.offer = offer;
        resume.workload = Some(wire::Workload {
            receipt: desired.receipt.clone(),
            ..wire::Workload::new(desired.revision, desired.tasks.values())
        });
        resume.wants_confirmation = !*self.agent.confirmed.borrow();
        wire::Hello { is_handover: Some(self.successor.is_some()), resume: Some(resume), ..hello }
    }

    fn take_welcome(&mut self, welcome: &wire::Welcome) {
        self.named = addresses(&welcome.manager_addrs);
        self.is_confirmed = !welcome.unconfirmed;
        if welcome.set_back {
            warn!("the managers do not have the state that this node has followed");
            self.is_set_back = true;
            self.agent.config.membership.send_if_modified(|known| {
                known.forget_version();
                false
            });
        }
    }

    /// Handles a message of the manager at `addr`.
    fn handle(&mut self, message: Down, addr: SocketAddr) -> Result<(), SessionEnd> {
        let agent = self.agent;
        let revision = || agent.desired.borrow().revision;
        match message {
            Down::Assignments(update) => {
                self.handle_assignments(update)?;
                // A manager without a leader still answers heartbeats, with its last revision.
                if self.synced && Some(revision()) > self.sent_away_at {
                    self.in_touch.get_or_insert_with(|| agent.synced_sessions.open());
                }
            }
            Down::Move(order) => {
                self.in_touch = None;
                self.sent_away_at = self.synced.then(revision);
                // Ignored while another handover is in progress.
                let _ = self.control.moves.try_send(order);
            }
            Down::Welcome(welcome) => self.take_welcome(&welcome),
            Down::Access(request) => self.control.access.begin(addr, request),
            Down::Standing(standing) => {
                if let Some(standing) = NodeAssignment::read(standing) {
                    agent.config.membership.send_if_modified(|known| known.learn(standing));
                }
            }
            Down::Certificates(policy) => match Policy::read(policy) {
                Ok(policy) => {
                    _ = agent.config.policy.send_if_modified(|known| learn(known, policy))
                }
                Err(error) => warn!(%error, "invalid certificate policy from the manager"),
            },
            Down::VolumeRemovals(removals) => {
                let removals: Option<VolumeRemovals> = Some(
                    removals
                        .volumes
                        .into_iter()
                        .filter_map(|one| Some((one.volume_id.parse().ok()?, one.into())))
                        .collect(),
                );
                agent.config.volumes.removals.send_if_modified(|known| {
                    let changed = *known != removals;
                    *known = removals;
                    changed
                });
            }
            Down::DataRequests(requests) => {
                agent.config.volumes.requests.send_replace(Some(requests.into()));
            }
            Down::ImageAnswer(answer) => {
                let needed = answer.needed.into_iter().collect();
                agent
                    .config
                    .images
                    .answer
                    .send_replace(ImageAnswer { number: answer.number, needed });
            }
            // Only an agent without diagnostics gets here.
            Down::LogRequest(_)
            | Down::LogCancel(_)
            | Down::LogCredit(_)
            | Down::LogRetention(_)
            | Down::Trace(_) => {}
        }
        if self.synced && self.is_confirmed {
            agent.confirmed.send_if_modified(|confirmed| !std::mem::replace(confirmed, true));
        }
        Ok(())
    }

    fn handle_assignments(&mut self, update: wire::Assignments) -> Result<(), SessionEnd> {
        if self.control.leave.is_cancelled() {
            return Ok(());
        }
        let present = Arc::clone(&self.agent.desired.borrow());
        let own = self.successor.as_ref().and_then(|successor| successor.known.as_ref());
        let step = self
            .offer
            .complete(update, |key| with_backends(own.unwrap_or(present.as_ref()), key))?;
        let Some(successor) = self.successor.take() else {
            return self.apply(step);
        };
        let keys = successor.keys.after(&step).unwrap_or(successor.keys);
        let known = match successor.known {
            None if !step.snapshot => return Err(SessionEnd::OutOfOrder),
            None => Desired::default().after(step),
            Some(known) => {
                self.answers |= known.is_unchanged_by(&step);
                known.after(step)
            }
        };
        if known.revision < self.agent.desired.borrow().revision && !self.is_set_back {
            self.successor = Some(Successor { known: Some(known), keys, ..successor });
            return Ok(());
        }
        self.synced = true;
        // Publish keys first: consumers of the assignments need them.
        if keys != **self.agent.config.keys.borrow() {
            self.agent.config.keys.send_replace(Arc::new(keys));
        }
        if known != **self.agent.desired.borrow() {
            self.agent.desired.send_replace(Arc::new(known));
        }
        // The receiver is the agent itself.
        let _ = successor.took_over.send(());
        Ok(())
    }

    fn apply(&mut self, step: Assignments) -> Result<(), SessionEnd> {
        let present = Arc::clone(&self.agent.desired.borrow());
        match check_revision(&present, &step, self.synced) {
            RevisionCheck::ManagerBehind if !self.is_set_back => {
                Err(SessionEnd::Behind { theirs: step.revision, ours: present.revision })
            }
            RevisionCheck::NoSnapshot => Err(SessionEnd::OutOfOrder),
            RevisionCheck::Stale => {
                warn!(theirs = step.revision, ours = present.revision, "ignored a stale delta");
                Ok(())
            }
            // Every heartbeat is answered like this, and the state may have thousands of nodes.
            RevisionCheck::Accept if present.is_unchanged_by(&step) => {
                self.answers = true;
                Ok(())
            }
            RevisionCheck::Accept | RevisionCheck::ManagerBehind => {
                self.synced = true;
                // Publish keys first: consumers of the assignments need them.
                let known = Arc::clone(&self.agent.config.keys.borrow());
                if let Some(next) = known.after(&step) {
                    self.agent.config.keys.send_replace(Arc::new(next));
                }
                let delta = !step.snapshot;
                let next = present.after(step);
                if next == *present {
                    // An empty delta is a heartbeat response. One with a new revision is not: it is
                    // only sent while the cluster's state changes.
                    self.answers |= delta;
                } else {
                    debug!(revision = next.revision, tasks = next.tasks.len(), "assigned");
                    self.agent.desired.send_replace(Arc::new(next));
                }
                Ok(())
            }
        }
    }

    /// Reports the key epoch that this node holds, if the manager does not know it yet.
    async fn report_keys_held(
        &mut self,
        up: &mpsc::Sender<wire::AgentMessage>,
    ) -> Result<(), SessionEnd> {
        let epoch = self.agent.config.keys.borrow().epochs.newest;
        if self.synced && epoch != self.held {
            self.held = epoch;
            send(up, Up::KeysHeld(wire::KeysHeld { epoch })).await?;
        }
        Ok(())
    }

    /// Sends the status reports that this session has not sent yet.
    async fn report(
        &mut self,
        outbox: &watch::Receiver<Outbox>,
        up: &mpsc::Sender<wire::AgentMessage>,
    ) -> Result<(), SessionEnd> {
        let now = outbox.borrow().clone();
        let tasks: Vec<_> = now
            .iter()
            .filter(|(task, status)| self.sent.get(*task) != Some(*status))
            .map(|(task, status)| {
                // These go with a report that is due anyway, so they cost no write of their own.
                let runtime = &self.agent.runtime;
                let mut status = status.clone();
                (status.image_port, status.container) =
                    (runtime.image_port(*task), runtime.container(*task));
                wire::TaskReport { task_id: task.to_string(), status: Some((&status).into()) }
            })
            .collect();
        for some in tasks.chunks(REPORTS_PER_MESSAGE) {
            let report = wire::StatusReport {
                tasks: some.to_vec(),
                sent_at_ms: self.agent.clock.timestamp().as_millis(),
            };
            send(up, Up::Status(report)).await?;
        }
        self.sent = now;
        Ok(())
    }
}

/// Looks up a published port or a service with HTTP routes.
fn with_backends(desired: &Desired, key: AssignmentKey) -> Option<Assignment> {
    if let AssignmentKey::Published(protocol, port) = key {
        return desired.published.get(&(protocol, port)).cloned().map(Assignment::Published);
    }
    let AssignmentKey::HttpService(id) = key else { return None };
    Some(Assignment::HttpService(desired.http_services.get(&id)?.as_ref().clone()))
}

async fn welcome(down: &mut Streaming<wire::ManagerMessage>) -> Result<wire::Welcome, SessionEnd> {
    match down.message().await?.ok_or(SessionEnd::Closed)?.kind {
        Some(Down::Welcome(welcome)) => Ok(welcome),
        Some(
            Down::Assignments(_)
            | Down::LogRequest(_)
            | Down::LogCancel(_)
            | Down::LogCredit(_)
            | Down::LogRetention(_)
            | Down::Standing(_)
            | Down::Certificates(_)
            | Down::Move(_)
            | Down::VolumeRemovals(_)
            | Down::DataRequests(_)
            | Down::ImageAnswer(_)
            | Down::Trace(_)
            | Down::Access(_),
        )
        | None => Err(SessionEnd::NoWelcome),
    }
}

/// Sends the latest query about unused images, if any.
async fn send_image_query(
    up: &mpsc::Sender<wire::AgentMessage>,
    questions: &mut watch::Receiver<ImageQuestion>,
) -> Result<(), SessionEnd> {
    let ImageQuestion { number, images } = questions.borrow_and_update().clone();
    if number == 0 {
        return Ok(());
    }
    let names = images.into_iter().collect();
    send(up, Up::ImageQuestion(wire::ImageQuestion { number, names })).await
}

fn heartbeat(agent: &Agent) -> Up {
    Up::Heartbeat(wire::Heartbeat {
        applied_revision: *agent.applied.borrow(),
        conditions: agent
            .config
            .findings
            .borrow()
            .conditions
            .iter()
            .map(ToString::to_string)
            .collect(),
        sent_at_ms: agent.clock.timestamp().as_millis(),
    })
}

fn certificate(node_certificate: &mut watch::Receiver<NodeCertificate>) -> Up {
    Up::Certificate((&*node_certificate.borrow_and_update()).into())
}

fn heartbeat_period(welcome: &wire::Welcome) -> Duration {
    let (least, most) = HEARTBEAT_RANGE;
    match welcome.heartbeat_period_ms {
        0 => DEFAULT_HEARTBEAT,
        ms => Duration::from_millis(ms).clamp(least, most),
    }
}

/// Parses manager addresses, and skips invalid ones.
fn addresses(texts: &[String]) -> Vec<SocketAddr> {
    texts.iter().filter_map(|text| text.parse().ok()).collect()
}

/// Queues a message. Times out when the manager reads nothing (backpressure).
async fn send(up: &mpsc::Sender<wire::AgentMessage>, kind: Up) -> Result<(), SessionEnd> {
    let message = wire::AgentMessage { kind: Some(kind) };
    match timeout(SILENCE_TIMEOUT, up.send(message)).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(_)) => Err(SessionEnd::Closed),
        Err(_) => Err(SessionEnd::Stalled),
    }
}

#[cfg(test)]
#[path = "session_tests.rs"]
mod tests;
