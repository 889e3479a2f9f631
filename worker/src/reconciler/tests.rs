mod holds;
mod resolvers;

use super::*;
use crate::fixture::{desired, node_facts, task, task_id};
use crate::task::stop_policy;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use weft_proto::SecretOrConfigId;
use weft_proto::assignment::SecretOrConfigRecord;
use weft_proto::object::{Data, NodeError, PortSource, TaskPort, TaskStatus};
use weft_proto::reason::TaskReason;
use weft_proto::spec::{FileRef, HostPort, Protocol, SecretOrConfigKind};
use weft_proto::task_state::DesiredState;
use weft_proto::time::SystemClock;
use weft_runtime::fake::{Call, FakeRuntime};
use weft_runtime::{ExitReason, LogLines, LogQuery, Port, RuntimeError, TaskLaunch};
use weft_worker_network::dataplane::{REPORT_TIME, ReconcileOutcome};
use weft_worker_network::dns::ResolvConf;

#[derive(Clone, Debug, Default)]
struct FakeNetwork(Arc<Mutex<NetworkState>>);

#[derive(Debug, Default)]
struct NetworkState {
    broken: BTreeMap<TaskId, String>,
    active: BTreeSet<TaskId>,
    problems: Vec<String>,
    is_behind: bool,
    cleared: bool,
    rounds: usize,
    /// If set, rounds block until it is cancelled.
    slow: Option<CancellationToken>,
}

impl Network for FakeNetwork {
    async fn reconcile(&mut self, _: &Desired, active: &BTreeSet<TaskId>) -> ReconcileOutcome {
        let slow = self.0.lock().slow.clone();
        if let Some(slow) = slow {
            slow.cancelled().await;
        }
        let mut state = self.0.lock();
        state.active.clone_from(active);
        state.rounds += 1;
        let netns = |id: &TaskId| match state.broken.get(id) {
            Some(reason) => Err(reason.clone()),
            None => Ok(PathBuf::from(format!("/ns/{id}"))),
        };
        let tasks = active.iter().map(|id| (*id, netns(id))).collect();
        ReconcileOutcome { tasks, problems: state.problems.clone(), is_behind: state.is_behind }
    }

    async fn clear(&mut self) -> Vec<String> {
        self.0.lock().cleared = true;
        Vec::new()
    }
}

/// A runtime whose stops block until `release` is cancelled.
#[derive(Debug, Default)]
struct SlowStops {
    inner: FakeRuntime,
    release: CancellationToken,
    /// Calls of `observe`.
    observed: Mutex<usize>,
}

#[async_trait::async_trait]
impl Runtime for SlowStops {
    async fn prepare(&self, launch: TaskLaunch) -> Result<(), RuntimeError> {
        self.inner.prepare(launch).await
    }
    async fn start(&self, task: TaskId) -> Result<TaskObservation, RuntimeError> {
        self.inner.start(task).await
    }
    async fn stop(
        &self,
        task: TaskId,
        policy: StopPolicy,
    ) -> Result<TaskObservation, RuntimeError> {
        self.release.cancelled().await;
        self.inner.stop(task, policy).await
    }
    async fn remove(&self, task: TaskId) -> Result<(), RuntimeError> {
        self.inner.remove(task).await
    }
    async fn check(&self, task: TaskId, command: &[String], t: Duration) -> Result<(), String> {
        self.inner.check(task, command, t).await
    }
    fn open_ports(&self, task: TaskId) -> BTreeSet<Port> {
        self.inner.open_ports(task)
    }
    fn observe(&self) -> BTreeMap<TaskId, TaskObservation> {
        *self.observed.lock() += 1;
        self.inner.observe()
    }
    fn changes(&self) -> watch::Receiver<u64> {
        self.inner.changes()
    }
    async fn logs(&self, task: TaskId, query: LogQuery) -> Result<LogLines, RuntimeError> {
        self.inner.logs(task, query).await
    }
}

