//! Simulates agents: they run their tasks, let some of them fail, and speak the real protocol with
//! managers.
#![allow(
    clippy::needless_update,
    reason = "fields that are added to messages later get their defaults here"
)]

use crate::local_task::LocalTask;
use crate::manager::sim_addr_of;
use crate::net::{Incarnation, Net, SimAddr};
use crate::rng::SimRng;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};
use weft_proto::assignment::{Assignment, AssignmentKey, Assignments};
use weft_proto::object::{Feature, NodeCondition, Task};
use weft_proto::resume::Offer;
use weft_proto::task_state::TaskState;
use weft_proto::wire::agent_message::Kind as Up;
use weft_proto::wire::dispatcher_client::DispatcherClient;
use weft_proto::wire::manager_message::Kind as Down;
use weft_proto::{TaskId, wire};

/// Timeout for opening a session.
const TIMEOUT: Duration = Duration::from_secs(2);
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
    /// Agents stay with a manager that asks them to move: an injected bug.
    pub ignores_moves: AtomicBool,
}

/// A simulated worker machine with its agent.
#[derive(Debug)]
pub struct Agent {
    /// Network address.
    pub place: SimAddr,
    tasks: Arc<Mutex<BTreeMap<TaskId, LocalTask>>>,
    is_disk_full: Arc<AtomicBool>,
    managers: Vec<SimAddr>,
    behavior: Arc<AgentBehavior>,
    net: Net,
    rng: SimRng,
    running: Option<JoinHandle<()>>,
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
            is_disk_full: Arc::default(),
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
            is_disk_full: Arc::clone(&self.is_disk_full),
            instance: self.rng.between(1, u64::MAX - 1),
            sessions: AtomicU64::new(0),
            assignments: Mutex::default(),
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
        self.tasks.lock().values_mut().for_each(LocalTask::lose_in_reboot);
    }

    /// Returns a machine at another address that is off, with a copy of this one's disk.
    pub fn copy(&self) -> Agent {
        let (behavior, net) = (Arc::clone(&self.behavior), self.net.clone());
        let mut copy =
            Agent::new(self.place.of_copy(), self.managers.clone(), behavior, net, &self.rng);
        copy.tasks.lock().clone_from(&self.tasks.lock());
        copy.power_off();
        copy
    }

    /// Fills or empties the disk. No task starts on a full one.
    pub fn set_disk_full(&self, full: bool) {
        self.is_disk_full.store(full, Ordering::Relaxed);
    }

    /// Returns the tasks whose processes run, with the names of their services.
    pub fn processes(&self) -> BTreeSet<(TaskId, String)> {
        let tasks = self.tasks.lock();
        let running = tasks.values().filter(|mine| mine.runs());
        running.map(|mine| (mine.task.id, mine.task.service_name.to_string())).collect()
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
    /// What its next session resumes from.
    assignments: Mutex<BTreeMap<AssignmentKey, Assignment>>,
    life: Incarnation,
    tasks: Arc<Mutex<BTreeMap<TaskId, LocalTask>>>,
    managers: Vec<SimAddr>,
    behavior: Arc<AgentBehavior>,
    rng: SimRng,
    is_disk_full: Arc<AtomicBool>,
    instance: u64,
    /// Number of sessions that a manager has accepted.
    sessions: AtomicU64,
}

impl AgentLoop {
    async fn run(self) {
        while let Some(mut manager) = self.rng.pick(&self.managers).copied() {
            let mut left = None;
            // The reason for a failure does not matter: another manager is tried.
            loop {
                let sessions = self.sessions.load(Ordering::Relaxed);
                let ended = self.session(manager, left.is_some()).await;
                let is_refused =
                    left.is_some() && self.sessions.load(Ordering::Relaxed) == sessions;
                match ended {
                    Ok(Some(to)) => left = Some(std::mem::replace(&mut manager, to)),
                    // A real agent keeps its old session until a handover has succeeded.
                    Err(_) if is_refused => manager = left.take().unwrap_or(manager),
                    Ok(None) | Err(_) => break,
                }
            }
            tokio::time::sleep(self.rng.millis(20, 300)).await;
        }
    }

