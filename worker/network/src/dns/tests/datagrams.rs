//! Tests batches of queries on real sockets.

use std::collections::BTreeSet;
use std::net::UdpSocket;
use std::time::Duration;

use hickory_proto::op::Message;
use hickory_proto::rr::RecordType;

use super::support::{free_sockets, packet, table};
use crate::dns::datagrams::{BATCH, exchange};
use crate::dns::forward::Forwarding;
use crate::dns::server::DnsServer;

fn client_of(server: &UdpSocket) -> UdpSocket {
    let client = UdpSocket::bind("127.0.0.1:0").unwrap();
    client.connect(server.local_addr().unwrap()).unwrap();
    client.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    client
}

fn receive(client: &UdpSocket) -> Vec<u8> {
    let mut buffer = [0; 8192];
    let length = client.recv(&mut buffer).unwrap();
    buffer[..length].to_vec()
}

#[test]
fn responses_of_one_size_arrive_separately_even_if_they_exceed_one_packet() {
    for size in [40, 4096] {
        let server = free_sockets().udp;
        let client = client_of(&server);
        let numbers = 0..17;
        for number in numbers.clone() {
            client.send(&[number]).unwrap();
        }
        let mut served = 0;
        while served < numbers.len() {
            let batch = exchange(&server, |query, _, out| {
                *out = query.repeat(size);
                true
            });
            served += batch.unwrap_or(0);
        }
        let responses: BTreeSet<_> = numbers.clone().map(|_| receive(&client)).collect();
        assert_eq!(responses, numbers.map(|number| vec![number; size]).collect());
    }
}

#[test]
fn a_response_that_cannot_be_sent_does_not_hold_back_the_others() {
    let server = free_sockets().udp;
    let clients = [(); 3].map(|()| client_of(&server));
    for (client, size) in clients.iter().flat_map(|client| [(client, 0), (client, 9)]) {
        client.send(&[size]).unwrap();
    }
    let mut served = 0;
    while served < 2 * clients.len() {
        let batch = exchange(&server, |query, _, out| {
            *out = vec![1; if query == [0] { 70_000 } else { 9 }];
            true
        });
        served += batch.unwrap_or(0);
    }
    for client in &clients {
        assert_eq!(receive(client), [1; 9]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn each_client_gets_its_own_responses_from_a_backlog_of_several_batches() {
    let names = ["web", "six", "tasks.web", "tasks.gone"];
    let sockets = free_sockets();
    let clients = [(); 3].map(|()| client_of(&sockets.udp));
    let mut expected = [(); 3].map(|()| BTreeSet::new());
    for id in 0..u16::try_from(2 * BATCH).unwrap() {
        let (at, name) = (usize::from(id) % clients.len(), names[usize::from(id) % names.len()]);
        let mut query = packet(name, RecordType::A);
        query[..2].copy_from_slice(&id.to_be_bytes());
        clients[at].send(&query).unwrap();
        expected[at].insert((id, format!("{name}.")));
        // Takes a place in the batch, and gets no response.
        if id % 8 == 0 {
            clients[at].send(&[]).unwrap();
        }
    }
    let _server = DnsServer::start(sockets, table(), Forwarding::Denied).unwrap();
    for (client, expected) in clients.iter().zip(expected) {
        let responses = expected.iter().map(|_| Message::from_vec(&receive(client)).unwrap());
        let found = responses.map(|it| (it.metadata.id, it.queries[0].name().to_string()));
        assert_eq!(found.collect::<BTreeSet<_>>(), expected);
    }
}
