//! Formats public DNS names.

use crate::render::table;
use serde::Serialize;
use weft_proto::wire;

/// Name in a list. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct NameRow {
    name: String,
    ttl_seconds: u32,
    /// `current`, `updating`, `failing` or `paused`.
    status: &'static str,
    wanted: Vec<String>,
    served: Vec<String>,
    /// Why it is paused, or empty.
    pause: String,
    /// Empty unless it is failing.
    error: String,
    left_out: Vec<LeftOut>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct LeftOut {
    node: String,
    reason: String,
    message: String,
}

pub(crate) fn rows(listed: wire::ListDnsNamesResponse) -> Vec<NameRow> {
    let omitted = listed.nodes.into_iter().filter(|node| !node.omission.is_empty());
    let left_out: Vec<_> = omitted
        .map(|it| LeftOut { node: it.hostname, reason: it.omission, message: it.explanation })
        .collect();
    let row = |it: wire::ManagedName| NameRow {
        status: match (&it.failure, it.differs_since_ms) {
            _ if !it.pause.is_empty() => "paused",
            (Some(_), _) => "failing",
            (None, Some(_)) => "updating",
            (None, None) => "current",
        },
        name: it.name,
        ttl_seconds: it.ttl_seconds,
        wanted: it.wanted,
        served: it.served,
        pause: it.pause,
        error: it.failure.unwrap_or_default().error,
        left_out: left_out.clone(),
    };
    listed.names.into_iter().map(row).collect()
}

/// Formats the table of names, and below it the nodes that they all leave out.
pub(crate) fn table(rows: &[NameRow]) -> String {
    let line = |row: &NameRow| {
        let status = match [&row.pause, &row.error].into_iter().find(|why| !why.is_empty()) {
            Some(why) => format!("{}: {why}", row.status),
            None => row.status.to_owned(),
        };
        let ttl = format!("{}s", row.ttl_seconds);
        [row.name.clone(), ttl, row.wanted.join(","), row.served.join(","), status]
    };
    let names = table::table(["NAME", "TTL", "WANTED", "SERVED", "STATUS"], rows.iter().map(line));
    let Some(row) = rows.first().filter(|row| !row.left_out.is_empty()) else { return names };
    let nodes = row.left_out.iter().map(|it| [it.node.clone(), it.message.clone()]);
    format!("{}\n\n{}", names.trim_end(), table::table(["LEFT OUT", "REASON"], nodes))
}

/// Formats the changes to a name as the lines of a diff.
pub(crate) fn changes(name: &str, changes: &wire::DnsNameChanges) -> Vec<String> {
    let groups = [(' ', &changes.kept), ('+', &changes.added), ('-', &changes.removed)];
    let lines = groups
        .into_iter()
        .flat_map(|(sign, all)| all.iter().map(move |address| format!("  {sign} {address}")));
    [name.to_owned()].into_iter().chain(lines).collect()
}
