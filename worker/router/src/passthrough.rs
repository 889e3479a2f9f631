//! Implements TLS passthrough: forwards connections to tasks without terminating TLS.

use crate::preread::Preread;
use crate::proxy_protocol;
use crate::state::{Backend, RoutedService};
use crate::tls::{INTERNAL_ERROR, alert};
use bytes::BytesMut;
use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::time::{Instant, sleep_until, timeout};
use weft_proto::TaskId;
use weft_routes::{Action, Balance, Entry, Passthrough, Timeouts};

/// Number of tasks to try before giving up on a connection.
const ATTEMPTS: usize = 3;
/// Maximum number of bytes copied per read.
const CHUNK: usize = 16 << 10;

/// The passthrough connections of one thread.
#[derive(Debug, Default)]
pub(crate) struct Passthroughs {
    open: RefCell<HashMap<TaskId, usize>>,
    /// The round-robin counter.
    cursor: Cell<usize>,
}

/// A task that may receive a connection.
#[derive(Debug)]
pub(crate) struct Candidate {
    task: Arc<Backend>,
    route: Passthrough,
}

impl Passthroughs {
    /// Forwards a connection to the first candidate that accepts it, until it closes. Returns the
    /// number of bytes sent to the client.
    pub(crate) async fn pass(
        &self,
        mut preread: Preread,
        candidates: Vec<Candidate>,
    ) -> io::Result<u64> {
        let limits = Timeouts::default();
        let mut failed = io::Error::other("the service has no ready task");
        for candidate in candidates {
            let addr = SocketAddr::from((candidate.task.addr, candidate.route.port));
            let connecting = timeout(limits.connect, TcpStream::connect(addr)).await;
            match connecting.map_err(io::Error::from).flatten() {
                Ok(task) => {
                    let _open = self.count(candidate.task.task);
                    return connect(preread, task, &candidate.route, limits.idle).await;
                }
                Err(error) => failed = error,
            }
        }
        preread.stream.write_all(&alert(INTERNAL_ERROR)).await?;
        Err(failed)
    }

    /// Returns the tasks to try, best first. Empty if the routes are not passthrough routes.
    pub(crate) fn candidates(
        &self,
        routes: &[Entry<Arc<RoutedService>>],
        client: IpAddr,
    ) -> Vec<Candidate> {
        let of_route = |entry: &Entry<Arc<RoutedService>>| match &entry.route.action {
            Action::Passthrough(route) => {
                let tasks = entry.service.backends.iter().cloned();
                let route = route.clone();
                tasks.map(|task| Candidate { task, route: route.clone() }).collect()
            }
            Action::Forward(_) | Action::Redirect(_) | Action::Deny(_) | Action::Refuse(_) => {
                Vec::new()
            }
        };
        let mut all: Vec<Candidate> = routes.iter().flat_map(of_route).collect();
        let cursor = self.cursor.replace(self.cursor.get().wrapping_add(1));
        let count = all.len().max(1);
        all.rotate_left(cursor % count);
        let open = self.open.borrow();
        all.sort_by_cached_key(|one| match &one.route.balance {
            Balance::ClientAddress => Reverse(affinity(client, one.task.task)),
            Balance::RoundRobin => Reverse(0),
            // Cookies are not visible in encrypted traffic.
            Balance::LeastRequests | Balance::ApplicationCookie(_) | Balance::RouterCookie(_) => {
                let open = open.get(&one.task.task).copied().unwrap_or_default();
                Reverse(u64::MAX - u64::try_from(open).unwrap_or(u64::MAX))
            }
        });
        all.truncate(ATTEMPTS);
        all
    }

    fn count(&self, task: TaskId) -> impl Drop {
        *self.open.borrow_mut().entry(task).or_default() += 1;
        Open { passthroughs: self, task }
    }
}

/// Counts a connection while it is open.
struct Open<'a> {
    passthroughs: &'a Passthroughs,
    task: TaskId,
}

impl Drop for Open<'_> {
    fn drop(&mut self) {
        let mut open = self.passthroughs.open.borrow_mut();
        if let Some(count) = open.get_mut(&self.task) {
            *count -= 1;
            if *count == 0 {
                open.remove(&self.task);
            }
        }
    }
}

/// Returns the rendezvous hash of a client and a task, which is the same on all nodes. The task
/// with the highest score gets the client, so adding or removing a task does not remap the clients
/// of others.
fn affinity(client: IpAddr, task: TaskId) -> u64 {
    let mut hasher = DefaultHasher::new();
    (client, task).hash(&mut hasher);
    hasher.finish()
}

async fn connect(
    preread: Preread,
    mut task: TcpStream,
    route: &Passthrough,
    idle: Duration,
) -> io::Result<u64> {
    task.set_nodelay(true)?;
    if let Some(version) = route.proxy_protocol {
        let header = proxy_protocol::header(version, preread.client, preread.local);
        task.write_all(&header).await?;
    }
    task.write_all(&preread.buffered).await?;
    let (from_client, to_client) = preread.stream.into_split();
    let (from_task, to_task) = task.into_split();
    let last = Cell::new(Instant::now());
    let both = async {
        let there = copy(from_client, to_task, &last);
        let back = copy(from_task, to_client, &last);
        Ok(tokio::try_join!(there, back)?.1)
    };
    let silence = async {
        while last.get().elapsed() < idle {
            sleep_until(last.get() + idle).await;
        }
    };
    tokio::select! {
        passed = both => passed,
        () = silence => Err(io::ErrorKind::TimedOut.into()),
    }
}

/// Copies one direction until EOF, and then shuts down the writer. Idle connections hold no buffer.
async fn copy(
    from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    last: &Cell<Instant>,
) -> io::Result<u64> {
    let mut passed = 0;
    loop {
        from.readable().await?;
        let mut chunk = BytesMut::with_capacity(CHUNK);
        let read = match from.try_read_buf(&mut chunk) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => continue,
            read => read?,
        };
        last.set(Instant::now());
        if read == 0 {
            to.shutdown().await?;
            return Ok(passed);
        }
        to.write_all(&chunk).await?;
        last.set(Instant::now());
        passed += u64::try_from(read).unwrap_or_default();
    }
}

#[cfg(test)]
#[path = "passthrough_tests.rs"]
mod tests;
