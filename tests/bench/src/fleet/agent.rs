//! Simulates an agent whose tasks start at once, and whose kernel takes no time. It has the
//! timeouts of the worker's agent, and chooses managers with the same code.

use crate::fleet::join::Node;
use crate::fleet::share::Share;
use crate::fleet::stream::{Assignment, Assignments, Stream, Task};
use crate::fleet::workload::{PROBE_PORTS, probe_slot};
use anyhow::{Context, bail, ensure};
use parking_lot::Mutex;
use prost::Message;
use rand::SeedableRng;
use rand::rngs::StdRng;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};
use weft_pki::Expect;
use weft_proto::assignment::AssignmentKey;
use weft_proto::resume::Section;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::{Clock, SystemClock};
use weft_proto::wire;
use weft_proto::wire::agent_message::Kind as Up;
use weft_worker::agent::Managers;

const WELCOME_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for a manager that has responded to heartbeats before.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval for resending reports that the cluster has not recorded.
const RESEND_INTERVAL: Duration = Duration::from_secs(2);

/// What an agent has seen so far.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Observed {
    /// Its manager, and when the snapshot arrived; `None` while it has no session.
    pub(crate) session: Option<(SocketAddr, Instant)>,
    /// Sessions and attempts that have failed.
    pub(crate) failures: usize,
    /// The messages that it received, and their bytes.
    pub(crate) messages: usize,
    pub(crate) bytes: usize,
    /// Tasks that it was ever assigned.
    pub(crate) assigned: usize,
    /// Tasks that the cluster has recorded as running.
    pub(crate) running: usize,
    /// The active key epoch.
    pub(crate) epoch: u64,
    /// Highest slot among the ready endpoints of the probe service.
    pub(crate) probe_slot: u32,
    /// Highest published port of the probe service.
    pub(crate) probe_port: u32,
}

impl Observed {
    fn count(&mut self, bytes: usize) {
        self.messages += 1;
        self.bytes += bytes;
    }
}

/// A node's agent.
pub(super) struct Agent {
    node: Node,
    observed: Arc<Mutex<Observed>>,
    known: Mutex<Known>,
}

#[derive(Clone, Default)]
struct Known {
    share: Share,
    /// Its digests. Failed attempts to connect would otherwise take the managers' CPU time.
    resume: Option<wire::Resume>,
    revision: u64,
    /// The newest key epoch.
    held: u64,
    /// The recorded state of each task, and the one to report.
    tasks: BTreeMap<String, (TaskState, Option<TaskState>)>,
}

impl Agent {
    pub(super) fn new(node: Node, observed: Arc<Mutex<Observed>>) -> Agent {
        Agent { node, observed, known: Mutex::default() }
    }

    /// Runs one session after the other. Each change of `disconnect` ends one.
    pub(super) async fn run(self, managers: Vec<SocketAddr>, mut disconnect: watch::Receiver<()>) {
        let mut managers = Managers::new(managers, None);
        let mut rng = StdRng::seed_from_u64(self.node.hello.instance);
        while let Some(addr) = managers.next(&mut rng) {
            let failed = tokio::select! {
                error = self.hold(addr) => {
                    tracing::debug!(%addr, "session ended: {error:#}");
                    true
                }
                Ok(()) = disconnect.changed() => false,
            };
            self.observed.lock().failures += usize::from(failed);
            let session = self.observed.lock().session.take();
            let pause = match session {
                Some((addr, _)) => managers.lost(addr, &mut rng),
                None => managers.failed(&mut rng),
            };
            sleep(pause).await;
        }
    }

    /// Runs a session, and those that it moves to, until one ends.
    async fn hold(&self, addr: SocketAddr) -> anyhow::Error {
        let (moves, mut asked) = mpsc::channel(1);
        let session = async |addr, delay, synced: Arc<Notify>| {
            sleep(delay).await;
            let Err(error) = self.session(addr, &moves, &synced).await;
            error
        };
        let mut present = Box::pin(session(addr, Duration::ZERO, Arc::default()));
        loop {
            let order: wire::Move = tokio::select! {
                error = &mut present => return error,
                Some(order) = asked.recv() => order,
            };
            let Some(to) = order.manager_addrs.first().and_then(|to| to.parse().ok()) else {
                continue;
            };
            let delay = Duration::from_millis(order.within_ms).mul_f64(rand::random());
            let synced = Arc::new(Notify::new());
            let mut next = Box::pin(session(to, delay, Arc::clone(&synced)));
            tokio::select! {
                // The old session must apply nothing after the new one's snapshot.
                biased;
                () = synced.notified() => {}
                error = &mut present => return error,
                _ = &mut next => continue,
            }
            present = next;
        }
    }

