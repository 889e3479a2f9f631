//! Tests the resolver in a network namespace of its own.

use std::fs::File;
use std::io::Write;
use std::net::{SocketAddr, UdpSocket};
use std::process::{Command, Stdio};
use std::thread;

use nix::sched::{CloneFlags, setns, unshare};

use super::support::{dig, table};
use crate::dns::forward::Forwarding;
use crate::dns::server::DnsServer;
use crate::dns::sockets::bind_in;
use crate::dns::{RESOLVER_ADDRESS, RESOLVER_PORT};
use rustix::net::sockopt::set_socket_reuseport;

/// The redirect rule that the data plane installs in a task's namespace.
const REDIRECT: &str = "table ip dnstest {
  chain out {
    type nat hook output priority -100
    ip daddr 127.0.0.11 udp dport 53 dnat to 127.0.0.11:40053
    ip daddr 127.0.0.11 tcp dport 53 dnat to 127.0.0.11:40053
  }
}
";

struct Namespace(File);

impl Namespace {
    /// A fresh namespace with loopback up.
    fn new() -> Self {
        let namespace = Self::with_loopback_down();
        namespace.run(|| run_with_input("ip", &["link", "set", "lo", "up"], ""));
        namespace
    }

    fn with_loopback_down() -> Self {
        let made = thread::spawn(|| {
            unshare(CloneFlags::CLONE_NEWNET).unwrap();
            File::open("/proc/thread-self/ns/net").unwrap()
        });
        Self(made.join().unwrap())
    }

    /// Runs `work` on a thread in the namespace, which its sockets and child processes inherit.
    fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let file = self.0.try_clone().unwrap();
        let inside = thread::spawn(move || {
            setns(file, CloneFlags::CLONE_NEWNET).unwrap();
            work()
        });
        inside.join().unwrap()
    }
}

fn run_with_input(program: &str, args: &[&str], input: &str) {
    let mut child = Command::new(program).args(args).stdin(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    assert!(child.wait().unwrap().success(), "{program} {args:?}");
}

fn resolver(port: u16) -> SocketAddr {
    SocketAddr::new(RESOLVER_ADDRESS.into(), port)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_that_is_a_dns_server_itself_still_finds_ours() {
    let namespace = Namespace::new();
    let sockets = bind_in(&namespace.0).unwrap();
    let server = DnsServer::start(sockets, table(), Forwarding::Denied).unwrap();
    let theirs = namespace.run(|| {
        run_with_input("nft", &["-f", "-"], REDIRECT);
        UdpSocket::bind("0.0.0.0:53").unwrap()
    });
    assert_eq!(theirs.local_addr().unwrap().port(), 53);
    for port in [RESOLVER_PORT, 53] {
        for args in ["+short web A", "+short +tcp web A"] {
            let answer = namespace.run(move || dig(resolver(port), args));
            assert_eq!(answer, "10.0.1.2\n", "port {port}, {args}");
        }
    }
    drop(server);
}

#[tokio::test]
async fn two_namespaces_have_each_their_own_resolver_and_the_host_has_none() {
    let (one, two) = (Namespace::new(), Namespace::new());
    let first = bind_in(&one.0).unwrap();
    let second = bind_in(&two.0).unwrap();
    assert_eq!(first.udp.local_addr().unwrap(), second.udp.local_addr().unwrap());
    let here = UdpSocket::bind("127.0.0.1:0").unwrap();
    here.connect(resolver(RESOLVER_PORT)).unwrap();
    here.send(b"x").unwrap();
    assert!(here.recv(&mut [0; 1]).is_err(), "refused: nobody listens in the host's namespace");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_resolver_that_starts_while_loopback_is_down_answers_once_it_is_up() {
    for change in ["link set lo down", "address flush dev lo\nlink set lo down"] {
        let namespace = Namespace::new();
        namespace.run(move || run_with_input("ip", &["-batch", "-"], &format!("{change}\n")));
        let sockets = bind_in(&namespace.0).unwrap();
        let _server = DnsServer::start(sockets, table(), Forwarding::Denied).unwrap();
        namespace.run(|| run_with_input("ip", &["link", "set", "lo", "up"], ""));
        for args in ["+short web A", "+short +tcp web A"] {
            let answer = namespace.run(move || dig(resolver(RESOLVER_PORT), args));
            assert_eq!(answer, "10.0.1.2\n", "{change}, {args}");
        }
    }
}

#[test]
fn a_taken_address_is_an_error_that_names_it() {
    let namespace = Namespace::new();
    let held = bind_in(&namespace.0).unwrap();
    // Like an ordinary program's socket. Only resolvers share the address.
    set_socket_reuseport(&held.udp, false).unwrap();
    let error = bind_in(&namespace.0).unwrap_err();
    let text = "failed to bind the resolver's udp socket to 127.0.0.11:40053";
    assert_eq!(error.to_string(), text);
}

#[test]
fn a_non_namespace_is_rejected_and_the_caller_keeps_its_namespace() {
    let before = std::fs::read_link("/proc/thread-self/ns/net").unwrap();
    let file = File::open("/dev/null").unwrap();
    assert!(bind_in(&file).unwrap_err().to_string().contains("enter"));
    assert_eq!(std::fs::read_link("/proc/thread-self/ns/net").unwrap(), before);
}
