//! Compresses responses as they stream through.

use bytes::Bytes;
use flate2::write::GzEncoder;
use http::{HeaderMap, HeaderValue, StatusCode, header};
use http_body::{Body, Frame};
use std::error::Error;
use std::io::Write;
use std::pin::Pin;
use std::task::{Context, Poll};
use weft_routes::Compression;

/// Minimum body size to compress, in bytes. Smaller bodies are not worth it.
const SIZE_MIN: u64 = 1_000;
/// Number of compressed bytes to buffer before sending a frame.
const FRAME_SIZE: usize = 16 * 1024;
/// Three times as fast as flate2's default level, and only a few percent larger.
const LEVEL: u32 = 3;

/// Compresses a body incrementally.
pub(crate) struct Gzip {
    /// `None` once the gzip stream is finished.
    encoder: Option<GzEncoder<Vec<u8>>>,
    /// True if the encoder holds data that has not been flushed to the client.
    unflushed: bool,
    trailers: Option<HeaderMap>,
}

impl Default for Gzip {
    fn default() -> Self {
        Self {
            encoder: Some(GzEncoder::new(Vec::new(), flate2::Compression::new(LEVEL))),
            unflushed: false,
            trailers: None,
        }
    }
}

impl std::fmt::Debug for Gzip {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Gzip").finish_non_exhaustive()
    }
}

type Polled = Poll<Option<Result<Frame<Bytes>, Box<dyn Error + Send + Sync>>>>;

