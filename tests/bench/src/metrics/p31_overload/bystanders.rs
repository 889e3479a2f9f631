//! Uses the cluster as others do during a flood: two admins, and an operator who writes little.

use crate::fleet::{create_service, idle_service};
use crate::metrics::p31_overload::users::{Admin, Operator};
use crate::peers::TIMEOUT;
use anyhow::ensure;
use parking_lot::Mutex;
use std::thread;
use std::time::{Duration, Instant};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use weft_proto::wire::control_client::ControlClient;
use weft_rig::{Host, contract};

/// Pause between two attempts of one bystander.
const PAUSE: Duration = Duration::from_millis(500);

/// An attempt, by its number.
pub(super) type Attempt = fn(&Bystanders, usize) -> anyhow::Result<()>;

/// What each bystander does.
pub(super) const ATTEMPTS: [(&str, Attempt); 3] = [
    ("`weft node ls` on a manager", Bystanders::list_locally),
    ("`weft node ls` of a remote admin", Bystanders::list_remotely),
    ("A write of another operator", Bystanders::write),
];

/// The attempts of one bystander.
#[derive(Debug, Default)]
pub(super) struct Experience {
    pub(super) seconds: Vec<f64>,
    pub(super) errors: Vec<String>,
}

pub(super) struct Bystanders {
    pub(super) managers: Vec<Host>,
    /// Number of all nodes.
    pub(super) nodes: usize,
    pub(super) admin: Admin,
    pub(super) operator: Operator,
    /// The operator's acknowledged writes. Each is a service, so that no later one hides its loss.
    pub(super) created: Mutex<Vec<String>>,
}

impl Bystanders {
    /// Makes attempts until it is stopped, and at least one.
    pub(super) fn repeat(&self, attempt: Attempt, stop: &CancellationToken) -> Experience {
        let mut seen = Experience::default();
        while seen.seconds.is_empty() || !stop.is_cancelled() {
            let start = Instant::now();
            let result = attempt(self, seen.seconds.len());
            seen.seconds.push(start.elapsed().as_secs_f64());
            seen.errors.extend(result.err().map(|error| format!("{error:#}")));
            thread::sleep(PAUSE);
        }
        seen
    }

    fn list_locally(&self, turn: usize) -> anyhow::Result<()> {
        let manager = &self.managers[turn % self.managers.len()];
        self.check_list(&manager.weft_json(&contract::node_ls())?)
    }

    fn list_remotely(&self, _turn: usize) -> anyhow::Result<()> {
        self.check_list(&self.admin.node_ls()?)
    }

    fn check_list(&self, list: &serde_json::Value) -> anyhow::Result<()> {
        let listed = contract::rows(list).len();
        ensure!(listed == self.nodes, "{listed} of {} nodes are listed", self.nodes);
        Ok(())
    }

    /// Connects anew and retries, as a command does.
    fn write(&self, turn: usize) -> anyhow::Result<()> {
        let name = format!("modest-{:x}", rand::random::<u64>());
        self.operator.run(|| async {
            let control = ControlClient::new(self.operator.channel(turn));
            timeout(TIMEOUT, create_service(&control, idle_service(name.clone()))).await??;
            anyhow::Ok(())
        })?;
        self.created.lock().push(name);
        Ok(())
    }
}
