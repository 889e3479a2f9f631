//! Tests the deletion of conntrack entries of one protocol.

use crate::net::Net;
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::sync::Mutex;
use weft_kernel::conntrack;
use weft_kernel::netns::Netns;

#[test]
fn only_selected_flows_of_the_protocol_are_deleted() {
    let net = Net::new();
    // The kernel only tracks connections where a rule asks for their state.
    net.load("table inet t {\nchain c {\ntype filter hook output priority 0\nct state new accept\n}\n}\n");
    let (tcp, udp, here) = net.run(|| {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
        for port in [7001, 7002] {
            udp.send_to(b"x", ("127.0.0.1", port)).unwrap();
        }
        let v6 = UdpSocket::bind("[::1]:0").unwrap();
        v6.send_to(b"x", "[::1]:7003").unwrap();
        ((listener, stream), (udp, v6), Netns::open("/proc/thread-self/ns/net").unwrap())
    });
    let seen = Mutex::new(Vec::new());
    let forget = |port: u16| {
        seen.lock().unwrap().clear();
        let which = |flow: &conntrack::Flow| {
            seen.lock().unwrap().push((flow.protocol, flow.destination_port));
            flow.destination_port == port
        };
        let forgotten =
            conntrack::delete_flows(&here, conntrack::FlowKind::Datagrams, which).unwrap();
        let mut ports = seen.lock().unwrap().clone();
        ports.sort_unstable();
        (forgotten, ports)
    };
    let udp_flows = |ports: &[u16]| ports.iter().map(|port| (17, *port)).collect::<Vec<_>>();
    assert_eq!(forget(7001), (1, udp_flows(&[7001, 7002, 7003])));
    assert_eq!(forget(7003), (1, udp_flows(&[7002, 7003])), "IPv6 too");
    assert_eq!(forget(1), (0, udp_flows(&[7002])));
    drop((tcp, udp));
}

#[test]
fn unanswered_connections_are_deleted_and_established_ones_are_kept() {
    let net = Net::new();
    // Packets to one port are dropped.
    net.load(
        "table inet t {\nchain c {\ntype filter hook output priority 0\nct state new accept\n}\n\
         chain i {\ntype filter hook input priority 0\ntcp dport 7009 drop\n}\n}\n",
    );
    let (open, here) = net.run(|| {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let timeout = std::time::Duration::from_millis(1);
        let silent = std::net::SocketAddr::from(([127, 0, 0, 1], 7009));
        TcpStream::connect_timeout(&silent, timeout).unwrap_err();
        let here = Netns::open("/proc/thread-self/ns/net").unwrap();
        ((listener, stream), here)
    });
    let forgotten =
        conntrack::delete_flows(&here, conntrack::FlowKind::Unanswered, |_| true).unwrap();
    assert_eq!(forgotten, 1);
    drop(open);
}

#[test]
fn a_flush_deletes_only_the_unconnected_flows_of_its_backend() {
    use conntrack::{Translation, Transport};
    let net = Net::new();
    net.load(
        "table inet t {\nchain c {\ntype nat hook output priority 0\n\
         ip daddr 127.0.0.2 dnat ip to 127.0.0.3\nip daddr 127.0.0.4 dnat ip to 127.0.0.5\n}\n\
         chain i {\ntype filter hook input priority 0\ntcp dport 7009 drop\n}\n}\n",
    );
    let (open, here) = net.run(|| {
        let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
        // To the backend, to another one, to another port, and to the backend without NAT.
        for to in ["127.0.0.2:7001", "127.0.0.4:7001", "127.0.0.2:7002"] {
            udp.send_to(b"x", to).unwrap();
        }
        let direct = UdpSocket::bind("127.0.0.1:0").unwrap();
        direct.send_to(b"x", "127.0.0.3:7001").unwrap();
        let listener = TcpListener::bind("127.0.0.3:7008").unwrap();
        let stream = TcpStream::connect("127.0.0.2:7008").unwrap();
        let timeout = std::time::Duration::from_millis(1);
        TcpStream::connect_timeout(&"127.0.0.2:7009".parse().unwrap(), timeout).unwrap_err();
        ((udp, direct, listener, stream), Netns::open("/proc/thread-self/ns/net").unwrap())
    });
    let count = || weft_kernel::sysctl::get(&here, "net/netfilter/nf_conntrack_count").unwrap();
    assert_eq!(count(), "6");
    let selected = [(Transport::Udp, 7001), (Transport::Tcp, 7008), (Transport::Tcp, 7009)].map(
        |(transport, port)| Translation { transport, port, backend: ([127, 0, 0, 3], port).into() },
    );
    let flushed = conntrack::flush_translations(&here, &selected).unwrap();
    // A kernel that cannot select flows must not delete any.
    assert_eq!(count(), if flushed { "4" } else { "6" });
    let left = Mutex::new(Vec::new());
    let note = |flow: &conntrack::Flow| {
        left.lock().unwrap().push(format!("{}:{}", flow.destination, flow.destination_port));
        false
    };
    conntrack::delete_unconnected_flows(&here, note).unwrap();
    let mut left = left.into_inner().unwrap();
    left.sort();
    if flushed {
        assert_eq!(left, ["127.0.0.2:7002", "127.0.0.3:7001", "127.0.0.4:7001"]);
    }
    drop(open);
}
