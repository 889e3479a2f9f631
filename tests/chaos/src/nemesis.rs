//! Injects the faults of a plan into managers, and heals them.

use crate::history::Recorder;
use crate::manager_client::ManagerClient;
use crate::plan::{Direction, Fault, Settle, Step};
use anyhow::{Context, bail, ensure};
use nix::sys::signal::Signal;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use weft_rig::{DaemonState, Host};

/// Timeout for asking a daemon for the leader.
const INFO_TIMEOUT: Duration = Duration::from_millis(400);

/// A cluster that can make progress must do so within this time, on a busy machine.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(60);

/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// nftables table of a partition, in the manager's namespace.
const TABLE: &str = "chaos";

/// Statistics of the injected faults and their effects.
#[derive(Clone, Debug, Default)]
pub struct Measurements {
    /// Number of steps.
    pub steps: u64,
    /// Number of managers killed.
    pub kills: u64,
    /// Number of leaders among them.
    pub leaders: u64,
    /// Number of steps that killed all managers at once.
    pub blackouts: u64,
    /// Number of managers paused (SIGSTOP).
    pub stops: u64,
    /// Number of managers partitioned.
    pub cuts: u64,
    /// Failover times: from the kill of a leader alone to the acknowledgement of a write sent after
    /// it.
    pub failovers: Vec<Duration>,
    /// The largest resident set of a daemon, in KiB.
    pub rss_kib: u64,
}

/// Injects faults.
#[derive(Debug)]
pub struct Nemesis {
    hosts: Vec<Host>,
    nodes: Vec<ManagerClient>,
    /// Node IDs of the managers.
    indexes: BTreeMap<String, usize>,
    runtime: Handle,
    recorder: Recorder,
    /// Statistics so far.
    pub stats: Measurements,
}

impl Nemesis {
    /// Injects faults into these managers, all of which must be running.
    ///
    /// # Errors
    /// One of them does not report its node ID.
    pub fn new(hosts: &[Host], runtime: &Handle, recorder: &Recorder) -> anyhow::Result<Nemesis> {
        let _in_runtime = runtime.enter();
        let nodes: Vec<ManagerClient> = hosts
            .iter()
            .map(|host| ManagerClient::with_timeout(&host.socket(), INFO_TIMEOUT))
            .collect();
        let mut nemesis = Nemesis {
            hosts: hosts.to_vec(),
            nodes,
            indexes: BTreeMap::new(),
            runtime: runtime.clone(),
            recorder: recorder.clone(),
            stats: Measurements::default(),
        };
        for index in 0..hosts.len() {
            let id = nemesis.wait("a daemon's name", || {
                let info = nemesis.runtime.block_on(nemesis.nodes[index].info()).ok()?;
                (!info.node_id.is_empty()).then_some(info.node_id)
            })?;
            nemesis.indexes.insert(id, index);
        }
        Ok(nemesis)
    }

