//! Starts, adopts and controls the userspace WireGuard process (the daemon's side of `encryptor`).

use super::encryptor::{CONFIG, ENCRYPTOR, EncryptorConfig, SOCKET, STDERR, device_name};
use super::{EncryptionConfig, EncryptionError};
use std::collections::BTreeSet;
use std::fs::{DirBuilder, OpenOptions};
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{fs, io, thread};
use tokio::sync::Notify;
use tracing::info;
use weft_kernel::netlink::{IfName, LinkKind, Netlink};
use weft_wireguard::control::Client;
use weft_wireguard::device::Underlay;
use weft_wireguard::spec::DeviceSpec;

/// Interval and maximum number of checks whether the process is ready.
const READY_POLL_INTERVAL: Duration = Duration::from_millis(5);
const READY_ATTEMPTS: u32 = 2000;

#[derive(Debug)]
pub(super) struct WireguardProcess {
    dir: PathBuf,
    netns: PathBuf,
    underlay: Underlay,
    program: PathBuf,
    cgroup_base: Option<String>,
    process_ended: Arc<Notify>,
    /// The child process, if this daemon started it.
    child: Option<Child>,
    connection: Option<Connection>,
}

/// A control connection to the process.
#[derive(Debug)]
struct Connection {
    client: Client,
    gone: Arc<AtomicBool>,
}

/// A process that does not answer yet, and is killed if its start is given up. Nobody could find it
/// later, and it would keep the tunnel's port.
#[derive(Debug)]
struct Starting(Option<Child>);

impl Drop for Starting {
    fn drop(&mut self) {
        if let Some(child) = &mut self.0 {
            // An error means that it has exited.
            drop(child.kill().and_then(|()| child.wait()));
        }
    }
}

impl WireguardProcess {
    pub(super) fn new(
        dir: PathBuf,
        netns: PathBuf,
        underlay: Underlay,
        config: &EncryptionConfig,
        process_ended: Arc<Notify>,
    ) -> Self {
        Self {
            dir,
            netns,
            underlay,
            program: config.program.clone(),
            cgroup_base: config.cgroup_base.clone(),
            process_ended,
            child: None,
            connection: None,
        }
    }

