//! Decides whether a row has passed.

use super::table::Row;
use super::views::VIEWS;
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// The time from a visible outage to its message, and to its place in every view.
pub(super) const DEADLINE: Duration = Duration::from_secs(180);

/// What was seen of a row.
#[derive(Default)]
pub(super) struct Outcome {
    /// When users could see the event; `None` while it is being staged.
    pub(super) visible: Option<anyhow::Result<Instant>>,
    /// The views that had it between then and the deadline.
    pub(super) views: BTreeSet<&'static str>,
    pub(super) messages: Vec<(Instant, Value)>,
}

impl Outcome {
    fn visible_for_less_than(&self, limit: Duration) -> bool {
        matches!(self.visible, Some(Ok(since)) if since.elapsed() < limit)
    }

    pub(super) fn awaits_views(&self, row: &Row) -> bool {
        row.is_outage && self.views.len() < VIEWS.len() && self.visible_for_less_than(DEADLINE)
    }

    /// `watch` is how long to wait for messages that must not come.
    pub(super) fn is_open(&self, row: &Row, watch: Duration) -> bool {
        let limit = if row.is_outage && self.messages.is_empty() { DEADLINE } else { watch };
        self.visible.is_none() || self.awaits_views(row) || self.visible_for_less_than(limit)
    }

    /// Returns whether it has passed, and its line in the report.
    pub(super) fn verdict(&self, row: &Row) -> (bool, String) {
        let visible = match &self.visible {
            Some(Ok(visible)) => *visible,
            Some(Err(err)) => return (false, format!("{:<13} was not staged: {err:#}", row.name)),
            None => return (false, format!("{:<13} is still being staged", row.name)),
        };
        let delay = self.messages.first().map(|(at, _)| at.saturating_duration_since(visible));
        // No outage ends, so a message that it is resolved is one too many.
        let told = self.messages.len() == usize::from(row.is_outage)
            && delay.is_none_or(|delay| delay <= DEADLINE);
        let missing: Vec<_> =
            VIEWS.into_iter().filter(|view| row.is_outage && !self.views.contains(view)).collect();
        let titles: Vec<_> = self.messages.iter().map(|(_, it)| it["title"].to_string()).collect();
        let line = format!(
            "{:<13} {:<8} {:>7} {:<13} {}",
            row.name,
            if row.is_outage { "outage" } else { "harmless" },
            delay.map_or("-".to_owned(), |delay| delay.as_secs().to_string()),
            if missing.is_empty() { "-".to_owned() } else { missing.join(",") },
            titles.join(", ")
        );
        (told && missing.is_empty(), line)
    }
}
