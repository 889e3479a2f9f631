//! Tests the reconciler, the process runtime and the data plane together, with real processes and
//! namespaces.
#![forbid(unsafe_code)]
#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "a test fails where something it needs is missing"
)]

use futures::StreamExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use weft_desired::Desired;
use weft_kernel::netns::Netns;
use weft_proto::fixture::TaskFixture;
use weft_proto::object::{Task, TaskStatus};
use weft_proto::spec::TaskSpec;
use weft_proto::task_state::TaskState;
use weft_proto::time::{Clock, SystemClock};
use weft_proto::{NodeId, TaskId, fixture};
use weft_runtime::{LogQuery, ProcessRuntime, ProcessRuntimeConfig, Runtime};
use weft_worker::observed::TaskReport;
use weft_worker::reconciler::{
    DRAIN_TIMEOUT, LISTEN_TIMEOUT, MachineStop, NETWORK_TIMEOUT, Reconciler, ReconcilerConfig,
    RoundCounts, clear,
};
use weft_worker::task::NodeFacts;
use weft_worker_network::NetnsPaths;
use weft_worker_network::dataplane::{CHECK_EVERY, DataPlane, DataPlaneConfig, NoIngress};
use weft_worker_network::dns::ResolvConf;
use weft_worker_network::encryption::EncryptionConfig;

const TIMEOUT: Duration = Duration::from_secs(30);

fn task_id(n: u8) -> TaskId {
    TaskId::from_entropy(u128::from(std::process::id()) << 64 | u128::from(n))
}

fn node_id() -> NodeId {
    NodeId::from_entropy(1)
}

fn task(n: u8, script: &str) -> Task {
    Task {
        id: task_id(n),
        service_name: "web".parse().unwrap(),
        slot: n.into(),
        node: Some(node_id()),
        spec: TaskSpec { stop_grace: Duration::from_secs(5), ..TaskSpec::of(["sh", "-c", script]) }
            .into(),
        ..fixture::task(0, &fixture::service(1, 1))
    }
    .state(TaskState::Assigned)
}

struct Node {
    runtime: Arc<ProcessRuntime>,
    run_dir: PathBuf,
    desired: watch::Sender<Arc<Desired>>,
    reports: mpsc::Receiver<TaskReport>,
    stop: CancellationToken,
    running: JoinHandle<DataPlane<NoIngress>>,
}

async fn open_runtime(dir: &Path, cgroup_base: &str) -> ProcessRuntime {
    let now = || SystemClock.now();
    let config = ProcessRuntimeConfig {
        shim_program: PathBuf::from(env!("CARGO_BIN_EXE_weft-worker-child")),
        ..ProcessRuntimeConfig::new(dir.join("tasks"), cgroup_base.to_owned(), now)
    };
    ProcessRuntime::open(config).await.unwrap()
}

async fn open_network(run_dir: &Path) -> DataPlane<NoIngress> {
    let data_addr = "127.0.0.1".parse().unwrap();
    let (_, resolv_conf) = watch::channel(ResolvConf::default());
    let config = DataPlaneConfig {
        paths: Default::default(),
        answering: Default::default(),
        manager_aliases: Default::default(),
        run_dir: run_dir.to_owned(),
        me: node_id(),
        data_addr,
        resolv_conf,
        vip_backend: weft_proto::object::VipBackend::Nftables,
        host: Netns::current().unwrap(),
        encryption: EncryptionConfig::unable("nothing is encrypted here"),
        check_every: CHECK_EVERY,
        repairs: watch::Sender::default(),
        ipv4_only: watch::Sender::default(),
        peers: watch::Sender::default(),
        names: watch::Sender::default(),
    };
    DataPlane::open(config, NoIngress).await.unwrap()
}

/// Cleans up if the test fails halfway.
struct Cleanup {
    dir: TempDir,
    cgroup_base: String,
}

impl Drop for Cleanup {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        let (dir, base) = (self.dir.path(), self.cgroup_base.as_str());
        let sweep = || {
            let inner = tokio::runtime::Runtime::new().unwrap();
            inner.block_on(async {
                let runtime = Arc::new(open_runtime(dir, base).await);
                let mut network = open_network(&dir.join("run")).await;
                clear(runtime.clone(), &mut network).await;
                let _ = runtime.remove_base_cgroup();
            });
        };
        // Use a separate thread: the test's runtime cannot block while it unwinds.
        let swept = std::thread::scope(|scope| scope.spawn(sweep).join());
        if swept.is_err() {
            eprintln!("left behind: {} and control group {base}", dir.display());
        }
    }
}

