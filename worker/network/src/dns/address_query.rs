//! Answers the common query, for the addresses of a name in the cluster, straight from its bytes.
//! Pure.
//!
//! The response is the one that [`super::answer`] would give, which handles all other packets. No
//! memory is allocated for a name of up to 32 characters. Section numbers are those of RFC 1035.

use std::net::IpAddr;

use hickory_proto::rr::{LowerName, Name};
use hickory_proto::serialize::binary::{BinDecodable, BinDecoder};

use super::answer::{EDNS_UDP_LIMIT, Transport};
use super::table::{DnsTable, rotated};

const HEADER_BYTES: usize = 12;
/// Flags in the third byte of the header (s.4.1.1).
const RECURSION_DESIRED: u8 = 0x01;
const AUTHORITATIVE_RESPONSE: u8 = 0x84;
/// Flags in the fourth byte (RFC 4035 s.3.2).
const CHECKING_DISABLED: u8 = 0x10;
const AUTHENTIC_DATA: u8 = 0x20;
const RECURSION_AVAILABLE: u8 = 0x80;
/// Record types, and their class.
const A: u8 = 1;
const AAAA: u8 = 28;
const OPT: u8 = 41;
const IN: u8 = 1;
/// The EDNS option that dig and c-ares send by default (RFC 7873). It may be ignored.
const COOKIE: u8 = 10;
/// A pointer to the name in the question (s.4.1.4).
const SAME_NAME: [u8; 2] = [0xc0, 12];

/// A well-formed query for addresses.
struct AddressQuery<'a> {
    /// The header and the question, which the response repeats.
    head: &'a [u8],
    name: LowerName,
    v6: bool,
    /// Maximum response size in the EDNS record, if there is one.
    edns_size: Option<u16>,
}

/// Writes the response to `out`, replacing its contents. Returns false if this is another kind of
/// packet, the name is not in the table, or the response would have to be truncated.
pub(super) fn answer(
    packet: &[u8],
    table: &DnsTable,
    transport: Transport,
    rotation: usize,
    out: &mut Vec<u8>,
) -> bool {
    let Some(query) = parse(packet) else { return false };
    let Some((_, entry)) = table.find(&query.name) else { return false };
    let (v4, v6) = if query.v6 { (&[][..], &entry.v6[..]) } else { (&entry.v4[..], &[][..]) };
    let Ok(count) = u16::try_from(v4.len() + v6.len()) else { return false };

    out.clear();
    out.extend_from_slice(query.head);
    out[2] |= AUTHORITATIVE_RESPONSE;
    out[3] = out[3] & CHECKING_DISABLED | RECURSION_AVAILABLE;
    out[6..8].copy_from_slice(&count.to_be_bytes());
    let addresses = rotated(v4, rotation)
        .map(|&address| IpAddr::V4(address))
        .chain(rotated(v6, rotation).map(|&address| IpAddr::V6(address)));
    for preferred in [true, false] {
        for address in addresses.clone().filter(|it| table.preferred.contains(it) == preferred) {
            push_record(out, address, entry.ttl);
        }
    }
    if query.edns_size.is_some() {
        let [high, low] = EDNS_UDP_LIMIT.to_be_bytes();
        out.extend_from_slice(&[0, 0, OPT, high, low, 0, 0, 0, 0, 0, 0]);
    }
    out.len() <= usize::from(transport.size_limit(query.edns_size))
}

fn parse(packet: &[u8]) -> Option<AddressQuery<'_>> {
    // One question, and at most an EDNS record.
    let (&[_, _, first, second, 0, 1, 0, 0, 0, 0, 0, additional], body) =
        packet.split_first_chunk::<HEADER_BYTES>()?
    else {
        return None;
    };
    if first & !RECURSION_DESIRED != 0 || second & !(CHECKING_DISABLED | AUTHENTIC_DATA) != 0 {
        return None;
    }
    // A compressed name fails here, since it would point to before the decoder's start.
    let mut decoder = BinDecoder::new(body);
    let name = Name::read(&mut decoder).ok()?;
    let [0, kind @ (A | AAAA), 0, IN, rest @ ..] = body.get(decoder.index()..)? else {
        return None;
    };
    let edns_size = match (additional, rest) {
        (0, []) => None,
        (1, record) => Some(edns_size(record)?),
        _ => return None,
    };
    let head = &packet[..packet.len() - rest.len()];
    Some(AddressQuery { head, name: LowerName::new(&name), v6: *kind == AAAA, edns_size })
}

/// Reads the size from an EDNS record of version 0 (RFC 6891 s.6.1.2).
fn edns_size(record: &[u8]) -> Option<u16> {
    let [0, 0, OPT, high, low, 0, 0, _, _, 0, length, options @ ..] = record else { return None };
    let known = match options {
        [] => true,
        [0, COOKIE, 0, length, cookie @ ..] => cookie.len() == usize::from(*length),
        _ => false,
    };
    (known && options.len() == usize::from(*length)).then(|| u16::from_be_bytes([*high, *low]))
}

/// Appends a record for the name in the question (s.4.1.3).
fn push_record(out: &mut Vec<u8>, address: IpAddr, ttl: u32) {
    let mut push = |kind, length, octets: &[u8]| {
        out.extend_from_slice(&SAME_NAME);
        out.extend_from_slice(&[0, kind, 0, IN]);
        out.extend_from_slice(&ttl.to_be_bytes());
        out.extend_from_slice(&[0, length]);
        out.extend_from_slice(octets);
    };
    match address {
        IpAddr::V4(address) => push(A, 4, &address.octets()),
        IpAddr::V6(address) => push(AAAA, 16, &address.octets()),
    }
}
