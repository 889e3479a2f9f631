//! Integrates with systemd, if it started the daemon: sends readiness notifications, and detects
//! system shutdown.

use std::ffi::OsString;
use std::future::Future;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;
use tokio::process::Command;
use tokio::time::timeout;

/// How much each notification extends the stop timeout, and the interval between notifications.
const EXTENSION: Duration = Duration::from_secs(10);
const EXTEND_EVERY: Duration = Duration::from_secs(3);

/// The service manager. Without one, notifications are dropped and no shutdown is detected.
#[derive(Clone, Debug, Default)]
pub(crate) struct ServiceManager {
    /// Address of the notification socket, from `NOTIFY_SOCKET`.
    pub(crate) socket: Option<OsString>,
}

impl ServiceManager {
    /// Notifies systemd that the daemon is ready.
    pub(crate) fn ready(&self) {
        self.notify("READY=1");
    }

    /// Waits for `work` during shutdown, and keeps extending the stop timeout so that systemd does
    /// not kill the daemon.
    pub(crate) async fn stop_after<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        loop {
            let more = EXTENSION.as_micros();
            self.notify(&format!("STOPPING=1\nEXTEND_TIMEOUT_USEC={more}"));
            if let Ok(done) = timeout(EXTEND_EVERY, &mut work).await {
                return done;
            }
        }
    }

    /// Reports whether the machine is about to power off or reboot, as opposed to the daemon alone.
    pub(crate) async fn is_shutting_down(&self) -> bool {
        if self.socket.is_none() {
            return false;
        }
        let asked = Command::new("systemctl").arg("is-system-running").output();
        match asked.await {
            Ok(response) => response.stdout.trim_ascii() == b"stopping",
            Err(error) => {
                tracing::warn!(%error, "cannot query systemd for the system state");
                false
            }
        }
    }

    fn notify(&self, message: &str) {
        let Some(socket) = &self.socket else {
            return;
        };
        if let Err(error) = send(socket, message) {
            tracing::warn!(%error, socket = %socket.display(), "cannot notify systemd");
        }
    }
}

/// Sends a message; see sd_notify(3).
fn send(socket: &OsString, message: &str) -> io::Result<()> {
    let addr = match socket.as_bytes() {
        [b'@', name @ ..] => SocketAddr::from_abstract_name(name)?,
        _ => SocketAddr::from_pathname(socket)?,
    };
    let sent = UnixDatagram::unbound()?.send_to_addr(message.as_bytes(), &addr)?;
    debug_assert_eq!(sent, message.len(), "a datagram is sent whole");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn received(socket: &UnixDatagram) -> String {
        let mut buffer = [0; 100];
        let length = socket.recv(&mut buffer).unwrap();
        String::from_utf8(buffer[..length].to_vec()).unwrap()
    }

    #[tokio::test]
    async fn systemd_is_notified_of_readiness_and_of_a_long_stop() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notify");
        let socket = UnixDatagram::bind(&path).unwrap();
        let manager = ServiceManager { socket: Some(path.into_os_string()) };
        manager.ready();
        assert_eq!(received(&socket), "READY=1");
        let messages = tokio::task::spawn_blocking(move || received(&socket));
        assert_eq!(
            manager.stop_after(messages).await.unwrap(),
            "STOPPING=1\nEXTEND_TIMEOUT_USEC=10000000"
        );
    }

    #[test]
    fn an_abstract_socket_is_supported() {
        let name = format!("weft-test-{}", std::process::id());
        let addr = SocketAddr::from_abstract_name(&name).unwrap();
        let socket = UnixDatagram::bind_addr(&addr).unwrap();
        send(&format!("@{name}").into(), "READY=1").unwrap();
        assert_eq!(received(&socket), "READY=1");
    }
}
