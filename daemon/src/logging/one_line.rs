//! Keeps each event in one line of plain text. Its values may come from tasks and users, who must not
//! be able to forge entries or to control the reader's terminal.

use std::fmt;
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;
use weft_client::terminal_text::escaped;

/// Another format, with its control characters spelled out.
pub(super) struct OneLine<F>(pub(super) F);

impl<S, N, F> FormatEvent<S, N> for OneLine<F>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
    F: FormatEvent<S, N>,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut text = String::new();
        self.0.format_event(context, Writer::new(&mut text), event)?;
        let line = escaped(text.trim_end_matches('\n')).replace('\n', "\\n").replace('\t', "\\t");
        writeln!(writer, "{line}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logging::journal::JournalFormat;
    use crate::logging::journal::tests::Lines;
    use tracing_subscriber::Registry;
    use tracing_subscriber::fmt::format::DefaultFields;
    use weft_client::terminal_text::is_control;

    fn logged<F>(format: F) -> String
    where
        F: FormatEvent<Registry, DefaultFields> + Send + Sync + 'static,
    {
        let lines = Lines::default();
        let writer = lines.clone();
        let log = tracing_subscriber::fmt()
            .with_ansi(false)
            .event_format(OneLine(format))
            .with_writer(move || writer.clone())
            .finish();
        tracing::subscriber::with_default(log, || {
            let output = "a\n<0>forged\r\t\x1b[2J\u{202e}";
            let _task = tracing::info_span!("task", name = %output).entered();
            tracing::warn!(error = %output, "check {output} failed");
        });
        lines.text()
    }

    #[test]
    fn control_characters_are_spelled_out_in_every_format() {
        for text in [logged(tracing_subscriber::fmt::format()), logged(JournalFormat::default())] {
            let line = text.strip_suffix('\n').unwrap();
            assert!(!line.contains(is_control), "{line:?}");
            assert_eq!(line.matches(r"a\n<0>forged\u000d\t").count(), 3, "{line}");
            assert!(line.ends_with(r"[2J\u202e"), "{line}");
        }
    }
}