    /// Returns the manager that the agent is to move to, if that is why the session ends.
    async fn session(
        &self,
        manager: SimAddr,
        is_handover: bool,
    ) -> Result<Option<SimAddr>, Status> {
        let mut client = DispatcherClient::new(self.life.channel(manager));
        let (up, words) = mpsc::channel(64);
        let known = self.assignments.lock().clone().into_values();
        let (mut offer, resume) = Offer::new(known, &Default::default());
        send(&up, Up::Hello(wire::Hello { resume: Some(resume), ..self.hello(is_handover) }))
            .await?;
        let mut down = timeout(TIMEOUT, client.session(ReceiverStream::new(words)))
            .await
            .map_err(|_| silent())??
            .into_inner();
        let Some(Down::Welcome(welcome)) = receive(&mut down).await? else {
            return Err(Status::internal("no welcome"));
        };
        self.behavior.sessions.fetch_add(1, Ordering::Relaxed);
        self.sessions.fetch_add(1, Ordering::Relaxed);
        let period = Duration::from_millis(welcome.heartbeat_period_ms);
        let (mut beat, mut applied) = (Instant::now(), 0);
        // A new session starts with a full report.
        let mut unreported: Vec<TaskId> = self.tasks.lock().keys().copied().collect();
        let mut moves = None;
        let mut heard = Instant::now();
        loop {
            unreported.extend(self.advance());
            if let Some(report) = self.report(&unreported) {
                send(&up, Up::Status(report)).await?;
                unreported.clear();
            }
            let now = Instant::now();
            if now >= beat {
                let full =
                    self.is_disk_full.load(Ordering::Relaxed).then_some(NodeCondition::DiskFull);
                let conditions = full.iter().map(ToString::to_string).collect();
                let heartbeat =
                    wire::Heartbeat { applied_revision: applied, conditions, sent_at_ms: 0 };
                send(&up, Up::Heartbeat(heartbeat)).await?;
                beat = now + period;
            }
            if let Some((to, at)) = moves
                && now >= at
            {
                return Ok(Some(to));
            }
            if now >= heard + SILENCE_TIMEOUT {
                return Err(silent());
            }
            tokio::select! {
                biased;
                message = down.message() => match message? {
                    None => return Ok(None),
                    Some(message) => {
                        heard = Instant::now();
                        if let Some(Down::Move(order)) = &message.kind {
                            moves = moves.or_else(|| self.plan_move(order));
                        } else if let Some(Down::Assignments(step)) = message.kind {
                            let step = offer.complete(step, |key| self.assignments.lock().get(&key).cloned())
                                .map_err(|error| Status::internal(error.to_string()))?;
                            applied = step.revision;
                            unreported.extend(self.take(step));
                        }
                    }
                },
                () = sleep_until(self.wake_at(moves.map_or(beat, |(_, at)| beat.min(at)))) => {}
            }
        }
    }

    fn plan_move(&self, order: &wire::Move) -> Option<(SimAddr, Instant)> {
        if self.behavior.ignores_moves.load(Ordering::Relaxed) {
            return None;
        }
        let to = sim_addr_of(self.rng.pick(&order.manager_addrs)?.parse().ok()?)?;
        Some((to, Instant::now() + self.rng.millis(0, order.within_ms)))
    }

    fn hello(&self, is_handover: bool) -> wire::Hello {
        let place = self.life.place;
        wire::Hello {
            description: Some(description(place.original())),
            instance: self.instance,
            is_handover: Some(is_handover),
            data_addr: format!("192.0.2.{}", place.0),
            ..wire::Hello::default()
        }
    }

    fn wake_at(&self, beat: Instant) -> Instant {
        let tasks = self.tasks.lock();
        tasks
            .values()
            .filter(|mine| mine.is_active())
            .map(|mine| mine.next)
            .fold(beat, Instant::min)
    }

    /// Applies an assignment update; returns the tasks whose status must be reported.
    fn take(&self, step: Assignments) -> Vec<TaskId> {
        let mut known = self.assignments.lock();
        known.retain(|key, _| !step.snapshot && !step.removals.contains(key));
        known.extend(step.upserts.iter().map(|one| (one.key(), one.clone())));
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
            let id = task.id;
            let mine = tasks.entry(id).or_insert_with(|| LocalTask::new(Task::clone(&task), next));
            if mine.assign(*task, next) {
                said.push(id);
            }
        }
        said
    }

    /// Advances tasks that are due; returns those that changed.
    fn advance(&self) -> Vec<TaskId> {
        let now = Instant::now();
        let failing = self.behavior.failing.load(Ordering::Relaxed);
        let mut moved = Vec::new();
        for (id, mine) in self.tasks.lock().iter_mut() {
            if !mine.is_active() || mine.next > now {
                continue;
            }
            if self.rng.per_mille(failing) {
                mine.crash();
            }
            if mine.step(!self.is_disk_full.load(Ordering::Relaxed), &self.rng) {
                moved.push(*id);
                let running = mine.status.state == TaskState::Running;
                self.behavior.ran.fetch_add(u64::from(running), Ordering::Relaxed);
            }
        }
        moved
    }

    fn report(&self, ids: &[TaskId]) -> Option<wire::StatusReport> {
        let known = self.tasks.lock();
        let report = |id: &TaskId| {
            let mine = known.get(id)?;
            Some(wire::TaskReport { task_id: id.to_string(), status: Some((&mine.status).into()) })
        };
        let tasks: Vec<wire::TaskReport> = ids.iter().filter_map(report).collect();
        (!tasks.is_empty()).then(|| wire::StatusReport { tasks, ..wire::StatusReport::default() })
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
        features: [Feature::PreparedTasks, Feature::NodeHealth, Feature::Releases]
            .map(|it| it.name().to_owned())
            .into(),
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
