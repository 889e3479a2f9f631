//! Defines the receivers of notifications, and what they were told.

use crate::name::Name;
use crate::named_enum::named_enum;
use crate::time::Timestamp;
use std::collections::BTreeMap;
use std::time::Duration;

named_enum! {
    /// The kind of request that a receiver expects.
    MessageFormat {
        /// Weft's own JSON.
        Json = "json",
        /// An incoming webhook of Slack.
        Slack = "slack",
        /// A webhook of Discord.
        Discord = "discord",
        /// A topic of ntfy.
        Ntfy = "ntfy",
    }
}

named_enum! {
    /// What a notification says.
    NotificationStatus {
        /// A problem has begun.
        Problem = "problem",
        /// A problem is over.
        Resolved = "resolved",
        /// A user asked for it.
        Test = "test",
        /// The cluster has a leader.
        Heartbeat = "heartbeat",
    }
}

/// A receiver of notifications. It is part of an internal secret, whose data is its URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Receiver {
    /// Its name.
    pub name: Name,
    /// What it expects.
    pub format: MessageFormat,
    /// The only stack that it hears about; `None`: the whole cluster.
    pub stack: Option<Name>,
    /// Interval of the heartbeats that it gets instead of problems.
    pub heartbeat: Option<Duration>,
    /// How long a problem, or its end, must last before it is reported.
    pub delay: Duration,
    /// The titles of the problems that were reported and are not over, by key.
    pub open: BTreeMap<String, String>,
    /// The messages that it has yet to accept, oldest first.
    pub outbox: Vec<Notification>,
    /// Set while deliveries fail.
    pub failure: Option<DeliveryFailure>,
}

/// One message to a receiver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notification {
    /// Unique, and the same in every attempt to deliver it.
    pub id: String,
    /// What it says.
    pub status: NotificationStatus,
    /// Identifies the problem as `CAUSE/OBJECT`; empty for tests and heartbeats.
    pub key: String,
    /// One line.
    pub title: String,
    /// Details, on any number of lines.
    pub text: String,
    /// When the problem was first or last seen; otherwise when the message was made.
    pub at: Timestamp,
}

/// Why a receiver does not get its messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveryFailure {
    /// Time of the first attempt that failed.
    pub since: Timestamp,
    /// A recent error, without the URL.
    pub error: String,
}
