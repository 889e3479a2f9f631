//! Resolves a name through a task's own resolver, in the task's network namespace, so that the
//! answer is what the task gets.

use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::{Name, RData, RecordType};
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;
use tokio::net::UdpSocket;
use tokio::time::timeout;
use weft_kernel::netns::Netns;
use weft_proto::trace::NameAnswer;
use weft_worker_network::dns::RESOLVER_ADDRESS;

/// Timeout of a query, longer than the resolver's own timeout for upstream servers.
const TIMEOUT: Duration = Duration::from_secs(6);
/// Maximum size of a DNS reply over UDP, in bytes.
const REPLY_MAX: usize = 4096;
const DNS: u16 = 53;

/// Resolves a name as the task in this network namespace does.
pub(super) async fn resolve(netns: &Netns, name: &str) -> NameAnswer {
    let asked = timeout(TIMEOUT, query_both(netns, name)).await;
    match asked {
        Ok(Ok(answer)) => answer,
        Ok(Err(error)) => NameAnswer::Failed(error.to_string()),
        Err(_) => NameAnswer::Failed(format!("no response within {} s", TIMEOUT.as_secs())),
    }
}

/// Queries A and AAAA records, as programs do.
async fn query_both(netns: &Netns, name: &str) -> io::Result<NameAnswer> {
    let socket = netns
        .run_in(|| std::net::UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)))
        .map_err(io::Error::other)??;
    socket.set_nonblocking(true)?;
    let socket = UdpSocket::from_std(socket)?;
    socket.connect((RESOLVER_ADDRESS, DNS)).await?;
    let mut found = Vec::new();
    for kind in [RecordType::A, RecordType::AAAA] {
        match query(&socket, name, kind).await? {
            Ok(addrs) => found.extend(addrs),
            // Many upstream resolvers fail for AAAA queries alone.
            Err(_) if !found.is_empty() => {}
            Err(ResponseCode::NXDomain) => return Ok(NameAnswer::NoSuchName),
            Err(code) => return Ok(NameAnswer::Failed(format!("the resolver returned: {code}"))),
        }
    }
    Ok(if found.is_empty() { NameAnswer::NoAddress } else { NameAnswer::Found(found) })
}

async fn query(
    socket: &UdpSocket,
    name: &str,
    kind: RecordType,
) -> io::Result<Result<Vec<IpAddr>, ResponseCode>> {
    let mut name = Name::from_ascii(name).map_err(io::Error::other)?;
    name.set_fqdn(true);
    let mut question = Message::query();
    question.metadata.recursion_desired = true;
    question.add_query(Query::query(name, kind));
    let packet = question.to_vec().map_err(io::Error::other)?;
    socket.send(&packet).await?;
    let mut buffer = vec![0; REPLY_MAX];
    loop {
        let length = socket.recv(&mut buffer).await?;
        let answer = Message::from_vec(buffer.get(..length).unwrap_or_default())
            .map_err(io::Error::other)?;
        if answer.metadata.id != question.metadata.id {
            continue;
        }
        let code = answer.metadata.response_code;
        if code != ResponseCode::NoError {
            return Ok(Err(code));
        }
        let addrs = answer.answers.iter().filter_map(|record| address(&record.data));
        return Ok(Ok(addrs.collect()));
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "an answer may hold records of any kind, such as aliases"
)]
fn address(data: &RData) -> Option<IpAddr> {
    match data {
        RData::A(addr) => Some(addr.0.into()),
        RData::AAAA(addr) => Some(addr.0.into()),
        _ => None,
    }
}
