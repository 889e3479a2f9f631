//! Forwards TLS connections to tasks by their server name: as they are (passthrough), or decrypted.

use crate::listeners::configure;
use crate::preread::Preread;
use crate::state::{Backend, RoutedService};
use crate::tls::{INTERNAL_ERROR, alert};
use crate::{proxy_protocol, tls_termination};
use bytes::BytesMut;
use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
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
    /// It is tried after all near tasks.
    far: bool,
}

impl Passthroughs {
    /// Forwards a connection to the first candidate that accepts it, until it closes. Returns the
    /// number of bytes sent to the client.
    pub(crate) async fn pass(
        &self,
        mut preread: Preread,
        candidates: Vec<Candidate>,
    ) -> io::Result<u64> {
        let (mut task, chosen) = match dial(candidates, preread.client, preread.local).await {
            Ok(dialed) => dialed,
            Err(error) => {
                preread.stream.write_all(&alert(INTERNAL_ERROR)).await?;
                return Err(error);
            }
        };
        let _open = self.count(chosen.task.task);
        task.write_all(&preread.buffered).await?;
        let (from_client, to_client) = preread.stream.into_split();
        let (from_task, to_task) = task.into_split();
        let last = Cell::new(Instant::now());
        let (there, back) = (copy(from_client, to_task, &last), copy(from_task, to_client, &last));
        until_idle(there, back, &last, chosen.route.idle).await
    }

    /// Like [`Self::pass`], for a connection whose TLS the router has terminated.
    pub(crate) async fn pass_decrypted(
        &self,
        stream: impl AsyncRead + AsyncWrite,
        (client, local): (SocketAddr, SocketAddr),
        candidates: Vec<Candidate>,
    ) -> io::Result<u64> {
        let (task, chosen) = dial(candidates, client, local).await?;
        let _open = self.count(chosen.task.task);
        let (from_client, to_client) = tokio::io::split(stream);
        let (from_task, to_task) = task.into_split();
        let last = Cell::new(Instant::now());
        let there = tls_termination::copy(from_client, to_task, &last);
        let back = tls_termination::copy(from_task, to_client, &last);
        until_idle(there, back, &last, chosen.route.idle).await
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
                // A client must reach the same task through every node.
                let sticky = matches!(route.balance, Balance::ClientAddress);
                let candidate = |task: Arc<Backend>| {
                    let far = !sticky && entry.service.far.contains(&task.task);
                    Candidate { task, route: route.clone(), far }
                };
                tasks.map(candidate).collect()
            }
            Action::Forward(_) | Action::Redirect(_) | Action::Deny(_) | Action::Refuse(_) => {
                Vec::new()
            }
        };
        let alike = routes.iter().filter(|entry| entry.route.tls.is_some() == decrypts(routes));
        let all: Vec<Candidate> = alike.flat_map(of_route).collect();
        let (mut far, mut near): (Vec<_>, Vec<_>) = all.into_iter().partition(|one| one.far);
        let cursor = self.cursor.replace(self.cursor.get().wrapping_add(1));
        self.sort(&mut near, cursor, client);
        self.sort(&mut far, cursor, client);
        near.into_iter().chain(far).take(ATTEMPTS).collect()
    }

    /// Sorts candidates by their route's algorithm, best first.
    fn sort(&self, all: &mut [Candidate], cursor: usize, client: IpAddr) {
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
    }

    fn count(&self, task: TaskId) -> impl Drop {
        *self.open.borrow_mut().entry(task).or_default() += 1;
        Open { passthroughs: self, task }
    }
}

/// Returns true if the router terminates TLS for these routes.
pub(crate) fn decrypts(routes: &[Entry<Arc<RoutedService>>]) -> bool {
    routes.first().is_some_and(|entry| entry.route.tls.is_some())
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

/// Connects to the first candidate that accepts the connection.
async fn dial(
    candidates: Vec<Candidate>,
    client: SocketAddr,
    local: SocketAddr,
) -> io::Result<(TcpStream, Candidate)> {
    let mut failed = io::Error::other("the service has no ready task");
    for candidate in candidates {
        let addr = candidate.task.socket(candidate.route.port);
        let connecting = timeout(Timeouts::default().connect, TcpStream::connect(addr)).await;
        match connecting.map_err(io::Error::from).flatten() {
            Ok(mut task) => {
                configure(&task)?;
                if let Some(version) = candidate.route.proxy_protocol {
                    task.write_all(&proxy_protocol::header(version, client, local)).await?;
                }
                return Ok((task, candidate));
            }
            Err(error) => failed = error,
        }
    }
    Err(failed)
}

/// Drives both directions until they end, or the `last` progress is `idle` ago.
async fn until_idle(
    there: impl Future<Output = io::Result<u64>>,
    back: impl Future<Output = io::Result<u64>>,
    last: &Cell<Instant>,
    idle: Duration,
) -> io::Result<u64> {
    let both = async { Ok(tokio::try_join!(there, back)?.1) };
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
