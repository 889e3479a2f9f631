//! Starts hosts with Docker and one image, the same for every orchestrator.

use std::process::Command;
use weft_rig::{Host, Rig};
use weft_tests::Docker;

/// Name of the image.
pub(crate) const IMAGE: &str = "crew:1";
/// Its containers do nothing, and stop at once: a first process ignores SIGTERM without a handler.
const COMMAND: &str = r#"CMD ["/bin/sh", "-c", "trap exit TERM; /bin/sleep 1d & wait"]"#;

/// A host with its own Docker daemon.
pub(crate) struct Machine {
    pub(crate) host: Host,
    pub(crate) docker: Docker,
}

impl Machine {
    /// Starts the machines `PREFIX1`, `PREFIX2` and so on.
    pub(crate) fn start_all(rig: &Rig, prefix: &str, count: usize) -> anyhow::Result<Vec<Machine>> {
        (1..=count).map(|n| Machine::start(rig, &format!("{prefix}{n}"))).collect()
    }

    /// Starts one machine.
    pub(crate) fn start(rig: &Rig, name: &str) -> anyhow::Result<Machine> {
        let (host, disk) = (rig.host(name)?, rig.layout().state);
        // Swarm mode's log belongs on the disk, and no machine should pay for another's mounts.
        host.mount_private(&disk.join(name).join("docker"), &Docker::data_dir(&host))?;
        let docker = Docker::start(rig, &host)?;
        // Built once, so that it has the same ID everywhere.
        let archive = disk.join("image.tar");
        let path = archive.display().to_string();
        if archive.exists() {
            docker.run(&["load", "--input", &path])?;
        } else {
            docker.import(IMAGE, &[], &[COMMAND])?;
            docker.run(&["save", "--output", &path, IMAGE])?;
        }
        Ok(Machine { host, docker })
    }

    /// Prepares a `docker` command for its daemon.
    pub(crate) fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new("docker");
        command.arg(format!("--host=unix://{}", self.docker.socket().display())).args(args);
        command
    }
}
