//! Formats the key epochs of encrypted networks, never the keys themselves.

use crate::render::{table, time};
use serde::Serialize;
use std::time::Duration;
use weft_proto::object::KeyPhase;
use weft_proto::time::Timestamp;
use weft_proto::wire;

/// Output of `weft cluster keys`. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct KeysInfo {
    /// Rotation interval.
    pub(crate) rotation_ms: u64,
    /// Oldest first.
    pub(crate) epochs: Vec<EpochRow>,
    /// Nodes that are up but do not have the newest key yet.
    pub(crate) awaited: Vec<AwaitedRow>,
}

/// Key epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct EpochRow {
    pub(crate) number: u64,
    /// `distributing`, `active` or `retired`.
    pub(crate) phase: String,
    /// In milliseconds of Unix time.
    pub(crate) born: Timestamp,
    pub(crate) since: Timestamp,
}

/// Node that does not have the newest key yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct AwaitedRow {
    pub(crate) node_id: String,
    pub(crate) hostname: String,
}

/// Converts a manager's response.
pub(crate) fn info(response: wire::GetKeysResponse) -> KeysInfo {
    let row = |epoch: &wire::KeyEpoch| EpochRow {
        number: epoch.number,
        phase: KeyPhase::try_from(epoch.phase()).map(|phase| phase.to_string()).unwrap_or_default(),
        born: Timestamp::from_millis(epoch.born_at_ms),
        since: Timestamp::from_millis(epoch.since_ms),
    };
    let nodes = response.awaited_node_ids.into_iter().zip(response.awaited_hostnames);
    KeysInfo {
        rotation_ms: response.rotation_ms,
        epochs: response.epochs.iter().map(row).collect(),
        awaited: nodes.map(|(node_id, hostname)| AwaitedRow { node_id, hostname }).collect(),
    }
}

/// Returns the epoch of the active key; 0 if there is none.
pub(crate) fn active(info: &KeysInfo) -> u64 {
    info.epochs.iter().find(|epoch| epoch.phase == "active").map_or(0, |epoch| epoch.number)
}

/// Formats the text output.
pub(crate) fn text(info: &KeysInfo, now: Timestamp) -> String {
    let every = time::span(Duration::from_millis(info.rotation_ms));
    if info.epochs.is_empty() {
        return format!(
            "There are no keys yet: the first one is created with the first encrypted network, \
             and is then rotated every {every}."
        );
    }
    let line = |epoch: &EpochRow| {
        [
            epoch.number.to_string(),
            table::capitalize(&epoch.phase),
            time::ago(now, epoch.born),
            time::ago(now, epoch.since),
        ]
    };
    let header = ["EPOCH", "PHASE", "CREATED", "PHASE SINCE"];
    let epochs = table::table(header, info.epochs.iter().map(line));
    let mut text = format!("{epochs}\n\nKeys are rotated every {every}.");
    if let Some(waits) = waits(info) {
        text.push_str(&format!("\n{}.", table::one_line(&waits)));
    }
    text
}

/// Formats the nodes that the newest key is waiting for.
pub(crate) fn waits(info: &KeysInfo) -> Option<String> {
    let newest = info.epochs.last()?;
    let names: Vec<&str> = info
        .awaited
        .iter()
        .map(|node| match node.hostname.as_str() {
            "" => node.node_id.as_str(),
            hostname => hostname,
        })
        .collect();
    if names.is_empty() {
        return None;
    }
    Some(format!("Epoch {} is waiting for {}", newest.number, names.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: i64 = 1_795_184_566_000;

    fn epoch(number: u64, phase: wire::key_epoch::Phase, ago_ms: i64) -> wire::KeyEpoch {
        wire::KeyEpoch {
            number,
            key: Vec::new(),
            born_at_ms: NOW - ago_ms,
            phase: phase.into(),
            since_ms: NOW - ago_ms / 2,
            base: None,
        }
    }

    const KEYS: &str = r"EPOCH   PHASE          CREATED          PHASE SINCE
6       Retired        24 hours ago     12 hours ago
7       Active         12 hours ago     6 hours ago
8       Distributing   10 seconds ago   5 seconds ago

Keys are rotated every 12h.
Epoch 8 is waiting for n2, n3.";

    #[test]
    fn keys_are_listed_by_epoch_with_the_nodes_that_lack_the_newest() {
        let response = wire::GetKeysResponse {
            epochs: vec![
                epoch(6, wire::key_epoch::Phase::Retired, 24 * 3_600_000),
                epoch(7, wire::key_epoch::Phase::Active, 12 * 3_600_000),
                epoch(8, wire::key_epoch::Phase::Distributing, 10_000),
            ],
            rotation_ms: 12 * 3_600_000,
            awaited_node_ids: vec!["a".to_owned(), "b".to_owned()],
            awaited_hostnames: vec!["n2".to_owned(), "n3".to_owned()],
            shown: None,
        };
        let info = info(response);
        assert_eq!(text(&info, Timestamp::from_millis(NOW)), KEYS);
        assert_eq!(active(&info), 7);
        let json = serde_json::to_value(&info).unwrap();
        assert_eq!(json["epochs"][2]["phase"], "distributing");
        assert_eq!(json["awaited"][1]["hostname"], "n3");
    }

    #[test]
    fn a_cluster_without_keys_explains_when_they_are_created() {
        let info =
            info(wire::GetKeysResponse { rotation_ms: 1_000, ..wire::GetKeysResponse::default() });
        let text = text(&info, Timestamp::from_millis(NOW));
        assert!(text.contains("no keys yet") && text.contains("every 1s"), "{text}");
        assert_eq!((active(&info), waits(&info)), (0, None));
    }
}
