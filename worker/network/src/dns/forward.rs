//! Forwards queries for names outside the cluster to the node's upstream resolvers, or to a task's
//! own. Those of a standalone container go to the resolver of its engine.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use hickory_proto::op::{Header, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::serialize::binary::{BinDecodable, BinDecoder};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UdpSocket;
use tokio::sync::watch;
use tokio::time::timeout;
use weft_kernel::netns::Netns;

use super::RESOLVER_ADDRESS;
use super::origin::Origin;
use super::resolv_conf::{DNS_PORT, ResolvConf};
use super::table::DnsTable;

/// Timeouts of a forwarded query.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timeouts {
    /// Delay before a query is resent to the same resolver, in case of packet loss. Doubles each
    /// time.
    pub(super) resend: Duration,
    /// Delay before the next resolver is queried as well. Earlier ones may still respond.
    pub(super) turn: Duration,
    /// Timeout of all attempts together.
    pub(super) total: Duration,
}

impl Timeouts {
    /// libc waits 5 s for a response, and 5 s more after retrying (resolv.conf(5)). A task should
    /// get nearly as long as a process on the node, but must get our failure response before its
    /// libc times out.
    const LIKE_LIBC: Self = Self {
        resend: Duration::from_secs(1),
        turn: Duration::from_secs(2),
        total: Duration::from_millis(9500),
    };
}

/// Policy for names outside the cluster.
#[derive(Clone, Debug)]
pub enum Forwarding {
    /// Not forwarded: the task is on internal networks only, and unknown names do not exist for it.
    Denied,
    /// Forwarded to these resolvers.
    To(Arc<Upstreams>),
}

/// Upstream resolvers: those of the node, or a task's own. As in libc, every query starts with the
/// first, since a later one may not know the same names.
#[derive(Debug)]
pub struct Upstreams {
    node: watch::Receiver<ResolvConf>,
    timeouts: Timeouts,
    origin: Origin,
}

/// Errors of forwarding a query.
#[derive(Debug, thiserror::Error)]
pub(super) enum ForwardError {
    #[error("the node has no resolver to forward to")]
    NoUpstream,
    #[error("none of the node's resolvers responded")]
    NoAnswer,
}

impl Upstreams {
    /// Uses the resolvers that `node` lists at the time of a query. Without any, every forwarded
    /// query fails immediately.
    pub fn new(node: watch::Receiver<ResolvConf>) -> Self {
        Self::with_timeouts(node, Timeouts::LIKE_LIBC)
    }

    /// Uses these resolvers always, in this order.
    pub fn fixed(servers: impl IntoIterator<Item = IpAddr>) -> Self {
        let nameservers = servers.into_iter().map(|server| (server, DNS_PORT).into());
        let conf = ResolvConf { nameservers: nameservers.collect(), ..ResolvConf::default() };
        Self::new(watch::Sender::new(conf).subscribe())
    }

    /// Uses the resolvers that a task names, which may be services on its networks in `names`.
    pub fn of_task(servers: Vec<IpAddr>, names: &DnsTable, netns: Netns) -> Self {
        let on_overlay = servers.iter().copied().filter(|it| names.is_on_networks(*it)).collect();
        Self { origin: Origin::Task(netns, on_overlay), ..Self::fixed(servers) }
    }

    /// Sends the queries of a task along its own routes: to the `servers` that it names, or else to
    /// those of the `node`.
    pub fn along_routes(servers: &[IpAddr], node: &Self, netns: Netns, has_ipv6: bool) -> Self {
        // Compose files name Docker's resolver, which is this one: it would ask itself without end.
        let servers: Vec<_> =
            servers.iter().copied().filter(|it| *it != RESOLVER_ADDRESS).collect();
        if servers.is_empty() {
            let origin = Origin::Tunnel { netns, has_ipv6 };
            return Self { origin, ..Self::new(node.node.clone()) };
        }
        Self { origin: Origin::Task(netns, servers.clone()), ..Self::fixed(servers) }
    }

    /// Uses the resolver that Docker runs in the namespace of a standalone container. It knows the
    /// container's other networks and its `--dns`.
    pub fn of_engine(netns: Netns) -> Self {
        Self { origin: Origin::Container(netns), ..Self::fixed([RESOLVER_ADDRESS.into()]) }
    }

    /// Like [`Upstreams::new`], with custom timeouts.
    pub(super) fn with_timeouts(node: watch::Receiver<ResolvConf>, timeouts: Timeouts) -> Self {
        Self { node, timeouts, origin: Origin::Node }
    }

