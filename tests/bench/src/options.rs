//! Defines the command line options.

use clap::{Parser, ValueEnum};
use std::path::PathBuf;
use std::time::Duration;

/// A metric, or a few that are measured together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Metric {
    /// Durable writes per second.
    P1,
    /// Write latency of one client.
    P2,
    /// Tail latency of writes at equal load.
    P3,
    /// Linearizable reads per second.
    P4,
    /// Scheduling rate.
    P5,
    /// Failover time of the leader.
    P6,
    /// Time until traffic avoids a failed node.
    P7,
    /// CPU time of a published port on each node, and time until it is on the last one.
    P8,
    /// New connections per second by number of services.
    P9,
    /// Update time of one virtual IP among many services.
    P10,
    /// Unencrypted network.
    P11,
    /// Encrypted network with userspace WireGuard.
    P12,
    /// Encrypted network with the kernel's WireGuard, in a virtual machine.
    P13,
    /// DNS responses per second.
    P14,
    /// Failed requests during rolling updates.
    P17,
    /// Memory usage by the size of the state.
    P18,
    /// Restart time by the size of the state.
    P19,
    /// Time from a join to the first task.
    P20,
    /// Time that a new or scaled service takes.
    P21,
    /// CPU time per HTTP request, and memory by number of routes.
    P22,
    /// Time until a changed HTTP route is on the last node.
    P23,
    /// Time of a scrape by Prometheus.
    P24,
    /// Start time of a container, and memory per task.
    P25,
    /// Failed requests through HTTP routes while everything behind them changes.
    P26,
    /// CPU time of a node with many tasks: for one small service, and at rest.
    P27,
    /// Cost of thousands of nodes for the managers.
    P28,
    /// Time from a changed top layer to a running task, without a registry.
    P29,
    /// Time of a move, a backup and a restore of a volume.
    P30,
    /// Checks that overload only slows the managers down. Runs only if it is named.
    P31,
    /// Containers beside Nomad and Swarm mode: start, update, failures, and cost at rest.
    P32,
    /// P9, P10 and P27 with IPVS beside nftables, in a virtual machine with WireGuard.
    P33,
    /// Time from a directory on a workstation to a running task, beside rsync.
    P34,
}

