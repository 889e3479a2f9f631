//! Tests the TLS listener with valid, broken and hostile clients.

use std::time::Duration;

use crate::fixture::raw::{alert, raw_handshake, raw_handshake_from};
use crate::fixture::{DAY, Node, call, credentials, credentials_at, identity, live, now, root};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use weft_pki::{Expect, channel};
use weft_proto::Role;

#[tokio::test]
async fn a_server_accepts_its_own_clients_and_those_without_a_certificate() {
    let root = root(1);
    let manager = Node::start(credentials(&root, Role::Manager, 10)).await;
    let ours = credentials(&root, Role::Worker, 20);
    let tls13 = &[&rustls::version::TLS13];
    raw_handshake(&manager, Some(&ours), tls13).await.unwrap();
    raw_handshake(&manager, None, tls13).await.unwrap();
}

#[tokio::test]
async fn a_server_refuses_a_client_of_another_cluster() {
    let manager = Node::start(credentials(&root(1), Role::Manager, 10)).await;
    for other in [1, 2] {
        let theirs = credentials(&root(other), Role::Manager, 10);
        let error =
            raw_handshake(&manager, Some(&theirs), &[&rustls::version::TLS13]).await.unwrap_err();
        assert!(alert(&error).is_some(), "{error:?}");
    }
}

#[tokio::test]
async fn a_server_refuses_an_expired_client() {
    let root = root(1);
    let manager = Node::start(credentials(&root, Role::Manager, 10)).await;
    let expired = credentials_at(&root, Role::Worker, 20, now() - 2 * DAY);
    let error =
        raw_handshake(&manager, Some(&expired), &[&rustls::version::TLS13]).await.unwrap_err();
    assert_eq!(alert(&error), Some(rustls::AlertDescription::CertificateExpired));
}

#[tokio::test]
async fn a_client_that_speaks_only_tls_1_2_is_refused() {
    let manager = Node::start(credentials(&root(1), Role::Manager, 10)).await;
    let error = raw_handshake(&manager, None, &[&rustls::version::TLS12]).await.unwrap_err();
    assert_eq!(alert(&error), Some(rustls::AlertDescription::ProtocolVersion));
}

#[tokio::test]
async fn garbage_and_idle_connections_do_not_affect_other_clients() {
    let root = root(1);
    let manager = Node::start(credentials(&root, Role::Manager, 10)).await;
    let mut silent = Vec::new();
    for number in 0..50 {
        let mut stream = TcpStream::connect(manager.addr).await.unwrap();
        match number % 3 {
            0 => stream.write_all(&[0xff; 4096]).await.unwrap(),
            1 => stream.write_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap(),
            _ => {}
        }
        silent.push(stream);
    }
    let worker = live(credentials(&root, Role::Worker, 20));
    let channel = channel(manager.addr, worker, Expect::any_manager());
    assert_eq!(call(&channel).await.unwrap(), identity(&root, Role::Worker, 20).uri());
}

#[tokio::test]
async fn clients_without_certificate_cannot_use_up_the_connection_limit_of_nodes() {
    let root = root(1);
    let manager = Node::start(credentials(&root, Role::Manager, 10)).await;
    let tls13 = &[&rustls::version::TLS13];
    let mut anonymous_clients = Vec::new();
    while let Ok(anonymous) = raw_handshake(&manager, None, tls13).await {
        anonymous_clients.push(anonymous);
        assert!(anonymous_clients.len() <= 64, "no bound");
    }
    assert_eq!(anonymous_clients.len(), 64);
    // A client from another address is still admitted.
    raw_handshake_from([127, 0, 0, 9], &manager, None, tls13).await.unwrap();
    let worker = live(credentials(&root, Role::Worker, 20));
    let channel = channel(manager.addr, worker, Expect::any_manager());
    call(&channel).await.unwrap();

    // Their slots are released when they disconnect.
    anonymous_clients.clear();
    let again = async {
        while raw_handshake(&manager, None, tls13).await.is_err() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), again).await.expect("a free place");
}

