//! Weft's side: an encrypted overlay network, with a virtual IP.

use super::{MANAGERS, NODES, SERVICE, System, UPDATE, WRITE_TIMEOUT};
use crate::peers::{Group, IMAGE, Machine, TIMEOUT, Weft};
use tokio::runtime::Handle;
use weft_rig::{ContainerTasks, Rig};

const NETWORK: &str = "everywhere";

struct Cluster {
    weft: Weft,
    machines: Vec<Machine>,
}

pub(super) fn start(rig: &Rig) -> anyhow::Result<Box<dyn System>> {
    // `Weft::start` finds its hosts by these names.
    let machines = Machine::start_all(rig, "weft", NODES)?;
    for Machine { host, docker } in &machines {
        host.run_containers(ContainerTasks { engine: docker.socket(), create_options: Vec::new() });
    }
    let weft = Weft::start(rig, MANAGERS)?;
    let (first, worker) = (&machines[0].host, &machines[MANAGERS].host);
    worker.start_daemon()?;
    worker.wait_ready(TIMEOUT)?;
    weft.join(worker, "worker")?;
    for machine in &machines {
        rig.wait_for("a node to use its engine", TIMEOUT, || {
            let shown = first.weft_json(&["node", "inspect", machine.host.name()]).ok()?;
            let runtimes = shown[0]["description"]["runtimes"].as_array()?;
            runtimes.iter().any(|one| one == "container").then_some(())
        })?;
    }
    first.weft_ok(&["network", "create", NETWORK])?;
    Ok(Box::new(Cluster { weft, machines }))
}

impl System for Cluster {
    fn machines(&self) -> &[Machine] {
        &self.machines
    }

    fn deploy(&self, replicas: usize) -> anyhow::Result<()> {
        let replicas = replicas.to_string();
        let create = ["service", "create", "-d", "--name", SERVICE, "--replicas", &replicas];
        let task = ["--network", NETWORK, "--image", IMAGE, "--pull", "never"];
        self.weft.manager(0)?.weft_ok(&[&create[..], &task, &UPDATE].concat())?;
        Ok(())
    }

    fn update(&self, _: usize) -> anyhow::Result<()> {
        self.weft.manager(0)?.weft_ok(&["service", "update", "-d", SERVICE, "--env-add", "V=2"])?;
        Ok(())
    }

    fn find_leader(&self) -> anyhow::Result<usize> {
        Handle::current().block_on(self.weft.leader())
    }

    fn kill_manager(&mut self, manager: usize) -> anyhow::Result<()> {
        self.weft.kill(manager)
    }

    fn write(&self, manager: usize, name: &str, file: &str) -> anyhow::Result<()> {
        let create = ["config", "create", name, file];
        self.weft.manager(manager)?.weft_ok_within(WRITE_TIMEOUT, &create)?;
        Ok(())
    }
}
