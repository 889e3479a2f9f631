//! Reads text files as editors save them: UTF-8 or UTF-16, with or without a byte order mark.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use zeroize::Zeroizing;

/// Maximum size of a file. Real ones have a few KiB, and generated stack files a few MiB.
const MAX_BYTES: usize = 16 << 20;

/// Room for a file of keys or passwords, which a growing buffer would leave behind in freed memory.
const FIRST_BYTES: usize = 64 << 10;

/// Byte order mark.
const BOM: char = '\u{feff}';

/// Reason why bytes are not text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the error messages document the variants")]
pub enum TextError {
    #[error("line {line} is not UTF-8: save the file as UTF-8")]
    Encoding { line: usize },
    #[error("line {line} has a NUL character: this is not a text file")]
    Binary { line: usize },
}

/// Reads a text file without its byte order mark. It may hold a secret, so it is wiped after use.
///
/// # Errors
/// The file cannot be read, is too large, or is not text.
pub fn read(path: &Path) -> io::Result<Zeroizing<String>> {
    let bytes = read_bytes(File::open(path)?)?;
    decode(&bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Reads a file or standard input without decoding it. The size is limited because some files, such as
/// devices, never end.
///
/// # Errors
/// It cannot be read, or has more than 16 MiB.
pub fn read_bytes(input: impl Read) -> io::Result<Zeroizing<Vec<u8>>> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(FIRST_BYTES));
    input.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > MAX_BYTES {
        let text = format!("it is too large (limit {} MiB)", MAX_BYTES >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, text));
    }
    Ok(bytes)
}

/// Decodes text, and removes its byte order mark.
///
/// # Errors
/// The first line that is not text.
pub fn decode(bytes: &[u8]) -> Result<Zeroizing<String>, TextError> {
    let mut text = match bytes {
        [0xff, 0xfe, ..] | [1..=0xff, 0, ..] => utf16(bytes, u16::from_le_bytes)?,
        [0xfe, 0xff, ..] | [0, 1..=0xff, ..] => utf16(bytes, u16::from_be_bytes)?,
        _ => match std::str::from_utf8(bytes) {
            Ok(text) => Zeroizing::new(text.to_owned()),
            Err(error) => {
                let valid = bytes.get(..error.valid_up_to()).unwrap_or_default();
                let line = 1 + valid.iter().filter(|byte| **byte == b'\n').count();
                return Err(TextError::Encoding { line });
            }
        },
    };
    if text.starts_with(BOM) {
        text.remove(0);
    }
    match text.split('\n').position(|line| line.contains('\0')) {
        Some(before) => Err(TextError::Binary { line: before + 1 }),
        None => Ok(text),
    }
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<Zeroizing<String>, TextError> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let letters = char::decode_utf16(pairs.iter().copied().map(unit));
    let mut text = Zeroizing::new(String::with_capacity(bytes.len()));
    let mut line = 1;
    for letter in letters {
        let letter = letter.map_err(|_| TextError::Encoding { line })?;
        line += usize::from(letter == '\n');
        text.push(letter);
    }
    match rest {
        [] => Ok(text),
        _ => Err(TextError::Encoding { line }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(bytes: &[u8]) -> Result<String, String> {
        let text = decode(bytes).map_err(|error| error.to_string())?;
        Ok(text.to_string())
    }

    #[test]
    fn all_encodings_decode_to_the_same_text() {
        let written = "A=1\r\nÄ=€ 𝄞\n";
        let marked = format!("{BOM}{written}");
        let wide = |text: &str, unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
            text.encode_utf16().flat_map(unit).collect()
        };
        for bytes in [
            written.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            wide(&marked, u16::to_le_bytes),
            wide(&marked, u16::to_be_bytes),
            wide(written, u16::to_le_bytes),
            wide(written, u16::to_be_bytes),
        ] {
            assert_eq!(text(&bytes).as_deref(), Ok(written), "{bytes:x?}");
        }
        assert_eq!(text(b"").as_deref(), Ok(""));
    }

    #[test]
    fn binary_data_is_rejected_with_its_line_number() {
        for (bytes, part) in [
            (&b"A=1\nB=caf\xe9\n"[..], "line 2 is not UTF-8"),
            (b"\xff\xfeA\0\n\0B", "line 2 is not UTF-8"),
            (b"\xff\xfe\n\0\x00\xd8A\0", "line 2 is not UTF-8"),
            (b"A=1\nB=\0\n", "line 2 has a NUL"),
            (b"\x7fELF\x02\0\0", "line 1 has a NUL"),
        ] {
            let error = text(bytes).unwrap_err();
            assert!(error.contains(part), "{bytes:x?}: {error}");
        }
    }

    #[test]
    fn a_file_without_an_end_is_refused_and_one_at_the_limit_is_read() {
        let error = read(Path::new("/dev/zero")).unwrap_err();
        assert_eq!(error.to_string(), "it is too large (limit 16 MiB)");
        assert_eq!(read_bytes(io::repeat(b'a').take(16 << 20)).unwrap().len(), 16 << 20);
    }
}
