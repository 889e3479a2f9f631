//! Chooses the lines of the log.

use anyhow::Context;
use tracing_subscriber::EnvFilter;

/// The consensus engine, whose lines are left out unless the filter names it.
const ENGINE: &str = "openraft";

/// The engine describes its inner state at `info`, and each failed call at `warn` and sometimes
/// `error`, many times a second while another manager is away. `weft_raft` says what people need to
/// know of that, and reports the engine's faults itself.
const QUIET: &str = "openraft=error,openraft::replication=off,openraft::raft::api=off";

/// Parses a filter such as `info` or `weft=debug,info`.
pub(super) fn log_filter(filter: &str) -> anyhow::Result<EnvFilter> {
    let whole = match filter.contains(ENGINE) {
        true => filter.to_owned(),
        false => format!("{filter},{QUIET}"),
    };
    EnvFilter::try_new(whole).with_context(|| {
        format!(
            "invalid log filter {filter:?}: expected a level or directives, e.g. info or \
             weft=debug,info"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logging::journal::tests::Lines;

    /// What is logged of a manager whose peer is away.
    fn logged(filter: &str) -> String {
        let lines = Lines::default();
        let writer = lines.clone();
        let log = tracing_subscriber::fmt()
            .with_env_filter(log_filter(filter).unwrap())
            .with_ansi(false)
            .with_writer(move || writer.clone())
            .finish();
        tracing::subscriber::with_default(log, || {
            tracing::info!(target: "openraft::engine::engine_impl", "inner state");
            tracing::warn!(target: "openraft::core::heartbeat::worker", "no heartbeat");
            tracing::warn!(target: "openraft::replication", "no entries");
            tracing::error!(target: "openraft::replication::snapshot_transmitter", "no snapshot");
            tracing::error!(target: "openraft::core::raft_core", "the disk failed");
            tracing::warn!(target: "weft_raft::peers", "another manager does not answer");
        });
        lines.text()
    }

    #[test]
    fn the_consensus_engine_is_quiet_while_a_manager_is_away_unless_it_is_asked_for() {
        let usual = logged("info");
        assert_eq!(usual.lines().count(), 2, "{usual}");
        assert!(usual.contains("the disk failed"));
        assert!(usual.contains("another manager does not answer"));
        assert_eq!(logged("info,openraft=debug").lines().count(), 6);
    }

    #[test]
    fn a_filter_that_is_none_is_refused_with_an_example() {
        let refused = log_filter("weft=loud").unwrap_err().to_string();
        assert!(refused.contains("e.g. info"), "{refused}");
    }
}