struct World<R = FakeRuntime> {
    desired: watch::Sender<Arc<Desired>>,
    resolvers: watch::Sender<ResolvConf>,
    runtime: Arc<R>,
    network: FakeNetwork,
    reports: mpsc::Receiver<TaskReport>,
    applied: watch::Receiver<u64>,
    errors: watch::Receiver<Vec<NodeError>>,
    machine_stop: MachineStop,
    stop: CancellationToken,
    running: JoinHandle<FakeNetwork>,
}

impl World {
    fn start() -> Self {
        Self::start_with(Arc::new(FakeRuntime::new()))
    }
}

impl<R: Runtime + 'static> World<R> {
    fn start_with(runtime: Arc<R>) -> Self {
        Self::start_after(MachineStop::default(), runtime)
    }

    fn start_after(machine_stop: MachineStop, runtime: Arc<R>) -> Self {
        let (desired, desired_rx) = watch::channel(Arc::default());
        let resolvers = watch::Sender::new(ResolvConf::default());
        let (reports_tx, reports) = mpsc::channel(64);
        let (applied_tx, applied) = watch::channel(0);
        let (errors_tx, errors) = watch::channel(Vec::new());
        let network = FakeNetwork::default();
        let stop = CancellationToken::new();
        let watched = desired_rx.clone();
        tokio::spawn(machine_stop.clone().watch(runtime.clone(), watched, stop.clone()));
        let reconciler = Reconciler::new(ReconcilerConfig {
            confirmed: watch::channel(true).1,
            sessions: Default::default(),
            desired: desired_rx,
            node: node_facts(),
            resolv_conf: resolvers.subscribe(),
            runtime: runtime.clone(),
            data_guard: None,
            logs: None,
            network: network.clone(),
            reports: reports_tx,
            applied: applied_tx,
            errors: errors_tx,
            machine_stop: machine_stop.clone(),
            counts: RoundCounts::default(),
            clock: Arc::new(SystemClock),
            network_timeout: Duration::from_secs(1),
            drain_timeout: Duration::from_millis(200),
            listen_timeout: Duration::from_millis(500),
        });
        let running = tokio::spawn(reconciler.run(stop.clone()));
        World {
            desired,
            resolvers,
            runtime,
            network,
            reports,
            applied,
            errors,
            machine_stop,
            stop,
            running,
        }
    }

    fn want(&self, revision: u64, tasks: impl IntoIterator<Item = Task>) {
        self.desired.send_replace(Arc::new(desired(revision, tasks)));
    }

    /// Waits until task `n` is reported to be in `state`.
    async fn reported(&mut self, n: u32, state: TaskState) -> TaskStatus {
        let wait = async {
            loop {
                let report = self.reports.recv().await.expect("a report");
                if report.task == task_id(n) && report.status.state == state {
                    return report.status;
                }
            }
        };
        tokio::time::timeout(Duration::from_secs(60), wait)
            .await
            .unwrap_or_else(|_| panic!("task {n} is reported {state}"))
    }

    async fn until(&self, condition: impl Fn(&Self) -> bool) {
        let wait = async {
            while !condition(self) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), wait)
            .await
            .expect("the condition holds in time");
    }
}

fn with(mut task: Task, state: TaskState, desired: DesiredState) -> Task {
    task.status.state = state;
    task.desired = desired;
    task
}

#[tokio::test]
async fn a_task_is_run_and_its_exit_is_reported() {
    let mut world = World::start();
    world.want(5, [task(1)]);
    world.reported(1, TaskState::Accepted).await;
    world.reported(1, TaskState::Preparing).await;
    world.reported(1, TaskState::Running).await;
    world.applied.wait_for(|applied| *applied == 5).await.unwrap();
    world.runtime.exit(task_id(1), ExitReason::Code(1));
    let status = world.reported(1, TaskState::Failed).await;
    assert_eq!(status.error, "exit code 1");
    assert_eq!(status.exit_code, Some(1));
    world.until(|w| w.network.0.lock().active.is_empty()).await;
}

