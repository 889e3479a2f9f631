//! Reads and writes the fields of a protobuf message one by one, so that a nested message can be
//! handled as bytes.

use prost::Message;

/// Wire type of strings, bytes and nested messages.
const LENGTH_DELIMITED: u8 = 2;

/// Appends a nested message, whose bytes `body` appends. `number` is below 16.
pub(super) fn write_nested(out: &mut Vec<u8>, number: u8, body: impl FnOnce(&mut Vec<u8>)) {
    out.push(number << 3 | LENGTH_DELIMITED);
    let start = out.len();
    body(out);
    let end = out.len();
    // A vector always has room.
    let _ = prost::encode_length_delimiter(end - start, out);
    let length_bytes = out.len() - end;
    out[start..].rotate_right(length_bytes);
}

/// Appends the fields of a message.
pub(super) fn write_fields(out: &mut Vec<u8>, message: &impl Message) {
    // A vector always has room.
    let _ = message.encode(out);
}

/// Merges the fields of `bytes` into `message`, except for the nested messages with one of these
/// numbers, which are passed to `nested` with their place in `numbers`. `None` if the bytes are
/// corrupt, or `nested` fails.
pub(super) fn read_except<'a>(
    bytes: &'a [u8],
    message: &mut impl Message,
    numbers: &[u8],
    mut nested: impl FnMut(usize, &'a [u8]) -> Option<()>,
) -> Option<()> {
    let (mut unmerged, mut rest) = (bytes, bytes);
    while !rest.is_empty() {
        let before = unmerged.get(..unmerged.len() - rest.len())?;
        let (number, body) = next_field(&mut rest)?;
        if let Some(place) = numbers.iter().position(|known| usize::from(*known) == number) {
            message.merge(before).ok()?;
            nested(place, body?)?;
            unmerged = rest;
        }
    }
    message.merge(unmerged).ok()
}

/// Like [`read_except`], for nested messages that occur at most once.
pub(super) fn split<'a, const N: usize>(
    bytes: &'a [u8],
    message: &mut impl Message,
    numbers: [u8; N],
) -> Option<[Option<&'a [u8]>; N]> {
    let mut found = [None; N];
    let keep = |place: usize, body| found.get_mut(place)?.replace(body).is_none().then_some(());
    read_except(bytes, message, &numbers, keep)?;
    Some(found)
}

/// Returns the number and the bytes of a nested message that is the only field.
pub(super) fn only_nested(mut bytes: &[u8]) -> Option<(u8, &[u8])> {
    let (number, body) = next_field(&mut bytes)?;
    bytes.is_empty().then_some((number.try_into().ok()?, body?))
}

/// Advances past a field. Returns its number, and its bytes if it is length-delimited.
fn next_field<'a>(bytes: &mut &'a [u8]) -> Option<(usize, Option<&'a [u8]>)> {
    let key = prost::decode_length_delimiter(&mut *bytes).ok()?;
    let (length, is_delimited) = match key & 7 {
        0 => (bytes.iter().position(|byte| byte & 0x80 == 0)? + 1, false),
        1 => (8, false),
        2 => (prost::decode_length_delimiter(&mut *bytes).ok()?, true),
        5 => (4, false),
        _ => return None,
    };
    let body = bytes.split_off(..length)?;
    Some((key >> 3, is_delimited.then_some(body)))
}