/// A TCP connection from one of the loopback's sixteen million addresses.
async fn connect_from(from: [u8; 4], to: std::net::SocketAddr) -> std::io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.bind((from, 0).into())?;
    socket.connect(to).await
}

#[tokio::test]
async fn a_flood_of_half_open_handshakes_from_many_addresses_locks_nobody_out() {
    let root = root(1);
    let manager = Node::start(credentials(&root, Role::Manager, 10)).await;
    let addr = manager.addr;
    let opened = std::sync::Arc::new(std::sync::atomic::AtomicUsize::new(0));
    let mut floods = tokio::task::JoinSet::new();
    for host in 1..=8 {
        let opened = opened.clone();
        floods.spawn(async move {
            let mut open = std::collections::VecDeque::new();
            loop {
                if let Ok(mut stream) = connect_from([127, 0, 1, host], addr).await {
                    // The start of a ClientHello that is never completed.
                    let _ = stream.write_all(&[0x16, 3, 1, 2, 0, 1]).await;
                    open.push_back(stream);
                    opened.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
                }
                // Each flood keeps a few hundred open, together more than the total limit.
                if open.len() > 300 {
                    open.pop_front();
                }
                tokio::task::yield_now().await;
            }
        });
    }
    let count = || opened.load(std::sync::atomic::Ordering::Relaxed);
    while count() < 1_000 {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    for number in 0..5 {
        let worker = live(credentials(&root, Role::Worker, 20 + number));
        let channel = channel(addr, worker, Expect::any_manager());
        let served = async {
            // A legitimate client may have to retry, which it does automatically.
            while call(&channel).await.is_err() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), served)
            .await
            .expect("an honest client is served");
    }
    println!("{} half-open handshakes, 5 honest clients served", count());
}

#[tokio::test]
async fn a_client_without_certificate_that_sends_giant_frames_is_disconnected() {
    let root = root(1);
    let manager = Node::start(credentials(&root, Role::Manager, 10)).await;
    let tls13 = &[&rustls::version::TLS13];
    let mut anonymous = raw_handshake(&manager, None, tls13).await.unwrap();
    anonymous.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
    // SETTINGS, then endless PINGs: valid frames, but far more than any client needs.
    anonymous.write_all(&[0, 0, 0, 4, 0, 0, 0, 0, 0]).await.unwrap();
    let mut ping = vec![0, 0, 8, 6, 0, 0, 0, 0, 0];
    ping.extend([7; 8]);
    let pings = ping.repeat(64);
    let mut sent = 0_usize;
    while anonymous.write_all(&pings).await.is_ok() {
        sent += pings.len();
        assert!(sent < 64 << 20, "no bound");
        tokio::task::yield_now().await;
    }
    // A node with a certificate is not counted.
    let worker = live(credentials(&root, Role::Worker, 20));
    let channel = channel(manager.addr, worker, Expect::any_manager());
    for _ in 0..2_000 {
        call(&channel).await.unwrap();
    }
}

#[tokio::test]
async fn a_silent_connection_is_closed_after_its_deadline() {
    let manager = Node::start(credentials(&root(1), Role::Manager, 10)).await;
    let mut silent = TcpStream::connect(manager.addr).await.unwrap();
    let mut byte = [0];
    let read = tokio::time::timeout(Duration::from_secs(30), silent.read(&mut byte));
    assert_eq!(read.await.expect("closed within 30 s").unwrap(), 0);
}

#[tokio::test]
async fn shutdown_ends_the_stream_of_connections() {
    let mut manager = Node::start(credentials(&root(1), Role::Manager, 10)).await;
    manager.stop();
    tokio::time::timeout(Duration::from_secs(30), &mut manager.server)
        .await
        .expect("ended within 30 s")
        .unwrap()
        .unwrap();
}
