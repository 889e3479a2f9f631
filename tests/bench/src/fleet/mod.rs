//! Simulates thousands of agents in this process, against real managers.
//!
//! Each agent joins with a key of its own, and holds a session on its own TLS connection. It keeps
//! only its tasks, since the worker's agent, with a copy of all endpoints and peers, would need
//! more memory and time than the managers under test.

mod agent;
mod join;
mod machine;
mod monitor;
mod retry;
mod share;
mod stream;
mod verdict;
mod workload;

pub(crate) use agent::Observed;
pub(crate) use monitor::{Counts, Monitor};
pub(crate) use retry::{is_transient, request_id, retried};
pub(crate) use verdict::Verdict;
pub(crate) use workload::{PROBE_PORTS, Workload, create_service, idle_service, pause};

use crate::fleet::agent::Agent;
use crate::fleet::machine::Machine;
use anyhow::Context;
use futures::{StreamExt, TryStreamExt};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use parking_lot::Mutex;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use tokio::sync::watch;
use weft_proto::defaults::CONTROL_PORT;
use weft_rig::{Host, Rig};

/// Maximum number of source addresses. Managers limit joins and handshakes for each address, but
/// every address takes entries in the neighbor table, which all namespaces share.
const MAX_MACHINES: usize = 8;
/// Agents for which another source address is added.
const AGENTS_PER_MACHINE: usize = 25;
/// Joins in flight: enough to reach the rate limit of three managers.
const JOINS_AT_ONCE: usize = 6;

/// Simulated agents, which run until this is dropped.
pub(crate) struct Fleet {
    machines: Vec<Machine>,
    managers: Vec<SocketAddr>,
    agents: Vec<Arc<Mutex<Observed>>>,
    disconnect: watch::Sender<()>,
}

impl Fleet {
    /// Creates the hosts for this many agents. None has joined yet.
    pub(crate) fn new(rig: &Rig, managers: &[&Host], count: usize) -> anyhow::Result<Fleet> {
        let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
        anyhow::ensure!(
            hard > count as u64 * 3 / 2,
            "{count} agents need more than {hard} open files: raise the limit (ulimit -Hn)"
        );
        setrlimit(Resource::RLIMIT_NOFILE, hard, hard)?;
        let machines = 0..count.div_ceil(AGENTS_PER_MACHINE).min(MAX_MACHINES);
        Ok(Fleet {
            machines: machines
                .map(|n| Machine::start(rig, n, managers))
                .collect::<Result<_, _>>()?,
            managers: managers.iter().map(|host| (host.addr(), CONTROL_PORT).into()).collect(),
            agents: (0..count).map(|_| Arc::default()).collect(),
            disconnect: watch::Sender::new(()),
        })
    }

    /// Joins these agents, through all managers. Each opens its session as soon as it has joined.
    pub(crate) async fn join(&self, token: &str, numbers: Range<usize>) -> anyhow::Result<()> {
        let join = async |(number, observed): (usize, &Arc<Mutex<Observed>>)| {
            let machine = &self.machines[number % self.machines.len()];
            let addr = machine.address(number / self.machines.len())?;
            let manager = self.managers[number % self.managers.len()];
            let joining =
                join::join(token.to_owned(), manager, Fleet::hostname(number), addr, machine.addr);
            let node = machine.runtime().spawn(joining).await?;
            let node = node.with_context(|| format!("agent {number} cannot join"))?;
            let agent = Agent::new(node, Arc::clone(observed));
            machine.runtime().spawn(agent.run(self.managers.clone(), self.disconnect.subscribe()));
            anyhow::Ok(())
        };
        let agents = futures::stream::iter(
            self.agents.iter().enumerate().take(numbers.end).skip(numbers.start),
        );
        agents.map(join).buffer_unordered(JOINS_AT_ONCE).try_collect().await
    }

    /// Returns the host name of an agent.
    pub(crate) fn hostname(number: usize) -> String {
        format!("sim-{number}")
    }

    /// Returns the addresses of the managers.
    pub(crate) fn managers(&self) -> &[SocketAddr] {
        &self.managers
    }

    /// Closes all connections at once. The agents reconnect as after any lost session.
    pub(crate) fn disconnect(&self) {
        self.disconnect.send_replace(());
    }

    /// Returns what each agent has seen so far.
    pub(crate) fn observed(&self) -> impl Iterator<Item = Observed> {
        self.agents.iter().map(|agent| *agent.lock())
    }

    /// Returns the number of source addresses.
    pub(crate) fn addresses(&self) -> usize {
        self.machines.len()
    }
}
