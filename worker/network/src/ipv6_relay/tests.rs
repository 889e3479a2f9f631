//! Tests relays from `::1` to `127.0.0.1`, each in a network namespace of its own.

use std::collections::BTreeSet;
use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, Ipv6Addr, Shutdown, TcpListener, TcpStream, UdpSocket};
use std::time::Duration;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use socket2::SockRef;
use weft_kernel::netns::Netns;
use weft_proto::spec::Protocol::{self, Sctp, Tcp, Udp};

use super::{Ipv6Relay, RelayError};

const TASK: Ipv4Addr = Ipv4Addr::LOCALHOST;
const RELAY: Ipv6Addr = Ipv6Addr::LOCALHOST;
const PATIENCE: Option<Duration> = Some(Duration::from_secs(20));

struct Lab {
    netns: Netns,
    relay: Ipv6Relay,
}

impl Lab {
    fn relaying(ports: &[(Protocol, u16)]) -> Self {
        let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
        setrlimit(Resource::RLIMIT_NOFILE, hard, hard).unwrap();
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("netns");
        let netns = Netns::create(&path).unwrap();
        // The handle keeps it alive.
        Netns::delete(&path).unwrap();
        let mut lab = Self { netns, relay: Ipv6Relay::default() };
        lab.sync(ports).unwrap();
        lab
    }

    fn sync(&mut self, ports: &[(Protocol, u16)]) -> Result<(), RelayError> {
        self.relay.sync(&self.netns, TASK, &ports.iter().copied().collect::<BTreeSet<_>>())
    }

    fn server(&self, port: u16) -> TcpListener {
        self.netns.run_in(|| TcpListener::bind((TASK, port))).unwrap().unwrap()
    }

    fn connect(&self, port: u16) -> std::io::Result<TcpStream> {
        let client = self.netns.run_in(|| TcpStream::connect((RELAY, port))).unwrap()?;
        client.set_read_timeout(PATIENCE)?;
        Ok(client)
    }

    /// Returns the client's and the task's end of a new connection.
    fn pair(&self, server: &TcpListener) -> (TcpStream, TcpStream) {
        let client = self.connect(server.local_addr().unwrap().port()).unwrap();
        let (task, _) = server.accept().unwrap();
        task.set_read_timeout(PATIENCE).unwrap();
        (client, task)
    }

    /// Returns how a new connection fails. A reset may arrive before `connect` has returned.
    fn failure(&self, port: u16) -> ErrorKind {
        self.connect(port).and_then(|mut client| client.read(&mut [0])).unwrap_err().kind()
    }

    fn udp_server(&self, port: u16) -> UdpSocket {
        let socket = self.netns.run_in(|| UdpSocket::bind((TASK, port))).unwrap().unwrap();
        socket.set_read_timeout(PATIENCE).unwrap();
        socket
    }

    /// It is connected, so it receives only what comes from the address that it called.
    fn udp_client(&self, port: u16) -> UdpSocket {
        let socket = self.netns.run_in(|| UdpSocket::bind((RELAY, 0))).unwrap().unwrap();
        socket.connect((RELAY, port)).unwrap();
        socket.set_read_timeout(PATIENCE).unwrap();
        socket
    }
}

fn rest_of(stream: &mut TcpStream) -> Result<String, ErrorKind> {
    std::io::read_to_string(stream).map_err(|error| error.kind())
}

#[test]
fn a_client_that_has_finished_sending_still_gets_its_answer() {
    let lab = Lab::relaying(&[(Tcp, 80), (Sctp, 80)]);
    let (mut client, mut task) = lab.pair(&lab.server(80));
    client.write_all(b"question").unwrap();
    client.shutdown(Shutdown::Write).unwrap();
    assert_eq!(rest_of(&mut task).unwrap(), "question");
    task.write_all(b"answer").unwrap();
    drop(task);
    assert_eq!(rest_of(&mut client).unwrap(), "answer");
}

#[test]
fn a_task_that_refuses_or_resets_resets_the_client() {
    let lab = Lab::relaying(&[(Tcp, 80)]);
    assert_eq!(lab.failure(80), ErrorKind::ConnectionReset);

    let (mut client, task) = lab.pair(&lab.server(80));
    SockRef::from(&task).set_linger(Some(Duration::ZERO)).unwrap();
    drop(task);
    assert_eq!(rest_of(&mut client), Err(ErrorKind::ConnectionReset));
}

