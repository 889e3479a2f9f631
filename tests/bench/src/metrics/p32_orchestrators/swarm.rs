//! Swarm mode's side: an unencrypted overlay network, without a virtual IP.

use super::{MANAGERS, SERVICE, System, UPDATE, WRITE_TIMEOUT};
use crate::peers::{Machine, Swarm, TIMEOUT};
use anyhow::{Context, ensure};
use weft_rig::Rig;

pub(super) fn start(rig: &Rig) -> anyhow::Result<Box<dyn System>> {
    let mut swarm = Swarm::start(rig, MANAGERS)?;
    let worker = Machine::start(rig, "worker")?;
    swarm.join(&worker, &swarm.token("worker")?)?;
    swarm.machines.push(worker);
    rig.wait_for("all nodes of the swarm", TIMEOUT, || {
        let states = swarm.docker(&["node", "ls", "--format", "{{.Status}}"]).ok()?;
        (states.matches("Ready").count() == swarm.machines.len()).then_some(())
    })?;
    Ok(Box::new(swarm))
}

impl System for Swarm {
    fn machines(&self) -> &[Machine] {
        &self.machines
    }

    fn deploy(&self, replicas: usize) -> anyhow::Result<()> {
        let replicas = replicas.to_string();
        let options = ["--replicas", &replicas];
        self.create_service(SERVICE, &[&options[..], &UPDATE].concat(), &[])
    }

    fn update(&self, _: usize) -> anyhow::Result<()> {
        let update = ["service", "update", "-d", "--no-resolve-image", "--env-add", "V=2", SERVICE];
        self.docker(&update).map(drop)
    }

    fn find_leader(&self) -> anyhow::Result<usize> {
        let nodes = self.docker(&["node", "ls", "--format", "{{.ManagerStatus}}={{.Hostname}}"])?;
        let name = nodes.lines().find_map(|line| line.strip_prefix("Leader="));
        let leads = |machine: &Machine| Some(machine.host.name()) == name;
        self.machines.iter().position(leads).with_context(|| format!("no leader in {nodes}"))
    }

    fn kill_manager(&mut self, manager: usize) -> anyhow::Result<()> {
        self.machines[manager].docker.kill()
    }

    fn write(&self, manager: usize, name: &str, file: &str) -> anyhow::Result<()> {
        let machine = &self.machines[manager];
        let create = machine.command(&["config", "create", name, file]);
        let output = machine.host.run_within(WRITE_TIMEOUT, create)?;
        ensure!(output.success(), "{}", output.combined());
        Ok(())
    }
}
