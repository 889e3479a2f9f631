//! Controls one host: runs programs on it, and injects network and power failures.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use std::{fs, io};

use nix::sched::CloneFlags;
use serde_json::Value;

use crate::command::Output;
use crate::daemon::ChildSlot;
use crate::error::RigError;
use crate::guest::client::Job;
use crate::guest::{GuestConfig, client};
use crate::layout::{Layout, MARKER};
use crate::mount_namespace::MountNamespace;
use crate::netns::Netns;
use crate::process::Owner;
use crate::rig::{HOST_LINK, WIRE};
use crate::state::{HostState, RigState};
use crate::{cgroup, command, contract, link, mounts, nsenter, process, subnet, task};

/// Timeout of a command: joins wait for an election, `service create` for convergence.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// Timeout of a command on a guest, where starting a program takes many times as long.
const GUEST_COMMAND_TIMEOUT: Duration = Duration::from_secs(240);

/// A host of the rig. Clones share it.
#[derive(Debug, Clone)]
pub struct Host(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    name: String,
    addr: Ipv4Addr,
    bits: u8,
    guest: Option<GuestConfig>,
    switch: Netns,
    layout: Layout,
    weft: Mutex<PathBuf>,
    netns: Netns,
    mounts: Mutex<Option<MountNamespace>>,
    slot: ChildSlot,
    containers: OnceLock<ContainerTasks>,
}

/// Runs a host's tasks in containers, so that one suite tests both runtimes.
#[derive(Debug, Clone)]
pub struct ContainerTasks {
    /// Socket of the container engine.
    pub engine: PathBuf,
    /// Options that are added to each `service create` on this host.
    pub create_options: Vec<String>,
}

/// Name of a host's link at the switch.
pub(crate) fn port(host: &str) -> String {
    format!("p-{host}")
}

impl Host {
    pub(crate) fn new(host: &HostState, rig: &RigState) -> Self {
        Self(Arc::new(Inner {
            name: host.name.clone(),
            addr: host.addr,
            bits: rig.subnet.prefix_len(),
            guest: host.guest.clone(),
            switch: Netns::at(&rig.layout.netns(host.router.as_deref().unwrap_or(WIRE))),
            layout: rig.layout.clone(),
            weft: Mutex::new(rig.weft.clone()),
            netns: Netns::at(&rig.layout.netns(&host.name)),
            mounts: Mutex::new(None),
            slot: ChildSlot::default(),
            containers: OnceLock::new(),
        }))
    }

    /// Runs all tasks of this host as containers. Call it before its daemon first starts; only the
    /// first call has an effect.
    pub fn run_containers(&self, tasks: ContainerTasks) {
        self.0.containers.get_or_init(|| tasks);
    }

    pub(crate) fn containers(&self) -> Option<&ContainerTasks> {
        self.0.containers.get()
    }

    /// Makes the programs that start on this host from now on see the directory `source` at
    /// `target`, so that one path can mean another directory on each host. They get a mount
    /// namespace of their own, and start in its root directory.
    ///
    /// # Errors
    /// [`RigError::File`] if a directory cannot be created or mounted.
    pub fn mount_private(&self, source: &Path, target: &Path) -> Result<(), RigError> {
        let namespace = fs::create_dir_all(source)
            .and_then(|()| fs::create_dir_all(target))
            .and_then(|()| MountNamespace::create(source, target))
            .map_err(|source| RigError::File { op: "mount", path: target.to_owned(), source })?;
        *self.mounts() = Some(namespace);
        Ok(())
    }

    /// Unmounts what its programs have mounted, and empties the daemon's run directory.
    pub(crate) fn clear_run_dir(&self) -> io::Result<()> {
        if let Some(namespace) = self.mounts().as_mut() {
            *namespace = namespace.renewed()?;
        }
        let dir = self.run_dir();
        mounts::unmount_below(&dir)?;
        if dir.exists() { fs::remove_dir_all(dir) } else { Ok(()) }
    }

    fn mounts(&self) -> MutexGuard<'_, Option<MountNamespace>> {
        self.0.mounts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Name, which is also its host name.
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// Address on the rig's network, or on its router's.
    pub fn addr(&self) -> Ipv4Addr {
        self.0.addr
    }

