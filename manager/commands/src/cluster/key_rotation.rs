//! Rotates the keys of encrypted networks, and sets the interval of automatic rotation.

use crate::error::ApiError;
use crate::{cluster, redact};
use std::time::Duration;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_proto::command::Change;
use weft_proto::convert::{ConvertError, KEY_ROTATIONS};
use weft_proto::object::Cluster;
use weft_proto::{NodeId, wire};

/// Holds a requested change.
#[derive(Clone, Copy, Debug)]
pub struct KeyUpdate {
    /// Rotate now.
    rotate: bool,
    /// New interval between rotations.
    every: Option<Duration>,
}

/// Holds the outcome of a change.
#[derive(Clone, Copy, Debug)]
pub struct KeyUpdateOutcome {
    /// Epoch of the newest key, once the leader has created it.
    pub epoch: u64,
    /// Interval between rotations.
    pub every: Duration,
}

impl KeyUpdate {
    /// Validates a request.
    pub fn read(request: &wire::UpdateKeysRequest) -> Result<Self, ApiError> {
        let every = request.rotation_ms.map(Duration::from_millis);
        if let Some(every) = every.filter(|every| !KEY_ROTATIONS.contains(every)) {
            return Err(ApiError::Field(ConvertError::at(
                "rotation_ms",
                format!(
                    "invalid interval {every:?}: expected {:?} to 30 days",
                    KEY_ROTATIONS.start()
                ),
            )));
        }
        Ok(KeyUpdate { rotate: request.rotate, every })
    }

    /// Summarizes the change for the audit log.
    pub fn summary(self) -> String {
        let every = self.every.map(|every| format!("rotate every {every:?}"));
        let parts: Vec<String> =
            self.rotate.then(|| "rotate now".to_owned()).into_iter().chain(every).collect();
        format!("keys of encrypted networks: {}", parts.join(", "))
    }

    /// Requests a new key, which the leader then creates. While one is being distributed, that one
    /// counts as new.
    pub fn decide(self, state: &State) -> Result<Decision<KeyUpdateOutcome>, ApiError> {
        let old = cluster::get(state)?;
        let mut cluster = Cluster::clone(&old);
        let ring = state.key_ring();
        let newest = ring.map_or(0, |ring| ring.newest());
        let under_way = ring.is_some_and(|ring| ring.distributing().is_some());
        if self.rotate && !under_way {
            cluster.keys_wanted = cluster.keys_wanted.max(newest + 1);
        }
        cluster.settings.key_rotation = self.every.unwrap_or(cluster.settings.key_rotation);
        let outcome = KeyUpdateOutcome {
            epoch: newest.max(cluster.keys_wanted),
            every: cluster.settings.key_rotation,
        };
        let changes = if cluster == *old { Vec::new() } else { vec![Change::update(cluster)] };
        Ok(Decision { changes, outcome })
    }
}

/// Lists the key epochs, and the nodes that the leader waits for.
pub fn get(state: &State, awaited: &[NodeId]) -> Result<wire::GetKeysResponse, ApiError> {
    let ring = state.key_ring();
    // The last report may be older than the state.
    let waiting = ring.is_some_and(|ring| ring.distributing().is_some());
    let nodes: Vec<_> =
        awaited.iter().filter(|_| waiting).filter_map(|id| state.node(*id)).collect();
    let rotation = cluster::get(state)?.settings.key_rotation;
    Ok(wire::GetKeysResponse {
        epochs: ring.map(|ring| redact::epochs(ring)).unwrap_or_default(),
        rotation_ms: u64::try_from(rotation.as_millis()).unwrap_or(u64::MAX),
        awaited_node_ids: nodes.iter().map(|node| node.id.to_string()).collect(),
        awaited_hostnames: nodes.iter().map(|node| node.description.hostname.clone()).collect(),
        shown: None,
    })
}
