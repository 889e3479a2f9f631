//! Compares the responses that are written straight from a query's bytes with the codec's.

use std::sync::LazyLock;

use hickory_proto::op::{Edns, Message};
use hickory_proto::rr::RecordType;
use hickory_proto::rr::rdata::opt::EdnsOption;
use proptest::collection::vec;
use proptest::prelude::{Strategy, any, prop_assert_eq};
use proptest::sample::{Index, select};
use proptest::{option, proptest};

use super::support::{ip, packet, question, table};
use crate::dns::address_query;
use crate::dns::answer::{Decision, Transport, decide, encode_reply};
use crate::dns::table::DnsTable;

static TABLE: LazyLock<DnsTable> =
    LazyLock::new(|| DnsTable::clone(&table()).preferring(vec![ip("10.0.1.13"), ip("10.0.1.15")]));

fn direct(query: &[u8], transport: Transport, rotation: usize) -> Option<Vec<u8>> {
    let mut out = b"an earlier response".to_vec();
    address_query::answer(query, &TABLE, transport, rotation, &mut out).then_some(out)
}

fn by_codec(query: &[u8], transport: Transport, rotation: usize) -> Option<Vec<u8>> {
    let Decision::Reply(mut reply) = decide(query, &TABLE, true, rotation) else { return None };
    let mut out = Vec::new();
    encode_reply(&mut reply, transport, &mut out).unwrap();
    Some(out)
}

fn with_edns(name: &str, kind: RecordType, size: u16, cookie: bool) -> Vec<u8> {
    let mut edns = Edns::new();
    edns.set_max_payload(size);
    if cookie {
        edns.options_mut().insert(EdnsOption::Unknown(10, vec![7; 8]));
    }
    let mut message = Message::query();
    message.add_query(question(name, kind)).set_edns(edns);
    message.to_vec().unwrap()
}

fn queries() -> impl Strategy<Value = Vec<u8>> {
    let names = ["web", "WeB", "six", "sick", "tasks.web", "tasks.crowd", "web.3", "example.org"];
    let kinds = [RecordType::A, RecordType::A, RecordType::AAAA, RecordType::ANY];
    let edns = option::of((select(vec![0, 1232, 1639, 1640, 9000]), any::<bool>()));
    (select(names.to_vec()), select(kinds.to_vec()), edns).prop_map(|(name, kind, edns)| {
        edns.map_or_else(
            || packet(name, kind),
            |(size, cookie)| with_edns(name, kind, size, cookie),
        )
    })
}

proptest! {
    #[test]
    fn a_direct_response_equals_that_of_the_codec(
        mut query in queries(),
        flipped in vec((any::<Index>(), 0..8_u8), 0..2),
        transport in select(vec![Transport::Udp, Transport::Tcp]),
        rotation in 0..200_usize,
    ) {
        for (at, bit) in flipped {
            *at.get_mut(&mut query) ^= 1 << bit;
        }
        if let Some(response) = direct(&query, transport, rotation) {
            prop_assert_eq!(Some(response), by_codec(&query, transport, rotation));
        }
    }
}

#[test]
fn no_flipped_bit_or_missing_end_makes_a_direct_response_differ() {
    let whole = with_edns("six", RecordType::AAAA, 1232, true);
    let flipped = (0..whole.len() * 8).map(|bit| {
        let mut query = whole.clone();
        query[bit / 8] ^= 1 << (bit % 8);
        query
    });
    for query in flipped.chain((0..whole.len()).map(|end| whole[..end].to_vec())) {
        if let Some(response) = direct(&query, Transport::Udp, 0) {
            assert_eq!(Some(response), by_codec(&query, Transport::Udp, 0), "{query:?}");
        }
    }
}

#[test]
fn the_queries_of_common_clients_get_a_direct_response() {
    for kind in [RecordType::A, RecordType::AAAA] {
        // The C library, Go, and dig.
        let queries = [
            packet("tasks.web", kind),
            with_edns("tasks.web", kind, 1232, false),
            with_edns("tasks.web", kind, 1232, true),
        ];
        for query in queries {
            assert!(direct(&query, Transport::Udp, 0).is_some(), "{query:?}");
        }
    }
}
