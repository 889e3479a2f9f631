//! Tests that IPv6 behaves like IPv4 on dual-stack networks.

use crate::traffic::{TIMEOUT, ask, connect, connect_within, dig, run_tool, serve};
use crate::vip;
use crate::world::{World, ip, placed};
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrIn6, sendto, socket,
};
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{Ipv6Addr, SocketAddrV6, UdpSocket};
use std::os::fd::AsRawFd;
use std::time::Duration;
use weft_kernel::netns::Netns;
use weft_kernel::sysctl;

/// Long enough for a packet to arrive, if it is going to.
const SHORT_TIMEOUT: Duration = Duration::from_millis(700);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_and_services_answer_at_both_their_addresses() {
    let world = vip::world().await;
    let from = world.netns("ask.1");
    for (to, caller) in [("10.5.1.101", "10.5.1.2"), ("fd05:1::65", "fd05:1::2")] {
        let seen: BTreeSet<_> =
            (0..20).map(|_| ask(&mut connect(&from, ip(to)).unwrap())).collect();
        let both = ["web.1", "web.2"].map(|name| format!("{name} {caller}"));
        assert_eq!(seen, BTreeSet::from(both));
    }
    let direct = ask(&mut connect(&from, ip("fd05:1::3")).unwrap());
    assert_eq!(direct, "web.1 fd05:1::2");
    let refused = connect(&from, ip("fd05:1::66")).unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::ConnectionRefused, "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_encrypted_network_carries_both_families() {
    let tasks =
        vec![placed("ask.1", 1, &[(1, "10.5.1.2")]), placed("web.1", 2, &[(1, "10.5.1.3")])];
    let services = vec![("web", 1, Some("10.5.1.101"))];
    let mut world = World::new(tasks, services).await.encrypting();
    world.reconcile().await;
    serve(&world.netns("web.1"), "web.1");
    let from = world.netns("ask.1");
    for (to, caller) in
        [("10.5.1.101", "10.5.1.2"), ("fd05:1::65", "fd05:1::2"), ("fd05:1::3", "fd05:1::2")]
    {
        let answer = ask(&mut connect(&from, ip(to)).unwrap());
        assert_eq!(answer, format!("web.1 {caller}"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_resolve_in_both_families_and_in_reverse() {
    let mut world = vip::world().await;
    let from = world.netns("ask.1");
    assert_eq!(dig(&from, &["web", "AAAA"]), ["fd05:1::65"]);
    assert_eq!(dig(&from, &["web-alias", "AAAA"]), ["fd05:1::65"]);
    let tasks = ["fd05:1::3", "fd05:1::4"];
    assert_eq!(dig(&from, &["tasks.web", "AAAA"]), tasks);
    assert_eq!(dig(&from, &["web.1", "AAAA"]), ["fd05:1::3"]);
    assert_eq!(dig(&from, &["-x", "fd05:1::65"]), ["web."]);
    assert_eq!(dig(&from, &["-x", "fd05:1::4"]), ["web.2."]);

    world.ipv6 = false;
    world.reconcile().await;
    assert_eq!(dig(&from, &["web", "AAAA"]), [""; 0]);
    assert_eq!(dig(&from, &["web"]), ["10.5.1.101"]);
    let own = run_tool(&from, "ip", &["-6", "addr", "show", "eth0"]);
    assert!(!own.contains("inet6"), "{own}");
}

/// Creates a spoofing task, one on the same node, and one on another node.
async fn spoofing_world() -> World {
    let tasks = vec![
        placed("liar.1", 1, &[(1, "10.5.1.2")]),
        placed("near.1", 1, &[(1, "10.5.1.3")]),
        placed("far.1", 2, &[(1, "10.5.1.4")]),
    ];
    let mut world = World::new(tasks, vec![]).await;
    world.reconcile().await;
    let liar = world.netns("liar.1");
    let run = |args: &str| run_tool(&liar, "ip", &args.split(' ').collect::<Vec<_>>());
    run("addr add fd05:1::66/64 dev eth0 nodad");
    run("addr add fe80::1/64 dev eth0 nodad");
    serve(&liar, "liar.1");
    world
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn packets_with_a_spoofed_ipv6_source_are_dropped() {
    let world = spoofing_world().await;
    let liar = world.netns("liar.1");
    let bind = |at: &'static str| liar.run_in(move || UdpSocket::bind((at, 0))).unwrap();
    let (honest, lying) = (bind("fd05:1::2").unwrap(), bind("fd05:1::66").unwrap());
    for (name, at) in [("near.1", "[fd05:1::3]:7001"), ("far.1", "[fd05:1::4]:7001")] {
        let receiver = world.netns(name).run_in(|| UdpSocket::bind(at)).unwrap().unwrap();
        receiver.set_read_timeout(Some(SHORT_TIMEOUT)).unwrap();
        let truth = honest.local_addr().unwrap();
        let mut buffer = [0; 16];
        // On a busy machine, packets may be lost during neighbour discovery.
        let mut hear = || {
            let received = (0..30).find_map(|_| {
                honest.send_to(b"true", at).unwrap();
                receiver.recv_from(&mut buffer).ok()
            });
            assert_eq!(received.unwrap().1, truth);
        };
        // The first packet also resolves the neighbour, so that the spoofed one is not delayed by
        // that.
        for _ in 0..2 {
            hear();
            lying.send_to(b"false", at).unwrap();
        }
        // The spoofed packets were sent first: if the genuine one arrives, they were dropped.
        hear();
        receiver.set_nonblocking(true).unwrap();
        while let Ok((_, from)) = receiver.recv_from(&mut buffer) {
            assert_eq!(from, truth);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_cannot_take_an_ipv6_address_that_it_was_not_given() {
    let world = spoofing_world().await;
    let near = world.netns("near.1");
    let answer = ask(&mut connect(&near, ip("fd05:1::2")).unwrap());
    assert_eq!(answer, "liar.1 fd05:1::3");
    // It tries to claim this address, either as its own or as a proxy.
    let liar = world.netns("liar.1");
    for key in ["forwarding", "proxy_ndp"] {
        let key = format!("net/ipv6/conf/all/{key}");
        sysctl::set(&liar, &key, "1").unwrap();
    }
    let proxy = ["-6", "neigh", "add", "proxy", "fd05:1::67", "dev", "eth0"];
    run_tool(&liar, "ip", &proxy);
    for claimed in ["fd05:1::66", "fd05:1::67"] {
        connect_within(&near, ip(claimed), SHORT_TIMEOUT).unwrap_err();
        let known = run_tool(&near, "ip", &["-6", "neigh", "show", claimed]);
        assert!(!known.contains("lladdr"), "{known}");
    }
}

/// A router advertisement with a lifetime of 30 minutes (RFC 4861 s. 4.2). The kernel fills in the
/// checksum.
const ADVERTISEMENT: [u8; 16] = [134, 0, 0, 0, 64, 0, 7, 8, 0, 0, 0, 0, 0, 0, 0, 0];

/// Sends the advertisement from this address to all nodes on the link.
fn advertise(from: &Netns, source: Ipv6Addr) {
    let next_report = from.run_in(|| {
        let raw = SockProtocol::IcmpV6;
        let flags = SockFlag::empty();
        let socket = socket(AddressFamily::Inet6, SockType::Raw, flags, raw)?;
        let address = |ip, scope| SockaddrIn6::from(SocketAddrV6::new(ip, 0, 0, scope));
        let index = nix::net::if_::if_nametoindex("eth0")?;
        nix::sys::socket::bind(socket.as_raw_fd(), &address(source, index))?;
        let hops = nix::sys::socket::sockopt::Ipv6MulticastHops;
        nix::sys::socket::setsockopt(&socket, hops, &255)?;
        let all = address(Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1), index);
        sendto(socket.as_raw_fd(), &ADVERTISEMENT, &all, MsgFlags::empty())
    });
    assert_eq!(next_report.unwrap(), Ok(ADVERTISEMENT.len()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_cannot_make_itself_the_router_of_others() {
    let world = spoofing_world().await;
    let (liar, near) = (world.netns("liar.1"), world.netns("near.1"));
    // Make tasks accept router advertisements, so that only the network's filter is tested.
    sysctl::set(&near, "net/ipv6/conf/eth0/accept_ra", "2").unwrap();
    for _ in 0..3 {
        advertise(&liar, Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 1));
    }
    // Sent later on the same path: once this arrives, the advertisements have arrived or were
    // dropped.
    let bind = |netns: &Netns, at: &'static str| {
        let bound = netns.run_in(|| UdpSocket::bind(at)).unwrap().unwrap();
        bound.set_read_timeout(Some(TIMEOUT)).unwrap();
        bound
    };
    let receiver = bind(&near, "[fd05:1::3]:7001");
    let honest = bind(&liar, "[fd05:1::2]:0");
    honest.send_to(b"true", "[fd05:1::3]:7001").unwrap();
    receiver.recv_from(&mut [0; 16]).unwrap();
    let routes = run_tool(&near, "ip", &["-6", "route"]);
    assert!(!routes.contains("default"), "{routes}");
}
