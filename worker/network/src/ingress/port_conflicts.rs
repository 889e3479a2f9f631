//! Leaves published ports to the programs of the host that have them.
//!
//! A port is checked when it is published, or its addresses change. A program that starts later finds it
//! published. One that had it first gets it back whenever it listens again, also after a reboot.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;
use std::{fs, io};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use socket2::{Domain, Socket, Type};
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::warn;
use weft_kernel::durable;
use weft_kernel::netns::Netns;
use weft_proto::spec::Protocol;

use super::host_rules::STUB_RESOLVER;
use super::mesh::{Mesh, addresses_in};

/// How long such a port must be free before it is published: its program may be restarting.
const HOLD: Duration = Duration::from_secs(30);

type Port = (Protocol, u16);

/// Decides which ports are left to other programs.
#[derive(Debug, Default)]
pub(super) struct PortConflicts {
    /// The ports of the last round, with the networks that they are restricted to. `None` before the
    /// first one.
    checked: Option<BTreeMap<Port, Option<Vec<IpNet>>>>,
    /// The ports that another program had first, and until when they are left to it.
    contested: BTreeMap<Port, Instant>,
    /// Keeps the contested ports.
    pub(super) file: Option<PathBuf>,
    /// Receives the ports that are left.
    pub(super) left: watch::Sender<BTreeSet<Port>>,
}

impl PortConflicts {
    /// Checks whether [`PortConflicts::adopt`] is due.
    pub(super) fn is_new(&self) -> bool {
        self.checked.is_none()
    }

    /// Checks whether the start or the end of a program can change the outcome.
    pub(super) fn is_watching(&self) -> bool {
        !self.contested.is_empty()
    }

    /// Continues where an earlier daemon has stopped: what it has published stays.
    pub(super) fn adopt(&mut self, mesh: &Mesh, is_published: impl Fn(Port) -> bool, now: Instant) {
        let published = mesh.ports.keys().filter(|port| is_published(**port));
        self.checked =
            Some(published.map(|port| (*port, mesh.restricted.get(port).cloned())).collect());
        let saved = self.file.as_ref().and_then(|file| fs::read(file).ok()).unwrap_or_default();
        for port in serde_json::from_slice::<Vec<Port>>(&saved).unwrap_or_default() {
            self.contested.insert(port, if is_published(port) { now } else { now + HOLD });
        }
    }

    /// Removes the ports from a mesh that are left to other programs, and returns whether any of them
    /// is new. Only those are checked that `yields` selects.
    pub(super) fn leave(
        &mut self,
        mesh: &mut Mesh,
        yields: impl Fn(Port) -> bool,
        in_use: impl Fn(&Mesh, Port) -> bool,
        now: Instant,
    ) -> bool {
        let before = self.checked.take().unwrap_or_default();
        let checked: BTreeMap<_, _> =
            mesh.ports.keys().map(|port| (*port, mesh.restricted.get(port).cloned())).collect();
        let mut contested = BTreeMap::new();
        for (&port, nets) in checked.iter().filter(|(port, _)| yields(**port)) {
            let was = before.get(&port);
            let has_moved = was.is_some_and(|was| was != nets);
            let until = self.contested.get(&port).copied().filter(|_| !has_moved);
            let is_due = was.is_none() || has_moved || until.is_some();
            let until = if is_due && in_use(mesh, port) { Some(now + HOLD) } else { until };
            contested.extend(until.map(|until| (port, until)));
        }
        self.checked = Some(checked);
        self.set_contested(contested);
        let held = self.contested.iter().filter(|(_, until)| **until > now);
        let left: BTreeSet<Port> = held.map(|(port, _)| *port).collect();
        mesh.ports.retain(|port, _| !left.contains(port));
        mesh.restricted.retain(|port, _| !left.contains(port));
        self.report(left)
    }

