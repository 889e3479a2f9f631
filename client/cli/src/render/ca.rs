//! Formats the root CA and the progress of its rotation.

use crate::render::{table, time};
use serde::Serialize;
use std::time::Duration;
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_proto::wire::root_rotation::Stage;

/// Output of `weft cluster ca`. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Ca {
    /// Hash of the root certificate, as in join tokens.
    pub(crate) root_digest: String,
    pub(crate) expires: String,
    /// `expires` in milliseconds of Unix time, like other times in JSON.
    pub(crate) expires_ms: Timestamp,
    /// Validity period of node certificates.
    pub(crate) certificate_ttl: String,
    /// The root certificate, PEM.
    pub(crate) root: String,
    /// Null if none is in progress.
    pub(crate) rotation: Option<Rotation>,
    #[serde(skip)]
    begun: Option<String>,
}

/// Rotation to another root CA.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Rotation {
    /// `spreading`, `issuing` or `returning`.
    pub(crate) stage: &'static str,
    /// Hash of the new root.
    pub(crate) new_root_digest: String,
    pub(crate) started: String,
    /// `started` in milliseconds of Unix time.
    pub(crate) started_ms: Timestamp,
    /// Total number of nodes.
    pub(crate) nodes: u32,
    /// Nodes that the current stage is waiting for.
    pub(crate) waiting: Vec<Waiting>,
}

/// Node that the rotation is waiting for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Waiting {
    pub(crate) node_id: String,
    pub(crate) hostname: String,
    /// `ready`, `down` or `unknown`.
    pub(crate) status: String,
    pub(crate) reason: String,
}

fn word(stage: Stage) -> &'static str {
    match stage {
        Stage::Spreading => "spreading",
        Stage::Issuing => "issuing",
        Stage::Returning => "returning",
        Stage::Unspecified => "unknown",
    }
}

fn meaning(stage: Stage) -> &'static str {
    match stage {
        Stage::Spreading => "distributing trust in the new root CA",
        Stage::Issuing => "issuing certificates of the new root CA",
        Stage::Returning => "aborted: issuing certificates of the old root CA again",
        Stage::Unspecified => "unknown stage of a newer version",
    }
}

/// Maximum number of nodes to name in a line.
const MAX_NAMES: usize = 5;

/// Formats the progress: `Stage 1 of 2: distributing trust in the new root CA; 2/3 nodes ready
/// ...`.
pub(crate) fn progress(progress: &wire::RotationProgress) -> String {
    let stage = progress.stage();
    let number = match stage {
        Stage::Spreading => "Stage 1 of 2: ",
        Stage::Issuing => "Stage 2 of 2: ",
        Stage::Returning | Stage::Unspecified => "",
    };
    let all = usize::try_from(progress.nodes).unwrap_or(usize::MAX);
    let ready = all.saturating_sub(progress.waiting.len());
    let mut line = format!("{number}{}; {ready}/{all} nodes ready", meaning(stage));
    let named: Vec<_> = progress
        .waiting
        .iter()
        .take(MAX_NAMES)
        .map(|node| format!("{} ({})", node.hostname, node.state))
        .collect();
    if !named.is_empty() {
        line.push_str(&format!(", waiting for {}", named.join(", ")));
    }
    match progress.waiting.len().saturating_sub(MAX_NAMES) {
        0 => line,
        more => format!("{line} and {more} more"),
    }
}

/// Converts a manager's response.
pub(crate) fn ca(response: wire::GetCaResponse, now: Timestamp) -> Ca {
    let ttl = Duration::from_millis(response.certificate_ttl_ms);
    let begun = response.rotation.as_ref().map(|rotation| {
        let started = Timestamp::from_millis(rotation.started_ms);
        format!("{}, started {}", progress(rotation), time::ago(now, started))
    });
    Ca {
        root_digest: response.digest,
        expires: time::rfc3339(Timestamp::from_millis(response.not_after_ms)),
        expires_ms: Timestamp::from_millis(response.not_after_ms),
        certificate_ttl: time::span(ttl),
        root: response.root_pem,
        rotation: response.rotation.map(|rotation| Rotation {
            stage: word(rotation.stage()),
            started: time::rfc3339(Timestamp::from_millis(rotation.started_ms)),
            started_ms: Timestamp::from_millis(rotation.started_ms),
            nodes: rotation.nodes,
            new_root_digest: rotation.digest,
            waiting: rotation.waiting.into_iter().map(Waiting::from).collect(),
        }),
        begun,
    }
}

