//! Relays TCP connections to a task's program with a PROXY protocol header, which names the client.
//!
//! Programs see their clients' addresses anyway. This is for those that are configured to expect
//! the header, as behind other load balancers. Connections to such a port from outside the task are
//! redirected to a socket of its supervisor, which connects to the program and sends the header
//! first. The daemon does not do it, so that connections survive its restart.
//!
//! The protocol: <https://www.haproxy.org/download/2.9/doc/proxy-protocol.txt>

use super::priority;
use super::setup_error::{SetupError, step};
use super::stderr::log_error;
use proxy_protocol_rs::HeaderBuilder;
use socket2::SockRef;
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener as StdListener};
use std::os::fd::AsFd;
use std::path::Path;
use std::thread::JoinHandle;
use std::time::Duration;
use std::{io, thread};
use tokio::io::{AsyncWriteExt, copy_bidirectional_with_sizes};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::task::TaskTracker;
use weft_kernel::netns::Netns;
use weft_kernel::nft;
use weft_kernel::nft::{Batch, Chain, ChainType, Expr, Family, Hook, Table};

/// The nftables table in the task's namespace that redirects connections to the relay.
const TABLE: &str = "weft_relay";

/// Buffer size in bytes for each direction of a connection.
const BUFFER_BYTES: usize = 16 << 10;

/// Delay after a failed accept, such as when file descriptors ran out.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// Grace period for clients to receive the last output of a program that has exited.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// A running relay for one task.
#[derive(Debug)]
pub(super) struct ProxyProtocolRelay {
    finish: oneshot::Sender<()>,
    thread: JoinHandle<()>,
}

impl ProxyProtocolRelay {
    /// Relays connections to these ports of a network namespace. The program need not listen yet:
    /// until it does, connections are refused as without a relay.
    pub(super) fn start(netns: &Path, ports: &BTreeSet<u16>) -> Result<Self, SetupError> {
        let failed = "cannot set up the PROXY protocol";
        let inside = Netns::open(netns).map_err(io::Error::other).map_err(step(failed))?;
        let listeners = inside
            .run_in(|| {
                ports.iter().map(|port| Ok((*port, listen()?))).collect::<io::Result<Vec<_>>>()
            })
            .map_err(io::Error::other)
            .flatten()
            .map_err(step(failed))?;
        let rules = redirect_rules(&listeners).map_err(step(failed))?;
        nft::commit(Some(inside.as_fd()), &rules)
            .map_err(io::Error::other)
            .map_err(step(failed))?;
        let (finish, finished) = oneshot::channel();
        let work = move || {
            priority::reset();
            // Connections to the program must be opened in its namespace.
            let served = inside.run_in(|| serve(listeners, finished));
            if let Err(error) = served.map_err(io::Error::other).flatten() {
                log_error(format_args!("supervisor: the PROXY protocol relay failed: {error}"));
            }
        };
        let thread =
            thread::Builder::new().name("relay".to_owned()).spawn(work).map_err(step(failed))?;
        Ok(Self { finish, thread })
    }

    /// Stops the relay after the program has exited, and blocks until clients have received its
    /// output.
    pub(super) fn finish(self) {
        // The thread may have exited already.
        let _ = self.finish.send(());
        let _ = self.thread.join();
    }
}

/// Listens on IPv6 and IPv4, or on IPv4 alone where there is no IPv6.
fn listen() -> io::Result<StdListener> {
    let listener = StdListener::bind((Ipv6Addr::UNSPECIFIED, 0))
        .or_else(|_| StdListener::bind((Ipv4Addr::UNSPECIFIED, 0)))?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

/// Redirects connections from outside to the listeners. The task itself still reaches its program
/// directly, through loopback.
fn redirect_rules(listeners: &[(u16, StdListener)]) -> io::Result<Batch> {
    let table = Table::new(Family::Inet, TABLE);
    let chain = Chain::base("pre", ChainType::Nat, Hook::Prerouting, -100);
    let mut batch = Batch::new();
    batch.replace_table(&table).add_chain(&table, chain);
    for (port, listener) in listeners {
        let to = listener.local_addr()?.port();
        let from_outside = Expr::iifname_not("lo");
        let rule = [from_outside, Expr::tcp(), Expr::dport(*port), Expr::Redirect(Some(to))];
        batch.add_rule(&table, "pre", rule);
    }
    Ok(batch)
}

fn serve(listeners: Vec<(u16, StdListener)>, finished: oneshot::Receiver<()>) -> io::Result<()> {
    let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let (mut acceptors, callers) = (JoinSet::new(), TaskTracker::new());
        for (port, listener) in listeners {
            let listener = TcpListener::from_std(listener)?;
            acceptors.spawn(accept_clients(listener, port, callers.clone()));
        }
        // An error means that the supervisor is exiting.
        let _ = finished.await;
        acceptors.shutdown().await;
        callers.close();
        // Clients that take longer are disconnected.
        let _ = timeout(DRAIN_TIMEOUT, callers.wait()).await;
        Ok(())
    })
}

async fn accept_clients(listener: TcpListener, port: u16, callers: TaskTracker) {
    loop {
        match listener.accept().await {
            Ok((caller, from)) => _ = callers.spawn(relay(caller, from, port)),
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(_) => sleep(ACCEPT_BACKOFF).await,
        }
    }
}

/// Relays one connection until either side closes it.
async fn relay(mut caller: TcpStream, from: SocketAddr, port: u16) {
    let Ok(at) = caller.local_addr() else { return };
    let plain = |addr: SocketAddr, port| SocketAddr::new(addr.ip().to_canonical(), port);
    let (from, to) = (plain(from, from.port()), plain(at, port));
    let Ok(mut program) = connect_with_header(from, to).await else {
        // Resets the connection, as the kernel does for a closed port; a normal close would look
        // like an empty reply.
        let _ = SockRef::from(&caller).set_linger(Some(Duration::ZERO));
        return;
    };
    // Both ends decide for themselves when to send, so the relay must not delay packets.
    let _ = caller.set_nodelay(true).and_then(|()| program.set_nodelay(true));
    let size = BUFFER_BYTES;
    let _ = copy_bidirectional_with_sizes(&mut caller, &mut program, size, size).await;
}

/// Returns the header of a connection that is not on behalf of a client.
pub(crate) fn local_header() -> Vec<u8> {
    HeaderBuilder::v2_local().build()
}

/// Connects to the program at the address that the client used, and sends the header.
async fn connect_with_header(from: SocketAddr, to: SocketAddr) -> io::Result<TcpStream> {
    let mut program = TcpStream::connect(to).await?;
    let header = HeaderBuilder::v2_proxy(from, to).build();
    program.write_all(&header).await?;
    Ok(program)
}