    /// IPv6 address on the rig's network.
    pub fn addr6(&self) -> Ipv6Addr {
        subnet::address6(self.0.addr)
    }

    /// Prefix length of the rig's network.
    pub(crate) fn bits(&self) -> u8 {
        self.0.bits
    }

    /// The namespace with the bridge that it is connected to.
    pub(crate) fn switch(&self) -> &Netns {
        &self.0.switch
    }

    /// Configuration of the virtual machine; `None` for a namespace.
    pub(crate) fn guest_config(&self) -> Option<&GuestConfig> {
        self.0.guest.as_ref()
    }

    /// Its directory on this machine, which a guest sees at the same path.
    pub fn dir(&self) -> PathBuf {
        self.layout().host_dir(self.name())
    }

    /// Its network namespace. For a guest, the virtual machine runs in it: its frames are visible
    /// there, but not its address.
    pub fn netns(&self) -> &Netns {
        &self.0.netns
    }

    /// The daemon's `--state-dir`.
    pub fn state_dir(&self) -> PathBuf {
        self.layout().host_state(self.name())
    }

    /// The daemon's `--run-dir`.
    pub fn run_dir(&self) -> PathBuf {
        self.layout().host_run(self.name())
    }

    /// The daemon's socket.
    pub fn socket(&self) -> PathBuf {
        self.run_dir().join(contract::SOCKET)
    }

    pub(crate) fn layout(&self) -> &Layout {
        &self.0.layout
    }