    fn wait<T>(&self, what: &str, mut check: impl FnMut() -> Option<T>) -> anyhow::Result<T> {
        let start = Instant::now();
        loop {
            if let Some(found) = check() {
                return Ok(found);
            }
            self.check_alive()?;
            ensure!(
                start.elapsed() < PROGRESS_TIMEOUT,
                "{what}: timed out after {PROGRESS_TIMEOUT:?}"
            );
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Index of the leader, as most managers see it.
    pub fn leader(&self) -> Option<usize> {
        let mut votes: BTreeMap<usize, usize> = BTreeMap::new();
        for node in &self.nodes {
            let Ok(info) = self.runtime.block_on(node.info()) else {
                continue;
            };
            if let Some(index) = self.indexes.get(&info.leader_node_id) {
                *votes.entry(*index).or_default() += 1;
            }
        }
        votes.into_iter().max_by_key(|(_, count)| *count).map(|(index, _)| index)
    }

    /// Waits for a leader; returns its index.
    ///
    /// # Errors
    /// There is no leader for a long time.
    pub fn wait_leader(&self) -> anyhow::Result<usize> {
        self.wait("a leader", || self.leader())
    }

    /// Injects a fault, heals it, and waits for the condition that follows it.
    ///
    /// # Errors
    /// A daemon crashed, the cluster makes no progress afterwards, or the fault cannot be injected.
    pub fn apply(&mut self, step: &Step) -> anyhow::Result<()> {
        self.check_alive()?;
        self.measure();
        let leader = self.leader();
        let victims = step.resolve(leader, self.hosts.len());
        self.stats.steps += 1;
        let started = self.recorder.now();
        self.recorder.mark(started);
        match step.fault {
            Fault::Kill => self.kill(&victims, leader, step)?,
            Fault::Stop => self.stop(&victims, step.outage)?,
            Fault::Cut(direction) => self.cut(&victims, direction, step.outage)?,
        }
        match step.settle {
            Settle::Blind(pause) => std::thread::sleep(pause),
            Settle::Write(pause) => {
                let first = self
                    .wait("a write after the fault", || self.recorder.first_after_mark())
                    .with_context(|| format!("step {}: {step}", self.stats.steps))?;
                let led = leader.is_some() && victims == leader.into_iter().collect::<Vec<_>>();
                if led && step.fault == Fault::Kill {
                    self.stats.failovers.push(first);
                }
                std::thread::sleep(pause);
            }
        }
        Ok(())
    }

    fn kill(
        &mut self,
        victims: &[usize],
        leader: Option<usize>,
        step: &Step,
    ) -> anyhow::Result<()> {
        for &index in victims {
            if let DaemonState::Running(id) = self.hosts[index].daemon() {
                id.signal(Signal::SIGKILL)?;
                self.stats.kills += 1;
                self.stats.leaders += u64::from(Some(index) == leader);
            }
        }
        self.stats.blackouts += u64::from(victims.len() == self.hosts.len());
        for &index in victims {
            self.hosts[index].kill_daemon()?;
        }
        std::thread::sleep(step.outage);
        for (nth, &index) in victims.iter().enumerate() {
            if nth > 0 {
                std::thread::sleep(step.stagger);
            }
            self.hosts[index].start_daemon()?;
        }
        Ok(())
    }

    /// Kills the leader, waits for the next write, and restarts the killed manager. Returns the
    /// time from the signal to the acknowledgement of a write that was sent after it.
    ///
    /// # Errors
    /// There is no leader, no write succeeds, or the killed manager does not recover.
    pub fn kill_leader(&mut self) -> anyhow::Result<Duration> {
        self.check_alive()?;
        let leader = self.wait_leader()?;
        let host = self.hosts[leader].clone();
        self.recorder.mark(self.recorder.now());
        if let DaemonState::Running(id) = host.daemon() {
            id.signal(Signal::SIGKILL)?;
            self.stats.kills += 1;
        }
        let started = Instant::now();
        let first = loop {
            match self.recorder.first_after_mark() {
                Some(first) => break first,
                None => {
                    ensure!(
                        started.elapsed() < PROGRESS_TIMEOUT,
                        "no write after the leader was killed"
                    )
                }
            }
            std::thread::sleep(POLL_INTERVAL);
        };
        host.kill_daemon()?;
        host.start_daemon()?;
        self.wait("a response from the restarted manager", || {
            self.runtime.block_on(self.nodes[leader].all()).ok()
        })?;
        Ok(first)
    }

    fn stop(&mut self, victims: &[usize], outage: Duration) -> anyhow::Result<()> {
        self.signal(victims, Signal::SIGSTOP)?;
        self.stats.stops += victims.len() as u64;
        std::thread::sleep(outage);
        self.signal(victims, Signal::SIGCONT)
    }

    fn signal(&self, victims: &[usize], signal: Signal) -> anyhow::Result<()> {
        for &index in victims {
            if let DaemonState::Running(id) = self.hosts[index].daemon() {
                id.signal(signal)?;
            }
        }
        Ok(())
    }

    fn cut(
        &mut self,
        victims: &[usize],
        direction: Direction,
        outage: Duration,
    ) -> anyhow::Result<()> {
        for &index in victims {
            self.isolate(index, direction)?;
        }
        self.stats.cuts += victims.len() as u64;
        std::thread::sleep(outage);
        for &index in victims {
            self.heal_partition(index)?;
        }
        Ok(())
    }

    /// Partitions a manager from the others, in this direction.
    ///
    /// # Errors
    /// The firewall rules cannot be created.
    pub fn isolate(&self, index: usize, direction: Direction) -> anyhow::Result<()> {
        let addrs: Vec<String> = self
            .hosts
            .iter()
            .enumerate()
            .filter(|(n, _)| *n != index)
            .map(|(_, host)| host.addr().to_string())
            .collect();
        let addrs = addrs.join(", ");
        let input = format!(
            "chain in {{ type filter hook input priority -300; ip saddr {{ {addrs} }} drop; }}; "
        );
        let output = format!(
            "chain out {{ type filter hook output priority -300; ip daddr {{ {addrs} }} drop; }}; "
        );
        let chains = match direction {
            Direction::Both => input + &output,
            Direction::Inbound => input,
            Direction::Outbound => output,
        };
        let rules = format!("table ip {TABLE} {{ {chains} }}");
        self.nft(index, &[&rules])
    }

    /// Heals the partition of a manager.
    ///
    /// # Errors
    /// The firewall rules cannot be removed.
    pub fn heal_partition(&self, index: usize) -> anyhow::Result<()> {
        self.nft(index, &["delete", "table", "ip", TABLE])
    }

    fn nft(&self, index: usize, args: &[&str]) -> anyhow::Result<()> {
        let all: Vec<&str> = std::iter::once("nft").chain(args.iter().copied()).collect();
        let output = self.hosts[index].sh(&all)?;
        ensure!(output.success(), "{all:?}: {}", output.combined());
        Ok(())
    }

    /// Checks that no daemon exited unexpectedly.
    fn check_alive(&self) -> anyhow::Result<()> {
        for host in &self.hosts {
            match host.daemon() {
                DaemonState::Running(_) => {}
                DaemonState::Absent | DaemonState::Exited(_) => {
                    bail!("a daemon exited unexpectedly:\n{}", host.log_tail())
                }
            }
        }
        Ok(())
    }

    /// Records the memory usage of the daemons.
    fn measure(&mut self) {
        for host in &self.hosts {
            if let DaemonState::Running(id) = host.daemon() {
                let rss = resident_kib(id.pid).unwrap_or(0);
                self.stats.rss_kib = self.stats.rss_kib.max(rss);
            }
        }
    }
}

/// Resident memory of a process.
fn resident_kib(pid: i32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|l| l.strip_prefix("VmRSS:"))?;
    line.trim().strip_suffix("kB")?.trim().parse().ok()
}
