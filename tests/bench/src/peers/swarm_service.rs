//! Runs a global service in Docker's Swarm mode.

use crate::peers::{Machine, Swarm, TIMEOUT};
use anyhow::Context;
use std::net::Ipv4Addr;
use std::path::Path;
use weft_kernel::netns::Netns;
use weft_rig::Rig;

/// DNS name of the tasks.
pub(crate) const SERVICE_NAME: &str = "crew";

/// One task on each member of a swarm.
pub(crate) struct SwarmService {
    pub(crate) swarm: Swarm,
}

/// A running task.
#[derive(Clone, Debug)]
pub(crate) struct SwarmTask {
    /// Its namespace.
    pub(crate) netns: Netns,
    /// Its address.
    pub(crate) addr: Ipv4Addr,
}

impl SwarmService {
    /// Seconds that each task sleeps.
    pub(crate) const SLEEP: &str = "1000000";

    /// Starts three managers, and waits until each runs its task.
    pub(crate) fn start(rig: &Rig) -> anyhow::Result<SwarmService> {
        let swarm = Swarm::start(rig, 3)?;
        swarm.create_service(SERVICE_NAME, &["--mode", "global"], &["/bin/sleep", Self::SLEEP])?;
        for machine in &swarm.machines {
            rig.wait_for("a task of the swarm", TIMEOUT, || SwarmTask::on(machine).ok())?;
        }
        Ok(SwarmService { swarm })
    }
}

impl SwarmTask {
    /// The current task on a machine.
    pub(crate) fn on(machine: &Machine) -> anyhow::Result<SwarmTask> {
        let running = machine.docker.run(&["ps", "--quiet", "--filter", "status=running"])?;
        let id = running.lines().next().context("no running task")?;
        let wanted = "{{.State.Pid}} {{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
        let output = machine.docker.run(&["inspect", "--format", wanted, id])?;
        let (pid, addr) = output.trim().split_once(' ').context("no address")?;
        Ok(SwarmTask {
            netns: Netns::open(Path::new("/proc").join(pid).join("ns/net"))?,
            addr: addr.parse()?,
        })
    }
}
