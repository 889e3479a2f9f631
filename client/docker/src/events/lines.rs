//! Regroups a stream of bytes into whole lines, so that two streams can be mixed.

use crate::events::EventLines;
use axum::body::Bytes;
use futures::{Stream, StreamExt, stream};

/// Limit of a line: an event has a few KB.
const LINE_MAX: usize = 1 << 20;

/// Passes on whole lines. What is left at the end of the stream is dropped, and the stream ends at
/// errors and endless lines.
pub(super) fn whole<E: Send + 'static>(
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
    async fn lines_stay_whole_however_they_arrive() {
        let chunks = ["{\"a\"", ":1}\n{\"b\":2}\n{", "\"c\":3}\n", "{"];
        let chunks = chunks.map(|chunk| Ok::<_, ()>(Bytes::from(chunk)));
        let lines: Vec<_> = whole(stream::iter(chunks)).map(Result::unwrap).collect().await;
        assert_eq!(lines, ["{\"a\":1}\n{\"b\":2}\n", "{\"c\":3}\n"]);
    }
}