#[tokio::test]
async fn a_task_does_not_start_while_one_that_counts_as_ended_still_runs_at_its_address() {
    let at_address = |n| Task { ingress_addr: Some([10, 255, 1, 11].into()), ..task(n) };
    let mut world = World::start_with(Arc::new(SlowStops::default()));
    world.want(1, [at_address(1)]);
    world.reported(1, TaskState::Running).await;
    let ended = with(at_address(1), TaskState::Orphaned, DesiredState::Shutdown);
    world.want(2, [ended, at_address(2), task(3)]);
    world.reported(3, TaskState::Running).await;
    assert!(!world.runtime.observe().contains_key(&task_id(2)));
    world.runtime.release.cancel();
    world.reported(2, TaskState::Running).await;
}

#[tokio::test]
async fn a_cluster_that_was_restored_from_a_backup_hears_again_that_a_task_has_ended() {
    let showing = |state| {
        let mut shown = task(1);
        shown.status.state = state;
        shown
    };
    let mut world = World::start();
    world.want(1, [task(1)]);
    world.reported(1, TaskState::Running).await;
    world.runtime.exit(task_id(1), ExitReason::Code(1));
    world.reported(1, TaskState::Failed).await;
    world.want(2, [showing(TaskState::Failed)]);
    drop(world.applied.wait_for(|applied| *applied == 2).await.unwrap());
    world.runtime.take_calls();
    world.want(3, [showing(TaskState::Assigned)]);
    world.reported(1, TaskState::Failed).await;
    assert_eq!(world.runtime.take_calls(), []);
}

#[tokio::test(start_paused = true)]
async fn jobs_that_finish_together_do_not_cause_a_round_each() {
    const TASKS: usize = 60;
    let mut world = World::start_with(Arc::new(SlowStops::default()));
    world.want(1, (1..).take(TASKS).map(task));
    for _ in 0..TASKS {
        while world.reports.recv().await.unwrap().status.state != TaskState::Running {}
    }
    world.want(2, []);
    drop(world.applied.wait_for(|applied| *applied == 2).await.unwrap());
    let before = *world.runtime.observed.lock();
    world.runtime.release.cancel();
    world.until(|w| w.runtime.inner.observe().is_empty()).await;
    let observed = *world.runtime.observed.lock() - before;
    assert!(observed < TASKS / 2, "{observed}");
}

#[tokio::test]
async fn state_changes_are_reported_before_networks_are_configured() {
    let mut world = World::start();
    world.want(1, [task(1)]);
    world.reported(1, TaskState::Running).await;
    let slow = CancellationToken::new();
    world.network.0.lock().slow = Some(slow.clone());
    world.runtime.exit(task_id(1), ExitReason::Code(1));
    world.reported(1, TaskState::Failed).await;
    slow.cancel();
    world.until(|w| w.network.0.lock().active.is_empty()).await;
}

#[tokio::test(start_paused = true)]
async fn networks_are_not_reconfigured_for_task_state_changes() {
    let mut world = World::start();
    world.want(1, [task(1)]);
    world.reported(1, TaskState::Running).await;
    let rounds = world.network.0.lock().rounds;
    for (revision, state) in [(2, TaskState::Starting), (3, TaskState::Running)] {
        world.want(revision, [with(task(1), state, DesiredState::Running)]);
        let applied = world.applied.wait_for(|applied| *applied == revision);
        drop(applied.await.unwrap());
    }
    assert_eq!(world.network.0.lock().rounds, rounds);
    world.want(4, [task(1), task(2)]);
    world.reported(2, TaskState::Running).await;
    assert!(world.network.0.lock().rounds > rounds);
}

#[tokio::test]
async fn an_unwanted_task_is_stopped_and_removed_only_after_the_cluster_deletes_it() {
    let mut world = World::start();
    world.want(1, [task(1)]);
    world.reported(1, TaskState::Running).await;
    world.runtime.take_calls();
    world.want(2, [with(task(1), TaskState::Running, DesiredState::Shutdown)]);
    world.reported(1, TaskState::Shutdown).await;
    let policy = stop_policy(&task(1));
    assert_eq!(world.runtime.take_calls(), [Call::Stop(task_id(1), policy)]);
    world.want(3, []);
    world.until(|w| w.runtime.observe().is_empty()).await;
    assert_eq!(world.runtime.take_calls().last(), Some(&Call::Remove(task_id(1))));
}

