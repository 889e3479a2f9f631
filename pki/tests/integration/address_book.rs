//! Tests connections to managers that have several addresses.

use std::net::SocketAddr;
use std::sync::Arc;

use crate::fixture::{Node, call, credentials, live, reason, root};
use tokio::net::TcpListener;
use tonic::transport::Channel;
use weft_pki::{Alternative, Expect, Root, channel};
use weft_proto::{NodeId, Role};

/// Returns a worker's channel to `advertised`, with an alternative that must be node 10.
fn channel_with(
    root: &Root,
    advertised: SocketAddr,
    addr: SocketAddr,
    is_preferred: bool,
) -> Channel {
    let worker = live(credentials(root, Role::Worker, 20));
    let alternative = Alternative { addr, node: Some(NodeId::from_entropy(10)), is_preferred };
    worker.set_address_book(Arc::new(move |_| vec![alternative]));
    channel(advertised, worker, Expect::any_manager())
}

#[tokio::test]
async fn a_manager_is_reached_at_whichever_of_its_addresses_answers() {
    let root = root(1);
    let manager = Node::start(credentials(&root, Role::Manager, 10)).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent = listener.local_addr().unwrap();
    for is_preferred in [false, true] {
        call(&channel_with(&root, silent, manager.addr, is_preferred)).await.unwrap();
        call(&channel_with(&root, manager.addr, silent, is_preferred)).await.unwrap();
    }
}

#[tokio::test]
async fn another_manager_at_an_alternative_is_refused_and_the_error_names_the_advertised_address() {
    let root = root(1);
    let other = Node::start(credentials(&root, Role::Manager, 11)).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent = listener.local_addr().unwrap();
    let status = call(&channel_with(&root, silent, other.addr, true)).await.unwrap_err();
    assert!(reason(&status).contains(&format!("no response from {silent}")), "{status:?}");
}
