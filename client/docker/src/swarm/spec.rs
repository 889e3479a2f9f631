//! Defines the settings of a swarm, and rejects those that Weft does not support.

use crate::error::{ApiError, Result};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;
use weft_proto::defaults;

/// Settings of a swarm.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct SwarmSpec {
    name: String,
    labels: BTreeMap<String, String>,
    orchestration: Orchestration,
    raft: Raft,
    dispatcher: Dispatcher,
    #[serde(rename = "CAConfig")]
    pub(super) ca: CaConfig,
    /// Ansible expects it even when it is empty.
    task_defaults: TaskDefaults,
    pub(super) encryption_config: EncryptionConfig,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Orchestration {
    task_history_retention_limit: Option<usize>,
}

/// Weft has no such settings, so they are all zero.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Raft {
    snapshot_interval: u64,
    keep_old_snapshots: u64,
    log_entries_for_slow_followers: u64,
    election_tick: u64,
    heartbeat_tick: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Dispatcher {
    heartbeat_period: u64,
}

/// Settings of the CA.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct CaConfig {
    /// Nanoseconds.
    pub(super) node_cert_expiry: u64,
    #[serde(rename = "ExternalCAs", skip_serializing_if = "Vec::is_empty")]
    external_cas: Vec<Value>,
    #[serde(rename = "SigningCACert", skip_serializing_if = "String::is_empty")]
    pub(super) signing_ca_cert: String,
    #[serde(rename = "SigningCAKey", skip_serializing_if = "String::is_empty")]
    pub(super) signing_ca_key: String,
    /// A counter. Increasing it requests a new root.
    pub(super) force_rotate: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct TaskDefaults {
    #[serde(skip_serializing_if = "Option::is_none")]
    log_driver: Option<Value>,
}

/// Encryption of the managers' disks.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct EncryptionConfig {
    pub(super) auto_lock_managers: bool,
}

impl SwarmSpec {
    /// Builds the settings of a cluster.
    pub(super) fn of(certificate_ttl_ms: u64, autolock: bool) -> Self {
        SwarmSpec {
            name: "default".to_owned(),
            orchestration: Orchestration {
                task_history_retention_limit: Some(defaults::TASK_HISTORY),
            },
            ca: CaConfig {
                node_cert_expiry: certificate_ttl_ms.saturating_mul(1_000_000),
                ..CaConfig::default()
            },
            encryption_config: EncryptionConfig { auto_lock_managers: autolock },
            ..SwarmSpec::default()
        }
    }

    /// Returns the requested certificate lifetime, if one was specified.
    pub(super) fn certificate_ttl_ms(&self) -> Option<u64> {
        Some(self.ca.node_cert_expiry / 1_000_000).filter(|ttl| *ttl != 0)
    }

    /// Rejects unsupported settings. Docker's defaults are accepted, since clients send them.
    pub(super) fn check(&self) -> Result<()> {
        let history = self.orchestration.task_history_retention_limit;
        let heartbeat = u64::try_from(Duration::from_secs(5).as_nanos()).unwrap_or_default();
        let raft = &self.raft;
        let error = [
            ("Name", !matches!(self.name.as_str(), "" | "default")),
            ("Labels", !self.labels.is_empty()),
            (
                "Orchestration.TaskHistoryRetentionLimit",
                history.is_some_and(|limit| limit != defaults::TASK_HISTORY),
            ),
            ("Raft.SnapshotInterval", !matches!(raft.snapshot_interval, 0 | 10_000)),
            ("Raft.KeepOldSnapshots", raft.keep_old_snapshots != 0),
            (
                "Raft.LogEntriesForSlowFollowers",
                !matches!(raft.log_entries_for_slow_followers, 0 | 500),
            ),
            ("Raft.ElectionTick", !matches!(raft.election_tick, 0 | 3 | 10)),
            ("Raft.HeartbeatTick", !matches!(raft.heartbeat_tick, 0 | 1)),
            (
                "Dispatcher.HeartbeatPeriod",
                ![0, heartbeat].contains(&self.dispatcher.heartbeat_period),
            ),
            ("CAConfig.ExternalCAs", !self.ca.external_cas.is_empty()),
            ("TaskDefaults.LogDriver", self.task_defaults.log_driver.is_some()),
        ];
        match error.into_iter().find(|(_, error)| *error) {
            Some((field, _)) => {
                Err(ApiError::unsupported(format!("Weft has no setting {field}: leave it out")))
            }
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::loose_json::from_slice;

    fn read(text: &str) -> SwarmSpec {
        from_slice(text.as_bytes()).unwrap()
    }

    #[test]
    fn unchanged_settings_and_dockers_defaults_are_accepted() {
        let own = SwarmSpec::of(86_400_000, true);
        let text = serde_json::to_string(&own).unwrap();
        assert_eq!(read(&text), own);
        own.check().unwrap();
        let docker = r#"{"Name":"default","Labels":null,"Orchestration":{"TaskHistoryRetentionLimit":5},
            "Raft":{"SnapshotInterval":10000,"KeepOldSnapshots":0,"LogEntriesForSlowFollowers":500,
            "ElectionTick":3,"HeartbeatTick":1},"Dispatcher":{"HeartbeatPeriod":5000000000},
            "CAConfig":{"NodeCertExpiry":7776000000000000},"TaskDefaults":{},
            "EncryptionConfig":{"AutoLockManagers":false}}"#;
        let docker = read(docker);
        docker.check().unwrap();
        assert_eq!(docker.certificate_ttl_ms(), Some(7_776_000_000));
        assert_eq!(read("{}").certificate_ttl_ms(), None);
    }

    #[test]
    fn unsupported_settings_are_rejected_by_name() {
        for (text, field) in [
            (r#"{"Orchestration":{"TaskHistoryRetentionLimit":9}}"#, "TaskHistoryRetentionLimit"),
            (r#"{"Dispatcher":{"HeartbeatPeriod":1}}"#, "HeartbeatPeriod"),
            (r#"{"CAConfig":{"ExternalCAs":[{"URL":"x"}]}}"#, "ExternalCAs"),
        ] {
            let error = read(text).check().unwrap_err();
            assert_eq!(error.status.as_u16(), 501);
            assert!(error.message.contains(field), "{error}");
        }
    }
}
