//! Switches the machines on and off, and reads the records in their tasks and on their disks.

use crate::data_life::observation::{
    DiskCopy, FILE, Records, SERVICES, Task, parse, volume_named, volume_of,
};
use anyhow::Context;
use std::fs;
use std::path::{Path, PathBuf};
use weft_rig::{Host, Rig, contract};
use weft_tests::{QuickRestic, TIMEOUT};

/// One manager, two workers, and a machine for rehearsals.
#[derive(Debug)]
pub(super) struct Machines {
    pub(super) rig: Rig,
    pub(super) restic: QuickRestic,
    pub(super) nodes: Vec<Host>,
    pub(super) manager: Host,
    /// The worker that has no power.
    pub(super) off: Option<Host>,
    pub(super) spare: Host,
}

impl Machines {
    pub(super) fn start(weft: &Path) -> anyhow::Result<Self> {
        let restic = QuickRestic::new(weft)?;
        let rig = Rig::new("life", &restic.weft())?;
        let nodes = vec![rig.host("n1")?, rig.host("n2")?, rig.host("n3")?];
        let (manager, spare) = (nodes[0].clone(), rig.host("spare")?);
        let machines = Machines { rig, restic, nodes, manager, off: None, spare };
        power_on(&machines.manager)?;
        machines.manager.weft_ok(&contract::init(&machines.manager.addr().to_string()))?;
        machines.workers().iter().try_for_each(|worker| machines.join(worker))?;
        Ok(machines)
    }

    /// The nodes that have power.
    pub(super) fn up(&self) -> Vec<Host> {
        let is_off = |host: &Host| self.off.as_ref().is_some_and(|off| off.name() == host.name());
        self.nodes.iter().filter(|host| !is_off(host)).cloned().collect()
    }

    pub(super) fn workers(&self) -> Vec<Host> {
        self.up().into_iter().filter(|host| host.name() != self.manager.name()).collect()
    }

    /// Starts a machine with an empty disk, and makes it a worker.
    pub(super) fn join(&self, host: &Host) -> anyhow::Result<()> {
        power_on(host)?;
        let token = self.manager.weft_ok(&contract::join_token("worker"))?;
        let (manager, own) = (self.manager.addr().to_string(), host.addr().to_string());
        host.weft_ok(&contract::join(token.trim(), &manager, &own))?;
        self.wait_for_status(host, "ready")
    }

    pub(super) fn wait_for_status(&self, host: &Host, status: &str) -> anyhow::Result<()> {
        Ok(self.rig.wait_for(&format!("{} to be {status}", host.name()), TIMEOUT, || {
            let nodes = self.manager.weft_json(&contract::node_ls()).ok()?;
            let mut rows = contract::rows(&nodes).iter();
            rows.any(|row| row["hostname"] == host.name() && row["status"] == status).then_some(())
        })?)
    }

    /// Cuts a machine's power, and erases its disk.
    pub(super) fn destroy(&self, host: &Host) -> anyhow::Result<()> {
        self.rig.cut_power(host)?;
        weft_rig::mounts::unmount_below(&host.state_dir())?;
        fs::remove_dir_all(host.state_dir()).with_context(|| format!("erase {}", host.name()))
    }

    pub(super) fn tasks(&self) -> Vec<Task> {
        self.tasks_on(&self.nodes)
    }

    /// Finds the tasks of machines by their processes, and reads the files as they see them.
    pub(super) fn tasks_on(&self, hosts: &[Host]) -> Vec<Task> {
        let layout = self.rig.layout();
        let task = |process: PathBuf| {
            fs::read(process.join("comm")).ok().filter(|name| name == b"sleep\n")?;
            let cgroup = fs::read_to_string(process.join("cgroup")).ok()?;
            let host = hosts.iter().find(|host| cgroup.contains(&layout.cgroup(host.name())))?;
            let environment = fs::read_to_string(process.join("environ")).ok()?;
            let variable = |name| environment.split('\0').find_map(|it| it.strip_prefix(name));
            let service = variable("WEFT_SERVICE_NAME=")?.to_owned();
            let data = process.join("root/data");
            let mounts = SERVICES.iter().filter(|(name, _)| *name == service).flat_map(|it| it.1);
            let volumes = mounts.map(|name| (*name, read(&data.join(name).join(FILE)))).collect();
            let (id, machine) = (variable("WEFT_TASK_ID=")?.to_owned(), host.name().to_owned());
            // A task that has ended meanwhile would seem to have had empty volumes.
            data.exists().then_some(Task { id, service, machine, data, volumes })
        };
        entries(Path::new("/proc")).filter_map(task).collect()
    }

    /// Reads the disks of all nodes, also of the one that is off.
    pub(super) fn copies(&self) -> Vec<DiskCopy> {
        let mut copies = Vec::new();
        for host in &self.nodes {
            let volumes = host.state_dir().join("volumes");
            let is_watched = |dir: &PathBuf| {
                dir.file_name().and_then(|name| volume_named(name.to_str()?)).is_some()
            };
            let live = entries(&volumes).filter(is_watched).map(|dir| (dir, false));
            let spares = entries(&volumes.join(".spares")).map(|dir| (dir, true));
            for (dir, is_spare) in live.chain(spares) {
                let records = read(&dir.join("data").join(FILE));
                if let Some(volume) = records.first().and_then(|record| volume_of(record)) {
                    let machine = host.name().to_owned();
                    copies.push(DiskCopy { machine, volume, is_spare, records });
                }
            }
        }
        copies
    }

    /// Copies the logs of all daemons to a directory.
    pub(super) fn keep_logs(&self, dir: &Path) -> anyhow::Result<()> {
        let keep = |host: &Host| fs::write(dir.join(format!("{}.log", host.name())), host.log());
        Ok(self.rig.hosts().iter().try_for_each(keep)?)
    }
}

pub(super) fn power_on(host: &Host) -> anyhow::Result<()> {
    host.heal()?;
    host.start_daemon()?;
    Ok(host.wait_ready(TIMEOUT)?)
}

pub(super) fn read(file: &Path) -> Records {
    parse(&fs::read_to_string(file).unwrap_or_default())
}

pub(super) fn entries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
}