    /// Queries the resolvers in turn, and returns the first response from any of them. Query and
    /// response are forwarded unchanged except for the ID, so that unknown options and record types
    /// are preserved.
    ///
    /// A failure response is kept as a fallback while the other resolvers are tried.
    pub(super) async fn ask(
        &self,
        packet: &[u8],
        question: &Query,
    ) -> Result<Vec<u8>, ForwardError> {
        let servers = self.node.borrow().nameservers.clone();
        if servers.is_empty() {
            return Err(ForwardError::NoUpstream);
        }
        let origin = &self.origin;
        let mut waiting = servers.into_iter();
        let mut refusal = None;
        let Timeouts { resend, turn, total } = self.timeouts;
        let all_tries = async {
            let mut asked = FuturesUnordered::new();
            loop {
                let next = waiting.next();
                if next.is_none() && asked.is_empty() {
                    return None;
                }
                // The last resolver gets all the remaining time.
                let timeouts = if next.is_some() { turn } else { total };
                asked.extend(next.map(|server| async move {
                    let answer = exchange(origin, server, packet, question, resend).await;
                    (server, answer)
                }));
                match timeout(timeouts, asked.next()).await {
                    Ok(Some((_, Ok(answer)))) if answer.failed => refusal = Some(answer.bytes),
                    Ok(Some((_, Ok(answer)))) => return Some(answer.bytes),
                    Ok(Some((server, Err(error)))) => {
                        tracing::debug!(%server, %error, "resolver failed");
                    }
                    Ok(None) | Err(_) => tracing::debug!("resolvers did not respond"),
                }
            }
        };
        timeout(total, all_tries).await.ok().flatten().or(refusal).ok_or(ForwardError::NoAnswer)
    }
}

struct UpstreamAnswer {
    bytes: Vec<u8>,
    truncated: bool,
    /// True if the resolver failed or refused; another one may answer.
    failed: bool,
}

async fn exchange(
    origin: &Origin,
    server: SocketAddr,
    packet: &[u8],
    question: &Query,
    resend: Duration,
) -> io::Result<UpstreamAnswer> {
    let answer = exchange_udp(origin, server, packet, question, resend).await?;
    if !answer.truncated {
        return Ok(answer);
    }
    exchange_tcp(origin, server, packet, question).await
}

/// Exchanges one query over UDP, with a fresh socket for each attempt: the kernel picks a random
/// source port, and a connected socket only takes packets from this resolver. An off-path attacker
/// has to guess the port and the random id.
async fn exchange_udp(
    origin: &Origin,
    server: SocketAddr,
    packet: &[u8],
    question: &Query,
    mut resend: Duration,
) -> io::Result<UpstreamAnswer> {
    let socket = origin.udp(server).await?;
    let (id, ours) = with_fresh_id(packet);
    // Not initialized, so that a thousand pending queries touch little memory.
    let mut buffer = Vec::with_capacity(usize::from(u16::MAX));
    loop {
        socket.send(&ours).await?;
        match timeout(resend, receive(&socket, &mut buffer, id, question)).await {
            Ok(answer) => return answer,
            Err(_) => resend *= 2,
        }
    }
}

async fn receive(
    socket: &UdpSocket,
    buffer: &mut Vec<u8>,
    id: u16,
    question: &Query,
) -> io::Result<UpstreamAnswer> {
    loop {
        buffer.clear();
        socket.recv_buf(buffer).await?;
        // Anything else on this port is spoofed or late; keep listening.
        if let Some(answer) = accept(buffer, id, question) {
            return Ok(answer);
        }
    }
}

async fn exchange_tcp(
    origin: &Origin,
    server: SocketAddr,
    packet: &[u8],
    question: &Query,
) -> io::Result<UpstreamAnswer> {
    let mut stream = origin.tcp(server).await?;
    let (id, ours) = with_fresh_id(packet);
    let length = u16::try_from(ours.len()).map_err(io::Error::other)?;
    let mut framed = length.to_be_bytes().to_vec();
    framed.extend_from_slice(&ours);
    stream.write_all(&framed).await?;
    let length = stream.read_u16().await?;
    let mut bytes = vec![0; usize::from(length)];
    stream.read_exact(&mut bytes).await?;
    accept(&bytes, id, question).ok_or_else(|| {
        io::Error::new(io::ErrorKind::InvalidData, "response does not match the query")
    })
}

/// Copies the packet with a random id. The client's id is not used, since a task could choose it to
/// make spoofing easier.
fn with_fresh_id(packet: &[u8]) -> (u16, Vec<u8>) {
    let id: u16 = rand::random();
    let mut ours = packet.to_vec();
    set_id(&mut ours, id);
    (id, ours)
}

/// Writes the message id, the first two bytes of every DNS message.
pub(super) fn set_id(packet: &mut [u8], id: u16) {
    if let Some(field) = packet.first_chunk_mut() {
        *field = id.to_be_bytes();
    }
}

/// Accepts a response only if its ID and question match the query.
fn accept(bytes: &[u8], id: u16, question: &Query) -> Option<UpstreamAnswer> {
    let mut decoder = BinDecoder::new(bytes);
    let header = Header::read(&mut decoder).ok()?;
    let metadata = header.metadata;
    let is_ours = metadata.id == id
        && metadata.message_type == MessageType::Response
        && metadata.op_code == OpCode::Query;
    if !is_ours {
        return None;
    }
    let failed = [
        ResponseCode::FormErr,
        ResponseCode::ServFail,
        ResponseCode::NotImp,
        ResponseCode::Refused,
    ]
    .contains(&metadata.response_code);
    let echoes = match header.counts.queries {
        // Some resolvers refuse without repeating the question.
        0 => failed,
        1 => same_question(&Query::read(&mut decoder).ok()?, question),
        _ => false,
    };
    echoes.then(|| UpstreamAnswer { bytes: bytes.to_vec(), truncated: metadata.truncation, failed })
}

fn same_question(answer: &Query, question: &Query) -> bool {
    answer.query_type() == question.query_type()
        && answer.query_class() == question.query_class()
        && answer.name() == question.name()
}
