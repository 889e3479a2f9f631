//! Reads and writes headers of the PROXY protocol.

use proxy_protocol_rs::{HeaderBuilder, ParseError, parse};
use std::net::{IpAddr, SocketAddr};
use weft_routes::ProxyVersion;

/// The result of parsing the first bytes of a connection.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Received {
    /// More bytes are needed.
    Incomplete,
    /// There is no header.
    Absent,
    /// A complete header.
    Header {
        /// Its length in bytes.
        length: usize,
        /// The source and destination addresses; `None` if the proxy connected on its own behalf.
        addresses: Option<(SocketAddr, SocketAddr)>,
    },
}

/// Reads a header from the first bytes of a connection.
pub(crate) fn receive(bytes: &[u8]) -> Result<Received, ParseError> {
    match parse(bytes) {
        Ok((header, length)) => Ok(Received::Header {
            length,
            addresses: header.source_inet().zip(header.destination_inet()),
        }),
        Err(ParseError::Incomplete) => Ok(Received::Incomplete),
        Err(ParseError::NotProxyProtocol) => Ok(Received::Absent),
        Err(error) => Err(error),
    }
}

/// Encodes the header for a connection from `client` to `local`.
pub(crate) fn header(version: ProxyVersion, client: SocketAddr, local: SocketAddr) -> Vec<u8> {
    // Both addresses in a header must be of the same family.
    let (client, local) = if client.is_ipv4() == local.is_ipv4() {
        (client, local)
    } else {
        (as_ipv6(client), as_ipv6(local))
    };
    match version {
        ProxyVersion::V1 => HeaderBuilder::v1_proxy(client, local).build(),
        ProxyVersion::V2 => HeaderBuilder::v2_proxy(client, local).build(),
    }
}

fn as_ipv6(addr: SocketAddr) -> SocketAddr {
    let ip = match addr.ip() {
        IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
    };
    SocketAddr::from((ip, addr.port()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addr(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    #[test]
    fn a_header_round_trips() {
        let (client, local) = (addr("192.0.2.1:5000"), addr("198.51.100.1:443"));
        for version in [ProxyVersion::V1, ProxyVersion::V2] {
            let mut bytes = header(version, client, local);
            let length = bytes.len();
            for end in 0..length {
                assert_eq!(receive(&bytes[..end]).unwrap(), Received::Incomplete);
            }
            bytes.extend_from_slice(b"GET /");
            let addresses = Some((client, local));
            let expected = Received::Header { length, addresses };
            assert_eq!(receive(&bytes).unwrap(), expected);
        }
    }

    #[test]
    fn addresses_of_two_families_fit_into_one_header() {
        let local = addr("[2001:db8::1]:443");
        let bytes = header(ProxyVersion::V1, addr("192.0.2.1:5000"), local);
        let text = String::from_utf8(bytes).unwrap();
        assert_eq!(text, "PROXY TCP6 ::ffff:192.0.2.1 2001:db8::1 5000 443\r\n");
    }

    #[test]
    fn requests_are_distinguished_from_malformed_headers() {
        assert_eq!(receive(b"POST / HTTP/1.1").unwrap(), Received::Absent);
        assert_eq!(receive(&[22, 3, 1]).unwrap(), Received::Absent);
        assert!(receive(b"PROXY TCP4 here there 1 2\r\n").is_err());
        let unknown = receive(b"PROXY UNKNOWN\r\n").unwrap();
        assert!(matches!(unknown, Received::Header { addresses: None, length: 15 }));
    }
}
