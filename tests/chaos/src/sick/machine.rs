//! Sets up a machine with its own disk, clock and Docker, and switches it off and on.

use crate::sick::disk::{Disk, copy_dir, run};
use anyhow::Context;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use weft_rig::{ContainerTasks, DaemonState, Host, Rig};
use weft_tests::Docker;

/// A host whose state directory and containers are on one disk.
#[derive(Debug)]
pub(super) struct Machine {
    pub(super) host: Host,
    pub(super) disk: Disk,
    pub(super) engine: Docker,
}

impl Machine {
    /// Creates it with Docker running. Its daemon will be the binary `weft`.
    pub(super) fn new(rig: &Rig, host: &Host, weft: &Path) -> anyhow::Result<Machine> {
        let disk = Disk::mount(&host.dir().join("disk"))?;
        let (state, seen_at) = (disk.dir().join("weft"), host.state_dir());
        [&state, &seen_at].into_iter().try_for_each(fs::create_dir_all)?;
        run(Command::new("mount").arg("--bind").args([state, seen_at]))?;
        host.mount_private(&disk.dir().join("docker"), &Docker::data_dir(host))?;
        let engine = Docker::start(rig, host)?;
        host.run_containers(ContainerTasks { engine: engine.socket(), create_options: vec![] });
        let machine = Machine { host: host.clone(), disk, engine };
        machine.set_clock(0)?;
        machine.install(weft)?;
        Ok(machine)
    }

    /// Installs `weft` behind libfaketime: the kernel has only one time of day.
    fn install(&self, weft: &Path) -> anyhow::Result<()> {
        let library =
            format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH);
        fs::metadata(&library).context("libfaketime is missing: run deploy/install-deps.sh")?;
        let script = format!(
            "#!/bin/sh\nexport LD_PRELOAD={library} FAKETIME_TIMESTAMP_FILE='{}' FAKETIME_CACHE_DURATION=1 \
             FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_DISABLE_SHM=1\nexec '{}' \"$@\"\n",
            self.clock_file().display(),
            weft.display()
        );
        let wrapper = self.host.dir().join("weft");
        fs::write(&wrapper, script)?;
        fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755))?;
        self.host.install(&wrapper);
        Ok(())
    }

    fn clock_file(&self) -> PathBuf {
        self.host.dir().join("clock")
    }

    /// Sets the clock that Weft reads, in seconds ahead of the real one. Containers keep the real one.
    pub(super) fn set_clock(&self, ahead: i64) -> anyhow::Result<()> {
        let next = self.clock_file().with_extension("next");
        fs::write(&next, format!("{ahead:+}\n"))?;
        Ok(fs::rename(next, self.clock_file())?)
    }

    pub(super) fn name(&self) -> &str {
        self.host.name()
    }

    /// Copies its state directory at one instant, as a snapshot does.
    pub(super) fn snapshot(&self, to: &Path) -> anyhow::Result<()> {
        let _stalled = self.disk.stall()?;
        copy_dir(&self.host.state_dir(), to)
    }

    /// Lets Docker create containers, or makes that fail.
    pub(super) fn allow_containers(&self, allow: bool) -> anyhow::Result<()> {
        let immutable = if allow { "-i" } else { "+i" };
        run(Command::new("chattr").arg(immutable).arg(self.disk.dir().join("docker/containers")))
    }

    pub(super) fn power_on(&mut self, rig: &Rig) -> anyhow::Result<()> {
        self.host.heal()?;
        self.engine.boot(rig)?;
        self.host.start_daemon()?;
        Ok(())
    }

    /// Starts a daemon that has exited, as systemd does. Returns true if it had.
    pub(super) fn supervise(&self) -> anyhow::Result<bool> {
        let has_exited = matches!(self.host.daemon(), DaemonState::Exited(_));
        if has_exited {
            self.host.start_daemon()?;
        }
        Ok(has_exited)
    }

    /// Returns the names of its running containers, each `SERVICE.SLOT.TASK`.
    pub(super) fn containers(&self) -> anyhow::Result<BTreeSet<String>> {
        let listed = self.engine.run(&["ps", "--quiet"])?;
        if listed.is_empty() {
            return Ok(BTreeSet::new());
        }
        // Docker goes on listing a container that exits while the disk is full.
        let inspect = ["inspect", "--format", "{{if .State.Running}}{{.Name}}{{end}}"];
        let names = self.engine.run(&Vec::from_iter(inspect.into_iter().chain(listed.lines())))?;
        Ok(names.lines().filter_map(|name| name.strip_prefix('/')).map(str::to_owned).collect())
    }
}

/// Checks whether a container is a task of this service.
pub(super) fn is_of(container: &str, service: &str) -> bool {
    container.split('.').next() == Some(service)
}
