//! Connects to ports inside the network namespaces of tasks.

use crate::access::Ending;
use crate::byte_source::ByteSource;
use crate::process::{is_of_program, tcp_listeners};
use crate::{AccessError, OpenProgram, Program, ProgramEvent, Runtime, TaskObservation};
use async_trait::async_trait;
use std::future::pending;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::tcp::OwnedReadHalf;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;
use weft_kernel::netns::Netns;
use weft_proto::TaskId;

/// Connect timeout within one machine.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Opens a TCP connection to a port of a running task.
///
/// # Errors
/// The task is not running, or nothing listens on the port.
pub async fn connect_to_port(
    runtime: &dyn Runtime,
    task: TaskId,
    port: u16,
) -> Result<OpenProgram, AccessError> {
    let pid = running_pid(runtime, task)?;
    let access = runtime.access(task);
    let failed = |error: io::Error| AccessError::new(format!("port {port}: {error}"));
    let listeners = tcp_listeners(pid);
    let addr = address(&listeners, port).ok_or_else(|| nothing_there(&listeners, port))?;
    let netns = netns_of(pid).map_err(failed)?;
    let stream = timeout(CONNECT_TIMEOUT, connect_in(&netns, addr))
        .await
        .map_err(|_| failed(io::ErrorKind::TimedOut.into()))?
        .map_err(failed)?;
    // The forwarded traffic may be interactive.
    stream.set_nodelay(true).map_err(failed)?;
    let greeting = access.map_or_else(Vec::new, |access| access.greeting(task, port));
    let (read, mut write) = stream.into_split();
    write.write_all(&greeting).await.map_err(failed)?;
    Ok(OpenProgram {
        input: Some(Box::new(write)),
        program: Box::new(Connection(Some(ByteSource::new(read)))),
        source: None,
    })
}

/// Returns the main process of a running task.
pub(crate) fn running_pid(runtime: &dyn Runtime, task: TaskId) -> Result<u32, AccessError> {
    let ended = || AccessError::new("the task is no longer running");
    let seen = runtime.observe().remove(&task);
    let Some(TaskObservation::Running { pid, .. }) = seen else {
        return Err(ended());
    };
    if runtime.access(task).is_some_and(|access| !access.is_of_task(task, pid)) {
        return Err(ended());
    }
    Ok(pid)
}

/// Opens the network namespace of a process.
pub(crate) fn netns_of(pid: u32) -> io::Result<Netns> {
    Netns::open(Path::new("/proc").join(pid.to_string()).join("ns/net")).map_err(io::Error::other)
}

/// Opens a connection from inside a network namespace.
pub(crate) async fn connect_in(netns: &Netns, to: SocketAddr) -> io::Result<TcpStream> {
    netns
        .run_in(|| match to {
            SocketAddr::V4(_) => TcpSocket::new_v4(),
            SocketAddr::V6(_) => TcpSocket::new_v6(),
        })
        .map_err(io::Error::other)??
        .connect(to)
        .await
}

/// Returns the address where a port is reached from inside: most programs listen on all addresses,
/// some only on one.
fn address(listeners: &[SocketAddr], port: u16) -> Option<SocketAddr> {
    let of_port = listeners.iter().filter(|addr| addr.port() == port);
    // IPv4 first, as clients of `localhost` mostly use it.
    let addr = of_port.min_by_key(|addr| addr.is_ipv6())?;
    let ip = match addr.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
        ip @ (IpAddr::V4(_) | IpAddr::V6(_)) => ip,
    };
    Some((ip, port).into())
}

fn nothing_there(listeners: &[SocketAddr], port: u16) -> AccessError {
    let mut others: Vec<u16> =
        listeners.iter().filter(|addr| is_of_program(addr.ip())).map(SocketAddr::port).collect();
    others.sort_unstable();
    others.dedup();
    let others: Vec<String> = others.iter().map(ToString::to_string).collect();
    AccessError::new(if others.is_empty() {
        format!("nothing listens on port {port} in the task, nor on any other")
    } else {
        format!("nothing listens on port {port} in the task; it listens on {}", others.join(", "))
    })
}

/// The read half of a connection.
struct Connection(Option<ByteSource<OwnedReadHalf>>);

#[async_trait]
impl Program for Connection {
    async fn next(&mut self) -> ProgramEvent {
        let Some(source) = &mut self.0 else {
            // The connection stays open until the other direction closes too.
            return pending().await;
        };
        match source.read().await {
            Ok(Some(data)) => ProgramEvent::Output(data),
            Ok(None) => {
                self.0 = None;
                ProgramEvent::OutputEnd
            }
            Err(error) => ProgramEvent::Ended(Ending {
                code: 1,
                message: format!("the connection was lost: {error}"),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listeners(addrs: &[&str]) -> Vec<SocketAddr> {
        addrs.iter().map(|addr| addr.parse().unwrap()).collect()
    }

    #[test]
    fn a_port_is_reached_wherever_the_program_listens() {
        let reached = |addrs: &[&str]| address(&listeners(addrs), 80).map(|addr| addr.to_string());
        assert_eq!(reached(&["0.0.0.0:80"]).unwrap(), "127.0.0.1:80");
        assert_eq!(reached(&["[::]:80"]).unwrap(), "[::1]:80");
        assert_eq!(reached(&["[::]:80", "0.0.0.0:80"]).unwrap(), "127.0.0.1:80");
        assert_eq!(reached(&["10.0.1.7:80"]).unwrap(), "10.0.1.7:80");
        assert_eq!(reached(&["127.0.0.1:8080"]), None);
    }

    #[test]
    fn a_closed_port_is_reported_with_the_open_ones() {
        let told = |addrs: &[&str]| nothing_there(&listeners(addrs), 80).to_string();
        let resolver = "127.0.0.11:40053";
        let both = told(&["0.0.0.0:443", "[::]:443", "127.0.0.1:9000", resolver]);
        assert!(both.ends_with("it listens on 443, 9000"), "{both}");
        assert!(told(&[resolver]).ends_with("nor on any other"));
    }
}
