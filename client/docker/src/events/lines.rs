//! Splits a byte stream at line boundaries, so that two streams can be interleaved.

use crate::events::EventLines;
use axum::body::Bytes;
use futures::{Stream, StreamExt, stream};

/// Maximum length of a line. An event takes a few KB.
const LINE_MAX: usize = 1 << 20;

/// Yields complete lines. A trailing partial line is dropped. An error or an overlong line ends the
/// stream.
pub(crate) fn complete_lines<E: Send + 'static>(
    chunks: impl Stream<Item = Result<Bytes, E>> + Send + 'static,
) -> EventLines {
    let state = (chunks.boxed(), Vec::new());
    let lines = stream::unfold(state, |(mut chunks, mut rest)| async {
        loop {
            let chunk = chunks.next().await?.ok()?;
            let before = rest.len();
            rest.extend_from_slice(&chunk);
            if let Some(end) = chunk.iter().rposition(|byte| *byte == b'\n') {
                let next = rest.split_off(before + end + 1);
                return Some((Ok(Bytes::from(rest)), (chunks, next)));
            }
            if rest.len() > LINE_MAX {
                return None;
            }
        }
    });
    lines.boxed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn lines_stay_intact_however_they_are_chunked() {
        let chunks = ["{\"a\"", ":1}\n{\"b\":2}\n{", "\"c\":3}\n", "{"];
        let chunks = chunks.map(|chunk| Ok::<_, ()>(Bytes::from(chunk)));
        let lines: Vec<_> =
            complete_lines(stream::iter(chunks)).map(Result::unwrap).collect().await;
        assert_eq!(lines, ["{\"a\":1}\n{\"b\":2}\n", "{\"c\":3}\n"]);
    }
}
