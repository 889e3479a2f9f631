//! Runs a private Docker or Podman for a test, in the namespace of a host and with directories
//! below the rig's. The programs are those in `PATH`, which is how `make engines` chooses them.

use crate::debian_image::DebianImage;
use crate::engine_version;
use anyhow::{Context, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use weft_rig::{Host, Rig};

/// BusyBox applets in the image.
const PROGRAMS: [&str; 9] = ["sh", "httpd", "cat", "sleep", "id", "wget", "env", "ls", "nslookup"];

/// Which engine a [`Docker`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Docker,
    Podman,
}

impl Kind {
    /// Name of its directory. Podman rejects a long path for [`RUN_DIR`].
    fn dir(self) -> &'static str {
        match self {
            Kind::Docker => "docker",
            Kind::Podman => "p",
        }
    }
}

/// Directory of the engine's runtime state.
const RUN_DIR: &str = "x";

/// A Docker daemon, or Podman's Docker-compatible service. The rig kills it together with its host.
#[derive(Debug)]
pub struct Docker {
    kind: Kind,
    host: Host,
    dir: PathBuf,
    cgroup: String,
    daemon: Child,
}

/// An engine that hangs until this is dropped.
#[derive(Debug)]
pub struct PausedEngine(Pid);

impl PausedEngine {
    fn new(pid: i32) -> anyhow::Result<Self> {
        kill(Pid::from_raw(pid), Signal::SIGSTOP)?;
        Ok(PausedEngine(Pid::from_raw(pid)))
    }
}

impl Drop for PausedEngine {
    fn drop(&mut self) {
        // It may have been killed meanwhile.
        let _ = kill(self.0, Signal::SIGCONT);
    }
}

impl Docker {
    /// Stops its process until the result is dropped, as if it hung.
    ///
    /// # Errors
    /// It has exited.
    pub fn pause(&self) -> anyhow::Result<PausedEngine> {
        PausedEngine::new(self.daemon.id().try_into()?)
    }

    /// Like [`Docker::pause`], for its containerd.
    ///
    /// # Errors
    /// It has none.
    pub fn pause_containerd(&self) -> anyhow::Result<PausedEngine> {
        PausedEngine::new(fs::read_to_string(self.containerd_pid_file())?.trim().parse()?)
    }

    fn containerd_pid_file(&self) -> PathBuf {
        self.dir.join(RUN_DIR).join("containerd/containerd.pid")
    }

    /// Directory in which Docker on this host keeps images, containers and volumes.
    pub fn data_dir(host: &Host) -> PathBuf {
        host.dir().join(Kind::Docker.dir()).join("data")
    }

    /// Starts Docker on a host, and waits until it responds.
    ///
    /// # Errors
    /// It is not installed, or does not start.
    pub fn start(rig: &Rig, host: &Host) -> anyhow::Result<Docker> {
        Self::start_kind(Kind::Docker, rig, host, "")
    }

    /// Like [`Docker::start`], with its containers below this cgroup.
    ///
    /// # Errors
    /// It is not installed, or does not start.
    pub fn start_in_cgroup(rig: &Rig, host: &Host, parent: &str) -> anyhow::Result<Docker> {
        Self::start_kind(Kind::Docker, rig, host, parent)
    }

    /// Starts the Podman service on a host, and waits until it responds.
    ///
    /// # Errors
    /// It is not installed, or does not start.
    pub fn start_podman(rig: &Rig, host: &Host) -> anyhow::Result<Docker> {
        Self::start_kind(Kind::Podman, rig, host, "")
    }

    fn start_kind(kind: Kind, rig: &Rig, host: &Host, parent: &str) -> anyhow::Result<Docker> {
        let dir = rig.layout().host_dir(host.name()).join(kind.dir());
        fs::create_dir_all(&dir)?;
        fs::write(dir.join("daemon.json"), "{\"debug\": false}\n")?;
        let marker = rig.layout().marker(host.name());
        fs::write(dir.join("containers.conf"), podman_config(&marker, &dir))?;
        fs::create_dir_all(dir.join("tmp"))?;
        let cgroup =
            format!("{parent}/{}", rig.layout().cgroup(&format!("{}-docker", host.name())));
        // As after boot: when Docker has to enable forwarding itself, it also sets the forward
        // policy to drop.
        host.sh(&["sysctl", "-qw", "net.ipv4.ip_forward=0"])?;
        let daemon = spawn(kind, host, &dir, &cgroup)?;
        let docker = Docker { kind, host: host.clone(), dir, cgroup, daemon };
        docker.wait(rig)?;
        engine_version::report(&docker)?;
        Ok(docker)
    }

