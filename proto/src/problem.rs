//! Defines the severity of problems, what they are about, and mutes.

use crate::named_enum::named_enum;
use crate::time::Timestamp;
use crate::{ServiceId, wire};
use std::collections::BTreeSet;

named_enum! {
    /// How bad a problem is, the worst first.
    Severity {
        /// Something does not work.
        Critical = "critical",
        /// It works, but is at risk.
        Warning = "warning",
    }
}

named_enum! {
    /// The kind of object that a problem is about.
    ObjectKind {
        /// The cluster as a whole.
        Cluster = "cluster",
        /// A node, or a machine that asks to become one.
        Node = "node",
        /// A service or a job.
        Service = "service",
        /// A stack.
        Stack = "stack",
        /// A volume.
        Volume = "volume",
        /// A backup target.
        BackupTarget = "backup-target",
        /// The certificate of a host name.
        Certificate = "certificate",
        /// A receiver of notifications.
        Receiver = "receiver",
        /// A public DNS name.
        DnsName = "dns-name",
    }
}

named_enum! {
    /// The kind of an entry of the history.
    EntryKind {
        /// A problem.
        Problem = "problem",
        /// A release of a stack, or an update of a service outside of stacks.
        Release = "release",
        /// Failures of a service's tasks in quick succession.
        Restart = "restart",
    }
}

/// What a problem does to a service. One that is down has both effects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// Some of its replicas or requests fail.
    Degraded(ServiceId),
    /// All of them do.
    Down(ServiceId),
}

/// The effects of one problem.
pub type Effects = BTreeSet<Effect>;

impl Effect {
    /// Returns the service that is affected.
    pub fn service(self) -> ServiceId {
        let (Self::Degraded(id) | Self::Down(id)) = self;
        id
    }

    /// Returns the message.
    pub fn to_wire(&self) -> wire::Effect {
        wire::Effect { service_id: self.service().to_string(), down: matches!(self, Self::Down(_)) }
    }

    /// Reads the message; `None` if it names no service.
    pub fn from_wire(wire: &wire::Effect) -> Option<Effect> {
        wire.service_id.parse().ok().map(if wire.down { Self::Down } else { Self::Degraded })
    }
}

/// Keeps a problem from being reported for some time, unless it gets worse.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mute {
    /// Its end.
    pub until: Timestamp,
    /// The name of the user who asked for it.
    pub by: String,
    /// The name of the problem's object, by which users find it after the problem has ended.
    pub object_name: String,
    /// Why the user has muted it; may be empty.
    pub reason: String,
    /// The severity that the user saw. Without one, as up to 0.4.0, it covers anything.
    pub severity: Option<Severity>,
    /// The effects that the user saw.
    pub effects: Effects,
}

impl Mute {
    /// Returns it with the key of its problem.
    pub fn to_wire(&self, key: &str) -> wire::ProblemMute {
        wire::ProblemMute {
            key: key.to_owned(),
            until_ms: self.until.as_millis(),
            by: self.by.clone(),
            object_name: self.object_name.clone(),
            reason: self.reason.clone(),
            severity: self.severity.map(|it| it.to_string()).unwrap_or_default(),
            effects: self.effects.iter().map(Effect::to_wire).collect(),
        }
    }
}

impl From<wire::ProblemMute> for Mute {
    fn from(wire: wire::ProblemMute) -> Self {
        Mute {
            until: Timestamp::from_millis(wire.until_ms),
            by: wire.by,
            object_name: wire.object_name,
            reason: wire.reason,
            severity: wire.severity.parse().ok(),
            effects: wire.effects.iter().filter_map(Effect::from_wire).collect(),
        }
    }
}
