//! Serves the Docker API on a TLS port, to users with client certificates.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio_stream::StreamExt;
use weft_docker::Cluster;
use weft_manager::run::Manager;
use weft_pki::host_certificate::HostCertificate;
use weft_pki::{LiveCredentials, serve_hosts};
use weft_proto::time::Clock;

/// Delay before retrying a port that could not be opened.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The listen address, and the names that clients use for this node.
#[derive(Clone, Debug)]
pub(crate) struct DockerPort {
    pub(crate) addr: SocketAddr,
    /// Names in addition to the node's hostname and addresses.
    pub(crate) names: Vec<String>,
}

impl DockerPort {
    /// Serves the API until the manager stops. The daemon does not depend on it, so the manager
    /// keeps running while the port cannot be opened.
    pub(crate) fn serve(
        &self,
        manager: Manager,
        credentials: Arc<LiveCredentials>,
        clock: Arc<dyn Clock>,
    ) {
        let (port, stop) = (self.clone(), manager.stopping());
        tokio::spawn(async move {
            if let Some(listener) = stop.run_until_cancelled(listen(port.addr)).await {
                port.accept(listener, manager, credentials, clock).await;
            }
        });
    }

    async fn accept(
        self,
        listener: TcpListener,
        manager: Manager,
        credentials: Arc<LiveCredentials>,
        clock: Arc<dyn Clock>,
    ) {
        let stop = manager.stopping();
        let certificate = ServerCertificate {
            manager: manager.clone(),
            names: self.names,
            clock: clock.clone(),
            current: Mutex::default(),
        };
        let ended = stop.clone().cancelled_owned();
        let mut clients = serve_hosts(listener, credentials, move || certificate.get(), ended);
        while let Some(Ok(client)) = clients.next().await {
            let peer = client.peer();
            // Node certificates are not accepted here.
            let is_user = peer.user.is_some();
            let cluster = is_user.then(|| Cluster::remote(manager.channel_as(peer), clock.clone()));
            let stop = stop.clone();
            tokio::spawn(async move {
                let serving = weft_docker::serve_connection(client, cluster);
                tokio::select! {
                    served = serving => if let Err(err) = served {
                        tracing::debug!(%err, "a Docker API connection failed");
                    },
                    () = stop.cancelled() => {}
                }
            });
        }
    }
}

/// Opens the port as soon as it is available. After a boot the address may not be assigned yet, and
/// after a restart another process may still hold the port.
async fn listen(addr: SocketAddr) -> TcpListener {
    let mut logged = false;
    loop {
        match TcpListener::bind(addr).await {
            Ok(listener) => return listener,
            Err(err) if logged => {
                tracing::debug!(%addr, %err, "the Docker API port is still unavailable")
            }
            Err(err) => {
                logged = true;
                tracing::error!(
                    %addr, %err,
                    "cannot listen on the Docker API port; retrying every second"
                );
            }
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// The server certificate, which is reissued at half of its lifetime or when the root CA changes.
struct ServerCertificate {
    manager: Manager,
    names: Vec<String>,
    clock: Arc<dyn Clock>,
    current: Mutex<Option<Issued>>,
}

struct Issued {
    certificate: HostCertificate,
    /// The cluster's root certificate at the time of issue. Clients that know only a newer root do
    /// not trust this certificate.
    root: Option<Vec<u8>>,
}

impl ServerCertificate {
    /// Returns the current certificate; `None` if none can be issued.
    fn get(&self) -> Option<HostCertificate> {
        let (now, root) = (self.clock.now(), self.manager.root_certificate());
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let is_old = |issued: &Issued| issued.certificate.is_old(now) || issued.root != root;
        if current.as_ref().is_none_or(is_old) {
            match self.manager.certify_host(&self.names, now) {
                Ok(Some(certificate)) => *current = Some(Issued { certificate, root }),
                Ok(None) => {}
                Err(err) => {
                    let err = format!("{:#}", anyhow::Error::from(err));
                    tracing::warn!(err, "cannot issue the Docker API certificate");
                }
            }
        }
        current.as_ref().map(|issued| issued.certificate.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_port_in_use_is_opened_once_it_is_free() {
        let other = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = other.local_addr().unwrap();
        let mut listening = tokio::spawn(listen(addr));
        let early = tokio::time::timeout(Duration::from_millis(50), &mut listening).await;
        assert!(early.is_err(), "two programs listen on {addr}");
        drop(other);
        assert_eq!(listening.await.unwrap().local_addr().unwrap(), addr);
    }
}
