//! Runs a Docker or Podman of a test's own: in the namespace of a host, with folders below the rig's.

use crate::debian_image::DebianImage;
use anyhow::{Context, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use weft_rig::{Host, Rig};

/// Programs of the image, all of them BusyBox.
const PROGRAMS: [&str; 7] = ["sh", "httpd", "cat", "sleep", "id", "wget", "env"];

/// Which engine a [`Docker`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Docker,
    Podman,
}

impl Kind {
    /// Name of its directory. Podman refuses a long path for what is in [`RUNNING`].
    fn dir(self) -> &'static str {
        match self {
            Kind::Docker => "docker",
            Kind::Podman => "p",
        }
    }
}

/// Directory of what engines know of running containers.
const RUNNING: &str = "x";

/// A Docker daemon, or a Podman that answers as one. The rig ends it with its host.
#[derive(Debug)]
pub struct Docker {
    kind: Kind,
    host: Host,
    dir: PathBuf,
    cgroup: String,
    daemon: Child,
}

impl Docker {
    /// Starts Docker on a host, and waits until it answers.
    ///
    /// # Errors
    /// It is not installed, or does not start.
    pub fn start(rig: &Rig, host: &Host) -> anyhow::Result<Docker> {
        Self::start_kind(Kind::Docker, rig, host)
    }

    /// Starts the service of Podman on a host, and waits until it answers.
    ///
    /// # Errors
    /// It is not installed, or does not start.
    pub fn start_podman(rig: &Rig, host: &Host) -> anyhow::Result<Docker> {
        Self::start_kind(Kind::Podman, rig, host)
    }

    fn start_kind(kind: Kind, rig: &Rig, host: &Host) -> anyhow::Result<Docker> {
        let dir = rig.layout().host_dir(host.name()).join(kind.dir());
        fs::create_dir_all(&dir)?;
        fs::write(dir.join("daemon.json"), "{\"debug\": false}\n")?;
        let marker = rig.layout().marker(host.name());
        fs::write(dir.join("containers.conf"), podman_config(&marker, &dir))?;
        fs::create_dir_all(dir.join("tmp"))?;
        let cgroup = format!("/{}", rig.layout().cgroup(&format!("{}-docker", host.name())));
        // As at a machine's start: whoever switches forwarding on, Docker here, drops what it does not know.
        host.sh(&["sysctl", "-qw", "net.ipv4.ip_forward=0"])?;
        let daemon = spawn(kind, host, &dir, &cgroup)?;
        let docker = Docker { kind, host: host.clone(), dir, cgroup, daemon };
        docker.wait(rig)?;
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

    /// Its configuration file, as it is now.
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
        // Its containerd dies with it, but stays a zombie where nobody reaps orphans, and the next
        // daemon would wait for it.
        let containerd = self.dir.join(RUNNING).join("containerd/containerd.pid");
        fs::remove_file(containerd).context("Docker has no containerd")?;
        Ok(())
    }

    /// Starts the daemon again.
    pub fn start_again(&mut self, rig: &Rig) -> anyhow::Result<()> {
        self.daemon = spawn(self.kind, &self.host, &self.dir, &self.cgroup)?;
        self.wait(rig)
    }

    /// Restarts the daemon in order, as an upgrade of its package does.
    pub fn restart(&mut self, rig: &Rig) -> anyhow::Result<()> {
        kill(Pid::from_raw(i32::try_from(self.daemon.id())?), Signal::SIGTERM)?;
        self.daemon.wait()?;
        self.start_again(rig)
    }

    /// Makes an image of programs of this machine.
    pub fn import_debian(&self, name: &str, image: &DebianImage) -> anyhow::Result<()> {
        let (dir, archive) = (self.dir.join(name), self.dir.join(format!("{name}.tar")));
        fs::create_dir_all(&dir)?;
        image.pack(&dir, &archive)?;
        let changes = image.changes.iter().flat_map(|change| ["--change", *change]);
        let archive = archive.display().to_string();
        let words = ["import"].into_iter().chain(changes);
        let words: Vec<&str> = words.chain([archive.as_str(), name]).collect();
        self.run(&words)?;
        Ok(fs::remove_file(archive)?)
    }

    /// Runs a command of Docker, and returns its output.
    pub fn run(&self, words: &[&str]) -> anyhow::Result<String> {
        let mut command = Command::new("docker");
        command
            .arg("--config")
            .arg(self.dir.join("client"))
            .arg("-H")
            .arg(format!("unix://{}", self.socket().display()));
        let output = self.host.run({
            command.args(words);
            command
        })?;
        ensure!(output.success(), "docker {words:?}: {}", output.said());
        Ok(output.stdout)
    }

    /// Adds a program of this machine, with its libraries, to the images that are made from now on.
    ///
    /// # Errors
    /// The program is not installed, or `ldd` does not know it.
    pub fn add_program(&self, program: &Path) -> anyhow::Result<()> {
        let text = program.display().to_string();
        let name = program.file_name().context("a program has a name")?;
        let listed = self.host.sh(&["ldd", &text])?;
        ensure!(listed.success(), "{text}: {}", listed.said());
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

    /// Makes an image of BusyBox with these files, and settings as in a Dockerfile.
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
        ensure!(packed.success(), "{}", packed.said());
        let changes = changes.iter().flat_map(|change| ["--change", *change]);
        let words = ["import"]
            .into_iter()
            .chain(changes)
            .chain([archive.as_str(), name])
            .collect::<Vec<_>>();
        self.run(&words).map(drop)
    }

    fn wait(&self, rig: &Rig) -> anyhow::Result<()> {
        let answers = || self.run(&["info"]).ok().map(drop);
        let log = || fs::read_to_string(self.dir.join("log")).unwrap_or_default();
        rig.wait_for("an answer of Docker", crate::CEILING, answers).with_context(log)
    }
}

impl Drop for Docker {
    fn drop(&mut self) {
        // The rig ends what is left; this only reaps the child.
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

/// Configuration of Podman. Its helpers and containers get no environment of ours, but the rig finds
/// what is left by this entry.
fn podman_config(marker: &str, dir: &Path) -> String {
    let env = format!("[\"PATH=/usr/sbin:/usr/bin:/sbin:/bin\", \"{marker}\"]");
    // crun refuses machines with both versions of cgroups.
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
        .env("CONTAINERS_CONF", dir.join("containers.conf"))
        .arg("--root")
        .arg(dir.join("data"))
        .arg("--runroot")
        .arg(dir.join(RUNNING))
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
        .arg(dir.join(RUNNING))
        .arg("--pidfile")
        .arg(dir.join("pid"))
        .arg("--config-file")
        .arg(dir.join("daemon.json"))
        .args(["-H", socket]);
    command
}
