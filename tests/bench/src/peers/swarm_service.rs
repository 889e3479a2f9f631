//! Runs a service in Docker's Swarm mode that is resolved by DNS. It has no virtual IP, which would
//! need IPVS, and not every kernel has that.

use crate::peers::Swarm;
use anyhow::{Context, ensure};
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;
use tokio::task::block_in_place;
use weft_kernel::netns::Netns;
use weft_rig::{Host, Rig};

/// The only program of the image: statically linked, so it needs no other files.
const PROGRAM: &str = "/bin/busybox";
const IMAGE: &str = "crew:1";
const NETWORK: &str = "everywhere";
/// DNS name of the tasks.
pub(crate) const SERVICE_NAME: &str = "crew";

/// One task on each member of a swarm.
pub(crate) struct SwarmService {
    swarm: Swarm,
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

    /// Starts the service. The image is built in `dir`.
    pub(crate) fn start(swarm: Swarm, dir: &Path) -> anyhow::Result<SwarmService> {
        let swarm_service = SwarmService { swarm };
        let image = image(dir)?.display().to_string();
        for host in swarm_service.hosts() {
            swarm_service.docker(host, &["import", &image, IMAGE])?;
        }
        let first = swarm_service.hosts().first().context("no member")?;
        swarm_service.docker(first, &["network", "create", "-d", "overlay", NETWORK])?;
        let service = ["service", "create", "--detach", "--name", SERVICE_NAME];
        let found = ["--endpoint-mode", "dnsrr", "--network", NETWORK];
        // Does not query a registry: there is none.
        let everywhere = ["--mode", "global", "--no-resolve-image", IMAGE];
        let sleep = [PROGRAM, "sleep", Self::SLEEP];
        let args = [&service[..], &found, &everywhere, &sleep].concat();
        swarm_service.docker(first, &args)?;
        Ok(swarm_service)
    }

    /// Starts a daemon that has the image, without joining it. The image is built in `dir`.
    pub(crate) async fn start_unjoined(
        &mut self,
        rig: &Rig,
        name: &str,
        dir: &Path,
    ) -> anyhow::Result<Host> {
        let host = self.swarm.start_unjoined(rig, name).await?;
        block_in_place(|| {
            let image = image(dir)?.display().to_string();
            self.docker(&host, &["import", &image, IMAGE])
        })?;
        Ok(host)
    }

    /// The swarm that runs it.
    pub(crate) fn swarm(&self) -> &Swarm {
        &self.swarm
    }

    /// Creates a replicated service whose tasks run `command`, without waiting for them.
    pub(crate) fn create(
        &self,
        name: &str,
        replicas: &str,
        command: &[&str],
    ) -> anyhow::Result<()> {
        let service = ["service", "create", "--detach", "--name", name, "--replicas", replicas];
        let found = ["--endpoint-mode", "dnsrr", "--network", NETWORK];
        let image = ["--stop-signal", "KILL", "--no-resolve-image", IMAGE];
        self.run_on_manager(&[&service[..], &found, &image, command].concat())
    }

    /// Scales a service, without waiting for its tasks.
    pub(crate) fn scale(&self, name: &str, replicas: &str) -> anyhow::Result<()> {
        self.run_on_manager(&["service", "scale", "--detach", &format!("{name}={replicas}")])
    }

    /// Removes a service.
    pub(crate) fn remove(&self, name: &str) -> anyhow::Result<()> {
        self.run_on_manager(&["service", "rm", name])
    }

    fn run_on_manager(&self, args: &[&str]) -> anyhow::Result<()> {
        let first = self.hosts().first().context("no member")?;
        self.docker(first, args).map(drop)
    }

    /// The members' machines.
    pub(crate) fn hosts(&self) -> &[Host] {
        self.swarm.hosts()
    }

    /// The current task on a host.
    pub(crate) fn task_on(&self, host: &Host) -> anyhow::Result<SwarmTask> {
        let running = self.docker(host, &["ps", "--quiet", "--filter", "status=running"])?;
        let id = running.lines().next().context("no running task")?;
        let wanted = "{{.State.Pid}} {{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
        let output = self.docker(host, &["inspect", "--format", wanted, id])?;
        let (pid, addr) = output.trim().split_once(' ').context("no address")?;
        Ok(SwarmTask {
            netns: Netns::open(Path::new("/proc").join(pid).join("ns/net"))?,
            addr: addr.parse()?,
        })
    }

    fn docker(&self, host: &Host, args: &[&str]) -> anyhow::Result<String> {
        let mut command = Command::new("docker");
        let socket = format!("unix://{}", Swarm::socket(host).display());
        command.args(["--host", &socket]).args(args);
        let output = host.run(command)?;
        ensure!(output.success(), "docker {args:?}: {}", output.combined());
        Ok(output.stdout)
    }
}

/// Builds an image with a single program.
fn image(dir: &Path) -> anyhow::Result<PathBuf> {
    let (root, archive) = (dir.join("root"), dir.join("image.tar"));
    let inside = root.join(PROGRAM.trim_start_matches('/'));
    fs::create_dir_all(inside.parent().context("no directory")?)?;
    fs::copy(PROGRAM, &inside).with_context(|| format!("copy {PROGRAM}"))?;
    let mut tar = Command::new("tar");
    tar.arg("-C").arg(&root).arg("-cf").arg(&archive).arg(".");
    ensure!(tar.status()?.success(), "tar of {}", root.display());
    Ok(archive)
}
