//! Encodes what a keeper sends: a kind, a length and a body. After an upgrade, a newer daemon reads
//! the frames of an older keeper.

use crate::ProgramEvent;
use crate::attached::failure;
use bytes::{Buf, BytesMut};
use weft_proto::resumable::Remark;

const OUTPUT: u8 = 1;
const REMARK: u8 = 2;
const ENDED: u8 = 3;
const HEADER_BYTES: usize = 1 + size_of::<u64>();

pub(super) fn encode(event: &ProgramEvent) -> Vec<u8> {
    match event {
        ProgramEvent::Output(data) => frame(OUTPUT, data),
        ProgramEvent::Errors(data) => remark(&Remark::Errors(data.clone())),
        ProgramEvent::Ended(ending) => {
            frame(ENDED, &serde_json::to_vec(ending).unwrap_or_default())
        }
        ProgramEvent::OutputEnd => Vec::new(),
    }
}

pub(super) fn remark(remark: &Remark) -> Vec<u8> {
    frame(REMARK, &remark.encode())
}

fn frame(kind: u8, body: &[u8]) -> Vec<u8> {
    [&[kind][..], &(body.len() as u64).to_be_bytes(), body].concat()
}

/// Takes the first frame; `None` if it is not complete yet.
pub(super) fn decode(received: &mut BytesMut) -> Option<ProgramEvent> {
    let mut header = received.get(..HEADER_BYTES)?;
    let (kind, length) = (header.get_u8(), usize::try_from(header.get_u64()).ok()?);
    if received.len() - HEADER_BYTES < length {
        return None;
    }
    received.advance(HEADER_BYTES);
    let body = received.split_to(length).freeze();
    let event = match kind {
        OUTPUT => Some(ProgramEvent::Output(body)),
        REMARK => Some(ProgramEvent::Errors(body)),
        ENDED => serde_json::from_slice(&body).ok().map(ProgramEvent::Ended),
        _ => None,
    };
    event.or_else(|| Some(ProgramEvent::Ended(failure("the command's output cannot be decoded"))))
}
