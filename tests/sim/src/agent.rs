//! Simulates agents: they move their tasks through the task states, let some of them fail, and
//! speak the real protocol with managers.
#![allow(
    clippy::needless_update,
    reason = "fields that are added to messages later get their defaults here"
)]

use crate::net::{Incarnation, Net, SimAddr};
use crate::rng::SimRng;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};
use weft_proto::assignment::{Assignment, AssignmentKey, Assignments};
use weft_proto::object::Feature;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::wire::agent_message::Kind as Up;
use weft_proto::wire::dispatcher_client::DispatcherClient;
use weft_proto::wire::manager_message::Kind as Down;
use weft_proto::{TaskId, wire};

/// Timeout for opening a session.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum time for draining a task before it stops, as in real agents.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(6);
/// Timeout of an unresponsive manager, which normally responds to every heartbeat.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(3);

/// Behavior and statistics shared by all agents of a run.
#[derive(Debug, Default)]
pub struct AgentBehavior {
    /// Probability that a task fails at a step, in thousandths.
    pub failing: AtomicU64,
    /// Number of tasks started.
    pub ran: AtomicU64,
    /// Number of sessions opened.
    pub sessions: AtomicU64,
}

/// A simulated worker machine with its agent.
#[derive(Debug)]
pub struct Agent {
    /// Network address.
    pub place: SimAddr,
    tasks: Arc<Mutex<BTreeMap<TaskId, LocalTask>>>,
    managers: Vec<SimAddr>,
    behavior: Arc<AgentBehavior>,
    net: Net,
    rng: SimRng,
    running: Option<JoinHandle<()>>,
}

/// A task as its agent knows it.
#[derive(Clone, Copy, Debug)]
struct LocalTask {
    state: TaskState,
    /// Time from which it may stop, if it has to.
    ends: Option<Instant>,
    /// It is only prepared, until the task that it replaces has stopped.
    waits: bool,
    /// Time of its next state change.
    next: Instant,
}

impl Agent {
    /// Creates a stopped agent.
    pub fn new(
        place: SimAddr,
        managers: Vec<SimAddr>,
        behavior: Arc<AgentBehavior>,
        net: Net,
        rng: &SimRng,
    ) -> Agent {
        Agent {
            place,
            tasks: Arc::default(),
            managers,
            behavior,
            net,
            rng: rng.fork(),
            running: None,
        }
    }

    /// Starts the agent. Tasks on its machine kept running.
    pub fn start(&mut self) {
        self.kill();
        let work = AgentLoop {
            life: self.net.begin(self.place),
            tasks: Arc::clone(&self.tasks),
            managers: self.managers.clone(),
            behavior: Arc::clone(&self.behavior),
            rng: self.rng.clone(),
            restarted: AtomicBool::new(true),
        };
        self.running = Some(tokio::spawn(work.run()));
    }

    /// Kills the agent; its tasks keep running.
    pub fn kill(&mut self) {
        self.net.kill(self.place);
        if let Some(running) = self.running.take() {
            running.abort();
        }
    }

    /// Powers the machine off: its tasks are lost too.
    pub fn power_off(&mut self) {
        self.kill();
        for mine in self.tasks.lock().values_mut() {
            if !mine.state.is_terminal() {
                mine.state = TaskState::Failed;
            }
        }
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        if let Some(running) = self.running.take() {
            running.abort();
        }
    }
}

struct AgentLoop {
    life: Incarnation,
    tasks: Arc<Mutex<BTreeMap<TaskId, LocalTask>>>,
    managers: Vec<SimAddr>,
    behavior: Arc<AgentBehavior>,
    rng: SimRng,
    restarted: AtomicBool,
}

impl AgentLoop {
    async fn run(self) {
        loop {
            if let Some(manager) = self.rng.pick(&self.managers) {
                // The reason does not matter: another manager is tried.
                drop(self.session(*manager).await);
            }
            tokio::time::sleep(self.rng.millis(20, 300)).await;
        }
    }

    async fn session(&self, manager: SimAddr) -> Result<(), Status> {
        let mut client = DispatcherClient::new(self.life.channel(manager));
        let (up, words) = mpsc::channel(64);
        send(&up, Up::Hello(self.hello())).await?;
        let mut down = timeout(TIMEOUT, client.session(ReceiverStream::new(words)))
            .await
            .map_err(|_| silent())??
            .into_inner();
        let Some(Down::Welcome(welcome)) = receive(&mut down).await? else {
            return Err(Status::internal("no welcome"));
        };
        self.behavior.sessions.fetch_add(1, Ordering::Relaxed);
        let period = Duration::from_millis(welcome.heartbeat_period_ms);
        let (mut beat, mut applied) = (Instant::now(), 0);
        // A new session starts with a full report.
        let mut unreported: Vec<TaskId> = self.tasks.lock().keys().copied().collect();
        self.restarted.store(false, Ordering::Relaxed);
        let mut heard = Instant::now();
        loop {
            unreported.extend(self.advance());
            if let Some(report) = self.report(&unreported) {
                send(&up, Up::Status(report)).await?;
                unreported.clear();
            }
            let now = Instant::now();
            if now >= beat {
                let applied_revision = applied;
                send(&up, Up::Heartbeat(wire::Heartbeat { applied_revision, ..Default::default() })).await?;
                beat = now + period;
            }
            if now >= heard + SILENCE_TIMEOUT {
                return Err(silent());
            }
            tokio::select! {
                biased;
                message = down.message() => match message? {
                    None => return Ok(()),
                    Some(message) => {
                        heard = Instant::now();
                        if let Some(Down::Assignments(step)) = message.kind {
                            let step = Assignments::try_from(step)
                                .map_err(|error| Status::internal(error.to_string()))?;
                            applied = step.revision;
                            unreported.extend(self.take(step));
                        }
                    }
                },
                () = sleep_until(self.wake_at(beat)) => {}
            }
        }
    }