    async fn session(
        &self,
        addr: SocketAddr,
        moves: &mpsc::Sender<wire::Move>,
        synced: &Notify,
    ) -> anyhow::Result<Infallible> {
        let (resume, mut offered) = {
            let known = &mut *self.known.lock();
            (known.resume.get_or_insert_with(|| known.share.resume()).clone(), known.clone())
        };
        let (mut stream, period) = timeout(WELCOME_TIMEOUT, self.open(addr, resume)).await??;
        let mut beat = interval(period);
        beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut heard, mut resent) = (Instant::now(), Instant::now());
        let (mut answers, mut held) = (false, 0);
        let mut resend = |stream: &Stream| {
            if resent.elapsed() >= RESEND_INTERVAL {
                resent = Instant::now();
                self.report(stream, self.known.lock().tasks.iter());
            }
        };
        loop {
            let (message, size) = tokio::select! {
                biased;
                _ = beat.tick() => {
                    stream.send(self.heartbeat());
                    resend(&stream);
                    continue;
                }
                next = stream.next() => next?,
                () = tokio::time::sleep_until(heard + SILENCE_TIMEOUT), if answers => {
                    bail!("the manager did not respond for {SILENCE_TIMEOUT:?}");
                }
            };
            heard = Instant::now();
            self.observed.lock().count(size);
            if let Some(order) = message.move_to {
                let _ = moves.try_send(order);
            }
            let Some(update) = message.assignments else { continue };
            let known = self.known.lock().revision;
            ensure!(!update.snapshot || update.revision >= known, "the manager lags behind");
            if update.snapshot {
                self.observed.lock().session = Some((addr, heard));
                synced.notify_one();
            } else if update.revision <= known {
                answers = true;
                continue;
            }
            self.apply(update, std::mem::take(&mut offered), &stream)?;
            resend(&stream);
            beat.reset();
            stream.send(self.heartbeat());
            let epoch = self.known.lock().held;
            if std::mem::replace(&mut held, epoch) != epoch {
                stream.send(Up::KeysHeld(wire::KeysHeld { epoch }));
            }
        }
    }

    /// Returns a session that was welcomed, and its heartbeat period.
    async fn open(
        &self,
        addr: SocketAddr,
        resume: wire::Resume,
    ) -> anyhow::Result<(Stream, Duration)> {
        let credentials = &self.node.credentials;
        let channel = weft_pki::channel(addr, Arc::clone(credentials), Expect::any_manager());
        let certificate = Up::Certificate((&credentials.current().summary()).into());
        let first = [
            Up::Hello(wire::Hello { resume: Some(resume), ..self.node.hello.clone() }),
            certificate,
        ];
        let mut stream = Stream::open(channel, first).await?;
        let welcome = stream.next().await?.0.welcome.context("no welcome")?;
        Ok((stream, Duration::from_millis(welcome.heartbeat_period_ms.max(1))))
    }

    fn heartbeat(&self) -> Up {
        Up::Heartbeat(wire::Heartbeat {
            applied_revision: self.known.lock().revision,
            ..Default::default()
        })
    }

    /// `offered` is what it knew at its hello, of which a snapshot may keep sections.
    fn apply(&self, update: Assignments, offered: Known, stream: &Stream) -> anyhow::Result<()> {
        let (mut known, mut observed) = (self.known.lock(), self.observed.lock());
        (known.revision, known.resume) = (update.revision, None);
        let mut tasks = BTreeMap::new();
        if update.snapshot {
            known.share = offered.share;
            known.share.keep(&update.kept_sections);
            if update.kept_sections.contains(&Section::Tasks.to_string()) {
                tasks = offered.tasks;
            }
        }
        for encoded in update.upserts {
            let one = Assignment::decode(encoded.clone())?;
            known.share.upsert(&encoded, one.tunnel.as_ref())?;
            tasks.extend(one.task.map(|task| (task.id.clone(), states(&task))));
            let slot = one.endpoint.filter(|it| it.ready).and_then(|it| probe_slot(&it.name));
            observed.probe_slot = observed.probe_slot.max(slot.unwrap_or(0));
            let port = one.published.map(|it| it.port).filter(|port| *port >= PROBE_PORTS);
            observed.probe_port = observed.probe_port.max(port.unwrap_or(0));
            if let Some(epochs) = one.epochs {
                (known.held, observed.epoch) = (epochs.newest, epochs.active);
            }
        }
        observed.assigned += tasks.keys().filter(|id| !known.tasks.contains_key(*id)).count();
        self.report(stream, tasks.iter());
        if update.snapshot {
            known.tasks.clear();
        }
        for key in update.removals {
            let key = AssignmentKey::try_from(key)?;
            known.share.remove(key);
            if let AssignmentKey::Task(id) = key {
                known.tasks.remove(id.as_str());
            }
        }
        known.tasks.extend(tasks);
        observed.running = known.tasks.values().filter(|(is, _)| *is == TaskState::Running).count();
        update.backends.iter().try_for_each(|changes| known.share.change_backends(changes))
    }

    fn report<'a>(
        &self,
        stream: &Stream,
        tasks: impl Iterator<Item = (&'a String, &'a (TaskState, Option<TaskState>))>,
    ) {
        let now = SystemClock.timestamp().as_millis();
        let report = |(id, (_, next)): (&String, &(TaskState, Option<TaskState>))| {
            let state = (*next)?.number();
            let status = wire::TaskStatus { state, at_ms: now, ..wire::TaskStatus::default() };
            Some(wire::TaskReport { task_id: id.clone(), status: Some(status) })
        };
        let tasks: Vec<_> = tasks.filter_map(report).collect();
        if !tasks.is_empty() {
            stream.send(Up::Status(wire::StatusReport { tasks, sent_at_ms: now }));
        }
    }
}

/// Returns the recorded state of a task, and the one that it has reached since.
fn states(task: &Task) -> (TaskState, Option<TaskState>) {
    let state = task.status.as_ref().and_then(|status| TaskState::from_number(status.state));
    let state = state.unwrap_or(TaskState::Assigned);
    let next = if task.desired_state == DesiredState::Running.number() {
        (state < TaskState::Running).then_some(TaskState::Running)
    } else {
        (task.released && !state.is_terminal()).then_some(TaskState::Shutdown)
    };
    (state, next)
}