    /// Reports whether this is Podman.
    pub fn is_podman(&self) -> bool {
        self.kind == Kind::Podman
    }

    /// Its socket.
    pub fn socket(&self) -> PathBuf {
        self.dir.join("docker.sock")
    }

    /// Reads its current configuration file.
    pub fn config(&self) -> anyhow::Result<String> {
        Ok(fs::read_to_string(self.dir.join("daemon.json"))?)
    }

    /// Kills the daemon, not its containers, as a crash would.
    pub fn kill(&mut self) -> anyhow::Result<()> {
        self.daemon.kill()?;
        self.daemon.wait()?;
        if self.kind == Kind::Podman {
            return Ok(());
        }
        // Its containerd dies with it, but stays a zombie if nothing reaps orphans, and the next
        // daemon would wait for it.
        fs::remove_file(self.containerd_pid_file()).context("Docker has no containerd")?;
        Ok(())
    }

    /// Starts the daemon again.
    pub fn start_again(&mut self, rig: &Rig) -> anyhow::Result<()> {
        // Docker does not start if another process has got the PID of a killed daemon.
        let pid_file = self.dir.join("pid");
        if pid_file.exists() {
            fs::remove_file(pid_file)?;
        }
        self.daemon = spawn(self.kind, &self.host, &self.dir, &self.cgroup)?;
        self.wait(rig)
    }

    /// Starts the daemon after [`Rig::cut_power`], without its runtime state.
    pub fn boot(&mut self, rig: &Rig) -> anyhow::Result<()> {
        self.daemon.wait()?;
        fs::remove_dir_all(self.dir.join(RUN_DIR))?;
        self.host.sh(&["sysctl", "-qw", "net.ipv4.ip_forward=0"])?;
        self.start_again(rig)
    }

    /// Directory with a subdirectory for each volume.
    pub fn volumes_dir(&self) -> PathBuf {
        self.dir.join("data/volumes")
    }

    /// The daemon's log file.
    pub fn log_file(&self) -> PathBuf {
        self.dir.join("log")
    }

    /// Restarts the daemon gracefully, as a package upgrade does.
    pub fn restart(&mut self, rig: &Rig) -> anyhow::Result<()> {
        kill(Pid::from_raw(i32::try_from(self.daemon.id())?), Signal::SIGTERM)?;
        self.daemon.wait()?;
        self.start_again(rig)
    }

    /// Restarts the daemon with another configuration file.
    pub(crate) fn restart_with(&mut self, rig: &Rig, config: &str) -> anyhow::Result<()> {
        fs::write(self.dir.join("daemon.json"), config)?;
        self.restart(rig)
    }

    /// Builds an image from binaries of this machine.
    pub fn import_debian(&self, name: &str, image: &DebianImage) -> anyhow::Result<()> {
        let (dir, archive) = (self.dir.join(name), self.dir.join(format!("{name}.tar")));
        fs::create_dir_all(&dir)?;
        image.pack(&dir, &archive)?;
        let changes = image.changes.iter().flat_map(|change| ["--change", *change]);
        let archive = archive.display().to_string();
        let args = ["import"].into_iter().chain(changes);
        let args: Vec<&str> = args.chain([archive.as_str(), name]).collect();
        self.run(&args)?;
        Ok(fs::remove_file(archive)?)
    }

    /// Runs a `docker` command, and returns its output.
    pub fn run(&self, args: &[&str]) -> anyhow::Result<String> {
        let mut command = Command::new("docker");
        command
            .arg("--config")
            .arg(self.dir.join("client"))
            .arg("-H")
            .arg(format!("unix://{}", self.socket().display()));
        let output = self.host.run({
            command.args(args);
            command
        })?;
        ensure!(output.success(), "docker {args:?}: {}", output.combined());
        Ok(output.stdout)
    }

    /// Adds a binary of this machine, with its libraries, to all images that are built later.
    ///
    /// # Errors
    /// The binary is not installed, or `ldd` fails on it.
    pub fn add_program(&self, program: &Path) -> anyhow::Result<()> {
        let text = program.display().to_string();
        let name = program.file_name().context("a binary without a file name")?;
        let listed = self.host.sh(&["ldd", &text])?;
        ensure!(listed.success(), "{text}: {}", listed.combined());
        let libraries = listed.stdout.split_whitespace().filter(|word| word.starts_with('/'));
        let inside = |path: &str| PathBuf::from(path.trim_start_matches('/'));
        let copies = libraries.map(|path| (Path::new(path), inside(path)));
        let root = self.dir.join("image");
        for (from, to) in copies.chain([(program, Path::new("bin").join(name))]) {
            let to: PathBuf = root.join(to);
            fs::create_dir_all(to.parent().unwrap_or(&root))?;
            fs::copy(from, to).with_context(|| format!("cannot copy {}", from.display()))?;
        }
        Ok(())
    }