    /// Forgets all ports.
    pub(super) fn clear(&mut self) {
        (self.checked, self.contested) = (None, BTreeMap::new());
        self.report(BTreeSet::new());
        if let Some(file) = &self.file {
            // There is none unless a port was contested.
            _ = fs::remove_file(file);
        }
    }

    fn set_contested(&mut self, contested: BTreeMap<Port, Instant>) {
        let has_changed = !contested.keys().eq(self.contested.keys());
        self.contested = contested;
        let Some(file) = self.file.as_ref().filter(|_| has_changed) else { return };
        let ports: Vec<&Port> = self.contested.keys().collect();
        let saved = serde_json::to_vec(&ports).map_err(io::Error::from);
        if let Err(error) = saved.and_then(|bytes| durable::replace(file, &bytes)) {
            warn!(%error, "cannot record which published ports other programs use");
        }
    }

    fn report(&self, left: BTreeSet<Port>) -> bool {
        let before = self.left.borrow().clone();
        for (protocol, port) in left.difference(&before) {
            warn!("{port}/{protocol} is not published on this node: another program listens there");
        }
        let has_grown = !left.is_subset(&before);
        if left != before {
            self.left.send_replace(left);
        }
        has_grown
    }
}

/// Returns true if a program of the host listens where a port of the mesh would be published.
pub(super) fn is_taken(host: &Netns, mesh: &Mesh, port: Port) -> bool {
    let at = |net: IpNet| port_in_use(host, &mesh.own, port, Some(net));
    match mesh.restricted.get(&port) {
        Some(nets) => nets.iter().copied().any(at),
        // The stub resolver keeps its port in any case, so only the node's addresses are tried.
        None if port.1 == STUB_RESOLVER.port() => {
            at(Ipv4Net::default().into()) || at(Ipv6Net::default().into())
        }
        None => port_in_use(host, &mesh.own, port, None),
    }
}

/// Returns true if a program of the host listens on a port at one of its `own` addresses,
/// restricted to `address` if given. A namespace that cannot be entered is reported elsewhere.
pub(super) fn port_in_use<'own>(
    host: &Netns,
    own: impl IntoIterator<Item = &'own IpAddr>,
    published: (Protocol, u16),
    address: Option<IpNet>,
) -> bool {
    let (protocol, port) = published;
    let taken = |addr| {
        probe(protocol, SocketAddr::new(addr, port))
            .is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse)
    };
    let at: Vec<IpAddr> = match address {
        None => vec![Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()],
        Some(net) => addresses_in(own, net).collect(),
    };
    host.run_in(|| at.into_iter().any(taken)).unwrap_or(false)
}