impl Gzip {
    /// Returns the next compressed frame. Flushes when the task pauses, so that buffered data is
    /// not delayed.
    pub(crate) fn poll_frame<B>(&mut self, body: &mut B, cx: &mut Context<'_>) -> Polled
    where
        B: Body<Data = Bytes, Error = Box<dyn Error + Send + Sync>> + Unpin,
    {
        loop {
            let Some(encoder) = &mut self.encoder else {
                return Poll::Ready(self.trailers.take().map(Frame::trailers).map(Ok));
            };
            match Pin::new(&mut *body).poll_frame(cx) {
                Poll::Pending if !self.unflushed => return Poll::Pending,
                Poll::Pending => {
                    encoder.flush()?;
                    self.unflushed = false;
                }
                Poll::Ready(Some(Err(error))) => return Poll::Ready(Some(Err(error))),
                Poll::Ready(Some(Ok(frame))) => match frame.into_data() {
                    Ok(data) => {
                        encoder.write_all(&data)?;
                        self.unflushed = true;
                        if encoder.get_ref().len() < FRAME_SIZE {
                            continue;
                        }
                    }
                    Err(other) => {
                        self.trailers = other.into_trailers().ok();
                        continue;
                    }
                },
                Poll::Ready(None) => {
                    let last =
                        self.encoder.take().map(GzEncoder::finish).transpose()?.unwrap_or_default();
                    return Poll::Ready(Some(Ok(Frame::data(last.into()))));
                }
            }
            let part = std::mem::take(encoder.get_mut());
            if !part.is_empty() {
                return Poll::Ready(Some(Ok(Frame::data(part.into()))));
            }
        }
    }

    /// Returns true once all frames have been returned.
    pub(crate) fn has_ended(&self) -> bool {
        self.encoder.is_none() && self.trailers.is_none()
    }
}

/// Decides whether to compress a response, and updates its headers if so.
pub(crate) fn negotiate_gzip(
    settings: &Compression,
    request: &HeaderMap,
    status: StatusCode,
    size: Option<u64>,
    headers: &mut HeaderMap,
) -> bool {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let kind = text(header::CONTENT_TYPE).unwrap_or_default();
    let fits = !headers.contains_key(header::CONTENT_ENCODING)
        && !headers.contains_key(header::CONTENT_RANGE)
        && !text(header::CACHE_CONTROL).is_some_and(|cache| cache.contains("no-transform"))
        && status != StatusCode::PARTIAL_CONTENT
        && size.is_none_or(|size| size >= settings.min_size.unwrap_or(SIZE_MIN))
        && is_compressed(settings, kind);
    if !fits {
        return false;
    }
    // Caches must know that other clients may get a different encoding.
    headers.append(header::VARY, HeaderValue::from_static("accept-encoding"));
    if !accepts_gzip(request) {
        return false;
    }
    headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    headers.remove(header::CONTENT_LENGTH);
    headers.remove(header::ACCEPT_RANGES);
    // The bytes differ from the original, so a strong ETag no longer holds.
    let weak = headers
        .get(header::ETAG)
        .filter(|tag| tag.as_bytes().starts_with(b"\""))
        .map(|tag| HeaderValue::from_bytes(&[b"W/", tag.as_bytes()].concat()));
    if let Some(Ok(weak)) = weak {
        headers.insert(header::ETAG, weak);
    }
    true
}

/// Returns true if responses with this `Content-Type` are compressed.
fn is_compressed(settings: &Compression, kind: &str) -> bool {
    let kind = kind.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    let included = match settings.included.as_slice() {
        [] => is_text(&kind),
        included => included.contains(&kind) && !kind.starts_with("application/grpc"),
    };
    included && !settings.excluded.contains(&kind)
}

/// Returns true for compressible media types. Excludes gRPC and event streams, whose clients wait
/// for each event.
fn is_text(kind: &str) -> bool {
    let text = kind.starts_with("text/") && kind != "text/event-stream";
    let known = [
        "application/javascript",
        "application/json",
        "application/manifest+json",
        "application/wasm",
        "application/xml",
        "font/otf",
        "font/ttf",
        "image/svg+xml",
        "image/x-icon",
    ];
    text || known.contains(&kind)
        || kind.starts_with("application/") && (kind.ends_with("+json") || kind.ends_with("+xml"))
}

/// Returns true if the client accepts gzip with a nonzero quality value.
fn accepts_gzip(request: &HeaderMap) -> bool {
    request
        .get_all(header::ACCEPT_ENCODING)
        .iter()
        .flat_map(|line| line.to_str().unwrap_or_default().split(','))
        .any(|coding| {
            let (name, weight) = coding.split_once(';').unwrap_or((coding, ""));
            let weight = weight.trim().strip_prefix("q=").map(str::parse::<f32>);
            let refused = matches!(weight, Some(Ok(weight)) if weight <= 0.0);
            name.trim().eq_ignore_ascii_case("gzip") && !refused
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decide(
        encoding: &str,
        response: &[(&'static str, &str)],
        size: Option<u64>,
    ) -> (bool, HeaderMap) {
        let mut request = HeaderMap::new();
        request.insert(header::ACCEPT_ENCODING, encoding.parse().unwrap());
        let mut headers = HeaderMap::new();
        for (name, value) in response {
            headers.insert(*name, value.parse().unwrap());
        }
        let compressed =
            negotiate_gzip(&Compression::default(), &request, StatusCode::OK, size, &mut headers);
        (compressed, headers)
    }

    #[test]
    fn text_is_compressed_for_clients_that_accept_gzip() {
        let response = [("content-type", "text/html; charset=utf-8"), ("etag", "\"a\"")];
        let (compressed, headers) = decide("br, gzip;q=0.8", &response, Some(5_000));
        assert!(compressed);
        assert_eq!(headers["content-encoding"], "gzip");
        assert_eq!(headers["etag"], "W/\"a\"");
        let (compressed, headers) = decide("gzip;q=0", &response, Some(5_000));
        assert!(!compressed && headers["vary"] == "accept-encoding");
    }

    #[test]
    fn responses_that_would_break_or_not_shrink_are_not_compressed() {
        let html = ("content-type", "text/html");
        for (response, size) in [
            (vec![html], Some(10)),
            (vec![html, ("content-encoding", "br")], None),
            (vec![html, ("content-range", "bytes 0-1/2")], None),
            (vec![html, ("cache-control", "public, no-transform")], None),
            (vec![("content-type", "text/event-stream")], None),
            (vec![("content-type", "application/grpc")], None),
            (vec![("content-type", "image/png")], None),
            (vec![], None),
        ] {
            assert!(!decide("gzip", &response, size).0, "{response:?}");
        }
    }
}
