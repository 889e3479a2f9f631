//! Lists the ports that a task listens on, from `/proc`.

use crate::Port;
use procfs::net::{TcpNetEntry, TcpState};
use procfs::process::{FDTarget, Process, all_processes};
use procfs::{ProcError, ProcResult};
use std::collections::BTreeSet;
use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use weft_kernel::netns::Netns;
use weft_kernel::tcp_listeners;
use weft_proto::spec::Protocol;

/// The state of a listening SCTP endpoint (`SCTP_SS_LISTENING`).
const LISTENING: &str = "10";

/// Lists the open ports in the network namespace of a process, without those that only listen on
/// loopback.
pub(super) fn open(pid: u32) -> ProcResult<BTreeSet<Port>> {
    open_in(&Path::new("/proc").join(pid.to_string()))
}

/// Lists the addresses that accept TCP connections in the network namespace of a process, also on
/// loopback.
pub(super) fn tcp_listeners(pid: u32) -> ProcResult<Vec<SocketAddr>> {
    listeners(&Path::new("/proc").join(pid.to_string()))
}

/// Counts the TCP connections of a process, or all those in its network namespace if the task has
/// its own. Includes connections that have not been accepted yet, and closed ones that are still
/// sending their last data.
pub(super) fn connections(pid: u32, own_network: bool) -> ProcResult<usize> {
    let dir = Path::new("/proc").join(pid.to_string());
    // Listing all connections scans a machine-wide table, which takes milliseconds. The shortcut
    // needs two readings, and in a shared namespace, others open listeners between them.
    if own_network && sockets(&dir) == Some(listeners(&dir)?.len()) {
        return Ok(0);
    }
    let open = tcp(&dir)?.filter(|socket| {
        matches!(
            socket.state,
            TcpState::Established
                | TcpState::SynRecv
                | TcpState::CloseWait
                | TcpState::FinWait1
                | TcpState::Closing
                | TcpState::LastAck
        )
    });
    if own_network {
        return Ok(open.count());
    }
    let held = socket_inodes(&Process::new_with_root(dir)?)?;
    Ok(open.filter(|socket| held.contains(&socket.inode)).count())
}

/// Lists the addresses on which the processes in the mount namespace of `pid` accept TCP connections.
/// In a network namespace that containers share, these are the listeners of one of them.
pub(super) fn held_listeners(pid: u32) -> ProcResult<Vec<SocketAddr>> {
    let mounts = |pid: i64| fs::read_link(format!("/proc/{pid}/ns/mnt"));
    let own = mounts(pid.into())?;
    // Any of them may exit meanwhile.
    let held: BTreeSet<u64> = all_processes()?
        .flatten()
        .filter(|process| mounts(process.pid.into()).is_ok_and(|it| it == own))
        .flat_map(|process| socket_inodes(&process).unwrap_or_default())
        .collect();
    Ok(tcp(&Path::new("/proc").join(pid.to_string()))?
        .filter(|socket| socket.state == TcpState::Listen && held.contains(&socket.inode))
        .map(|socket| socket.local_address)
        .collect())
}

fn socket_inodes(process: &Process) -> ProcResult<BTreeSet<u64>> {
    let inode = |target| if let FDTarget::Socket(inode) = target { Some(inode) } else { None };
    Ok(process.fd()?.filter_map(|fd| inode(fd.ok()?.target)).collect())
}

/// The same for a process directory in `/proc`.
fn open_in(dir: &Path) -> ProcResult<BTreeSet<Port>> {
    let outside = |local: &SocketAddr| !local.ip().to_canonical().is_loopback();
    let tcp = listeners(dir)?.into_iter().map(|local| (Protocol::Tcp, local));
    let process = Process::new_with_root(dir.to_owned())?;
    let udp = process
        .udp()?
        .into_iter()
        .chain(if_any(process.udp6())?)
        .map(|socket| (Protocol::Udp, socket.local_address));
    let open = tcp.chain(udp).filter(|(_, local)| outside(local));
    // A kernel without SCTP has no such file.
    let sctp = fs::read_to_string(dir.join("net/sctp/eps")).unwrap_or_default();
    Ok(open
        .map(|(protocol, local)| (protocol, local.port()))
        .chain(listed(&sctp).map(|port| (Protocol::Sctp, port)))
        .collect())
}

fn listeners(dir: &Path) -> ProcResult<Vec<SocketAddr>> {
    let netns = Netns::open(dir.join("ns/net"));
    if let Some(listening) = netns.ok().and_then(|netns| tcp_listeners::list(&netns).ok()) {
        return Ok(listening);
    }
    // Fallback for kernels that cannot list sockets any other way.
    Ok(tcp(dir)?
        .filter(|socket| socket.state == TcpState::Listen)
        .map(|socket| socket.local_address)
        .collect())
}

/// Lists the TCP sockets in the network namespace of a process, also those of connections.
fn tcp(dir: &Path) -> ProcResult<impl Iterator<Item = TcpNetEntry> + use<>> {
    let process = Process::new_with_root(dir.to_owned())?;
    Ok(process.tcp()?.into_iter().chain(if_any(process.tcp6())?))
}

/// Returns the number of TCP sockets in the network namespace of a process, as the kernel counts
/// them.
fn sockets(dir: &Path) -> Option<usize> {
    let count = |file: &str, kind: &str| {
        let counts = fs::read_to_string(dir.join("net").join(file)).ok()?;
        let line = counts.lines().find_map(|line| line.strip_prefix(kind))?;
        line.split_whitespace().nth(1)?.parse::<usize>().ok()
    };
    // A kernel without IPv6 has no such file.
    let ipv6 = count("sockstat6", "TCP6:").unwrap_or(0);
    Some(count("sockstat", "TCP:")? + ipv6)
}