    fn hello(&self) -> wire::Hello {
        let place = self.life.place;
        wire::Hello {
            description: Some(description(place)),
            data_addr: format!("192.0.2.{}", place.0),
            ..wire::Hello::default()
        }
    }

    fn wake_at(&self, beat: Instant) -> Instant {
        let tasks = self.tasks.lock();
        tasks.values().filter(|mine| mine.moves()).map(|mine| mine.next).fold(beat, Instant::min)
    }

    /// Applies an assignment update; returns the tasks whose status must be reported.
    fn take(&self, step: Assignments) -> Vec<TaskId> {
        let mut tasks = self.tasks.lock();
        let mut said = Vec::new();
        if step.snapshot {
            let told = |id: &TaskId| {
                step.upserts.iter().any(|piece| piece.key() == AssignmentKey::Task(*id))
            };
            tasks.retain(|id, _| told(id));
        }
        for key in step.removals {
            if let AssignmentKey::Task(id) = key {
                tasks.remove(&id);
            }
        }
        for piece in step.upserts {
            let Assignment::Task(task) = piece else {
                continue;
            };
            let next = Instant::now() + self.rng.millis(1, 40);
            let mine = tasks.entry(task.id).or_insert(LocalTask {
                state: task.status.state,
                ends: None,
                waits: false,
                next,
            });
            let at_once = task.released || task.status.state < TaskState::Running;
            let drained = Instant::now() + if at_once { Duration::ZERO } else { DRAIN_TIMEOUT };
            let ends = mine.ends.map_or(drained, |known| known.min(drained));
            mine.ends = (task.desired > DesiredState::Running).then_some(ends);
            mine.waits = task.replaces.is_some();
            mine.next = mine.next.min(next);
            if mine.state > task.status.state {
                said.push(task.id);
            }
            // The state never goes backwards.
            mine.state = mine.state.max(task.status.state);
        }
        said
    }

    /// Advances tasks that are due; returns those that changed.
    fn advance(&self) -> Vec<TaskId> {
        let now = Instant::now();
        let failing = self.behavior.failing.load(Ordering::Relaxed);
        let mut moved = Vec::new();
        for (id, mine) in self.tasks.lock().iter_mut() {
            if !mine.moves() || mine.next > now {
                continue;
            }
            let before = mine.state;
            mine.state = match mine.state {
                _ if mine.ends.is_some_and(|at| at <= now) => TaskState::Shutdown,
                _ if self.rng.per_mille(failing) => TaskState::Failed,
                TaskState::Assigned => TaskState::Accepted,
                TaskState::Accepted => TaskState::Preparing,
                TaskState::Preparing => TaskState::Starting,
                TaskState::Starting if mine.waits => TaskState::Starting,
                TaskState::Starting => TaskState::Running,
                same @ (TaskState::New
                | TaskState::Pending
                | TaskState::Running
                | TaskState::Complete
                | TaskState::Shutdown
                | TaskState::Failed
                | TaskState::Rejected
                | TaskState::Orphaned) => same,
            };
            let running = mine.state == TaskState::Running;
            let wait = if running { self.rng.millis(300, 3000) } else { self.rng.millis(1, 60) };
            mine.next = now + wait;
            if mine.state != before {
                moved.push(*id);
                self.behavior.ran.fetch_add(u64::from(running), Ordering::Relaxed);
            }
        }
        moved
    }

    fn report(&self, ids: &[TaskId]) -> Option<wire::StatusReport> {
        let known = self.tasks.lock();
        let report = |id: &TaskId| {
            let mine = known.get(id)?;
            Some(wire::TaskReport {
                task_id: id.to_string(),
                status: Some(wire::TaskStatus {
                    state: mine.state.number(),
                    at_ms: 0,
                    exit_code: (mine.state == TaskState::Failed).then_some(1),
                    ..wire::TaskStatus::default()
                }),
            })
        };
        let tasks: Vec<wire::TaskReport> = ids.iter().filter_map(report).collect();
        (!tasks.is_empty()).then(|| wire::StatusReport { tasks, ..wire::StatusReport::default() })
    }
}

impl LocalTask {
    /// Checks whether its state will change on its own; a running task may fail.
    fn moves(&self) -> bool {
        self.state >= TaskState::Assigned && !self.state.is_terminal()
    }
}

/// Node description of a simulated machine.
pub fn description(place: SimAddr) -> wire::NodeDescription {
    wire::NodeDescription {
        hostname: format!("n{}", place.0),
        os: "linux".to_owned(),
        arch: "x86_64".to_owned(),
        version: "0.1.0".to_owned(),
        resources: Some(wire::Resources { nano_cpus: 4_000_000_000, memory_bytes: 8 << 30 }),
        runtimes: vec!["process".to_owned()],
        features: vec![Feature::PreparedTasks.name().to_owned()],
        ..wire::NodeDescription::default()
    }
}

async fn send(up: &mpsc::Sender<wire::AgentMessage>, kind: Up) -> Result<(), Status> {
    let message = wire::AgentMessage { kind: Some(kind) };
    timeout(TIMEOUT, up.send(message)).await.map_err(|_| silent())?.map_err(|_| silent())
}

async fn receive(down: &mut Streaming<wire::ManagerMessage>) -> Result<Option<Down>, Status> {
    let message = timeout(TIMEOUT, down.message()).await.map_err(|_| silent())??;
    Ok(message.and_then(|message| message.kind))
}

fn silent() -> Status {
    Status::deadline_exceeded("the manager does not respond")
}