/// Benchmarks Weft against etcd, Nomad and Swarm mode, and its networks against manually configured ones.
#[derive(Clone, Debug, Parser)]
#[command(name = "weft-bench", version)]
pub(crate) struct Options {
    /// Metrics to measure [default: all]
    #[arg(value_enum, value_delimiter = ',', ignore_case = true)]
    pub(crate) only: Vec<Metric>,
    /// Number of rounds per side.
    #[arg(long, default_value_t = 10)]
    pub(crate) rounds: usize,
    /// Smoke test: one short round with few clients.
    #[arg(long)]
    pub(crate) quick: bool,
    /// Duration of one round of one side, in seconds.
    #[arg(long, default_value_t = 5.0)]
    pub(crate) seconds: f64,
    /// Number of concurrent clients.
    #[arg(long, default_value_t = 256)]
    pub(crate) clients: usize,
    /// P1: additional numbers of clients, for the scaling curve.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 10, 100, 1_000])]
    pub(crate) curve: Vec<usize>,
    /// P6, P7: number of failures per side [default: twice the rounds]
    #[arg(long)]
    pub(crate) kills: Option<usize>,
    /// P18, P19: sizes of the state, in tasks.
    #[arg(long, value_delimiter = ',', default_values_t = [100, 1_000, 10_000, 100_000])]
    pub(crate) state: Vec<usize>,
    /// Measures Weft only, without peers.
    #[arg(long)]
    pub(crate) no_peers: bool,
    /// Counts the instructions of some changes instead, and compares them with their budgets.
    #[arg(long)]
    pub(crate) cost: bool,
    /// Runs the benchmarks of the page of figures instead, and writes it, naming this commit.
    // Some benchmarks run Weft's code in this process, so `weft` must be of the same build.
    #[arg(long, value_name = "COMMIT", conflicts_with_all = ["weft", "cost", "quick", "no_peers"])]
    pub(crate) figures: Option<String>,
    /// Set inside the virtual machine of P13 and P33, and inside callgrind.
    #[arg(long, hide = true)]
    pub(crate) inside: bool,
    /// Path of `weft` [default: next to this binary]
    #[arg(long)]
    pub(crate) weft: Option<PathBuf>,
    /// Directory of the managers' logs; must be on a disk, not on a tmpfs.
    #[arg(long, default_value = "/var/tmp")]
    pub(crate) disk: PathBuf,
    /// Output directory of the results.
    #[arg(long, default_value = "target/bench")]
    pub(crate) out: PathBuf,
    /// P5: numbers of tasks, one run for each.
    #[arg(long, value_delimiter = ',', default_values_t = [100, 1_000, 10_000, 100_000])]
    pub(crate) tasks: Vec<usize>,
    /// P9, P10, P33: numbers of services.
    #[arg(long, value_delimiter = ',', default_values_t = [10, 100, 1_000, 10_000])]
    pub(crate) services: Vec<u32>,
    /// P27, P33: numbers of tasks on the node, in ascending order.
    #[arg(long, value_delimiter = ',', default_values_t = [20, 200])]
    pub(crate) tasks_on_node: Vec<usize>,
    /// P32: number of containers.
    #[arg(long, default_value_t = 100)]
    pub(crate) containers: usize,
    /// P27, P32, P33: seconds at rest with all tasks; 0 leaves that out [default: 120]
    #[arg(long)]
    pub(crate) rest: Option<u64>,
    /// P26: requests per second.
    #[arg(long, default_value_t = 1_500)]
    pub(crate) rate: usize,
    /// P17, P26: minimum number of requests.
    #[arg(long, default_value_t = 100_000)]
    pub(crate) requests: usize,
    /// P22: number of HTTP routes whose memory is measured.
    #[arg(long, default_value_t = 5_000)]
    pub(crate) routes_in_memory: usize,
    /// P2, P4, P8, P22, P27, P32: other builds of `weft` to compare with [default in P22: the same, to show the noise]
    #[arg(long, value_delimiter = ',')]
    pub(crate) builds: Vec<PathBuf>,
    /// P23: number of HTTP routes besides the one that changes.
    #[arg(long, default_value_t = 3_000)]
    pub(crate) routes: usize,
    /// P8: number of nodes, with a daemon each.
    #[arg(long, default_value_t = 100)]
    pub(crate) agents: usize,
    /// P28, P31: numbers of simulated agents, one cluster for each.
    #[arg(long, value_delimiter = ',', default_values_t = [200])]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) fleet: Vec<u16>,
    /// P28, P31: tasks on each simulated node.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u16).range(2..))]
    pub(crate) tasks_per_node: u16,
    /// P28: number of nodes that accept published ports, the managers first [default: all]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) ingress_nodes: Option<u16>,
    /// P31: labels in each write. More make it costlier, and so the overload easier to reach.
    #[arg(long, default_value_t = 800)]
    pub(crate) labels: usize,
    /// P28, P31: other programs may stall the managers, so elections and delays are no failures.
    #[arg(long)]
    pub(crate) busy_machine: bool,
    /// P5: number of simulated nodes.
    #[arg(long, default_value_t = 1_000)]
    pub(crate) nodes: u16,
    /// P5: number of managers.
    #[arg(long, default_value_t = 3)]
    pub(crate) managers: u16,
    /// P5: replicas per service.
    #[arg(long, default_value_t = 1_000)]
    pub(crate) replicas: usize,
    /// P5, P17, P18, P19, P27: time limit for one size, or for all changes, in seconds. P28: for one
    /// step with up to 1,000 nodes.
    #[arg(long, default_value_t = 300)]
    pub(crate) ceiling: u64,
}

impl Options {
    /// Reduces everything for a smoke test.
    pub(crate) fn for_smoke_test(mut self) -> Options {
        if self.quick {
            self.rounds = 1;
            self.seconds = 2.0;
            self.clients = 4;
            self.curve = vec![2];
            self.kills = Some(1);
            self.state = vec![10];
            self.tasks = vec![20];
            self.nodes = 5;
            self.fleet = vec![2];
            self.agents = 5;
            self.services = vec![20];
            self.tasks_on_node = vec![2];
            self.containers = 8;
            self.rest = Some(2);
            self.requests = 1_000;
            self.routes_in_memory = 20;
            self.routes = 20;
            self.ceiling = 30;
        }
        self
    }

    /// Returns the options for each of the other builds, with its name in the results.
    pub(crate) fn other_builds(&self) -> impl Iterator<Item = (String, Options)> {
        self.builds.iter().map(|build| {
            (build.display().to_string(), Options { weft: Some(build.clone()), ..self.clone() })
        })
    }

    /// Duration of one round.
    pub(crate) fn time(&self) -> Duration {
        Duration::try_from_secs_f64(self.seconds).unwrap_or(Duration::from_secs(5))
    }

    /// Duration of a measurement at rest; `None` if it is left out.
    pub(crate) fn rest_or(&self, default: Duration) -> Option<Duration> {
        let rest = self.rest.map_or(default, Duration::from_secs);
        (!rest.is_zero()).then_some(rest)
    }

    /// Number of failures per side.
    pub(crate) fn kills(&self) -> usize {
        self.kills.unwrap_or(self.rounds * 2)
    }

    /// Checks whether this metric is selected.
    pub(crate) fn wants(&self, metric: Metric) -> bool {
        self.only.is_empty() || self.only.contains(&metric)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_are_comma_separated_and_case_insensitive_and_default_to_all() {
        let options = Options::parse_from(["weft-bench", "P5"]);
        assert!(options.wants(Metric::P5));
        assert!(Options::parse_from(["weft-bench"]).wants(Metric::P5));
    }
}
