//! Formats published ports, with consecutive ones as a range.

use weft_proto::spec::{HostPort, Port, bracketed};

/// Formats published ports: `*:8080->80/tcp`, with the address range instead of the star if there
/// is one.
pub(super) fn ports(ports: &[Port]) -> String {
    ranges(ports, |port| format!("{}:", port.address.map_or("*".to_owned(), bracketed)))
}

/// Formats ports published in host mode: `host:8080->80/tcp`.
pub(super) fn host_ports(ports: &[HostPort]) -> String {
    let port = |&HostPort { protocol, target, published, address }: &HostPort| Port {
        protocol,
        target,
        published: Some(published),
        address,
    };
    ranges(&ports.iter().map(port).collect::<Vec<_>>(), |port| match port.address {
        Some(address) => format!("host:{}:", bracketed(address)),
        None => "host:".to_owned(),
    })
}

fn ranges(ports: &[Port], prefix: impl Fn(&Port) -> String) -> String {
    let range = |run: &[Port]| {
        let (first, last) = (run.first()?, run.last()?);
        let target = format!("{}/{}", numbers(first.target, last.target), first.protocol);
        Some(match first.published.zip(last.published) {
            Some((from, to)) => format!("{}{}->{target}", prefix(first), numbers(from, to)),
            None => target,
        })
    };
    ports.chunk_by(precedes).filter_map(range).collect::<Vec<_>>().join(", ")
}

fn precedes(port: &Port, next: &Port) -> bool {
    let after = |number: u16| u32::from(number) + 1;
    (port.protocol, port.address) == (next.protocol, next.address)
        && after(port.target) == u32::from(next.target)
        && port.published.map(after) == next.published.map(u32::from)
}

fn numbers(first: u16, last: u16) -> String {
    if first == last { first.to_string() } else { format!("{first}-{last}") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::spec::Protocol;

    #[test]
    fn consecutive_ports_of_one_protocol_are_shown_as_a_range() {
        let port = |protocol, published, target| Port {
            protocol,
            target,
            published: Some(published),
            address: None,
        };
        let mut all: Vec<_> = (0..1_000).map(|n| port(Protocol::Udp, 10_000 + n, 1 + n)).collect();
        all.extend([port(Protocol::Tcp, 11_000, 1_001), port(Protocol::Tcp, 11_001, 1_001)]);
        assert_eq!(ports(&all), "*:10000-10999->1-1000/udp, *:11000->1001/tcp, *:11001->1001/tcp");
    }
}