#[tokio::test(start_paused = true)]
async fn a_task_with_a_broken_network_does_not_block_the_others() {
    let mut world = World::start();
    let broken = BTreeMap::from([(task_id(1), "no bridge".to_owned())]);
    world.network.0.lock().broken = broken;
    world.want(1, [task(1), task(2)]);
    world.reported(2, TaskState::Running).await;
    assert_eq!(*world.applied.borrow(), 1, "a task that has not started sends nothing");
    let status = world.reported(1, TaskState::Failed).await;
    assert_eq!(status.error, "network: no bridge");
}

#[tokio::test(start_paused = true)]
async fn a_running_task_whose_network_stays_broken_does_not_hold_back_the_applied_revision() {
    let mut world = World::start();
    world.want(1, [task(1)]);
    world.reported(1, TaskState::Running).await;
    world.network.0.lock().broken.insert(task_id(1), "no address".to_owned());
    world.want(2, [task(1), task(2)]);
    world.reported(2, TaskState::Running).await;
    assert_eq!(*world.applied.borrow(), 1, "the error may yet pass");
    world.until(|w| *w.applied.borrow() == 2).await;
    assert!(world.runtime.observe()[&task_id(1)].exit().is_none());
    assert_eq!(*world.errors.borrow(), [NodeError::new(Some(task_id(1)), "no address")]);
    world.network.0.lock().broken.clear();
    world.until(|w| w.errors.borrow().is_empty()).await;
}

#[tokio::test(start_paused = true)]
async fn a_lasting_error_holds_back_the_applied_revision_only_if_the_node_is_behind_as_a_whole() {
    for (is_behind, applied) in [(false, 1), (true, 0)] {
        let world = World::start();
        world.network.0.lock().problems = vec!["no luck".to_owned()];
        world.network.0.lock().is_behind = is_behind;
        world.want(1, []);
        world.until(|w| !w.errors.borrow().is_empty()).await;
        assert_eq!(*world.errors.borrow(), [NodeError::new(None, "no luck")]);
        assert_eq!(*world.applied.borrow(), 0, "the managers must store the error first");
        tokio::time::sleep(REPORT_TIME * 2).await;
        assert_eq!(*world.applied.borrow(), applied);
    }
}

#[tokio::test]
async fn a_slow_stop_keeps_its_network_and_does_not_block_other_tasks() {
    let mut world = World::start_with(Arc::new(SlowStops::default()));
    world.want(1, [task(1)]);
    world.reported(1, TaskState::Running).await;
    let unwanted = with(task(1), TaskState::Running, DesiredState::Shutdown);
    world.want(2, [unwanted, task(2)]);
    world.reported(2, TaskState::Running).await;
    assert!(world.network.0.lock().active.contains(&task_id(1)));
    world.runtime.release.cancel();
    world.reported(1, TaskState::Shutdown).await;
    world.until(|w| !w.network.0.lock().active.contains(&task_id(1))).await;
}

#[tokio::test(start_paused = true)]
async fn a_network_that_heals_in_time_lets_the_task_run() {
    let mut world = World::start();
    let broken = BTreeMap::from([(task_id(1), "no bridge".to_owned())]);
    world.network.0.lock().broken = broken;
    world.want(1, [task(1)]);
    world.reported(1, TaskState::Preparing).await;
    tokio::time::sleep(Duration::from_millis(300)).await;
    world.network.0.lock().broken.clear();
    world.reported(1, TaskState::Running).await;
}

