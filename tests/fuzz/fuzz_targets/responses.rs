//! Fuzzes the HTTP/1 response parser: the result must not depend on how the input is segmented.
#![no_main]

use bytes::Bytes;
use chunked::Part;
use libfuzzer_sys::fuzz_target;
use response::Head;

// Included by path, because the whole router takes minutes to build.
#[path = "../../../worker/router/src/upstream/chunked.rs"]
mod chunked;
#[path = "../../../worker/router/src/repair/head.rs"]
mod repair;
#[path = "../../../worker/router/src/upstream/response.rs"]
mod response;

/// Parses a response in segments of `size` bytes; `None` if its headers or body are invalid.
fn read(bytes: &[u8], size: usize) -> Option<impl PartialEq + std::fmt::Debug> {
    let mut pieces = bytes.chunks(size);
    let mut received = Bytes::new();
    let mut head = 'head: loop {
        received = [&received, pieces.next()?].concat().into();
        while let Some(head) = Head::take(&mut received, false).ok()? {
            if !response::is_interim(head.response.status()) {
                break 'head head;
            }
        }
    };
    let length = head.rest.length();
    let (mut body, mut trailers) = (Vec::new(), None);
    while !head.rest.has_ended() {
        match head.rest.take(&mut received).ok()? {
            Some(Part::Data(data)) => body.extend_from_slice(&data),
            Some(Part::Trailers(all)) => trailers = Some(all),
            None if head.rest.has_ended() => {}
            None => {
                assert!(received.is_empty(), "the next read would replace these");
                let Some(piece) = pieces.next() else { break };
                received = Bytes::copy_from_slice(piece);
            }
        }
    }
    let ended = head.rest.has_ended();
    assert!(length.is_none_or(|length| ended == (length == body.len() as u64)));
    let left = received.len() + pieces.map(<[u8]>::len).sum::<usize>();
    let (parts, ()) = head.response.into_parts();
    let end = (ended, head.last, left);
    Some((parts.status, parts.headers, body, trailers, end))
}

fuzz_target!(|bytes: &[u8]| {
    assert_eq!(read(bytes, usize::MAX), read(bytes, 1 + bytes.len() % 61));
});