/// Returns an empty list for a missing file, as on a kernel without IPv6.
fn if_any<T>(listed: ProcResult<Vec<T>>) -> ProcResult<Vec<T>> {
    match listed {
        Err(ProcError::NotFound(_)) => Ok(Vec::new()),
        listed => listed,
    }
}

/// Parses the listening SCTP ports, without those that only listen on loopback.
fn listed(endpoints: &str) -> impl Iterator<Item = u16> {
    endpoints.lines().filter_map(|line| {
        // ENDPT SOCK STY SST HBKT LPORT UID INODE LADDRS
        let words: Vec<&str> = line.split_whitespace().collect();
        let [_, _, _, state, _, port, _, _, at @ ..] = words.as_slice() else {
            return None;
        };
        let inside = |at: &&str| {
            let at = at.trim_start_matches('*').parse::<IpAddr>();
            at.is_ok_and(|at| at.to_canonical().is_loopback())
        };
        let outside = at.is_empty() || !at.iter().all(inside);
        (*state == LISTENING && outside).then(|| port.parse().ok())?
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream, UdpSocket};

    #[test]
    fn externally_reachable_sockets_are_open_ports() {
        let own = || open(std::process::id()).unwrap();
        let tcp = TcpListener::bind("0.0.0.0:0").unwrap();
        let both = TcpListener::bind("[::]:0").unwrap();
        let udp = UdpSocket::bind("0.0.0.0:0").unwrap();
        let ports = [
            (Protocol::Tcp, tcp.local_addr().unwrap().port()),
            (Protocol::Tcp, both.local_addr().unwrap().port()),
            (Protocol::Udp, udp.local_addr().unwrap().port()),
        ];
        let open = own();
        assert!(ports.iter().all(|port| open.contains(port)), "{open:?}");
        drop((tcp, both, udp));
        let open = own();
        assert!(!ports.iter().any(|port| open.contains(port)), "{open:?}");

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let inside = listener.local_addr().unwrap();
        assert!(!own().contains(&(Protocol::Tcp, inside.port())));
        let all = tcp_listeners(std::process::id()).unwrap();
        assert!(all.contains(&inside), "{all:?}");
    }

    #[test]
    fn open_ports_are_found_where_the_kernel_has_no_ipv6() {
        let proc = tempfile::tempdir().unwrap();
        let process = proc.path().join("7");
        fs::create_dir_all(process.join("net")).unwrap();
        let head = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode";
        let socket = "0: 00000000:0050 00000000:0000 0A 00000000:00000000 00:00000000 00000000 0 0 1 1 0 100 0 0 10 0";
        fs::write(process.join("net/tcp"), format!("{head}\n{socket}\n")).unwrap();
        fs::write(process.join("net/udp"), format!("{head}\n")).unwrap();
        let open = open_in(&process).unwrap();
        assert_eq!(open, BTreeSet::from([(Protocol::Tcp, 80)]));
    }

    #[test]
    fn the_kernel_counts_sockets_of_both_families() {
        let proc = tempfile::tempdir().unwrap();
        let net = proc.path().join("net");
        fs::create_dir(&net).unwrap();
        assert_eq!(sockets(proc.path()), None);
        fs::write(net.join("sockstat"), "sockets: used 7\nTCP: inuse 2 orphan 0 tw 9\n").unwrap();
        assert_eq!(sockets(proc.path()), Some(2));
        fs::write(net.join("sockstat6"), "TCP6: inuse 10\nUDP6: inuse 4\n").unwrap();
        assert_eq!(sockets(proc.path()), Some(12));
    }

    #[test]
    fn connections_are_counted_but_not_listeners() {
        let own = std::process::id();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let before = connections(own, false).unwrap();
        let open = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let accepted = listener.accept().unwrap();
        assert_eq!(connections(own, false).unwrap(), before + 2);
        drop((open, accepted));
        assert_eq!(connections(own, false).unwrap(), before);
    }

    #[test]
    fn listeners_that_come_and_go_hide_no_connection() {
        let listen = || TcpListener::bind("127.0.0.1:0").unwrap();
        let listener = listen();
        let _open = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let _accepted = listener.accept().unwrap();
        std::thread::scope(|scope| {
            let counting = scope
                .spawn(|| (0..50).all(|_| connections(std::process::id(), false).unwrap() >= 2));
            while !counting.is_finished() {
                drop([listen(), listen()]);
            }
            assert!(counting.join().unwrap());
        });
    }

    #[test]
    fn endpoints_of_sctp_are_read_as_the_kernel_lists_them() {
        let listed: Vec<u16> = listed(
            " ENDPT     SOCK   STY SST HBKT LPORT   UID INODE LADDRS\n\
             0000000000000000 0000000000000000 2   10  29   9000      0  7215 0000:0000:0000:0000:0000:0000:0000:0000 \n\
             0000000000000000 0000000000000000 2   10  30   9001      0  7216 127.0.0.1 \n\
             0000000000000000 0000000000000000 2   7   31   9002      0  7217 0.0.0.0 \n",
        )
        .collect();
        assert_eq!(listed, [9000]);
    }

    #[test]
    fn a_process_that_is_gone_is_an_error() {
        assert!(open(u32::MAX).is_err());
    }
}
