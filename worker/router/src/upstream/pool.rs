//! Keeps a thread's upstream targets and their connections across route updates.

use crate::state::Backend;
use crate::upstream::target::Target;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use weft_proto::TaskId;
use weft_routes::{Protocol, ProxyVersion};

/// Interval between sweeps of the pool, in milliseconds. The idle connections to a removed task are
/// closed within two intervals of its last request, so that it can exit promptly.
const SWEEP_INTERVAL_MS: u64 = 1_000;

/// How to connect to the tasks of a route.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Transport {
    pub(crate) port: u16,
    pub(crate) kind: UpstreamProtocol,
    /// The PROXY protocol version to start connections with, if any.
    pub(crate) proxy_protocol: Option<u8>,
}

/// The protocol that the tasks speak.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum UpstreamProtocol {
    Http1,
    Http2,
    /// HTTPS. With `verify`, the certificate must be valid for `name`.
    Https {
        name: Rc<str>,
        verify: bool,
    },
}

impl Transport {
    /// `name` is the server name for TLS handshakes.
    pub(crate) fn new(
        port: u16,
        protocol: Protocol,
        name: &str,
        proxy_protocol: Option<ProxyVersion>,
    ) -> Self {
        Self {
            port,
            kind: match protocol {
                Protocol::Http => UpstreamProtocol::Http1,
                Protocol::Http2 => UpstreamProtocol::Http2,
                Protocol::Https { verify } => UpstreamProtocol::Https { name: name.into(), verify },
            },
            proxy_protocol: proxy_protocol.map(|version| match version {
                ProxyVersion::V1 => 1,
                ProxyVersion::V2 => 2,
            }),
        }
    }

    /// Returns true if the tasks speak HTTP/2 with prior knowledge.
    pub(crate) fn is_http2(&self) -> bool {
        self.kind == UpstreamProtocol::Http2
    }

    /// Returns the only client that may use a new connection. A PROXY header ties a connection to
    /// one client.
    pub(crate) fn owner(&self, client: SocketAddr) -> Option<SocketAddr> {
        self.proxy_protocol.map(|_| client)
    }
}

/// The tasks that a thread sends to.
#[derive(Debug, Default)]
pub(crate) struct Pool {
    targets: RefCell<HashMap<(TaskId, Rc<Transport>), Entry>>,
    last_sweep: Cell<u64>,
}

#[derive(Debug)]
struct Entry {
    target: Rc<Target>,
    /// True if no route referred to the target at the last sweep.
    unused: bool,
}

impl Pool {
    /// Returns the target for a port of a task, with its pooled connections.
    pub(crate) fn target(&self, backend: &Arc<Backend>, transport: &Rc<Transport>) -> Rc<Target> {
        let mut targets = self.targets.borrow_mut();
        let entry = targets.entry((backend.task, transport.clone())).or_insert_with(|| Entry {
            target: Rc::new(Target::new(backend.clone(), transport.clone())),
            unused: false,
        });
        if entry.target.addr != backend.socket(transport.port) {
            entry.target = Rc::new(Target::new(backend.clone(), transport.clone()));
        }
        entry.target.clone()
    }

    /// Returns the target for a server outside the cluster. Its address serves as its task ID.
    pub(crate) fn server(&self, addr: IpAddr, transport: &Rc<Transport>) -> Rc<Target> {
        let task = TaskId::from_entropy(match addr {
            IpAddr::V4(addr) => addr.to_ipv6_mapped().to_bits(),
            IpAddr::V6(addr) => addr.to_bits(),
        });
        let mut targets = self.targets.borrow_mut();
        let entry = targets.entry((task, transport.clone())).or_insert_with(|| {
            let name = addr.to_string();
            let backend = Backend {
                task,
                name,
                addr: Ipv4Addr::UNSPECIFIED,
                moved: None,
                open: Arc::default(),
            };
            let target = Target::new(Arc::new(backend), transport.clone());
            Entry { target: Rc::new(target.at((addr, transport.port).into())), unused: false }
        });
        entry.target.clone()
    }

    /// Closes expired connections, and those to tasks that no route has referred to for a while.
    /// Returns true if no connections are left. `now` is in milliseconds.
    pub(crate) fn sweep(&self, now: u64) -> bool {
        let mut targets = self.targets.borrow_mut();
        if now.saturating_sub(self.last_sweep.get()) < SWEEP_INTERVAL_MS {
            return targets.is_empty();
        }
        self.last_sweep.set(now);
        let mut idle = true;
        targets.retain(|_, entry| {
            idle &= entry.target.sweep(now);
            // Routes and active requests hold references to their targets.
            let unused = Rc::strong_count(&entry.target) == 1;
            !(std::mem::replace(&mut entry.unused, unused) && unused)
        });
        idle
    }
}
