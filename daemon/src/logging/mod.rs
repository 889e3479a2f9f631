//! Sets up logging for the daemon and the other servers.

mod filter;
mod journal;
mod one_line;

use filter::log_filter;
use journal::JournalFormat;
use one_line::OneLine;
use std::io;
use weft_cli::environment;

/// Logs to standard error without colors.
pub(crate) fn log_to_stderr(filter: &str) -> anyhow::Result<()> {
    let log = tracing_subscriber::fmt()
        .with_env_filter(log_filter(filter)?)
        .with_writer(io::stderr)
        .with_ansi(false);
    if journal::is_connected(environment::variable("JOURNAL_STREAM").as_deref()) {
        log.event_format(OneLine(JournalFormat::default())).init();
    } else {
        log.event_format(OneLine(tracing_subscriber::fmt::format())).init();
    }
    Ok(())
}
