//! Decodes chunked transfer encoding (RFC 9112, 7.1).

use bytes::{Buf, Bytes};
use http::{HeaderMap, HeaderName, HeaderValue};

/// Maximum length of a chunk size line in bytes, including extensions.
const SIZE_LINE_MAX: usize = 4 << 10;
/// Maximum total size of the trailers, in bytes.
const TRAILERS_MAX: usize = 16 << 10;
/// Maximum number of trailers.
const TRAILERS: usize = 64;

/// The body is not valid chunked encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the response has invalid chunked encoding")]
pub(crate) struct InvalidChunk;

/// What the decoder expects next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DecodeState {
    Size,
    /// This many remaining bytes of a chunk.
    Data(u64),
    EndOfData,
    Trailers,
    End,
}

/// Decodes a chunked body.
#[derive(Debug)]
pub(crate) struct Chunked {
    state: DecodeState,
    /// The partial line read so far, or all trailers read so far.
    text: Vec<u8>,
}

/// A frame of a body.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Part {
    Data(Bytes),
    Trailers(HeaderMap),
}

impl Default for Chunked {
    fn default() -> Self {
        Self { state: DecodeState::Size, text: Vec::new() }
    }
}

impl Chunked {
    /// Returns true once the whole body has been decoded.
    pub(crate) fn is_complete(&self) -> bool {
        self.state == DecodeState::End
    }

    /// Consumes the next frame from `received`. Returns `None` if more input is needed or the body
    /// is complete.
    pub(crate) fn next(&mut self, received: &mut Bytes) -> Result<Option<Part>, InvalidChunk> {
        loop {
            match self.state {
                DecodeState::End => return Ok(None),
                DecodeState::Data(0) => self.state = DecodeState::EndOfData,
                DecodeState::Data(left) => {
                    let here = usize::try_from(left).unwrap_or(usize::MAX);
                    let part = received.split_to(received.len().min(here));
                    if part.is_empty() {
                        return Ok(None);
                    }
                    self.state = DecodeState::Data(left - part.len() as u64);
                    return Ok(Some(Part::Data(part)));
                }
                DecodeState::Size => {
                    if !self.take_line(received, SIZE_LINE_MAX)? {
                        return Ok(None);
                    }
                    self.state = match size(&self.text)? {
                        0 => DecodeState::Trailers,
                        size => DecodeState::Data(size),
                    };
                    self.text.clear();
                }
                DecodeState::EndOfData => {
                    if !self.take_line(received, 2)? {
                        return Ok(None);
                    }
                    if self.text != b"\r\n" {
                        return Err(InvalidChunk);
                    }
                    self.text.clear();
                    self.state = DecodeState::Size;
                }
                DecodeState::Trailers => {
                    if !self.take_line(received, TRAILERS_MAX)? {
                        return Ok(None);
                    }
                    if self.text == b"\r\n" || self.text.ends_with(b"\n\r\n") {
                        self.state = DecodeState::End;
                        let trailers = trailers(&std::mem::take(&mut self.text))?;
                        return Ok((!trailers.is_empty()).then_some(Part::Trailers(trailers)));
                    }
                }
            }
        }
    }

    /// Buffers the rest of a line. Returns false if the line is still incomplete.
    fn take_line(&mut self, received: &mut Bytes, limit: usize) -> Result<bool, InvalidChunk> {
        let end = received.iter().position(|byte| *byte == b'\n');
        let length = end.map_or(received.len(), |end| end + 1);
        if self.text.len() + length > limit {
            return Err(InvalidChunk);
        }
        self.text.extend_from_slice(received.get(..length).unwrap_or_default());
        received.advance(length);
        Ok(end.is_some())
    }
}

fn size(line: &[u8]) -> Result<u64, InvalidChunk> {
    let line = line.strip_suffix(b"\r\n").ok_or(InvalidChunk)?;
    let digits = line.split(|byte| *byte == b';').next().unwrap_or_default().trim_ascii_end();
    let plain = digits.iter().all(u8::is_ascii_hexdigit);
    let text = std::str::from_utf8(digits).ok().filter(|_| plain);
    text.and_then(|text| u64::from_str_radix(text, 16).ok()).ok_or(InvalidChunk)
}

fn trailers(text: &[u8]) -> Result<HeaderMap, InvalidChunk> {
    let mut lines = [httparse::EMPTY_HEADER; TRAILERS];
    let parsed = httparse::parse_headers(text, &mut lines).map_err(|_| InvalidChunk)?;
    let httparse::Status::Complete((_, lines)) = parsed else {
        return Err(InvalidChunk);
    };
    let mut trailers = HeaderMap::new();
    for line in lines {
        let name = HeaderName::from_bytes(line.name.as_bytes()).map_err(|_| InvalidChunk)?;
        let value = HeaderValue::from_bytes(line.value).map_err(|_| InvalidChunk)?;
        trailers.append(name, value);
    }
    Ok(trailers)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Decodes a body that arrives in segments of this size.
    fn read(
        text: &'static str,
        piece: usize,
    ) -> Result<(String, Option<HeaderMap>, bool), InvalidChunk> {
        let (mut chunks, mut body, mut trailers) = (Chunked::default(), Vec::new(), None);
        for piece in text.as_bytes().chunks(piece) {
            let mut received = Bytes::from_static(piece);
            while let Some(part) = chunks.next(&mut received)? {
                match part {
                    Part::Data(data) => body.extend_from_slice(&data),
                    Part::Trailers(some) => trailers = Some(some),
                }
            }
        }
        let body = String::from_utf8(body).unwrap();
        Ok((body, trailers, chunks.is_complete()))
    }

    #[test]
    fn a_body_is_decoded_regardless_of_segmentation() {
        let text =
            "5\r\nhello\r\n00A ; x=\"y\"\r\n, 10 bytes\r\n0\r\nGrpc-Status: 0\r\nX: y\r\n\r\n";
        for piece in 1..=text.len() {
            let (body, trailers, ended) = read(text, piece).unwrap();
            assert_eq!((body.as_str(), ended), ("hello, 10 bytes", true));
            let trailers = trailers.unwrap();
            assert_eq!((trailers.len(), &trailers["grpc-status"]), (2, &HeaderValue::from(0)));
        }
        assert_eq!(read("0\r\n\r\n", 9).unwrap(), (String::new(), None, true));
        assert!(!read("5\r\nhello\r\n", 9).unwrap().2);
    }

    #[test]
    fn ambiguous_encodings_are_rejected() {
        for text in [
            "\r\n",
            "5\nhello\r\n0\r\n\r\n",
            "+5\r\nhello\r\n",
            "0x5\r\nhello\r\n",
            "5 5\r\nhello\r\n",
            "-1\r\n",
            "11111111111111111\r\n",
            "5\r\nhello!\r\n",
            "5\r\nhello0\r\n\r\n",
            "0\r\nno header\r\n\r\n",
        ] {
            assert_eq!(read(text, 99), Err(InvalidChunk), "{text:?}");
        }
    }
}
