//! Reads the file format of the first release, a single snapshot that was replaced on every change:
//! eight bytes of magic, a CRC-32C of the rest (little endian), and the message. The whole file may
//! be sealed, with a different magic.

use weft_pki::LocalKey;

pub(super) const PLAIN: [u8; 8] = *b"weft-as1";
pub(super) const SEALED: [u8; 8] = *b"weft-as2";

/// Returns the message in `file`; `None` if it is damaged.
pub(super) fn message(file: &[u8], key: Option<&LocalKey>) -> Option<Vec<u8>> {
    if let Some(sealed) = file.strip_prefix(&SEALED) {
        return message(&key?.open(&SEALED, sealed)?, None);
    }
    let rest = file.strip_prefix(&PLAIN)?;
    let (checksum, message) = rest.split_first_chunk::<4>()?;
    (u32::from_le_bytes(*checksum) == crc32c::crc32c(message)).then(|| message.to_vec())
}