#[tokio::test]
async fn a_failed_start_is_reported_with_its_reason() {
    let mut world = World::start();
    let source = weft_runtime::InvalidLaunch::NoCommand;
    let task_1 = task_id(1);
    world.runtime.push_failure(RuntimeError::Launch { task: task_1, source });
    world.want(1, [task(1)]);
    let status = world.reported(1, TaskState::Rejected).await;
    assert!(status.error.contains("the command is empty"), "{}", status.error);
}

#[tokio::test]
async fn a_failed_removal_is_tried_again() {
    let mut world = World::start();
    world.want(1, [task(1)]);
    world.reported(1, TaskState::Running).await;
    world.runtime.push_failure(no_signal());
    world.want(2, []);
    world.until(|w| w.runtime.observe().is_empty()).await;
    world.applied.wait_for(|applied| *applied == 2).await.unwrap();
}

fn no_signal() -> RuntimeError {
    RuntimeError::Signal {
        task: task_id(1),
        signal: 15,
        source: std::io::ErrorKind::PermissionDenied.into(),
    }
}

#[tokio::test]
async fn a_task_that_does_not_stop_does_not_delay_the_applied_revision() {
    let mut world = World::start();
    world.want(1, [task(1)]);
    world.reported(1, TaskState::Running).await;
    for _ in 0..20 {
        world.runtime.push_failure(no_signal());
    }
    world.want(2, []);
    let stop = Call::Stop(task_id(1), stop_policy(&task(1)));
    for _ in 0..2 {
        world.until(|w| w.runtime.take_calls().contains(&stop)).await;
    }
    world.want(3, []);
    world.until(|w| *w.applied.borrow() == 3).await;
    assert!(!world.runtime.observe().is_empty());
}

#[tokio::test]
async fn nothing_changes_until_the_desired_state_is_known() {
    let world = World::start();
    world.want(1, [task(1)]);
    world.until(|w| !w.runtime.observe().is_empty()).await;
    world.stop.cancel();
    world.running.await.unwrap();
    // The daemon restarts without its saved assignments.
    let again = World::start_with(world.runtime);
    tokio::time::sleep(Duration::from_millis(500)).await;
    assert_eq!(again.runtime.observe().len(), 1);
}

#[tokio::test]
async fn a_stopping_daemon_leaves_its_tasks_alone_and_the_next_one_adopts_them() {
    let mut world = World::start();
    world.want(1, [task(1)]);
    world.reported(1, TaskState::Running).await;
    world.stop.cancel();
    world.running.await.unwrap();
    world.runtime.take_calls();
    let mut again = World::start_with(world.runtime);
    again.want(1, [task(1)]);
    again.reported(1, TaskState::Running).await;
    assert_eq!(again.runtime.take_calls(), []);
}

#[tokio::test]
async fn leaving_removes_every_task_and_network() {
    let mut world = World::start();
    world.want(1, [task(1), task(2)]);
    world.reported(2, TaskState::Running).await;
    world.stop.cancel();
    let mut network = world.running.await.unwrap();
    assert_eq!(clear(world.runtime.clone(), &mut network).await, [""; 0]);
    assert!(world.runtime.observe().is_empty());
    assert!(network.0.lock().cleared);
}

fn checked(n: u32) -> Task {
    let mut task = task(n);
    task.spec.health = Some(weft_proto::spec::HealthCheck {
        command: vec!["check".to_owned()],
        interval: Duration::from_millis(100),
        timeout: Duration::from_secs(1),
        retries: 2.try_into().unwrap(),
        start_period: Duration::ZERO,
        start_interval: None,
    });
    task
}

#[tokio::test]
async fn a_checked_task_runs_once_it_is_healthy_and_fails_when_it_is_not_any_more() {
    let mut world = World::start();
    world.runtime.set_health_check(task_id(1), Some("exit code 1"));
    let mut slow = checked(1);
    if let Some(check) = &mut slow.spec.health {
        check.start_period = Duration::from_secs(3600);
    }
    // An open port brings the first checks forward.
    world.runtime.open(task_id(1), (Protocol::Tcp, 80));
    world.want(1, [slow]);
    let starting = world.reported(1, TaskState::Starting).await;
    assert!(starting.message.contains("start"), "{starting:?}");
    world.runtime.set_health_check(task_id(1), None);
    world.reported(1, TaskState::Running).await;
    world.runtime.set_health_check(task_id(1), Some("exit code 1: no answer"));
    let failed = world.reported(1, TaskState::Failed).await;
    assert!(failed.error.contains("2 times in a row"), "{failed:?}");
    assert!(failed.error.contains("no answer"), "{failed:?}");
    assert_eq!(failed.exit_code, None);
}