#[test]
fn connections_beyond_the_limit_are_reset() {
    let lab = Lab::relaying(&[(Tcp, 80)]);
    let server = lab.server(80);
    // Only the relay's ends count, and they stay while the clients do not close theirs.
    let clients: Vec<_> = (0..1_024).map(|_| lab.pair(&server).0).collect();
    assert_eq!(lab.failure(80), ErrorKind::ConnectionReset);
    drop(clients);
}

#[test]
fn each_udp_client_gets_its_own_answers_of_any_size() {
    let lab = Lab::relaying(&[(Udp, 53)]);
    let server = lab.udp_server(53);
    let mut buffer = vec![0; 65_535];
    // The last is the most that IPv4 carries.
    let clients = [0, 1, 65_507].map(|size| {
        let client = lab.udp_client(53);
        client.send(&vec![7; size]).unwrap();
        let (received, upstream) = server.recv_from(&mut buffer).unwrap();
        assert_eq!(buffer[..received], vec![7; size]);
        (client, upstream, size)
    });
    for (client, upstream, size) in clients {
        client.send(b"again").unwrap();
        assert_eq!(server.recv_from(&mut buffer).unwrap(), (5, upstream));
        server.send_to(&vec![9; size], upstream).unwrap();
        let received = client.recv(&mut buffer).unwrap();
        assert_eq!(buffer[..received], vec![9; size]);
    }
}

#[test]
fn a_change_of_ports_leaves_the_clients_of_the_others_alone() {
    let mut lab = Lab::relaying(&[(Tcp, 80), (Tcp, 81)]);
    let (mut client, mut task) = lab.pair(&lab.server(80));
    lab.sync(&[(Tcp, 80), (Tcp, 82)]).unwrap();
    assert_eq!(lab.failure(81), ErrorKind::ConnectionRefused);
    lab.pair(&lab.server(82));
    task.write_all(b"still here").unwrap();
    drop(task);
    assert_eq!(rest_of(&mut client).unwrap(), "still here");
}

#[test]
fn a_dropped_relay_leaves_no_socket() {
    let mut lab = Lab::relaying(&[(Tcp, 80), (Udp, 53)]);
    let (mut client, mut task) = lab.pair(&lab.server(80));
    // The relay has both ends once a byte has passed.
    client.write_all(b"x").unwrap();
    task.read_exact(&mut [0]).unwrap();
    let server = lab.udp_server(53);
    lab.udp_client(53).send(b"x").unwrap();
    let (_, upstream) = server.recv_from(&mut [0]).unwrap();

    lab.relay = Ipv6Relay::default();
    assert_eq!(rest_of(&mut client), Err(ErrorKind::ConnectionReset));
    assert_eq!(rest_of(&mut task), Err(ErrorKind::ConnectionReset));
    assert_eq!(lab.failure(80), ErrorKind::ConnectionRefused);
    for address in [(RELAY, 53).into(), upstream] {
        lab.netns.run_in(|| UdpSocket::bind(address)).unwrap().unwrap();
    }
}

#[test]
fn a_taken_port_is_named_and_tried_again_while_the_others_are_relayed() {
    let mut lab = Lab::relaying(&[]);
    let taken = lab.netns.run_in(|| TcpListener::bind((RELAY, 80))).unwrap().unwrap();
    let ports = [(Tcp, 80), (Tcp, 81)];
    let error = lab.sync(&ports).unwrap_err();
    assert_eq!(error.to_string(), "failed to listen for IPv6 clients on port 80/tcp");
    lab.pair(&lab.server(81));
    drop(taken);
    lab.sync(&ports).unwrap();
    lab.pair(&lab.server(80));
}

#[test]
fn a_range_of_ports_is_relayed_as_far_as_the_open_files_allow() {
    let range = |last: u16| Vec::from_iter((1..=last).map(|port| (Tcp, port)));
    let mut lab = Lab::relaying(&range(1_500));
    let server = lab.server(1_500);
    lab.pair(&server);
    let error = lab.sync(&range(u16::MAX)).unwrap_err();
    assert!(matches!(error, RelayError::TooManyPorts { relayed: 1_500.., wanted: 65_535 }));
    lab.pair(&server);
}
