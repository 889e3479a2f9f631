//! Decides how to respond to a DNS packet, and encodes messages within the client's size limit.
//! Pure.

use hickory_proto::ProtoError;
use hickory_proto::op::{
    Edns, Header, Message, MessageType, Metadata, OpCode, ResponseCode, emit_message_parts,
};
use hickory_proto::rr::DNSClass;
use hickory_proto::serialize::binary::{BinDecodable, BinDecoder, BinEncoder};

use super::table::{DnsTable, Outcome};

/// Maximum UDP response size for a client without EDNS, in bytes (RFC 1035 s.4.2.1).
const PLAIN_UDP_LIMIT: u16 = 512;

/// Maximum UDP response size in bytes, and the size we advertise. It exceeds the 1232 used on the
/// public internet, since the packet never leaves the task's loopback (MTU 65536).
pub(super) const EDNS_UDP_LIMIT: u16 = 4096;

/// Transport of a client, which limits the size of responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transport {
    Udp,
    Tcp,
}

impl Transport {
    /// Returns the maximum response size in bytes, given the size in the query's EDNS record.
    pub(super) fn size_limit(self, edns_size: Option<u16>) -> u16 {
        match (self, edns_size) {
            (Self::Tcp, _) => u16::MAX,
            (Self::Udp, None) => PLAIN_UDP_LIMIT,
            (Self::Udp, Some(size)) => size.clamp(PLAIN_UDP_LIMIT, EDNS_UDP_LIMIT),
        }
    }
}

/// Decision about a packet.
#[derive(Debug)]
pub(super) enum Decision {
    /// Not a query. Responding could make two servers loop forever.
    Ignore,
    Reply(Message),
    /// A well-formed query for a name outside the cluster.
    Forward(Message),
}

/// Decides how to handle one packet. Never panics on any input.
pub(super) fn decide(
    packet: &[u8],
    table: &DnsTable,
    may_forward: bool,
    rotation: usize,
) -> Decision {
    // Decode the header first: the codec allocates memory for as many questions as the header
    // claims, up to 65,535, and most malformed packets are rejected here.
    let Ok(header) = Header::read(&mut BinDecoder::new(packet)) else {
        return Decision::Ignore;
    };
    if header.metadata.message_type != MessageType::Query {
        return Decision::Ignore;
    }
    let refuse_unread = |code| {
        let Metadata { id, op_code, .. } = header.metadata;
        Decision::Reply(Message::error_msg(id, op_code, code))
    };
    if header.metadata.op_code != OpCode::Query {
        return refuse_unread(ResponseCode::NotImp);
    }
    if header.counts.queries != 1 {
        return refuse_unread(ResponseCode::FormErr);
    }
    let Ok(request) = Message::from_vec(packet) else {
        return refuse_unread(ResponseCode::FormErr);
    };
    let refuse = |code| Decision::Reply(failure(&request, code));
    if request.edns.as_ref().is_some_and(|edns| edns.version() > 0) {
        return refuse(ResponseCode::BADVERS);
    }
    let [question] = request.queries.as_slice() else {
        return refuse(ResponseCode::FormErr);
    };
    if question.query_class() != DNSClass::IN {
        return refuse(ResponseCode::Refused);
    }
    match table.resolve(question, rotation) {
        Outcome::Answer(answer) => {
            let mut reply = empty_reply(&request);
            reply.metadata.authoritative = true;
            reply.answers = answer.records;
            reply.additionals = answer.additionals;
            Decision::Reply(reply)
        }
        // Negative answers carry no SOA record, so they are not cached: a service created a moment
        // later is found by the next query.
        Outcome::NoData => {
            let mut reply = empty_reply(&request);
            reply.metadata.authoritative = true;
            Decision::Reply(reply)
        }
        Outcome::NoSuchName => refuse(ResponseCode::NXDomain),
        Outcome::NotOurs if may_forward => Decision::Forward(request),
        // NXDOMAIN, not REFUSED: after the latter libc retries and then reports a temporary
        // failure, but a task without access to the outside should get "no such name" immediately.
        Outcome::NotOurs => refuse(ResponseCode::NXDomain),
    }
}

/// Returns a reply to `request` that only carries an error code.
pub(super) fn failure(request: &Message, code: ResponseCode) -> Message {
    let mut reply = empty_reply(request);
    reply.metadata.response_code = code;
    reply
}

/// Returns the maximum response size for this client, in bytes.
pub(super) fn size_limit(request: &Message, transport: Transport) -> u16 {
    transport.size_limit(request.edns.as_ref().map(Edns::max_payload))
}

/// Encodes a reply of ours, whose EDNS record repeats the client's limit.
pub(super) fn encode_reply(
    reply: &mut Message,
    transport: Transport,
    out: &mut Vec<u8>,
) -> Result<(), ProtoError> {
    let limit = size_limit(reply, transport);
    if let Some(edns) = &mut reply.edns {
        edns.set_max_payload(EDNS_UDP_LIMIT);
    }
    encode(reply, limit, out)
}

/// Encodes into `out`, replacing its contents. Records beyond `limit` bytes are left out and the
/// message is marked truncated. As many answers as fit are kept, because old stub resolvers take
/// those instead of retrying over TCP.
pub(super) fn encode(
    message: &mut Message,
    limit: u16,
    out: &mut Vec<u8>,
) -> Result<(), ProtoError> {
    let (answers, truncated) = emit(message, limit, out)?;
    if !truncated || message.metadata.truncation {
        return Ok(());
    }
    message.additionals.clear();
    message.authorities.clear();
    if answers < message.answers.len() {
        // Dropping one more record makes room for the EDNS record (11 bytes; any answer record has
        // at least 12), which must not be lost.
        message.answers.truncate(answers.saturating_sub(1));
        message.metadata.truncation = true;
    }
    emit(message, limit, out)?;
    Ok(())
}

fn emit(message: &Message, limit: u16, out: &mut Vec<u8>) -> Result<(usize, bool), ProtoError> {
    out.clear();
    let mut encoder = BinEncoder::new(out);
    encoder.set_max_size(limit);
    let header = emit_message_parts(
        &message.metadata,
        &mut message.queries.iter(),
        &mut message.answers.iter(),
        &mut message.authorities.iter(),
        &mut message.additionals.iter(),
        message.edns.as_ref(),
        None,
        &mut encoder,
    )?;
    Ok((usize::from(header.counts.answers), header.metadata.truncation))
}

fn empty_reply(request: &Message) -> Message {
    let mut reply = Message::response(request.metadata.id, request.metadata.op_code);
    reply.metadata = Metadata::response_from_request(&request.metadata);
    // Set even without forwarding: otherwise dig warns, and some stub resolvers try another server.
    reply.metadata.recursion_available = true;
    reply.queries.clone_from(&request.queries);
    if let Some(asked) = &request.edns {
        let mut edns = Edns::new();
        edns.set_max_payload(asked.max_payload()).set_version(0);
        reply.edns = Some(edns);
    }
    reply
}
