//! Encodes log lines as Docker does: in frames that identify their stream.

use crate::time::rfc3339;
use axum::body::Bytes;
use tonic::Status;
use weft_proto::wire;

/// The output options that the client requested.
#[derive(Clone, Debug, Default)]
pub(super) struct Format {
    pub(super) stdout: bool,
    pub(super) stderr: bool,
    pub(super) timestamps: bool,
    /// ID of the service, if each line is to identify its source.
    pub(super) details: Option<String>,
    /// Whether lines are framed. Terminal output is not.
    pub(super) framed: bool,
}

/// Stream of a frame.
#[derive(Clone, Copy, Debug)]
enum Stream {
    Stdout = 1,
    Stderr = 2,
    /// Server errors, after which clients stop reading.
    Failure = 3,
}

impl Format {
    /// Encodes a line; `None` if it is filtered out.
    pub(super) fn frame(&self, line: &wire::LogLine) -> Option<Bytes> {
        let is_note = !line.note.is_empty();
        let stream = if line.stderr || is_note { Stream::Stderr } else { Stream::Stdout };
        let wanted = match stream {
            Stream::Stdout => self.stdout,
            Stream::Stderr => self.stderr,
            Stream::Failure => true,
        };
        // Docker's client fails on a line whose details name no task.
        if !wanted || (self.details.is_some() && line.task_id.is_empty()) {
            return None;
        }
        let mut text = Vec::new();
        if self.timestamps {
            text.extend(rfc3339(line.at_ms).into_bytes());
            text.push(b' ');
        }
        if let Some(service) = &self.details {
            // Sorted by name, as Docker does.
            let details = format!(
                "com.docker.swarm.node.id={},com.docker.swarm.service.id={service},\
                 com.docker.swarm.task.id={} ",
                line.node_id, line.task_id
            );
            text.extend(details.into_bytes());
        }
        if is_note {
            text.extend(b"weft: ");
            text.extend(weft_client::terminal_text::one_line(&line.note).as_bytes());
        } else {
            text.extend(&line.line);
        }
        if !text.ends_with(b"\n") {
            text.push(b'\n');
        }
        Some(self.framed(stream, text))
    }

    /// Encodes the error that ends a broken stream.
    pub(super) fn failure(&self, status: &Status) -> std::io::Result<Bytes> {
        if self.framed {
            let text = status.message().as_bytes().to_vec();
            return Ok(self.framed(Stream::Failure, text));
        }
        Err(std::io::Error::other(status.message().to_owned()))
    }

    fn framed(&self, stream: Stream, text: Vec<u8>) -> Bytes {
        if !self.framed {
            return text.into();
        }
        // Lines are far shorter than 4 GiB.
        let length = u32::try_from(text.len()).unwrap_or(u32::MAX).to_be_bytes();
        let head = [stream as u8, 0, 0, 0];
        [&head[..], &length, &text].concat().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(text: &str) -> wire::LogLine {
        wire::LogLine {
            task_id: "t1".to_owned(),
            node_id: "n1".to_owned(),
            at_ms: 1_700_000_000_000,
            line: text.as_bytes().to_vec(),
            ..wire::LogLine::default()
        }
    }

    fn all() -> Format {
        Format { stdout: true, stderr: true, framed: true, ..Format::default() }
    }

    #[test]
    fn a_frame_has_its_stream_and_length_and_one_line() {
        let frame = all().frame(&line("hello")).unwrap();
        assert_eq!(&frame[..], b"\x01\0\0\0\0\0\0\x06hello\n");
        let mut wrong = line("oh");
        wrong.stderr = true;
        assert_eq!(&all().frame(&wrong).unwrap()[..], b"\x02\0\0\0\0\0\0\x03oh\n");
        let only_stdout = Format { stderr: false, ..all() };
        assert_eq!(only_stdout.frame(&wrong), None);
        let terminal = Format { framed: false, ..all() };
        assert_eq!(&terminal.frame(&line("hello")).unwrap()[..], b"hello\n");
    }

    #[test]
    fn details_name_node_service_and_task_after_the_timestamp() {
        let format = Format { timestamps: true, details: Some("s1".to_owned()), ..all() };
        let frame = format.frame(&line("hello")).unwrap();
        let text = std::str::from_utf8(&frame[8..]).unwrap();
        let expected = "2023-11-14T22:13:20.000000000Z com.docker.swarm.node.id=n1,\
                        com.docker.swarm.service.id=s1,com.docker.swarm.task.id=t1 hello\n";
        assert_eq!(text, expected);
    }

    #[test]
    fn a_note_goes_to_stderr_if_the_client_can_parse_it() {
        let mut note = line("");
        note.note = "n2 does not answer".to_owned();
        let text = all().frame(&note).unwrap();
        assert_eq!(text[0], 2);
        assert!(text.ends_with(b"weft: n2 does not answer\n"));
        note.task_id = String::new();
        let detailed = Format { details: Some("s1".to_owned()), ..all() };
        assert_eq!(detailed.frame(&note), None);
        assert!(all().frame(&note).is_some());
    }
}