/// Binds a socket as a server would.
///
/// A child that the daemon forks meanwhile keeps the socket open until it executes its program, and
/// must not pass for a server. So the socket does not listen, and is for one family only.
fn probe(protocol: Protocol, addr: SocketAddr) -> io::Result<Socket> {
    let domain = Domain::for_address(addr);
    let socket = match protocol {
        Protocol::Tcp => Socket::new(domain, Type::STREAM, None)?,
        Protocol::Udp => Socket::new(domain, Type::DGRAM, None)?,
        // A kernel without SCTP fails with a different error; the port is then free.
        Protocol::Sctp => Socket::new(domain, Type::STREAM, Some(socket2::Protocol::SCTP))?,
    };
    // Closed connections do not have the port. With UDP, the option would hide servers that set it.
    socket.set_reuse_address(protocol == Protocol::Tcp)?;
    if addr.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    socket.bind(&addr.into())?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;
    use weft_desired::Desired;
    use weft_desired::fixture::node_id;
    use weft_proto::assignment::PeerRecord;

    const REDIS: Port = (Protocol::Tcp, 6379);

    fn mesh() -> Mesh {
        let mut desired = Desired::default();
        let addr = IpAddr::from([192, 0, 2, 1]);
        let peer = PeerRecord::at(node_id(), "host".to_owned(), 1.try_into().unwrap(), addr);
        desired.peers.insert(peer.node, peer);
        let (mut mesh, _) = Mesh::of(&desired, node_id(), &[], &BTreeSet::new()).unwrap();
        mesh.ports.insert(REDIS, Vec::new());
        mesh
    }

    fn publishes(conflicts: &mut PortConflicts, in_use: bool, now: Instant) -> bool {
        let mut mesh = mesh();
        conflicts.leave(&mut mesh, |_| true, |_, _| in_use, now);
        let is_published = mesh.ports.contains_key(&REDIS);
        assert_ne!(conflicts.left.borrow().contains(&REDIS), is_published);
        is_published
    }

    #[test]
    fn a_port_stays_with_the_program_that_had_it_first_through_restarts_and_reboots() {
        let dir = tempfile::tempdir().unwrap();
        let start = |now| {
            let file = Some(dir.path().join("ports"));
            let mut conflicts = PortConflicts { file, ..PortConflicts::default() };
            conflicts.adopt(&mesh(), |_| false, now);
            conflicts
        };
        let now = Instant::now();
        let mut conflicts = start(now);
        assert!(!publishes(&mut conflicts, true, now));
        assert!(!publishes(&mut conflicts, false, now + HOLD / 2), "it may be restarting");
        assert!(publishes(&mut conflicts, false, now + HOLD));
        assert!(!publishes(&mut conflicts, true, now + HOLD), "it is back");
        assert!(!publishes(&mut start(now), false, now), "it may start after the daemon");
    }

    #[test]
    fn a_port_that_is_published_or_taken_over_stays() {
        let now = Instant::now();
        let mut first = PortConflicts::default();
        assert!(publishes(&mut first, false, now) && publishes(&mut first, true, now));

        let mut restarted = PortConflicts::default();
        restarted.adopt(&mesh(), |_| true, now);
        assert!(publishes(&mut restarted, true, now));

        let mut taken_over = PortConflicts::default();
        assert!(!publishes(&mut taken_over, true, now));
        taken_over.leave(&mut mesh(), |_| false, |_, _| true, now);
        assert!(publishes(&mut taken_over, true, now));
    }

    #[test]
    fn a_port_is_checked_again_when_it_gets_more_addresses() {
        let mut conflicts = PortConflicts::default();
        let mut narrow = mesh();
        let now = Instant::now();
        narrow.restricted.insert(REDIS, vec!["127.0.0.1/32".parse().unwrap()]);
        conflicts.leave(&mut narrow, |_| true, |_, _| false, now);
        assert!(!publishes(&mut conflicts, true, now));
    }

    #[test]
    fn a_listener_has_its_port_at_its_own_address() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let taken = (Protocol::Tcp, listener.local_addr().unwrap().port());
        let host = Netns::current().unwrap();
        let listens_at = |net: Option<&str>| {
            let net = net.map(|net| net.parse().unwrap());
            port_in_use(&host, &[], taken, net)
        };
        assert!(listens_at(None));
        assert!(listens_at(Some("127.0.0.0/8")));
        assert!(!listens_at(Some("::/0")), "at other addresses it is free");
        drop(listener);
        assert!(!listens_at(None));
    }

    #[test]
    fn a_probe_that_a_forked_child_keeps_open_is_not_taken_for_a_server() {
        let host = Netns::current().unwrap();
        for (protocol, then) in [(Protocol::Tcp, None), (Protocol::Udp, "::/0".parse().ok())] {
            let kept = probe(protocol, (Ipv4Addr::UNSPECIFIED, 0).into()).unwrap();
            let port = kept.local_addr().unwrap().as_socket().unwrap().port();
            let own = [IpAddr::from(Ipv6Addr::UNSPECIFIED)];
            assert!(!port_in_use(&host, &own, (protocol, port), then), "{protocol}");
        }
    }
}