    /// Returns the name of its device.
    pub(super) fn device(&self) -> &'static str {
        device_name(self.underlay)
    }

    /// Ensures that the process runs, with its tunnel in `inside`. Returns true if it is new and
    /// needs its configuration.
    pub(super) async fn ensure(
        &mut self,
        host: &Netlink,
        inside: &Netlink,
        listen: SocketAddr,
    ) -> Result<bool, EncryptionError> {
        let gone = |connection: &mut Connection| connection.gone.load(Ordering::Relaxed);
        self.connection.take_if(gone);
        if self.connection.is_none() {
            self.connection = self.connect().await.ok();
        }
        let there = inside
            .link(&IfName::new(self.device())?)
            .await?
            .is_some_and(|link| link.kind == LinkKind::Tun);
        let fits =
            |connection: &Connection| there && covers(connection.client.greeting().listen, listen);
        if self.connection.as_ref().is_some_and(fits) {
            return Ok(false);
        }
        self.stop().await?;
        let mut starting = Starting(Some(self.start(host, listen)?));
        self.connection = Some(self.wait_ready(&mut starting).await?);
        self.child = starting.0.take();
        info!(listen = %listen, "using userspace WireGuard");
        Ok(true)
    }

    /// Returns true while the process is known to run.
    pub(super) fn is_connected(&self) -> bool {
        let gone = |connection: &Connection| connection.gone.load(Ordering::Relaxed);
        self.connection.as_ref().is_some_and(|connection| !gone(connection))
    }

    /// Sends the configuration, and returns the tunnel addresses of all peers.
    pub(super) async fn configure(
        &mut self,
        spec: DeviceSpec,
    ) -> Result<BTreeSet<IpAddr>, EncryptionError> {
        let mut connection = self.connection.take().ok_or(EncryptionError::Unprepared)?;
        let work = move || connection.client.configure(&spec).map(|status| (connection, status));
        let (connection, status) =
            tokio::task::spawn_blocking(work).await.map_err(|_| EncryptionError::Lost)??;
        self.connection = Some(connection);
        Ok(status.peers.iter().map(|peer| peer.address).collect())
    }

    /// Stops the process, if it runs.
    pub(super) async fn end(mut self) -> Result<(), EncryptionError> {
        if self.connection.is_none() {
            self.connection = self.connect().await.ok();
        }
        self.stop().await?;
        match fs::remove_dir_all(&self.dir) {
            Err(source) if source.kind() != io::ErrorKind::NotFound => {
                Err(self.start_failed(source))
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }

    async fn stop(&mut self) -> Result<(), EncryptionError> {
        let (connection, child) = (self.connection.take(), self.child.take());
        let work = move || {
            if let Some(connection) = connection {
                connection.client.end()?;
            }
            if let Some(mut child) = child {
                // It has exited or is about to; an error means that it was already reaped.
                let _ = child.wait();
            }
            Ok(())
        };
        tokio::task::spawn_blocking(work).await.map_err(|_| EncryptionError::Lost)?
    }

    fn start(&self, host: &Netlink, listen: SocketAddr) -> Result<Child, EncryptionError> {
        let config = EncryptorConfig {
            listen,
            netns: self.netns.clone(),
            cgroup_base: self.cgroup_base.clone(),
            underlay: self.underlay,
        };
        let spawned = || -> io::Result<Child> {
            DirBuilder::new().recursive(true).mode(0o700).create(&self.dir)?;
            fs::write(self.dir.join(CONFIG), serde_json::to_vec(&config)?)?;
            let stderr = OpenOptions::new()
                .create(true)
                .write(true)
                .truncate(true)
                .mode(0o600)
                .open(self.dir.join(STDERR))?;
            let mut command = Command::new(&self.program);
            command
                .arg0("weft")
                .arg(ENCRYPTOR)
                .arg(&self.dir)
                .env_clear()
                .current_dir("/")
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(stderr);
            // The process opens its UDP socket in its own network namespace.
            host.netns().run_in(|| command.spawn()).map_err(io::Error::other)?
        };
        spawned().map_err(|source| self.start_failed(source))
    }

    async fn wait_ready(&self, starting: &mut Starting) -> Result<Connection, EncryptionError> {
        for _ in 0..READY_ATTEMPTS {
            if let Ok(connection) = self.connect().await {
                return Ok(connection);
            }
            let ended = starting.0.as_mut().map(Child::try_wait);
            if let Some(Ok(Some(status))) = ended {
                let output = fs::read_to_string(self.dir.join(STDERR)).unwrap_or_default();
                let output = match output.trim() {
                    "" => status.to_string(),
                    output => output.to_owned(),
                };
                return Err(EncryptionError::Ended(output));
            }
            tokio::time::sleep(READY_POLL_INTERVAL).await;
        }
        Err(EncryptionError::Ended("it did not become ready".to_owned()))
    }

    /// Connects to a running process, and watches for its exit.
    async fn connect(&self) -> Result<Connection, EncryptionError> {
        let path = self.dir.join(SOCKET);
        let process_ended = Arc::clone(&self.process_ended);
        let work = move || {
            let client = Client::connect(&path)?;
            let watched = Client::connect(&path)?;
            let gone = Arc::new(AtomicBool::new(false));
            let set_gone = Arc::clone(&gone);
            let watch = move || {
                // The cause of the exit does not matter.
                let _ = watched.wait_for_end();
                set_gone.store(true, Ordering::Relaxed);
                process_ended.notify_one();
            };
            // Without this thread, the next request detects the exit.
            let _ = thread::Builder::new().name("encryptor-end".to_owned()).spawn(watch);
            Ok(Connection { client, gone })
        };
        tokio::task::spawn_blocking(work).await.map_err(|_| EncryptionError::Lost)?
    }

    fn start_failed(&self, source: io::Error) -> EncryptionError {
        EncryptionError::Start { dir: self.dir.clone(), source }
    }
}

/// Returns true if a socket that is bound to `bound` serves for `wanted`.
fn covers(bound: SocketAddr, wanted: SocketAddr) -> bool {
    let is_any = bound.ip().is_unspecified() && bound.is_ipv4() == wanted.is_ipv4();
    bound == wanted || is_any && bound.port() == wanted.port()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_whose_start_is_given_up_does_not_stay() {
        let child = Command::new("sleep").arg("999").spawn().unwrap();
        let process = PathBuf::from(format!("/proc/{}", child.id()));
        drop(Starting(Some(child)));
        assert!(!process.exists());
    }
}
