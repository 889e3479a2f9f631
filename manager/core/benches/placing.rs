//! Measures scheduling throughput and the cost per task. Runs planner rounds on a state with 1,000
//! nodes, and encodes, decodes and applies every transaction as the log does, but without disks or
//! other managers. Run with `cargo bench -p weft-core --features test-util`.
#![expect(clippy::unwrap_used, reason = "a benchmark aborts on errors")]
#![expect(clippy::cast_precision_loss, reason = "the figures are only printed")]

use std::net::{IpAddr, Ipv4Addr};
use weft_core::fixture;
use weft_core::fixture::TestStore;
use weft_core::planner::Planner;
use weft_core::store::State;
use weft_proto::addr::NodeNumber;
use weft_proto::command::{Change, Command, StoreSnapshot};
use weft_proto::object::*;
use weft_proto::spec::*;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_proto::{NetworkId, TaskId, defaults};

const NODES: u16 = 1_000;
/// Maximum changes per transaction, as on the leader.
const BATCH: usize = 1_000;

struct Bench {
    store: TestStore,
    planner: Planner,
    seen: Option<u64>,
    ids: u128,
    bytes: usize,
    planning: f64,
    applying: f64,
}

impl Bench {
    fn write(&mut self, changes: Vec<Change>) {
        let index = self.store.view().revision() + 1;
        let command = fixture::command(index.into(), Timestamp::from_millis(1), changes);
        let started = cpu();
        let bytes = command.encode();
        self.bytes += bytes.len();
        let command = Command::decode(&bytes).unwrap();
        self.store.apply(index, &command).unwrap();
        self.applying += cpu() - started;
    }

    fn write_all(&mut self, mut changes: Vec<Change>) {
        while !changes.is_empty() {
            let rest = changes.split_off(changes.len().min(BATCH));
            self.write(std::mem::replace(&mut changes, rest));
        }
    }

    /// Runs planner rounds until there are no more changes.
    fn settle(&mut self) {
        loop {
            let view = self.store.view();
            let changed = self.seen.and_then(|seen| self.store.changes_since(seen).ok());
            self.seen = Some(view.revision());
            let ids = &mut self.ids;
            let mut new_id = || {
                // Scatter the IDs like real, random ones.
                *ids += 1;
                TaskId::from_entropy(ids.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835))
            };
            let started = cpu();
            let now = Timestamp::from_millis(1);
            let round = self.planner.round(&view, changed.as_deref(), now, &mut new_id);
            self.planning += cpu() - started;
            if round.changes.is_empty() {
                return;
            }
            self.write_all(round.changes);
        }
    }
}

fn main() {
    println!("tasks  services  planned+applied/s  planning us/task  log us/task  log bytes/task");
    for (services, replicas) in [(1, 100), (1, 1_000), (10, 1_000), (100, 1_000), (10_000, 10)] {
        let bench = create(services, replicas);
        let tasks = f64::from(services * replicas);
        println!(
            "{tasks:>6} {services:>9} {:>18.0} {:>17.1} {:>12.1} {:>15.0}",
            tasks / (bench.planning + bench.applying),
            1e6 * bench.planning / tasks,
            1e6 * bench.applying / tasks,
            bench.bytes as f64 / tasks,
        );
    }
    memory_and_restart();
}

/// Builds a cluster by creating the services one after another.
fn create(services: u32, replicas: u32) -> Bench {
    let mut bench = Bench {
        store: TestStore::default(),
        planner: Planner::default(),
        seen: None,
        ids: 0,
        bytes: 0,
        planning: 0.0,
        applying: 0.0,
    };
    let mut base: Vec<Change> = vec![Change::create(cluster()), Change::create(network())];
    base.extend((1..=NODES).map(|n| Change::create(node(n))));
    bench.write_all(base);
    bench.settle();
    (bench.bytes, bench.planning, bench.applying) = (0, 0.0, 0.0);
    for n in 0..services {
        bench.write(vec![Change::create(service(n, replicas))]);
        bench.settle();
    }
    let placed = |task: &std::sync::Arc<Task>| task.status.state == TaskState::Assigned;
    let view = bench.store.view();
    assert_eq!(view.tasks().filter(|t| placed(t)).count(), (services * replicas) as usize);
    bench
}

fn memory_and_restart() {
    let before = resident();
    let bench = create(100, 1_000);
    let snapshot = bench.store.view().to_snapshot().encode();
    drop(bench);
    let empty = resident();
    let started = cpu();
    let decoded = StoreSnapshot::decode(&snapshot).unwrap();
    let read = cpu() - started;
    let state = State::from_snapshot(decoded);
    let restored = cpu() - started;
    println!(
        "100000 tasks: snapshot {} bytes/task, decoded in {read:.2} s, restored in {restored:.2} s",
        snapshot.len() / 100_000
    );
    println!(
        "memory: {} KiB before, {} KiB after a full run was dropped, {} KiB with the restored state",
        before >> 10,
        empty >> 10,
        resident() >> 10
    );
    let tasks = state.tasks().count();
    assert_eq!(tasks, 100_000);
}

/// Returns the CPU time of this thread in seconds, so that other load on the machine does not
/// count.
fn cpu() -> f64 {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap();
    let nanos: f64 = text.split_whitespace().next().unwrap().parse().unwrap();
    nanos / 1e9
}

/// Bytes of memory in use by this process.
fn resident() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    let kib: u64 = line.trim().trim_end_matches(" kB").trim().parse().unwrap();
    kib << 10
}

fn cluster() -> Cluster {
    let mut settings = defaults::settings();
    settings.ingress_pool = "100.64.0.0/10".parse().unwrap();
    Cluster { settings, ..fixture::cluster() }
}

fn network() -> Network {
    Network {
        spec: NetworkSpec::named(fixture::name("net")),
        subnet: "10.0.0.0/12".parse().unwrap(),
        ..fixture::network(1)
    }
}

fn node(n: u16) -> Node {
    let [high, low] = n.to_be_bytes();
    let base = fixture::node(1);
    Node {
        id: fixture::node_id(n.into()),
        spec: NodeSpec {
            labels: Labels::from([("zone".to_owned(), format!("z{}", n % 3))]),
            ..base.spec
        },
        description: NodeDescription {
            hostname: format!("n{n}"),
            resources: Resources { nano_cpus: 64_000_000_000, memory_bytes: 256 << 30 },
            ..base.description
        },
        number: NodeNumber::try_from(n).unwrap(),
        data_addr: IpAddr::V4(Ipv4Addr::new(192, 168, high, low)),
        ..base
    }
}

fn service(n: u32, replicas: u32) -> Service {
    let spec = TaskSpec {
        env: vec!["NGINX_PORT=8080".to_owned(), "LOG_LEVEL=info".to_owned()],
        reservations: Resources { nano_cpus: 100_000_000, memory_bytes: 64 << 20 },
        constraints: vec!["node.role==worker".parse().unwrap()],
        networks: vec![NetworkRef {
            id: NetworkId::from_entropy(1),
            aliases: vec![],
            address: None,
        }],
        preferences: vec!["spread=node.labels.zone".parse().unwrap()],
        ..TaskSpec::of(["nginx", "-g", "daemon off;"])
    };
    let base = fixture::service(1, replicas);
    Service {
        id: fixture::service_id(u128::from(n) + 1),
        spec: ServiceSpec {
            name: fixture::name(&format!("service-{n}")),
            task: spec.into(),
            ..base.spec
        },
        ..base
    }
}
