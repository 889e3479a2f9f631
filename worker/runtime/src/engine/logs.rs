//! Reads the output of a task from the engine.

use crate::engine::client::Engine;
use crate::log::parse_time;
use crate::{LogLine, LogLines, LogQuery, LogStream, RuntimeError, Tail};
use bollard::container::LogOutput;
use bollard::query_parameters::LogsOptionsBuilder;
use bytes::Bytes;
use futures::StreamExt;
use std::io;
use std::time::{SystemTime, UNIX_EPOCH};
use weft_proto::TaskId;

/// Streams the output of a container.
pub(super) fn stream(engine: Engine, container: &str, task: TaskId, query: LogQuery) -> LogLines {
    let seconds = |at: SystemTime| at.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let since = query.since.map_or(0, seconds);
    let options = LogsOptionsBuilder::default()
        .stdout(true)
        .stderr(true)
        .timestamps(true)
        .follow(query.follow)
        .since(i32::try_from(since).unwrap_or(i32::MAX))
        .tail(&match query.tail {
            Tail::All => "all".to_owned(),
            Tail::Last(lines) => lines.to_string(),
        })
        .build();
    let lines = engine.docker.logs(container, Some(options)).map(move |chunk| {
        let chunk =
            chunk.map_err(|error| RuntimeError::Logs { task, source: io::Error::other(error) })?;
        Ok(line(chunk))
    });
    // The engine filters by whole seconds only.
    let wanted = move |line: &Result<Option<LogLine>, RuntimeError>| match line {
        Ok(Some(line)) => query.since.is_none_or(|since| line.time >= since),
        Ok(None) => false,
        Err(_) => true,
    };
    lines
        .filter(move |line| std::future::ready(wanted(line)))
        .filter_map(|line| std::future::ready(line.transpose()))
        .boxed()
}

/// Parses `<time> <text>`, as the engine sends each line. `None` without a time.
fn line(chunk: LogOutput) -> Option<LogLine> {
    let (stream, message) = match chunk {
        LogOutput::StdErr { message } => (LogStream::Stderr, message),
        LogOutput::StdOut { message }
        | LogOutput::StdIn { message }
        | LogOutput::Console { message } => (LogStream::Stdout, message),
    };
    let space = message.iter().position(|byte| *byte == b' ')?;
    let time = parse_time(std::str::from_utf8(&message[..space]).ok()?)?;
    let (bytes, partial) = without_newline(message.slice(space + 1..));
    Some(LogLine { time, stream, bytes, partial })
}

/// Strips the newline, and returns whether the line is partial. A terminal ends lines with CRLF.
fn without_newline(bytes: Bytes) -> (Bytes, bool) {
    let Some(text) = bytes.strip_suffix(b"\n") else {
        return (bytes, true);
    };
    let text = text.strip_suffix(b"\r").unwrap_or(text);
    (bytes.slice(..text.len()), false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_have_the_time_and_stream_reported_by_the_engine() {
        let message = |text: &'static str| Bytes::from_static(text.as_bytes());
        let err = LogOutput::StdErr { message: message("2026-12-21T22:00:00.5Z no answer\n") };
        let err = line(err).unwrap();
        assert_eq!((err.stream, &err.bytes[..]), (LogStream::Stderr, &b"no answer"[..]));
        assert!(!err.partial);
        let console = LogOutput::Console { message: message("2026-12-21T22:00:00Z $ \r\n") };
        assert_eq!(line(console).unwrap().bytes, &b"$ "[..]);
        let long = LogOutput::StdOut { message: message("2026-12-21T22:00:00Z xxx") };
        assert!(line(long).unwrap().partial);
        let rubbish = LogOutput::StdOut { message: message("rubbish\n") };
        assert_eq!(line(rubbish), None);
    }
}