impl Node {
    async fn start(dir: &Path, cgroup_base: &str) -> Self {
        let runtime = Arc::new(open_runtime(dir, cgroup_base).await);
        let run_dir = dir.join("run");
        let network = open_network(&run_dir).await;
        let (desired, desired_rx) = watch::channel(Arc::default());
        let (reports_tx, reports) = mpsc::channel(64);
        let (applied, _) = watch::channel(0);
        let stop = CancellationToken::new();
        let reconciler = Reconciler::new(ReconcilerConfig {
            confirmed: watch::channel(true).1,
            sessions: Default::default(),
            desired: desired_rx,
            node: NodeFacts {
                console_dir: "/run/weft/console".into(),
                program: None,
                id: node_id(),
                hostname: "host".to_owned(),
                volumes_dir: dir.join("volumes"),
                hidden_dirs: vec![dir.to_owned()],
            },
            resolv_conf: watch::channel(ResolvConf::default()).1,
            runtime: runtime.clone(),
            data_guard: None,
            logs: None,
            network,
            reports: reports_tx,
            applied,
            errors: watch::Sender::default(),
            machine_stop: MachineStop::default(),
            counts: RoundCounts::default(),
            clock: Arc::new(SystemClock),
            network_timeout: NETWORK_TIMEOUT,
            drain_timeout: DRAIN_TIMEOUT,
            listen_timeout: LISTEN_TIMEOUT,
        });
        let running = tokio::spawn(reconciler.run(stop.clone()));
        Node { runtime, run_dir, desired, reports, stop, running }
    }

    fn want(&self, revision: u64, tasks: impl IntoIterator<Item = Task>) {
        self.desired.send_replace(Arc::new(Desired {
            revision,
            tasks: tasks.into_iter().map(|task| (task.id, task)).collect(),
            ..Desired::default()
        }));
    }

    /// Returns the next report of a running or terminated task.
    async fn next_report(&mut self) -> TaskStatus {
        let wait = async {
            loop {
                let status = self.reports.recv().await.unwrap().status;
                if status.state >= TaskState::Running {
                    return status;
                }
            }
        };
        tokio::time::timeout(TIMEOUT, wait).await.expect("in time")
    }

    async fn output(&self, task: TaskId) -> String {
        let lines: Vec<_> = self
            .runtime
            .logs(task, LogQuery::default())
            .await
            .unwrap()
            .map(|line| line.unwrap().bytes)
            .collect()
            .await;
        lines.iter().map(|line| String::from_utf8_lossy(line)).collect::<Vec<_>>().join("\n")
    }

    async fn until(&self, what: &str, condition: impl Fn(&Self) -> bool) {
        let wait = async {
            while !condition(self) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(TIMEOUT, wait).await.unwrap_or_else(|_| panic!("in time: {what}"));
    }

    fn netns(&self, task: TaskId) -> PathBuf {
        NetnsPaths::below(&self.run_dir).task(task)
    }

    /// Shuts down like the daemon, leaving tasks running.
    async fn end(self) -> (Arc<ProcessRuntime>, DataPlane<NoIngress>) {
        self.stop.cancel();
        (self.runtime, self.running.await.unwrap())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_runs_survives_its_daemon_and_leaves_nothing_behind() {
    let sweep = Cleanup {
        dir: TempDir::with_prefix_in("weft-node-", "/var/tmp").unwrap(),
        cgroup_base: format!("weft-test-node-{}", std::process::id()),
    };
    let (dir, cgroup_base) = (sweep.dir.path(), sweep.cgroup_base.as_str());
    let mut node = Node::start(dir, cgroup_base).await;
    let lives = task(1, "sleep 1000");
    let ends = task(2, "echo $WEFT_TASK_NAME on $WEFT_NODE_NAME; hostname; exit 3");

    node.want(1, [lives.clone()]);
    assert_eq!(node.next_report().await.state, TaskState::Running);
    assert!(node.netns(lives.id).exists());

    node.want(2, [lives.clone(), ends.clone()]);
    let end = loop {
        let status = node.next_report().await;
        if status.state.is_terminal() {
            break status;
        }
    };
    assert_eq!((end.state, end.error.as_str()), (TaskState::Failed, "exit code 3"));
    assert_eq!(node.output(ends.id).await, "web.2 on host\nweb-2");

    let before = node.runtime.observe().remove(&lives.id).unwrap();
    let (runtime, network) = node.end().await;
    drop((runtime, network));
    let mut node = Node::start(dir, cgroup_base).await;
    node.want(3, [lives.clone()]);
    assert_eq!(node.next_report().await.state, TaskState::Running);
    assert_eq!(node.runtime.observe().remove(&lives.id), Some(before), "adopted, not restarted");
    node.until("the forgotten task is gone", |n| n.runtime.observe().len() == 1).await;
    assert!(!node.netns(ends.id).exists());

    let netns = node.netns(lives.id);
    let (runtime, mut network) = node.end().await;
    assert_eq!(clear(runtime.clone(), &mut network).await, [""; 0]);
    assert!(runtime.observe().is_empty());
    assert!(!netns.exists());
    runtime.remove_base_cgroup().unwrap();
}
