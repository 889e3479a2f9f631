//! Formats log lines for systemd's journal, which adds the time itself and reads the priority from a
//! prefix; see sd-daemon(3).

use std::fmt;
use std::fs::File;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::{Format, Full, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

/// Reports whether standard error is connected to the journal. `stream` is the value of
/// `JOURNAL_STREAM`, which is also inherited by processes whose output is redirected.
pub(super) fn is_connected(stream: Option<&str>) -> bool {
    let stderr =
        std::io::stderr().as_fd().try_clone_to_owned().and_then(|file| File::from(file).metadata());
    let here = stderr.map(|stderr| format!("{}:{}", stderr.dev(), stderr.ino()));
    here.is_ok_and(|here| stream == Some(here.as_str()))
}

/// The default format, with a priority instead of the time.
pub(super) struct JournalFormat(Format<Full, ()>);

impl Default for JournalFormat {
    fn default() -> Self {
        JournalFormat(Format::default().without_time())
    }
}

impl<S, N> FormatEvent<S, N> for JournalFormat
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        write!(writer, "<{}>", priority(*event.metadata().level()))?;
        self.0.format_event(context, writer, event)
    }
}

/// Returns the syslog(3) priority of a level.
fn priority(level: Level) -> u8 {
    match level {
        Level::ERROR => 3,
        Level::WARN => 4,
        Level::INFO => 6,
        Level::DEBUG | Level::TRACE => 7,
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::logging::one_line::OneLine;
    use std::io;
    use std::io::Write;
    use std::sync::{Arc, Mutex};

    #[derive(Clone, Default)]
    pub(crate) struct Lines(Arc<Mutex<Vec<u8>>>);

    impl Lines {
        pub(crate) fn text(&self) -> String {
            String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
        }
    }

    impl Write for Lines {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_line_starts_with_its_priority_and_has_no_time() {
        let lines = Lines::default();
        let writer = lines.clone();
        let log = tracing_subscriber::fmt()
            .with_ansi(false)
            .event_format(OneLine(JournalFormat::default()))
            .with_writer(move || writer.clone())
            .finish();
        tracing::subscriber::with_default(log, || {
            tracing::warn!(disk = 1, "it is slow");
            tracing::error!("it failed:\nno space");
        });
        let text = lines.text();
        let [slow, failed] = text.lines().collect::<Vec<_>>()[..] else {
            panic!("{text}");
        };
        assert!(slow.starts_with("<4> WARN "), "{slow}");
        assert!(slow.ends_with("it is slow disk=1"), "{slow}");
        assert!(failed.starts_with("<3>ERROR "), "{failed}");
        assert!(failed.ends_with(r"it failed:\nno space"), "{failed}");
    }

    #[test]
    fn redirected_output_is_not_the_journal() {
        assert!(!is_connected(None));
        assert!(!is_connected(Some("0:0")));
    }
}
