//! Keeps what a thread knows of the tasks that it sends to, from one state of the routes to the next.

use crate::state::Backend;
use crate::upstream::target::Target;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use weft_proto::TaskId;
use weft_routes::{Protocol, ProxyVersion};

/// Milliseconds between two looks at the connections. A task that got its last request is free of idle
/// connections after twice that time, so that it can end at once.
const TIDY_MS: u64 = 1_000;

/// How the tasks of a route are reached.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Way {
    pub(crate) port: u16,
    pub(crate) kind: Kind,
    /// Begins with the client's address in this form.
    pub(crate) proxy_protocol: Option<u8>,
}

/// A protocol of tasks.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Kind {
    Http1,
    Http2,
    /// HTTPS; `verify`: the certificate must be for this name.
    Https {
        name: Rc<str>,
        verify: bool,
    },
}

impl Way {
    /// Describes how tasks are reached; `name`: what they are called in TLS handshakes.
    pub(crate) fn new(
        port: u16,
        protocol: Protocol,
        name: &str,
        proxy_protocol: Option<ProxyVersion>,
    ) -> Self {
        Self {
            port,
            kind: match protocol {
                Protocol::Http => Kind::Http1,
                Protocol::Http2 => Kind::Http2,
                Protocol::Https { verify } => Kind::Https { name: name.into(), verify },
            },
            proxy_protocol: proxy_protocol.map(|version| match version {
                ProxyVersion::V1 => 1,
                ProxyVersion::V2 => 2,
            }),
        }
    }

    /// The tasks speak HTTP/2 without being asked.
    pub(crate) fn begins_http2(&self) -> bool {
        self.kind == Kind::Http2
    }

    /// Who alone may use a connection that is made for a client.
    pub(crate) fn owner(&self, client: SocketAddr) -> Option<SocketAddr> {
        self.proxy_protocol.map(|_| client)
    }
}

/// The tasks that a thread sends to.
#[derive(Debug, Default)]
pub(crate) struct Pool {
    targets: RefCell<HashMap<(TaskId, Rc<Way>), Entry>>,
    tidied: Cell<u64>,
}

#[derive(Debug)]
struct Entry {
    target: Rc<Target>,
    /// No route had it when it was last looked at.
    unused: bool,
}

impl Pool {
    /// Returns a port of a task, with its connections.
    pub(crate) fn target(&self, backend: &Arc<Backend>, way: &Rc<Way>) -> Rc<Target> {
        let mut targets = self.targets.borrow_mut();
        let entry = targets.entry((backend.task, way.clone())).or_insert_with(|| Entry {
            target: Rc::new(Target::new(backend.clone(), way.clone())),
            unused: false,
        });
        entry.target.clone()
    }

    /// Closes connections that are not needed any more: old ones, and those to tasks that no route had for
    /// a while. Returns true if there is none. `now` in milliseconds.
    pub(crate) fn tidy(&self, now: u64) -> bool {
        let mut targets = self.targets.borrow_mut();
        if now.saturating_sub(self.tidied.get()) < TIDY_MS {
            return targets.is_empty();
        }
        self.tidied.set(now);
        let mut idle = true;
        targets.retain(|_, entry| {
            idle &= entry.target.tidy(now);
            // Routes and open requests hold their targets.
            let unused = Rc::strong_count(&entry.target) == 1;
            !(std::mem::replace(&mut entry.unused, unused) && unused)
        });
        idle
    }
}
