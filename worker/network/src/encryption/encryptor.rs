//! Implements the `encryptor` subcommand: the process that runs WireGuard in userspace where the
//! kernel has none.
//!
//! It outlives the daemon, as the tunnel must, and gets its keys over a Unix socket: they never
//! appear on a command line or on disk.

use super::addresses::{WG0, WG1};
use nix::sys::signal::{SigSet, Signal};
use serde::{Deserialize, Serialize};
use std::error::Error;
use std::ffi::OsString;
use std::fs::{File, TryLockError};
use std::net::SocketAddr;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{fs, io, thread};
use weft_kernel::netns::Netns;
use weft_proto::error_chain::error_chain;
use weft_runtime::cgroup::{Cgroups, Group};
use weft_wireguard::control::serve;
use weft_wireguard::device::{Device, Underlay};

/// Name of the subcommand.
pub const ENCRYPTOR: &str = "encryptor";

pub(super) const CONFIG: &str = "order.json";
pub(super) const SOCKET: &str = "control.sock";
pub(super) const STDERR: &str = "stderr";
const LOCK: &str = "lock";

/// The configuration that the process needs at start. It is in a file, so it contains no secrets.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct EncryptorConfig {
    /// Address and port for encrypted packets.
    pub(super) listen: SocketAddr,
    /// Path of the tunnel's network namespace.
    pub(super) netns: PathBuf,
    /// Base cgroup of the process, which it shares with the task supervisors.
    pub(super) cgroup_base: Option<String>,
    /// What carries its datagrams, which decides the name of its device.
    #[serde(default)]
    pub(super) underlay: Underlay,
}

pub(super) fn device_name(underlay: Underlay) -> &'static str {
    match underlay {
        Underlay::Network => WG0,
        Underlay::Tunnel => WG1,
    }
}

/// Returns the directory of the process's files.
pub(super) fn process_dir(run_dir: &Path, underlay: Underlay) -> PathBuf {
    run_dir.join(match underlay {
        Underlay::Network => "encryption",
        Underlay::Tunnel => "relayed",
    })
}

/// Runs `encryptor <directory>`.
pub fn main(mut args: impl Iterator<Item = OsString>) -> ExitCode {
    let (verb, dir, rest) = (args.next(), args.next(), args.next());
    let (Some(_), Some(dir), None) = (verb, dir, rest) else {
        eprintln!("usage: {ENCRYPTOR} DIRECTORY (started by the daemon, not by hand)");
        return ExitCode::from(2);
    };
    match run(Path::new(&dir)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{}", error_chain(&*error));
            ExitCode::FAILURE
        }
    }
}

fn run(dir: &Path) -> Result<(), Box<dyn Error>> {
    detach()?;
    let lock = File::create(dir.join(LOCK))?;
    match lock.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => return Err("another instance is running".into()),
        Err(TryLockError::Error(error)) => return Err(error.into()),
    }
    let config: EncryptorConfig = serde_json::from_slice(&fs::read(dir.join(CONFIG))?)?;
    if let Some(base) = &config.cgroup_base {
        Cgroups::detect(base)?.join(Group::Supervisors)?;
    }
    // Without this process all encrypted networks of the node fail, so the OOM killer should choose
    // others first. Best effort: a container may forbid it.
    let _ = fs::write("/proc/self/oom_score_adj", "-999");
    let inside = Netns::open(&config.netns)?;
    let device =
        Device::start(&inside, device_name(config.underlay), config.listen, config.underlay)?;
    // The socket comes last, so that a client always finds a working device.
    let socket = dir.join(SOCKET);
    match fs::remove_file(&socket) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
        Ok(()) | Err(_) => {}
    }
    let listener = UnixListener::bind(&socket)?;
    let handle = device.handle();
    let (report_end, ended) = std::sync::mpsc::channel();
    let report_failure = report_end.clone();
    thread::Builder::new()
        .spawn(move || report_end.send(serve(&listener, &handle, config.listen)))?;
    thread::Builder::new().spawn(move || report_failure.send(Err(device.failed())))?;
    Ok(ended.recv()??)
}

/// Detaches from the daemon's session, ignores the signals of its terminal, and disables core dumps
/// and tracing. SIGTERM still terminates it, so that it does not delay a machine shutdown; at other
/// times the daemon restarts it.
fn detach() -> Result<(), Box<dyn Error>> {
    nix::sys::prctl::set_dumpable(false)?;
    match nix::unistd::setsid() {
        // EPERM: already a session leader.
        Ok(_) | Err(nix::errno::Errno::EPERM) => {}
        Err(error) => return Err(error.into()),
    }
    let mut blocked = SigSet::empty();
    for signal in [Signal::SIGINT, Signal::SIGHUP, Signal::SIGQUIT] {
        blocked.add(signal);
    }
    Ok(blocked.thread_block()?)
}
