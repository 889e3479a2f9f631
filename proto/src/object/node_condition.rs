//! Defines the health of a node: the conditions that it can be in, and what each means for tasks.

use crate::named_enum::named_enum;
use crate::object::Node;
use crate::spec::{Runtime, TaskSpec};

named_enum! {
    /// Something that is wrong with a node.
    NodeCondition {
        /// Its container engine does not respond.
        EngineUnresponsive = "engine-unresponsive",
        /// Weft or the engine cannot write: no space, no inodes, or a read-only file system.
        DiskFull = "disk-full",
        /// Writes to its state directory hang.
        DiskStalled = "disk-stalled",
        /// The file system of its state directory has little space left.
        DiskNearlyFull = "disk-nearly-full",
        /// Its tunnel reaches no other node, while the others reach each other.
        Isolated = "isolated",
        /// Its kernel does not forward packets, and that cannot be turned on.
        ForwardingOff = "forwarding-off",
        /// Its clock differs from that of most nodes.
        ClockSkew = "clock-skew",
        /// It is down, and the last certificate that it reported has expired.
        CertificateExpired = "certificate-expired",
        /// A second machine has used its key.
        DuplicateIdentity = "duplicate-identity",
        /// Its agent responds, but it takes no part in the consensus of the managers.
        ManagerUnreachable = "manager-unreachable",
        /// Tasks that run on other nodes keep failing to start on it.
        StartsFailing = "starts-failing",
        /// It runs something else than the state says from which the cluster was recovered.
        AheadOfState = "ahead-of-state",
        /// Its agent responds, but its networks and load balancing no longer follow the state.
        OutOfSync = "out-of-sync",
    }
}

/// What a condition means for a task, from the least to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Impact {
    /// Nothing.
    None,
    /// It is better off on another node.
    Degraded,
    /// It is unlikely to start. One that runs is not affected.
    CannotStart,
    /// Clients on other nodes do not reach it.
    Unreachable,
}

impl NodeCondition {
    /// Returns what it means for a task with this spec.
    pub fn impact(self, spec: &TaskSpec) -> Impact {
        match self {
            Self::Isolated => Impact::Unreachable,
            Self::DiskFull | Self::AheadOfState | Self::DiskStalled => Impact::CannotStart,
            Self::EngineUnresponsive if spec.runtime == Runtime::Container => Impact::CannotStart,
            Self::DiskNearlyFull | Self::ForwardingOff | Self::StartsFailing | Self::OutOfSync => {
                Impact::Degraded
            }
            Self::EngineUnresponsive
            | Self::ClockSkew
            | Self::CertificateExpired
            | Self::DuplicateIdentity
            | Self::ManagerUnreachable => Impact::None,
        }
    }

    /// Checks whether it is one that a node finds out by itself. The managers judge the others.
    pub fn is_reported_by_node(self) -> bool {
        matches!(
            self,
            Self::EngineUnresponsive | Self::DiskFull | Self::DiskStalled | Self::ForwardingOff
        )
    }

    /// Describes it after the name of a node, as in `n3 has a full disk`.
    pub fn summary(self) -> &'static str {
        match self {
            Self::EngineUnresponsive => "has a container engine that does not respond",
            Self::DiskFull => "has a full or read-only disk",
            Self::DiskStalled => "has a stalled disk",
            Self::DiskNearlyFull => "has a nearly full disk",
            Self::Isolated => "reaches no other node",
            Self::ForwardingOff => "does not forward packets",
            Self::ClockSkew => "has a clock that differs from the other nodes'",
            Self::CertificateExpired => "has an expired certificate",
            Self::DuplicateIdentity => "shares its identity with another machine",
            Self::ManagerUnreachable => "is a manager, but does not vote",
            Self::AheadOfState => "is ahead of the recovered state",
            Self::OutOfSync => "does not apply changes to its load balancing",
            Self::StartsFailing => "fails to start tasks that run on other nodes",
        }
    }

    /// Says what to do about it on the node `host`.
    pub fn remedy(self, host: &str) -> String {
        match self {
            Self::EngineUnresponsive => format!(
                "restart Docker or Podman on {host}; if it was removed, start the daemon with \
                 --container-engine none"
            ),
            Self::DiskFull | Self::DiskNearlyFull => {
                format!(
                    "free space on {host}; \"weft volume ls --disks\" shows how much its volumes \
                     take, and \"weft doctor\" there names the directories"
                )
            }
            Self::AheadOfState => {
                "restore a newer backup; or run \"weft cluster resume\", which stops \
                 the services that differ, and then deploy and start their current versions"
                    .to_owned()
            }
            Self::DiskStalled => format!("check the storage of {host}: dmesg"),
            Self::Isolated | Self::ForwardingOff => format!("run \"weft doctor\" on {host}"),
            Self::StartsFailing => format!(
                "\"weft node ps {host}\" shows the errors; this ends when a task starts there, or after \
                 30 minutes"
            ),
            Self::OutOfSync => format!(
                "remove the cause that \"weft status\" or the log of the daemon on {host} names"
            ),
            Self::ClockSkew => format!("synchronize the clock of {host}: timedatectl"),
            Self::CertificateExpired => format!(
                "if {host} is running and does not return, \"weft cluster info\" there says how to \
                 renew it"
            ),
            Self::DuplicateIdentity => format!(
                "run \"weft cluster leave --force\" on the copy; if there is none, the key was \
                 stolen: weft node revoke {host}"
            ),
            Self::ManagerUnreachable => format!(
                "\"weft cluster info\" on {host} says why; to rebuild it: weft node demote {host}, \
                 then weft node promote {host}"
            ),
        }
    }
}

impl Node {
    /// Returns what is wrong with it.
    pub fn conditions(&self) -> impl Iterator<Item = NodeCondition> + '_ {
        let nearly_full = self.description.disk_nearly_full && !self.has(NodeCondition::DiskFull);
        let stored = self.status.conditions.keys().copied();
        stored
            .chain(nearly_full.then_some(NodeCondition::DiskNearlyFull))
            .chain(self.is_ahead().then_some(NodeCondition::AheadOfState))
    }

    /// Checks whether the leader has recorded a condition.
    pub fn has(&self, condition: NodeCondition) -> bool {
        self.status.conditions.contains_key(&condition)
    }

    /// Returns what its conditions mean for a task with this spec.
    pub fn impact(&self, spec: &TaskSpec) -> Impact {
        self.conditions().map(|condition| condition.impact(spec)).max().unwrap_or(Impact::None)
    }

    /// Returns the condition for which a task with this spec would not work here.
    pub fn blocking_condition(&self, spec: &TaskSpec) -> Option<NodeCondition> {
        let blocks = |condition: &NodeCondition| condition.impact(spec) >= Impact::CannotStart;
        self.conditions().filter(blocks).max_by_key(|condition| condition.impact(spec))
    }
}
