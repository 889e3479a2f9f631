//! Exchanges DNS messages with a server.

use hickory_proto::op::{Message, MessageType, Query};
use hickory_proto::rr::{Name, RecordType};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;
use weft_core::public_dns::provider::DnsError;

/// Timeout of a query over UDP, which is then repeated over TCP.
const UDP_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout of an exchange over TCP.
const TCP_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a response over UDP in bytes, without EDNS.
const UDP_LIMIT: usize = 512;

pub(super) fn name(text: &str) -> Result<Name, DnsError> {
    Name::from_ascii(text)
        .map_err(|error| DnsError::new(format!("invalid DNS name {text}: {error}")))
}

pub(super) async fn query(
    server: SocketAddr,
    name: &Name,
    kind: RecordType,
) -> io::Result<Message> {
    let mut message = Message::query();
    message.metadata.recursion_desired = true;
    message.add_query(Query::query(name.clone(), kind));
    match timeout(UDP_TIMEOUT, over_udp(server, &message)).await {
        Ok(Ok(response)) if !response.metadata.truncation => Ok(response),
        Ok(_) | Err(_) => over_tcp(server, &message).await,
    }
}

async fn over_udp(server: SocketAddr, message: &Message) -> io::Result<Message> {
    let any: IpAddr =
        if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    socket.send(&message.to_vec().map_err(io::Error::other)?).await?;
    let mut packet = Vec::with_capacity(UDP_LIMIT);
    socket.recv_buf(&mut packet).await?;
    response(message, &packet)
}

pub(super) async fn over_tcp(server: SocketAddr, message: &Message) -> io::Result<Message> {
    let exchange = async {
        let bytes = message.to_vec().map_err(io::Error::other)?;
        let length = u16::try_from(bytes.len()).map_err(io::Error::other)?;
        let mut stream = TcpStream::connect(server).await?;
        stream.write_all(&[&length.to_be_bytes()[..], &bytes].concat()).await?;
        let mut packet = vec![0; stream.read_u16().await?.into()];
        stream.read_exact(&mut packet).await?;
        response(message, &packet)
    };
    timeout(TCP_TIMEOUT, exchange).await?
}

fn response(request: &Message, packet: &[u8]) -> io::Result<Message> {
    let response = Message::from_vec(packet).map_err(io::Error::other)?;
    let head = response.metadata;
    if head.id == request.metadata.id && head.message_type == MessageType::Response {
        Ok(response)
    } else {
        Err(io::Error::other("the response is for another request"))
    }
}