    /// Builds a BusyBox image with these files and Dockerfile instructions.
    pub fn import(
        &self,
        name: &str,
        files: &[(&str, &str)],
        changes: &[&str],
    ) -> anyhow::Result<()> {
        let root = self.dir.join("image");
        let bin = root.join("bin");
        fs::create_dir_all(&bin)?;
        fs::copy("/bin/busybox", bin.join("busybox")).context("busybox-static is missing")?;
        for program in PROGRAMS {
            let link = bin.join(program);
            if !link.exists() {
                std::os::unix::fs::symlink("busybox", link)?;
            }
        }
        for (path, text) in files {
            write_program(&root.join(path), text)?;
        }
        let archive = self.dir.join("image.tar");
        let (root, archive) = (root.display().to_string(), archive.display().to_string());
        let packed = self.host.sh(&["tar", "-C", &root, "-cf", &archive, "."])?;
        ensure!(packed.success(), "{}", packed.combined());
        let changes = changes.iter().flat_map(|change| ["--change", *change]);
        let args = ["import"]
            .into_iter()
            .chain(changes)
            .chain([archive.as_str(), name])
            .collect::<Vec<_>>();
        self.run(&args).map(drop)
    }

    fn wait(&self, rig: &Rig) -> anyhow::Result<()> {
        let responses = || self.run(&["info"]).ok().map(drop);
        let log = || fs::read_to_string(self.dir.join("log")).unwrap_or_default();
        rig.wait_for("a response from Docker", crate::TIMEOUT, responses).with_context(log)
    }
}

impl Drop for Docker {
    fn drop(&mut self) {
        // The rig kills any remaining processes; this only reaps the child.
        let _ = self.daemon.kill();
        let _ = self.daemon.wait();
    }
}

pub(crate) fn write_program(path: &Path, text: &str) -> anyhow::Result<()> {
    use std::os::unix::fs::PermissionsExt;
    if let Some(dir) = path.parent() {
        fs::create_dir_all(dir)?;
    }
    fs::write(path, text)?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o755))?;
    Ok(())
}

/// Returns Podman's configuration. Its helpers and containers do not inherit our environment, so
/// this adds the marker by which the rig finds leftovers.
fn podman_config(marker: &str, dir: &Path) -> String {
    let env = format!("[\"PATH=/usr/sbin:/usr/bin:/sbin:/bin\", \"{marker}\"]");
    // crun does not support hybrid cgroup setups.
    format!(
        "[containers]\nenv = {env}\nlog_driver = \"k8s-file\"\n[engine]\nconmon_env_vars = {env}\n\
         runtime = \"runc\"\ncgroup_manager = \"cgroupfs\"\nexit_command_delay = 10\n\
         events_logger = \"file\"\nlock_type = \"file\"\ntmp_dir = \"{}\"\n",
        dir.join("tmp").display()
    )
}

fn spawn(kind: Kind, host: &Host, dir: &Path, cgroup: &str) -> anyhow::Result<Child> {
    let log = File::options().create(true).append(true).open(dir.join("log"))?;
    let socket = format!("unix://{}", dir.join("docker.sock").display());
    let mut command = match kind {
        Kind::Docker => dockerd(dir, cgroup, &socket),
        Kind::Podman => podman(dir, &socket),
    };
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    host.spawn(&mut command)?.context("docker.io or podman is missing")
}

fn podman(dir: &Path, socket: &str) -> Command {
    let mut command = Command::new("podman");
    command
        // Its monitor creates a file there when a container runs out of memory.
        .current_dir(dir)
        .env("CONTAINERS_CONF", dir.join("containers.conf"))
        .arg("--root")
        .arg(dir.join("data"))
        .arg("--runroot")
        .arg(dir.join(RUN_DIR))
        .args(["system", "service", "--time=0", socket]);
    command
}

fn dockerd(dir: &Path, cgroup: &str, socket: &str) -> Command {
    let mut command = Command::new("dockerd");
    command
        .args(["--cgroup-parent", cgroup])
        .arg("--data-root")
        .arg(dir.join("data"))
        .arg("--exec-root")
        .arg(dir.join(RUN_DIR))
        .arg("--pidfile")
        .arg(dir.join("pid"))
        .arg("--config-file")
        .arg(dir.join("daemon.json"))
        .args(engine_version::dockerd_flags())
        .args(["-H", socket]);
    command
}
