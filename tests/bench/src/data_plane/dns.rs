//! Sends DNS queries over UDP, and counts the responses.

use anyhow::{Context, ensure};
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant};
use std::{io, thread};
use weft_kernel::netns::Netns;

/// Number of concurrent sockets, each on its own thread.
const CLIENTS: usize = 4;
/// Outstanding queries per socket with [`Clients::Pipelined`], so that the resolver never idles.
const WINDOW: usize = 16;
/// Timeout after which a query counts as lost.
const TIMEOUT: Duration = Duration::from_millis(200);
/// Maximum response size without EDNS (RFC 1035, section 4.2.1).
const MAX_RESPONSE_BYTES: usize = 512;

/// Encodes a DNS query for the IPv4 addresses of a name (RFC 1035, section 4).
pub(crate) fn encode_query(labels: &[&str]) -> Vec<u8> {
    // Any ID; recursion desired; one question.
    let mut encode_query = vec![7, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in labels {
        encode_query.extend(u8::try_from(label.len()));
        encode_query.extend(label.as_bytes());
    }
    // End of the name, type A, class IN.
    encode_query.extend([0, 0, 1, 0, 1]);
    encode_query
}

/// How the clients use their sockets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Clients {
    /// Each keeps its socket, and sends queries without waiting for the responses.
    Pipelined,
    /// Each opens a socket for one query, as the C library does.
    SocketPerQuery,
}

/// Numbers of successful and lost queries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct QueryCounts {
    /// With at least one record.
    pub(crate) good: u32,
    /// Without a response in time.
    pub(crate) lost: u32,
}

/// Queries `resolver` for the addresses of a name from this namespace, as fast as it responds.
pub(crate) fn run_queries(
    from: &Netns,
    resolver: SocketAddr,
    labels: &[&str],
    clients: Clients,
    time: Duration,
) -> anyhow::Result<QueryCounts> {
    let encode_query = encode_query(labels);
    let run_client = match clients {
        Clients::Pipelined => run_pipelined,
        Clients::SocketPerQuery => run_socket_per_query,
    };
    let client = || from.run_in(|| run_client(resolver, &encode_query, time))?;
    let responses = thread::scope(|scope| {
        [(); CLIENTS]
            .map(|()| scope.spawn(client))
            .map(|client| client.join().ok().context("a client panicked"))
    });
    let mut all = QueryCounts::default();
    for one in responses {
        let one = one??;
        all.good += one.good;
        all.lost += one.lost;
    }
    Ok(all)
}

fn connect(resolver: SocketAddr) -> io::Result<UdpSocket> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.connect(resolver)?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    Ok(socket)
}

/// Waits for a response; false after the timeout.
fn receive(socket: &UdpSocket) -> anyhow::Result<bool> {
    let mut buffer = [0; MAX_RESPONSE_BYTES];
    match socket.recv(&mut buffer) {
        Ok(length) => {
            let response = buffer.get(..length).unwrap_or_default();
            ensure!(has_records(response), "no address in the response {response:?}");
            Ok(true)
        }
        Err(error) if is_timeout(&error) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

fn run_socket_per_query(
    resolver: SocketAddr,
    query: &[u8],
    time: Duration,
) -> anyhow::Result<QueryCounts> {
    let (start, mut responses) = (Instant::now(), QueryCounts::default());
    while start.elapsed() < time {
        let socket = connect(resolver)?;
        socket.send(query)?;
        if receive(&socket)? {
            responses.good += 1;
        } else {
            responses.lost += 1;
        }
    }
    Ok(responses)
}

fn run_pipelined(
    resolver: SocketAddr,
    encode_query: &[u8],
    time: Duration,
) -> anyhow::Result<QueryCounts> {
    let socket = connect(resolver)?;
    let (start, mut responses) = (Instant::now(), QueryCounts::default());
    let send = || (0..WINDOW).try_for_each(|_| socket.send(encode_query).map(drop));
    send()?;
    while start.elapsed() < time {
        if receive(&socket)? {
            responses.good += 1;
            socket.send(encode_query)?;
        } else {
            responses.lost += u32::try_from(WINDOW)?;
            send()?;
        }
    }
    Ok(responses)
}

fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
}

/// Reads the code and the number of answers from the header (RFC 1035, section 4.1.1).
fn has_records(response: &[u8]) -> bool {
    let [_, _, _, flags, _, _, high, low, ..] = response else {
        return false;
    };
    flags & 0x0f == 0 && u16::from_be_bytes([*high, *low]) > 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_names_the_tasks_of_a_service() {
        let encode_query = encode_query(&["tasks", "web"]);
        assert_eq!(encode_query[12..], *b"\x05tasks\x03web\0\0\x01\0\x01");
    }

    #[test]
    fn only_a_response_with_an_address_counts() {
        let header = |code, responses| [7, 7, 0x81, code, 0, 1, 0, responses, 0, 0, 0, 0];
        assert!(has_records(&header(0x80, 1)));
        assert!(!has_records(&header(0x80, 0)));
        assert!(!has_records(&header(0x83, 1)), "no such name");
        assert!(!has_records(&[7]));
    }
}
