//! Provides three managers with a register, and faults for them.

use std::time::{Duration, Instant};
use tokio::runtime::Runtime;
use weft_chaos::history::{Action, Outcome, Recorder};
use weft_chaos::manager_client::ManagerClient;
use weft_chaos::nemesis::Nemesis;
use weft_chaos::state_hashes::HashMonitor;
use weft_tests::{Cluster, TIMEOUT};

/// The register.
pub(crate) const KEY: u32 = 0;

pub(crate) struct Fixture {
    pub(crate) cluster: Cluster,
    pub(crate) nemesis: Nemesis,
    runtime: Runtime,
    nodes: Vec<ManagerClient>,
}

impl Fixture {
    /// Starts the managers, with the value 1 in the register.
    pub(crate) fn new(name: &str) -> anyhow::Result<Fixture> {
        let cluster = Cluster::start(name, 3, 0)?;
        let runtime = Runtime::new()?;
        let nodes = {
            let _in_runtime = runtime.enter();
            cluster.managers.iter().map(|host| ManagerClient::new(&host.socket())).collect()
        };
        let nemesis = Nemesis::new(&cluster.managers, runtime.handle(), &Recorder::default())?;
        let fixture = Fixture { cluster, nemesis, runtime, nodes };
        let started = Instant::now();
        let create = || fixture.nodes[0].act(KEY, Action::Create(1), "create");
        while fixture.runtime.block_on(create()).outcome != Outcome::Done {
            assert!(started.elapsed() < TIMEOUT, "cannot create the register");
        }
        Ok(fixture)
    }

    /// Runs one operation through that manager.
    pub(crate) fn act(&self, index: usize, action: Action) -> Outcome {
        let reported = self.nodes[index].act(KEY, action, "");
        self.runtime.block_on(reported).outcome
    }

    /// Reads the register through that manager; `None` without a response.
    pub(crate) fn read(&self, index: usize) -> Option<u64> {
        match self.act(index, Action::Read) {
            Outcome::Read(seen) => Some(seen.value),
            Outcome::Done | Outcome::Mismatch | Outcome::Failed | Outcome::Unknown => None,
        }
    }

    /// Writes through that manager until it is acknowledged.
    pub(crate) fn write(&self, index: usize, value: u64) {
        let started = Instant::now();
        while self.act(index, Action::Write(value)) != Outcome::Done {
            assert!(started.elapsed() < TIMEOUT, "no write succeeds");
        }
    }

    /// Waits until a read through that manager succeeds.
    pub(crate) fn wait_read(&self, index: usize) -> u64 {
        let started = Instant::now();
        loop {
            match self.read(index) {
                Some(value) => return value,
                None => assert!(started.elapsed() < TIMEOUT, "no read succeeds"),
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Checks that all managers have the same state, and removes everything.
    pub(crate) fn end(self) -> anyhow::Result<()> {
        for host in &self.cluster.managers {
            host.wait_ready(TIMEOUT)?;
        }
        for index in 0..self.nodes.len() {
            self.wait_read(index);
        }
        let sockets: Vec<_> = self.cluster.managers.iter().map(|host| host.socket()).collect();
        self.runtime.block_on(async { HashMonitor::start(&sockets).finish().await })?;
        self.cluster.down()
    }
}
