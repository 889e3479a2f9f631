//! Defines the severity of problems, what they are about, and mutes.

use crate::named_enum::named_enum;
use crate::time::Timestamp;
use crate::wire;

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

/// Keeps a problem from being reported for some time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mute {
    /// Its end.
    pub until: Timestamp,
    /// The name of the user who asked for it.
    pub by: String,
    /// The name of the problem's object, by which users find it after the problem has ended.
    pub object_name: String,
}

impl Mute {
    /// Returns it with the key of its problem.
    pub fn to_wire(&self, key: &str) -> wire::ProblemMute {
        let Mute { until, by, object_name } = self.clone();
        wire::ProblemMute { key: key.to_owned(), until_ms: until.as_millis(), by, object_name }
    }
}
