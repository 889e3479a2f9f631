//! A Docker with the image, on a host of either kind.

use super::RECIPE;
use crate::applications::Images;
use crate::applications::images::REGISTRY;
use crate::{Docker, GUEST_TIMEOUT, Machines};
use anyhow::ensure;
use std::path::PathBuf;
use std::process::Command;
use weft_rig::{Host, Rig};

/// With these, Docker 20.10 masquerades and publishes IPv6 as Docker 27 and later do by default.
const CURRENT_DEFAULTS: &str = r#"{"experimental": true, "ip6tables": true}"#;

/// Starts Docker in a guest, where only some directories can be written. Its log goes to `$0`.
const START_IN_GUEST: &str = r#"
    echo '{"deprecated-key-path": "/run/docker-key.json"}' >/run/docker.json
    XDG_RUNTIME_DIR=/run setsid dockerd --config-file /run/docker.json >"$0" 2>&1 &"#;

pub(super) struct Engine {
    host: Host,
    pub(super) socket: PathBuf,
    /// Stops when it is dropped. A guest's stops with the guest.
    daemon: Option<Docker>,
}

impl Engine {
    pub(super) fn start(rig: &Rig, host: &Host, machines: &Machines) -> anyhow::Result<Self> {
        let host = host.clone();
        if let Machines::Namespaces = machines {
            let docker = Docker::start(rig, &host)?;
            return Ok(Engine { host, socket: docker.socket(), daemon: Some(docker) });
        }
        let log = host.dir().join("docker.log");
        host.sh_ok(&["sh", "-ec", START_IN_GUEST, &log.display().to_string()])?;
        let engine = Engine { host, socket: "/run/docker.sock".into(), daemon: None };
        rig.wait_for("Docker in a guest", GUEST_TIMEOUT, || engine.run(&["version"]).ok())?;
        Ok(engine)
    }

    pub(super) fn use_current_defaults(&mut self, rig: &Rig) -> anyhow::Result<()> {
        self.daemon.iter_mut().try_for_each(|docker| docker.restart_with(rig, CURRENT_DEFAULTS))
    }

    pub(super) fn load(&self, images: &Images) -> anyhow::Result<()> {
        let image = [(RECIPE, format!("{REGISTRY}{RECIPE}:1"))];
        let load = images.load_command(image, &self.socket, &self.host.dir())?;
        let output = self.host.run_within(GUEST_TIMEOUT, load)?;
        ensure!(output.success(), "cannot load the image: {}", output.combined());
        Ok(())
    }

    pub(super) fn url(&self) -> String {
        format!("unix://{}", self.socket.display())
    }

    /// Runs a `docker` command, and returns all that it printed.
    pub(super) fn run(&self, args: &[&str]) -> anyhow::Result<String> {
        let mut command = Command::new("docker");
        command.env("DOCKER_CONFIG", self.host.dir()).args(["-H", &self.url()]).args(args);
        let output = self.host.run_within(GUEST_TIMEOUT, command)?;
        ensure!(output.success(), "docker {}: {}", args[0], output.combined());
        Ok(output.combined())
    }
}
