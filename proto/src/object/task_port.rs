//! Defines the ports of a task to which the cluster sends traffic.

use crate::spec::Protocol;
use serde::{Deserialize, Serialize};

/// What leads to a port of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PortSource {
    /// HTTP routes.
    Route,
    /// This published port; `None`: one that the cluster chose.
    Published(Option<u16>),
    /// Other tasks, as far as that is known: a predecessor had it open.
    Inherited,
}

/// A port of a task to which the cluster sends traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskPort {
    /// Transport protocol.
    pub protocol: Protocol,
    /// Port that the task should listen on.
    pub target: u16,
    /// What leads to it.
    pub source: PortSource,
    /// Its predecessors served this traffic, so the task fails unless it listens.
    pub required: bool,
}

impl TaskPort {
    /// Maximum number for one task. A range may have thousands, and tasks are replicated.
    pub const MAX: usize = 16;
    /// Specs keep a range as single ports. Fewer neighbors than this are usually meant as single ones.
    pub const MIN_RANGE: usize = 4;

    /// Returns protocol and target.
    pub fn socket(&self) -> (Protocol, u16) {
        (self.protocol, self.target)
    }

    /// Checks whether it is part of a published range, whose ports a program opens on demand.
    pub fn is_in_range(&self, all: &[TaskPort]) -> bool {
        let is_published = |target: &u16| {
            all.iter().any(|port| {
                matches!(port.source, PortSource::Published(_))
                    && port.socket() == (self.protocol, *target)
            })
        };
        let above = (self.target..=u16::MAX).take(Self::MIN_RANGE).take_while(is_published);
        let below = (1..self.target).rev().take(Self::MIN_RANGE).take_while(is_published);
        self.source != PortSource::Route && above.count() + below.count() >= Self::MIN_RANGE
    }

    /// Finds the one of the `old` ports that got the traffic of this one, which is among the `new`.
    /// Several ports can have one source, so a changed number counts only if that is unambiguous.
    pub fn formerly(&self, old: &[TaskPort], new: &[TaskPort]) -> Option<TaskPort> {
        if let Some(same) = old.iter().find(|port| port.socket() == self.socket()) {
            return Some(*same);
        }
        let only_in = |these: &[TaskPort], others: &[TaskPort]| {
            let is_alike =
                |port: &&TaskPort| (port.protocol, port.source) == (self.protocol, self.source);
            let mut found = these.iter().filter(is_alike).filter(|port| {
                others.iter().filter(is_alike).all(|other| other.target != port.target)
            });
            found.next().copied().filter(|_| found.next().is_none())
        };
        only_in(new, old).and(only_in(old, new))
    }
}

/// A port whose number an update has changed. Tasks from before it still listen on the old one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MovedPort {
    /// The number in the task.
    pub old: u16,
    /// The number in the service's spec.
    pub new: u16,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn four_published_ports_in_a_row_are_a_range() {
        let port = |target| TaskPort {
            protocol: Protocol::Tcp,
            target,
            source: PortSource::Published(Some(target)),
            required: false,
        };
        let all = [20, 21, 80, 81, 82, 65532, 65533, 65534, 65535].map(port);
        let in_range = all.iter().filter(|it| it.is_in_range(&all)).map(|it| it.target);
        assert_eq!(Vec::from_iter(in_range), [65532, 65533, 65534, 65535]);
    }
}