    pub(crate) fn weft_path(&self) -> PathBuf {
        let weft = self.0.weft.lock();
        weft.unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Replaces the host's `weft`, as a package upgrade does. A running daemon keeps using the old
    /// binary until it is restarted.
    pub fn install(&self, weft: &Path) {
        let mut installed = self.0.weft.lock().unwrap_or_else(PoisonError::into_inner);
        weft.clone_into(&mut installed);
    }

    pub(crate) fn slot(&self) -> &ChildSlot {
        &self.0.slot
    }

    /// Starts `command` on this host: in its network namespace, under its hostname, marked as its
    /// own. The caller chooses the standard streams; guests do not support them, so only
    /// [`Host::run`] works there.
    ///
    /// # Errors
    /// Outer: the namespace cannot be entered, or [`RigError::WrongKind`]. Inner: the program cannot
    /// be started.
    pub fn spawn(&self, command: &mut Command) -> Result<io::Result<Child>, RigError> {
        if self.guest_config().is_some() {
            return Err(RigError::WrongKind {
                host: self.name().to_owned(),
                what: "start a program with the caller's streams",
                kind: "a guest; use Host::run",
            });
        }
        self.spawn_here(command)
    }

    /// Starts `command` on this machine, in the host's network namespace. For a guest, that is
    /// outside of its virtual machine.
    ///
    /// # Errors
    /// Outer: the namespace cannot be entered. Inner: the program cannot be started.
    pub fn spawn_here(&self, command: &mut Command) -> Result<io::Result<Child>, RigError> {
        let marker = self.layout().marker(self.name());
        let value = marker.split_once('=').map_or("", |(_, value)| value);
        command.env(MARKER, value);
        self.netns().run(|| {
            nix::sched::unshare(CloneFlags::CLONE_NEWUTS)?;
            nix::unistd::sethostname(self.name())?;
            self.mounts().as_ref().map_or(Ok(()), MountNamespace::enter)?;
            command.spawn()
        })
    }

    /// Runs a command on this host to completion.
    ///
    /// # Errors
    /// [`RigError::Spawn`], or [`RigError::TooSlow`] after a minute. A non-zero exit status is not
    /// an error.
    pub fn run(&self, command: Command) -> Result<Output, RigError> {
        self.run_within(self.command_timeout(), command)
    }

    /// Like [`Host::run`] with another timeout.
    ///
    /// # Errors
    /// As [`Host::run`].
    pub fn run_within(&self, limit: Duration, command: Command) -> Result<Output, RigError> {
        if self.guest_config().is_some() {
            return client::run(self, &Job::Exec(client::to_exec(&command)), limit);
        }
        command::run(self.name(), command, limit, |command| self.spawn(command))
    }

    /// Runs a command to completion inside the task with this ID; `None` if the task has no process
    /// on this host.
    ///
    /// # Errors
    /// As [`Host::run`], and [`RigError::Enter`].
    pub fn run_in_task(&self, id: &str, command: Command) -> Result<Option<Output>, RigError> {
        if self.guest_config().is_some() {
            let mut run = client::to_exec(&command);
            run.task = Some(id.to_owned());
            return match client::run(self, &Job::Exec(run), self.command_timeout()) {
                Err(RigError::Spawn { source, .. }) if client::is_no_such_task(&source) => Ok(None),
                ended => ended.map(Some),
            };
        }
        let Some(pid) = task::process(&[self.state_dir(), self.run_dir()], id) else {
            return Ok(None);
        };
        let inside = |command: &mut Command| nsenter::spawn(pid, command).map(Ok);
        command::run(self.name(), command, self.command_timeout(), inside).map(Some)
    }

    /// Timeout of a command.
    fn command_timeout(&self) -> Duration {
        if self.guest_config().is_some() { GUEST_COMMAND_TIMEOUT } else { COMMAND_TIMEOUT }
    }

    /// Runs a command that is given as a list of arguments.
    ///
    /// # Errors
    /// As [`Host::run`].
    pub fn sh(&self, args: &[&str]) -> Result<Output, RigError> {
        let mut command = Command::new(args.first().copied().unwrap_or_default());
        command.args(args.iter().skip(1));
        self.run(command)
    }

    /// Like [`Host::sh`], but returns the output; a non-zero exit status is an error.
    ///
    /// # Errors
    /// As [`Host::run`], and [`RigError::Failed`].
    pub fn sh_ok(&self, args: &[&str]) -> Result<String, RigError> {
        let output = self.sh(args)?;
        if output.success() {
            return Ok(output.stdout);
        }
        Err(RigError::Failed {
            command: args.join(" "),
            host: self.name().to_owned(),
            status: output.status,
            output: output.combined(),
        })
    }

    /// Runs `weft` on this host against its daemon.
    ///
    /// # Errors
    /// As [`Host::run`]. A non-zero exit status is not an error.
    pub fn weft<S: AsRef<str>>(&self, args: &[S]) -> Result<Output, RigError> {
        self.run(self.weft_command(args))
    }

    /// Runs `weft` and returns its output; a non-zero exit status is an error.
    ///
    /// # Errors
    /// As [`Host::run`], and [`RigError::Failed`].
    pub fn weft_ok<S: AsRef<str>>(&self, args: &[S]) -> Result<String, RigError> {
        self.weft_ok_within(self.command_timeout(), args)
    }

    /// Like [`Host::weft_ok`] with another timeout.
    ///
    /// # Errors
    /// As [`Host::weft_ok`].
    pub fn weft_ok_within<S: AsRef<str>>(
        &self,
        limit: Duration,
        args: &[S],
    ) -> Result<String, RigError> {
        let command = self.weft_command(args);
        let line = command::line(&command);
        let output = self.run_within(limit, command)?;
        if output.success() {
            return Ok(output.stdout);
        }
        let (host, reported) = (self.name().to_owned(), output.combined());
        Err(RigError::Failed { command: line, host, status: output.status, output: reported })
    }

    /// Runs `weft` and parses the JSON it prints.
    ///
    /// # Errors
    /// As [`Host::weft_ok`], and [`RigError::Json`].
    pub fn weft_json<S: AsRef<str>>(&self, args: &[S]) -> Result<Value, RigError> {
        let output = self.weft_ok(args)?;
        serde_json::from_str(&output).map_err(|source| RigError::Json {
            command: command::line(&self.weft_command(args)),
            host: self.name().to_owned(),
            output,
            source,
        })
    }

    fn weft_command<S: AsRef<str>>(&self, args: &[S]) -> Command {
        let mut command = Command::new(self.weft_path());
        command.args(contract::socket_option(&self.socket()));
        let mut args = args.iter().map(AsRef::as_ref).peekable();
        if let Some(tasks) = self.containers()
            && args.next_if_eq(&"service").is_some()
        {
            command.arg("service");
            if args.next_if_eq(&"create").is_some() {
                command.arg("create").args(&tasks.create_options);
            }
        }
        command.args(args);
        command
    }

    /// Disconnects the host from the network; its interface loses its carrier.
    ///
    /// # Errors
    /// [`RigError::Link`].
    pub fn cut(&self) -> Result<(), RigError> {
        self.set_cable(false)
    }

    /// Reconnects the host to the network.
    ///
    /// # Errors
    /// [`RigError::Link`].
    pub fn heal(&self) -> Result<(), RigError> {
        self.set_cable(true)
    }

    /// Drops packets to the host that are larger than this, without an ICMP error (path MTU black
    /// hole). 1500 bytes restores the default.
    ///
    /// # Errors
    /// [`RigError::Link`].
    pub fn narrow(&self, bytes: u32) -> Result<(), RigError> {
        let port = port(self.name());
        self.switch().run(|| link::with_links(async |links| links.set_mtu(&port, bytes).await))?
    }

    /// Adds latency, loss or reordering to outgoing packets, with netem options of `tc` (`delay
    /// 50ms 10ms loss 1%`); without options, restores the default.
    ///
    /// # Errors
    /// As [`Host::run`], and [`RigError::Failed`] if the kernel lacks netem. Guest kernels always
    /// have it.
    pub fn slow_down(&self, args: &[&str]) -> Result<(), RigError> {
        let device = ["qdisc", if args.is_empty() { "del" } else { "replace" }];
        let mut tc = Command::new("tc");
        tc.args(device).args(["dev", HOST_LINK, "root"]);
        if !args.is_empty() {
            tc.arg("netem").args(args);
        }
        let command = command::line(&tc);
        let output = self.run(tc)?;
        if output.success() {
            return Ok(());
        }
        Err(RigError::Failed {
            command,
            host: self.name().to_owned(),
            status: output.status,
            output: output.combined(),
        })
    }

    fn set_cable(&self, up: bool) -> Result<(), RigError> {
        // Sets the far end of the link down, so that the host keeps its routes, as a real one does.
        let port = port(self.name());
        self.switch().run(|| link::with_links(async |links| links.set_up(&port, up).await))?
    }

    /// Kills the daemon, its shims, its tasks and everything else on this host, as a power failure
    /// would. Files and kernel objects in the host's namespace remain: use [`Host::cut`] to
    /// disconnect them.
    ///
    /// # Errors
    /// [`RigError::StillRunning`] if a process does not exit.
    pub fn kill_all(&self) -> Result<(), RigError> {
        let what = format!("host {}", self.name());
        let cgroups = process::kill_owned(&self.owner()?, &what, || {
            self.slot().reap();
        })?;
        cgroup::prune(&cgroups);
        self.forget_daemon()
    }

    /// Lists the running processes of this host: the daemon, its helpers and its tasks.
    ///
    /// # Errors
    /// [`RigError::File`] if /proc cannot be read.
    pub fn processes(&self) -> Result<Vec<process::ProcessId>, RigError> {
        Ok(process::owned(&self.owner()?)?.into_iter().map(|process| process.id).collect())
    }

    /// Identifies the processes of this host.
    fn owner(&self) -> Result<Owner, RigError> {
        let mut netns = BTreeSet::from([self.netns().inode()?]);
        for dir in [self.run_dir(), self.state_dir()] {
            let below = mounts::below(&dir).map_err(|source| RigError::File {
                op: "list mounts below",
                path: dir,
                source,
            })?;
            netns.extend(below.iter().filter_map(|mount| mount.netns));
        }
        let tag = &self.layout().tag;
        Ok(Owner {
            marker: format!("{tag}/{}", self.name()),
            netns,
            cgroup_tag: format!("{tag}-{}", self.name()),
            state_dirs: vec![self.state_dir()],
        })
    }
}
