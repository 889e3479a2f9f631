//! Tests that connections are closed when their certificates expire, and replaced before.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::fixture::raw::raw_handshake;
use crate::fixture::{Node, call, call_from, credentials, credentials_for, live, now, root};
use tokio::io::AsyncReadExt;
use tonic::Code;
use weft_pki::{Expect, channel, server_with_max_connection_age};
use weft_proto::Role;

/// Certificate lifetime: long enough to be used, short enough for a test.
const SHORT: Duration = Duration::from_secs(3);

#[tokio::test]
async fn an_open_connection_is_closed_when_the_clients_certificate_expires() {
    let root = root(1);
    let manager = Node::start(credentials(&root, Role::Manager, 10)).await;
    let short = credentials_for(&root, Role::Worker, 20, now(), SHORT);
    let ends = short.not_after();
    let tls13 = &[&rustls::version::TLS13];
    let mut open = raw_handshake(&manager, Some(&short), tls13).await.unwrap();
    let long = credentials(&root, Role::Worker, 21);
    let mut other = raw_handshake(&manager, Some(&long), tls13).await.unwrap();
    let to_the_end = async {
        let mut bytes = [0; 1024];
        while open.read(&mut bytes).await.is_ok_and(|read| read > 0) {}
    };
    tokio::time::timeout(Duration::from_secs(30), to_the_end).await.expect("it ends");
    assert!(now() >= ends, "not before the certificate does");
    // Connections with valid certificates stay open.
    let mut bytes = [0; 1024];
    let silent = tokio::time::timeout(Duration::from_millis(200), async {
        while other.read(&mut bytes).await.is_ok_and(|read| read > 0) {}
    });
    assert!(silent.await.is_err(), "another one was cut");
}

#[tokio::test]
async fn a_client_disconnects_from_a_manager_whose_certificate_has_expired() {
    let root = root(1);
    let manager = Node::start(credentials_for(&root, Role::Manager, 10, now(), SHORT)).await;
    let worker = live(credentials(&root, Role::Worker, 20));
    let open = channel(manager.addr, worker, Expect::any_manager());
    call(&open).await.unwrap();
    let refused = async {
        while call(&open).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), refused)
        .await
        .expect("the connection ends, and no other comes about");
    // The manager renewed its certificate, so that it is accepted again.
    let fresh = credentials(&root, Role::Manager, 10);
    manager.live.swap(fresh).unwrap();
    call(&open).await.unwrap();
}

#[tokio::test]
async fn a_client_that_renews_in_time_loses_no_call() {
    let root = root(1);
    let server = server_with_max_connection_age(Duration::from_millis(500));
    // A renewal is still in time after a stall of the machine, and the first certificates expire
    // well before the test ends.
    let life = Duration::from_secs(5);
    let short = |role, node| credentials_for(&root, role, node, now(), life);
    let manager = Node::start_on(server, short(Role::Manager, 10)).await;
    let worker = live(short(Role::Worker, 20));
    let open = channel(manager.addr, worker.clone(), Expect::any_manager());
    let (begun, mut renewed) = (Instant::now(), Instant::now());
    let (mut calls, mut repeated, mut connections) = (0, 0, BTreeSet::new());
    while begun.elapsed() < SHORT * 3 {
        if renewed.elapsed() > SHORT / 6 {
            worker.swap(short(Role::Worker, 20)).unwrap();
            manager.live.swap(short(Role::Manager, 10)).unwrap();
            renewed = Instant::now();
        }
        let (_, remote) = match call_from(&open).await {
            // The connection was closed just then, and nothing of the call was sent.
            Err(status) if status.code() == Code::Cancelled => {
                repeated += 1;
                call_from(&open).await.expect("a call that goes through")
            }
            result => result.expect("a call that goes through"),
        };
        connections.insert(remote);
        calls += 1;
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    assert!(connections.len() > 3, "{connections:?}");
    println!("{calls} calls over {} connections, {repeated} repeated", connections.len());
    assert!(repeated < connections.len(), "{repeated} were sent twice");
}

#[tokio::test]
async fn connections_are_limited_for_each_node() {
    let root = root(1);
    let manager = Node::start(credentials(&root, Role::Manager, 10)).await;
    let greedy = credentials(&root, Role::Worker, 20);
    let tls13 = &[&rustls::version::TLS13];
    let mut taken = Vec::new();
    while let Ok(one) = raw_handshake(&manager, Some(&greedy), tls13).await {
        taken.push(one);
        assert!(taken.len() <= 128, "no bound");
    }
    assert_eq!(taken.len(), 128);
    let other = live(credentials(&root, Role::Worker, 21));
    call(&channel(manager.addr, other, Expect::any_manager())).await.unwrap();
}
