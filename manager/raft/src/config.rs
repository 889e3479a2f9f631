//! Configures one member, and translates the settings for openraft.

use crate::encryption::seal::Sealing;
use crate::member::Member;
use openraft::{SnapshotPolicy, StepDownPolicy};
use std::path::PathBuf;
use std::time::Duration;
use weft_proto::ClusterId;

/// Largest command that a member may be configured to accept, in bytes. Together with
/// [`APPEND_BYTES`] it bounds the size of one message between members.
pub(crate) const MAX_COMMAND: usize = 4 << 20;

/// Target size of one append message, in bytes; a larger entry is sent alone. A message of this
/// size crosses a 100 Mbit/s link within a heartbeat interval.
pub(crate) const APPEND_BYTES: usize = 1 << 20;

/// Largest message that a receiver accepts, in bytes: the largest batch, plus the largest entry
/// that may have been added to it, plus room for the envelope.
pub(crate) const MESSAGE_BYTES: usize = MAX_COMMAND + APPEND_BYTES + (1 << 20);

/// Heartbeat and election timeouts.
///
/// A follower waits `election_max` (its leader's lease) and then a random time between
/// `election_min` and `election_max` before it starts an election. So a cluster without a leader
/// has a new one after `election_max + election_min` to `2 * election_max`, plus a round trip. All
/// members must use the same timing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Interval between two heartbeats of the leader.
    pub heartbeat: Duration,
    /// Lower bound of the randomized part of the election timeout.
    pub election_min: Duration,
    /// Upper bound of the randomized part, and the length of the leader's lease.
    pub election_max: Duration,
}

impl Timing {
    /// Timing for members in one data center, on machines with spare CPU: measured failover is 0.5
    /// to 0.9 s, and a leader may stall for 450 ms without losing its leadership.
    pub const LAN: Timing = Timing {
        heartbeat: Duration::from_millis(50),
        election_min: Duration::from_millis(150),
        election_max: Duration::from_millis(300),
    };

    /// Timeout for the reply to a heartbeat. It is the longest that openraft allows, since it must
    /// send one before the first election can start. openraft waits for three quarters of it.
    fn reply_timeout(self) -> Duration {
        self.election_min * 19 / 20
    }
}

impl Default for Timing {
    /// 150 / 300-600 ms: measured failover is 0.9 to 1.2 s, and a leader may be silent for 900 ms.
    /// Chosen over [`Timing::LAN`] because managers run alongside workloads and on small virtual
    /// machines, where pauses of half a second are common and must not cause a leader change.
    fn default() -> Self {
        Timing {
            heartbeat: Duration::from_millis(150),
            election_min: Duration::from_millis(300),
            election_max: Duration::from_millis(600),
        }
    }
}

/// Settings of one member.
#[derive(Clone, Debug)]
pub struct RaftConfig {
    /// Identity of this member. The Raft id must be the one that its directory was created for.
    pub me: Member,
    /// Cluster id; peers of other clusters are refused.
    pub cluster: ClusterId,
    /// Data directory, with the log and the snapshot. Created when missing; used by one process.
    pub dir: PathBuf,
    /// Encryption at rest of the directory. Off by default.
    pub sealing: Sealing,
    /// Heartbeat and election timeouts.
    pub timing: Timing,
    /// Number of entries between two snapshots. Default 10,000: about as many are replayed at a
    /// restart, at most.
    pub snapshot_every: u64,
    /// Number of entries retained before a snapshot's end, so that a follower that was briefly
    /// offline catches up from the log instead of receiving a whole snapshot. Default 2,000.
    pub keep_entries: u64,
    /// Largest accepted command, in bytes. Default 1 MiB, at most 4 MiB.
    pub max_command: usize,
    /// Timeout of a proposal, after which its outcome counts as unknown, and of each step of a
    /// membership change. Default 10 s.
    pub propose_timeout: Duration,
    /// Duration of a disk write above which a leader transfers its leadership. Default 1 s.
    pub slow_disk: Duration,
    /// Duration of a disk write above which the member fails. Default 30 s.
    pub dead_disk: Duration,
}

/// Invalid or contradictory settings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// Elections would start between two heartbeats, or candidates would split the vote.
    #[error("invalid timing {timing:?}: expected 0 < 2 * heartbeat <= election_min < election_max")]
    Timing {
        /// The rejected value.
        timing: Timing,
    },
    /// `max_command` is zero, or larger than a message between members may be.
    #[error("invalid max_command of {asked} bytes: expected 1 to {MAX_COMMAND}")]
    MaxCommand {
        /// The rejected value.
        asked: usize,
    },
    /// `snapshot_every` is out of range.
    #[error("invalid snapshot_every of {asked}: expected 1 to 1,000,000")]
    SnapshotEvery {
        /// The rejected value.
        asked: u64,
    },
    /// openraft's own check, which the ones above should make unreachable.
    #[error("the consensus engine rejected the settings: {reason}")]
    Engine {
        /// openraft's message.
        reason: String,
    },
}