#[tokio::test]
async fn a_task_that_is_never_healthy_fails_and_never_ran() {
    let mut world = World::start();
    world.runtime.set_health_check(task_id(1), Some("exit code 7"));
    world.want(1, [checked(1)]);
    let wait = async {
        loop {
            let report = world.reports.recv().await.expect("a report");
            assert_ne!(report.status.state, TaskState::Running);
            if report.status.state == TaskState::Failed {
                return report.status;
            }
        }
    };
    let failed = tokio::time::timeout(Duration::from_secs(60), wait).await.unwrap();
    assert!(failed.error.contains("exit code 7"), "{failed:?}");
}

/// Returns a task that publishes its port 80 as port 8080 of its node.
fn serving(n: u32) -> Task {
    let mut task = task(n);
    task.spec.host_ports =
        vec![HostPort { protocol: Protocol::Tcp, target: 80, published: 8080, address: None }];
    task
}

#[tokio::test(start_paused = true)]
async fn a_task_with_published_ports_runs_once_it_listens() {
    let mut world = World::start();
    world.want(1, [serving(1)]);
    let starting = world.reported(1, TaskState::Starting).await;
    assert!(starting.message.contains("80/tcp"), "{starting:?}");
    world.runtime.open(task_id(1), (Protocol::Tcp, 80));
    let running = world.reported(1, TaskState::Running).await;
    assert_eq!(running.message, "running");
}

#[tokio::test]
async fn a_task_that_never_listens_runs_after_a_timeout_with_a_message() {
    let mut world = World::start();
    world.runtime.open(task_id(1), (Protocol::Udp, 80));
    world.want(1, [serving(1)]);
    let running = world.reported(1, TaskState::Running).await;
    assert_eq!(running.message, "running, though nothing in it listens on port 80/tcp");
}

fn routed(task: Task, required: bool) -> Task {
    let port =
        TaskPort { protocol: Protocol::Tcp, target: 80, source: PortSource::Route, required };
    Task { ports: vec![port], ..task }
}

#[tokio::test(start_paused = true)]
async fn a_task_that_listens_late_is_reported_again() {
    let mut world = World::start();
    world.want(1, [routed(task(1), false)]);
    assert_eq!(world.reported(1, TaskState::Running).await.reason, Some(TaskReason::NotListening));
    world.runtime.open(task_id(1), (Protocol::Tcp, 80));
    let running = world.reported(1, TaskState::Running).await;
    assert_eq!((running.reason, running.listening), (None, [(Protocol::Tcp, 80)].into()));
}

#[tokio::test(start_paused = true)]
async fn a_task_without_a_required_port_never_runs_even_if_it_is_healthy() {
    for task in [task(1), checked(1)] {
        let mut world = World::start();
        world.want(1, [routed(task, true)]);
        let mut status = world.reported(1, TaskState::Starting).await;
        while status.state == TaskState::Starting {
            status = world.reports.recv().await.unwrap().status;
        }
        assert!(status.state == TaskState::Failed && status.error.contains("80/tcp"), "{status:?}");
    }
}