impl From<wire::RotationWait> for Waiting {
    fn from(node: wire::RotationWait) -> Self {
        Waiting {
            node_id: node.node_id,
            hostname: node.hostname,
            status: node.state,
            reason: node.reason,
        }
    }
}

/// Formats the text output.
pub(crate) fn text(ca: &Ca) -> String {
    let mut rows = vec![
        ("Root digest", ca.root_digest.clone()),
        ("Root expires", ca.expires.clone()),
        ("Certificate lifetime", ca.certificate_ttl.clone()),
    ];
    if let (Some(rotation), Some(started)) = (&ca.rotation, &ca.begun) {
        rows.push(("New root digest", rotation.new_root_digest.clone()));
        rows.push(("Rotation", started.clone()));
        for node in &rotation.waiting {
            rows.push((
                "Waiting for",
                format!("{} ({}): {}", node.hostname, node.status, node.reason),
            ));
        }
    }
    format!("{}\n\n{}", table::pairs(&rows), ca.root.trim_end())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(rotation: Option<wire::RotationProgress>) -> wire::GetCaResponse {
        wire::GetCaResponse {
            previous_sha256: Vec::new(),
            root_pem: "-----BEGIN CERTIFICATE-----\nabc\n-----END CERTIFICATE-----\n".to_owned(),
            digest: "aa11".to_owned(),
            not_after_ms: 1_795_187_045_678,
            certificate_ttl_ms: 86_400_000,
            rotation,
        }
    }

    fn under_way(stage: Stage, waiting: &[&str]) -> wire::RotationProgress {
        let node = |hostname: &&str| wire::RotationWait {
            node_id: "id".to_owned(),
            hostname: (*hostname).to_owned(),
            state: "down".to_owned(),
            reason: "does not trust the new root yet".to_owned(),
        };
        wire::RotationProgress {
            stage: stage.into(),
            digest: "bb22".to_owned(),
            started_ms: 0,
            nodes: 7,
            waiting: waiting.iter().map(node).collect(),
        }
    }

    const QUIET: &str = "Root digest:           aa11
Root expires:          2026-11-20T15:04:05.678Z
Certificate lifetime:  24h

-----BEGIN CERTIFICATE-----
abc
-----END CERTIFICATE-----";

    const CHANGING: &str = "Root digest:           aa11
Root expires:          2026-11-20T15:04:05.678Z
Certificate lifetime:  24h
New root digest:       bb22
Rotation:              Stage 1 of 2: distributing trust in the new root CA; 6/7 nodes ready, waiting for n3 (down), started 2 minutes ago
Waiting for:           n3 (down): does not trust the new root yet

-----BEGIN CERTIFICATE-----
abc
-----END CERTIFICATE-----";

    #[test]
    fn the_root_and_the_nodes_that_block_a_rotation_are_shown() {
        let now = Timestamp::from_millis(150_000);
        assert_eq!(text(&ca(answer(None), now)), QUIET);
        let changing = ca(answer(Some(under_way(Stage::Spreading, &["n3"]))), now);
        assert_eq!(text(&changing), CHANGING);
        let json = serde_json::to_value(&changing).unwrap();
        assert_eq!(json["rotation"]["stage"], "spreading");
        assert_eq!(json["rotation"]["waiting"][0]["hostname"], "n3");
        assert_eq!(json["root_digest"], "aa11");
        assert_eq!(json.get("begun"), None);
    }

    #[test]
    fn a_line_names_a_few_of_the_nodes() {
        let many = ["a", "b", "c", "d", "e", "f", "g"];
        assert_eq!(
            progress(&under_way(Stage::Issuing, &many)),
            "Stage 2 of 2: issuing certificates of the new root CA; 0/7 nodes ready, waiting for a \
             (down), b (down), c (down), d (down), e (down) and 2 more"
        );
        assert_eq!(
            progress(&under_way(Stage::Returning, &[])),
            "aborted: issuing certificates of the old root CA again; 7/7 nodes ready"
        );
    }
}
