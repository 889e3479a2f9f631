//! Opens and closes the ports of one relay.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, LazyLock};

use nix::sys::resource::{Resource, getrlimit};
use parking_lot::Mutex;
use tokio_util::task::AbortOnDropHandle;
use weft_proto::spec::Protocol;

use super::udp_clients::{CLIENTS, Clients};
use super::{RelayError, tcp, udp};
use crate::dns::quota::{Limit, Permit, Quota};

/// Half of the open files that systemd allows a service. It bounds the memory of their sockets.
const MAX_PORTS: usize = 262_144;

/// Each port takes a descriptor, and the rest of the daemon keeps half of them.
static PORTS: LazyLock<Limit> = LazyLock::new(|| {
    let files = getrlimit(Resource::RLIMIT_NOFILE).ok();
    let half = files.and_then(|(soft, _)| usize::try_from(soft / 2).ok());
    let ports = half.unwrap_or(MAX_PORTS).min(MAX_PORTS);
    Limit::new(ports, ports)
});

pub(super) struct Ports {
    to: Ipv4Addr,
    open: BTreeMap<(Protocol, u16), OpenPort>,
    quota: Arc<Quota>,
    connections: Arc<Quota>,
    clients: udp::SharedClients,
    _expiry: AbortOnDropHandle<()>,
}

struct OpenPort {
    task: AbortOnDropHandle<()>,
    _permit: Permit,
}

impl Ports {
    pub(super) fn new(to: Ipv4Addr) -> Self {
        let clients = Arc::new(Mutex::new(Clients::new(Quota::of(&CLIENTS))));
        let expiry = tokio::spawn(udp::expire_idle(Arc::clone(&clients)));
        Self {
            to,
            open: BTreeMap::new(),
            quota: Quota::of(&PORTS),
            connections: Quota::of(&tcp::CONNECTIONS),
            clients,
            _expiry: AbortOnDropHandle::new(expiry),
        }
    }

    /// Opens as many of the ports as it can, and closes all others.
    pub(super) async fn set(
        &mut self,
        wanted: &BTreeSet<(Protocol, u16)>,
    ) -> Result<(), RelayError> {
        let unwanted: Vec<_> = self.open.extract_if(.., |key, _| !wanted.contains(key)).collect();
        for ((protocol, port), open) in unwanted {
            open.task.abort();
            // Only its end matters, which closes the socket. The error is that cancellation, or a panic
            // that is in the log.
            let _ = open.task.await;
            if protocol == Protocol::Udp {
                self.clients.lock().remove_port(port);
            }
        }

        let relayable = wanted.iter().filter(|(protocol, _)| *protocol != Protocol::Sctp);
        let mut outcome = Ok(());
        for &(protocol, port) in relayable.clone() {
            if self.open.contains_key(&(protocol, port)) {
                continue;
            }
            let Some(permit) = self.quota.try_acquire() else {
                let (relayed, wanted) = (self.open.len(), relayable.count());
                return Err(RelayError::TooManyPorts { relayed, wanted });
            };
            match self.listen(protocol, port) {
                Ok(task) => {
                    self.open.insert((protocol, port), OpenPort { task, _permit: permit });
                }
                Err(source) => {
                    outcome = outcome.and(Err(RelayError::Listen { protocol, port, source }));
                }
            }
        }
        outcome
    }

    fn listen(&self, protocol: Protocol, port: u16) -> io::Result<AbortOnDropHandle<()>> {
        let to = SocketAddr::from((self.to, port));
        let task = if protocol == Protocol::Tcp {
            tokio::spawn(tcp::serve(tcp::listen(port)?, to, Arc::clone(&self.connections)))
        } else {
            tokio::spawn(udp::serve(udp::listen(port)?, to, Arc::clone(&self.clients)))
        };
        Ok(AbortOnDropHandle::new(task))
    }
}
