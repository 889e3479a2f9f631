//! Formats the audit log.

use crate::render::{table, time};
use serde::Serialize;
use weft_proto::time::Timestamp;
use weft_proto::wire;

/// Audit record. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct AuditRow {
    pub(crate) revision: u64,
    pub(crate) time: String,
    /// `time` in milliseconds of Unix time, like other times in JSON.
    pub(crate) time_ms: Timestamp,
    pub(crate) actor: String,
    pub(crate) origin: String,
    pub(crate) call: String,
    pub(crate) summary: String,
}

/// Converts records to rows, in their order.
pub(crate) fn rows(records: Vec<wire::AuditRecord>) -> Vec<AuditRow> {
    records.into_iter().map(row).collect()
}

fn row(record: wire::AuditRecord) -> AuditRow {
    let actor = record.actor.unwrap_or_default();
    AuditRow {
        revision: record.revision,
        time: time::rfc3339(Timestamp::from_millis(record.at_ms)),
        time_ms: Timestamp::from_millis(record.at_ms),
        actor: actor.identity,
        origin: actor.origin,
        call: actor.call,
        summary: actor.summary,
    }
}

/// Formats the table.
pub(crate) fn table(rows: &[AuditRow]) -> String {
    let header = ["REVISION", "TIME", "ACTOR", "ORIGIN", "CHANGE"];
    table::table(header, rows.iter().map(cells))
}

/// Formats one row, for `--follow`.
pub(crate) fn line(row: &AuditRow) -> String {
    let [revision, time, who, from, what] = cells(row);
    table::one_line(&format!("{revision}  {time}  {who}  {from}  {what}"))
}

fn cells(row: &AuditRow) -> [String; 5] {
    let what = if row.summary.is_empty() { row.call.clone() } else { row.summary.clone() };
    [row.revision.to_string(), row.time.clone(), who(&row.actor), row.origin.clone(), what]
}

/// Shortens an identity to `user/alice` or `local/uid/0`: the cluster is always this one.
fn who(identity: &str) -> String {
    let inner = identity.strip_prefix("spiffe://");
    inner.and_then(|inner| inner.split_once('/')).map_or(identity, |(_, who)| who).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_show_the_actor_and_stay_on_one_line() {
        let record = |identity: &str, summary: &str| wire::AuditRecord {
            revision: 7,
            at_ms: 1_795_187_045_678,
            actor: Some(wire::Actor {
                identity: identity.to_owned(),
                origin: "192.0.2.9:5".to_owned(),
                call: "Control/GetJoinToken".to_owned(),
                summary: summary.to_owned(),
            }),
            ..wire::AuditRecord::default()
        };
        let rows = rows(vec![
            record("spiffe://c/user/alice", "created\nservice web"),
            record("local/uid/0", ""),
        ]);
        assert_eq!(
            table(&rows),
            "REVISION   TIME                       ACTOR         ORIGIN        CHANGE\n\
             7          2026-11-20T15:04:05.678Z   user/alice    192.0.2.9:5   created service web\n\
             7          2026-11-20T15:04:05.678Z   local/uid/0   192.0.2.9:5   Control/GetJoinToken"
        );
        assert_eq!(
            line(&rows[0]),
            "7  2026-11-20T15:04:05.678Z  user/alice  192.0.2.9:5  created service web"
        );
    }
}