impl RaftConfig {
    /// Returns the default settings.
    pub fn new(me: Member, cluster: ClusterId, dir: impl Into<PathBuf>) -> Self {
        RaftConfig {
            me,
            cluster,
            dir: dir.into(),
            sealing: Sealing::default(),
            timing: Timing::default(),
            snapshot_every: 10_000,
            keep_entries: 2_000,
            max_command: 1 << 20,
            propose_timeout: Duration::from_secs(10),
            slow_disk: Duration::from_secs(1),
            dead_disk: Duration::from_secs(30),
        }
    }

    fn validate(&self) -> Result<(), ConfigError> {
        let Timing { heartbeat, election_min, election_max } = self.timing;
        if heartbeat < Duration::from_millis(1)
            || election_min < heartbeat * 2
            || election_max <= election_min
        {
            return Err(ConfigError::Timing { timing: self.timing });
        }
        if self.max_command == 0 || self.max_command > MAX_COMMAND {
            return Err(ConfigError::MaxCommand { asked: self.max_command });
        }
        if self.snapshot_every == 0 || self.snapshot_every > 1_000_000 {
            return Err(ConfigError::SnapshotEvery { asked: self.snapshot_every });
        }
        Ok(())
    }

    /// Translates the settings into openraft's.
    pub(crate) fn engine(&self) -> Result<openraft::Config, ConfigError> {
        self.validate()?;
        let max = millis(self.timing.election_max);
        let config = openraft::Config {
            cluster_name: self.cluster.to_string(),
            // `heartbeat_timer` triggers them, so the interval is only the timeout of a reply.
            enable_heartbeat: false,
            heartbeat_interval: millis(self.timing.reply_timeout()),
            election_timeout_min: millis(self.timing.election_min),
            election_timeout_max: max,
            // Off by default; without it a member that comes back from isolation disrupts a working
            // leader.
            enable_pre_vote: Some(true),
            // `check_quorum` does this, for entries too, and accounts for slow disks. With both,
            // the pauses would fall at different times and leave a new leader almost no time to
            // send.
            quorum_loss_probe_interval: None,
            // On by default: a restarted leader would start an election at once, without a pre-vote.
            enable_leader_restore: Some(false),
            heartbeat_min_interval: Some(0),
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_every),
            max_in_snapshot_log_to_keep: self.keep_entries,
            purge_batch_size: self.snapshot_every.min(256),
            // Must exceed the distance between snapshots, or a follower that lags by one snapshot
            // would be sent the next one forever.
            replication_lag_threshold: self.snapshot_every.saturating_mul(2).max(self.keep_entries),
            max_payload_entries: 256,
            max_append_entries: Some(1024),
            // The default of 200 ms is too short for a snapshot; `network` monitors progress
            // instead.
            install_snapshot_timeout: 60_000,
            backoff: Some("20ms 40ms 80ms 160ms 320ms 500ms".to_owned()),
            api_channel_size: Some(8192),
            state_machine_channel_size: Some(1024),
            removed_leader_step_down: StepDownPolicy::After(150),
            ..Default::default()
        };
        config.validate().map_err(|e| ConfigError::Engine { reason: e.to_string() })
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::RaftId;
    use weft_proto::NodeId;

    fn config() -> RaftConfig {
        let me = Member {
            raft_id: RaftId(1),
            node_id: NodeId::from_entropy(1),
            addr: ([127, 0, 0, 1], 2377).into(),
        };
        RaftConfig::new(me, ClusterId::from_entropy(1), "/nonexistent")
    }

    #[test]
    fn the_defaults_and_the_lan_timing_are_accepted() {
        let mut config = config();
        assert!(config.engine().is_ok());
        config.timing = Timing::LAN;
        assert!(config.engine().is_ok());
    }

    #[test]
    fn the_dangerous_engine_defaults_are_overridden() {
        let engine = config().engine().unwrap();
        assert_eq!(engine.enable_pre_vote, Some(true));
        assert_eq!(engine.enable_leader_restore, Some(false));
        assert_eq!(engine.heartbeat_interval, 285, "answers may be late");
    }

    #[test]
    fn contradictory_settings_are_rejected() {
        let mut tight = config();
        tight.timing.election_min = tight.timing.heartbeat;
        assert!(matches!(tight.engine(), Err(ConfigError::Timing { .. })));
        let mut large = config();
        large.max_command = MAX_COMMAND + 1;
        assert!(matches!(large.engine(), Err(ConfigError::MaxCommand { .. })));
        let mut never = config();
        never.snapshot_every = 0;
        assert!(matches!(never.engine(), Err(ConfigError::SnapshotEvery { .. })));
    }
}