#[tokio::test]
async fn a_task_reports_waiting_for_its_secrets_and_then_starts() {
    let mut world = World::start();
    let record = secret();
    let mut wanted = desired(1, [using(&record)]);
    world.desired.send_replace(Arc::new(wanted.clone()));
    world.reported(1, TaskState::Preparing).await;
    let waits = world.reported(1, TaskState::Preparing).await;
    assert!(waits.message.contains("waiting for secret pw"), "{}", waits.message);
    assert_eq!(world.runtime.take_calls(), []);

    wanted.revision = 2;
    wanted.secrets_and_configs.insert((record.id, 1), record.clone());
    world.desired.send_replace(Arc::new(wanted));
    world.reported(1, TaskState::Running).await;
    let calls = world.runtime.take_calls();
    let Some(Call::Prepare(launch)) = calls.first() else {
        panic!("{calls:?}");
    };
    assert_eq!(launch.files[0].data, record.data);
    assert!(!format!("{calls:?}").contains("hunter2"));
}

#[tokio::test]
async fn a_task_whose_files_cannot_be_built_is_rejected() {
    let mut world = World::start();
    let record = SecretOrConfigRecord {
        template: true,
        data: Data::new(b"{{env \"GONE\"}}".to_vec()),
        ..secret()
    };
    let mut wanted = desired(1, [using(&record)]);
    wanted.secrets_and_configs.insert((record.id, 1), record);
    world.desired.send_replace(Arc::new(wanted));
    let status = world.reported(1, TaskState::Rejected).await;
    assert!(status.error.contains("secret pw: the task has no env \"GONE\""), "{}", status.error);
}

fn secret() -> SecretOrConfigRecord {
    SecretOrConfigRecord {
        kind: SecretOrConfigKind::Secret,
        id: SecretOrConfigId::from_entropy(5),
        version: 1,
        name: "pw".parse().unwrap(),
        template: false,
        data: Data::new(b"hunter2".to_vec()),
    }
}

fn using(record: &SecretOrConfigRecord) -> Task {
    let mut task = task(1);
    task.spec.files = vec![FileRef {
        kind: record.kind,
        secret_or_config: record.id,
        name: record.name.clone(),
        version: 1,
        target: "/run/secrets/pw".to_owned(),
        uid: 0,
        gid: 0,
        mode: 0o444,
        delivery: weft_proto::spec::Delivery::File,
    }];
    task
}

#[tokio::test]
async fn machine_shutdown_stops_tasks_and_starts_no_others() {
    let mut world = World::start();
    world.want(1, [task(1)]);
    world.reported(1, TaskState::Running).await;
    let (machine_stop, runtime) = (world.machine_stop.clone(), world.runtime.clone());
    let ended = tokio::spawn(async move { machine_stop.end_tasks(&*runtime).await });
    let status = world.reported(1, TaskState::Shutdown).await;
    assert!(status.message.starts_with("stopped"), "{}", status.message);
    // The cluster notes it, and sends another task here.
    let mut known = task(1);
    known.status = status;
    world.want(2, [known.clone(), task(2)]);
    let refused = world.reported(2, TaskState::Shutdown).await;
    assert_eq!(refused.message, "stopped before it was started");
    world.want(3, [known]);
    ended.await.unwrap();
    assert!(world.runtime.observe()[&task_id(1)].exit().is_some());
}

#[tokio::test]
async fn a_task_that_a_shutdown_has_stopped_is_reported_so_after_the_reboot() {
    let dir = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new());
    let mut world = World::start_after(MachineStop::open(dir.path()), runtime.clone());
    world.want(1, [task(1)]);
    world.reported(1, TaskState::Running).await;
    let (machine_stop, stopped) = (world.machine_stop.clone(), runtime.clone());
    tokio::spawn(async move { machine_stop.end_tasks(&*stopped).await });
    let status = world.reported(1, TaskState::Shutdown).await;
    world.stop.cancel();

    // No manager has heard of that.
    let mut world = World::start_after(MachineStop::open(dir.path()), runtime);
    world.want(1, [with(task(1), TaskState::Running, DesiredState::Running), task(2)]);
    let first = loop {
        let report = world.reports.recv().await.unwrap();
        if report.task == task_id(1) && report.status.state.is_terminal() {
            break report.status;
        }
    };
    assert_eq!(first, status);
    world.until(|world| world.runtime.observe().contains_key(&task_id(2))).await;
}
