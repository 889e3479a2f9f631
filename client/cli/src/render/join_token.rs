//! Formats join tokens.

use crate::render::table::capitalize;
use crate::render::{table, time};
use serde::Serialize;
use std::collections::BTreeMap;
use weft_proto::time::Timestamp;
use weft_proto::wire;

/// Join token in a list. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct TokenRow {
    pub(crate) id: String,
    pub(crate) name: String,
    /// `worker` or `manager`.
    pub(crate) role: &'static str,
    /// `valid`, `expired` or `used up`.
    pub(crate) state: &'static str,
    /// In milliseconds of Unix time; null if it does not expire.
    pub(crate) expires: Option<Timestamp>,
    /// Null if unlimited.
    pub(crate) uses_left: Option<u32>,
    pub(crate) used: u32,
    pub(crate) approve: bool,
    /// Number of nodes pending approval.
    pub(crate) waiting: usize,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) created: Timestamp,
}

/// Converts a token, with its state at `now`.
pub(crate) fn row(token: wire::JoinToken, now: Timestamp) -> TokenRow {
    let expires = token.expires_ms.map(Timestamp::from_millis);
    TokenRow {
        state: if expires.is_some_and(|expires| expires <= now) {
            "expired"
        } else if token.uses_left == Some(0) {
            "used up"
        } else {
            "valid"
        },
        role: match token.role() {
            wire::NodeRole::Manager => "manager",
            wire::NodeRole::Worker | wire::NodeRole::Unspecified => "worker",
        },
        waiting: token.pending.iter().filter(|node| !node.rejected).count(),
        id: token.id,
        name: token.name,
        expires,
        uses_left: token.uses_left,
        used: token.used,
        approve: token.approve,
        labels: token.labels.into_iter().map(|label| (label.key, label.value)).collect(),
        created: Timestamp::from_millis(token.meta.unwrap_or_default().created_at_ms),
    }
}

/// Formats the table; `whole` disables truncation of IDs.
pub(crate) fn table(rows: &[TokenRow], now: Timestamp, whole: bool) -> String {
    let header = ["ID", "NAME", "ROLE", "STATE", "EXPIRES", "USED", "LEFT", "APPROVAL", "LABELS"];
    let line = |row: &TokenRow| {
        [
            table::id(&row.id, whole),
            if row.name.is_empty() { "-".to_owned() } else { row.name.clone() },
            row.role.to_owned(),
            capitalize(row.state),
            expires(row, now),
            row.used.to_string(),
            row.uses_left.map_or_else(|| "unlimited".to_owned(), |left| left.to_string()),
            match (row.approve, row.waiting) {
                (false, _) => "-".to_owned(),
                (true, 0) => "required".to_owned(),
                (true, waiting) => format!("{waiting} pending"),
            },
            labels(row),
        ]
    };
    let mut text = table::table(header, rows.iter().map(line));
    text.push_str(
        "\n\nNot listed: the default token of each role, which is valid until you rotate it with \
         \"weft cluster join-token --rotate worker|manager\"",
    );
    text
}

fn expires(row: &TokenRow, now: Timestamp) -> String {
    match row.expires {
        None => "never".to_owned(),
        Some(at) if at <= now => time::ago(now, at),
        Some(at) => format!("in {}", time::span(whole_seconds(at.since(now)))),
    }
}

fn whole_seconds(span: std::time::Duration) -> std::time::Duration {
    std::time::Duration::from_secs(span.as_secs())
}

fn labels(row: &TokenRow) -> String {
    row.labels.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(", ")
}

/// Formats the details of a new token.
pub(crate) fn created(row: &TokenRow) -> String {
    let mut lines = vec![format!(
        "Save the token now, it is not shown again. Its ID is {}.",
        row.id.chars().take(12).collect::<String>()
    )];
    if let Some(expires) = row.expires {
        lines.push(format!("It expires at {}.", time::rfc3339(expires)));
    }
    match row.uses_left {
        None => {}
        Some(1) => lines.push("It is valid for one node.".to_owned()),
        Some(uses) => lines.push(format!("It is valid for {uses} nodes.")),
    }
    if !row.labels.is_empty() {
        let labels = table::one_line(&labels(row));
        lines.push(format!("Nodes that join with it get the labels {labels}."));
    }
    if row.approve {
        lines.push(
            "Nodes that join with it need approval: list them with \"weft node ls\", then run \
             \"weft node accept\" or \"weft node reject\"."
                .to_owned(),
        );
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token() -> wire::JoinToken {
        wire::JoinToken {
            id: "abcdefghijklmnopqrstuvwxy".to_owned(),
            name: "rack 7".to_owned(),
            role: wire::NodeRole::Worker.into(),
            expires_ms: Some(3_723_000),
            uses_left: Some(2),
            used: 1,
            labels: vec![wire::Label { key: "zone".to_owned(), value: "a".to_owned() }],
            ..wire::JoinToken::default()
        }
    }

    const TABLE: &str = "\
ID             NAME     ROLE      STATE     EXPIRES          USED   LEFT        APPROVAL    LABELS
abcdefghijkl   rack 7   worker    Valid     in 1h2m3s        1      2           -           zone=a
abcdefghijkl   -        manager   Used up   never            0      0           required    
abcdefghijkl   -        manager   Expired   10 seconds ago   0      unlimited   1 pending";

    #[test]
    fn the_list_shows_the_limits_of_each_token() {
        let manager = wire::JoinToken {
            id: token().id,
            role: wire::NodeRole::Manager.into(),
            approve: true,
            ..wire::JoinToken::default()
        };
        let now = Timestamp::from_millis(0);
        let spent = wire::JoinToken { uses_left: Some(0), ..manager.clone() };
        let late = wire::JoinToken {
            expires_ms: Some(-10_000),
            pending: vec![wire::PendingNode::default()],
            ..manager
        };
        let rows: Vec<_> =
            [token(), spent, late].into_iter().map(|token| row(token, now)).collect();
        let text = table(&rows, now, false);
        let lines = |text: &str| -> Vec<String> {
            text.lines().take(4).map(|line| line.trim_end().to_owned()).collect()
        };
        assert_eq!(lines(&text), lines(TABLE), "{text}");
        assert!(text.contains("join-token --rotate worker|manager"));
        let json = serde_json::to_value(&rows).unwrap();
        assert_eq!(json[0]["uses_left"], 2);
        assert_eq!(json[1]["state"], "used up");
        assert_eq!(json[2]["waiting"], 1);
    }

    #[test]
    fn a_new_token_is_shown_with_its_limits() {
        let text = created(&row(token(), Timestamp::from_millis(0)));
        for part in [
            "not shown again",
            "ID is abcdefghijkl",
            "1970-01-01T01:02:03",
            "valid for 2 nodes",
            "zone=a",
        ] {
            assert!(text.contains(part), "{text:?} does not say {part:?}");
        }
        assert!(!text.contains("accept"), "{text}");
    }
}
