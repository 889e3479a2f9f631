//! Explains why a caller may not write something.

use weft_proto::Name;
use weft_proto::object::Service;
use weft_proto::protocol::NotFinalized;
use weft_proto::spec::{ImageRef, STACK_LABEL};

/// Something that reaches beyond what a caller may touch.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Reach {
    /// Tells it apart from all others, since privileges are compared by it.
    pub(super) what: String,
    pub(super) remedy: String,
}

impl Reach {
    /// Describes this privilege of a service for those that share a network with it.
    pub(super) fn through_network_of(self, partner: &Service) -> Self {
        Reach::of(format!("one network with {}, which has {}", partner.spec.name, self.what))
    }

    /// Something for which an admin can make no exception.
    pub(super) fn of(what: impl Into<String>) -> Self {
        Self::with_remedy(what, "ask a user without this limit")
    }

    pub(super) fn with_remedy(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Reach { what: what.into(), remedy: remedy.into() }
    }

    /// Something that has an `alternative`, and that an admin can allow.
    pub(super) fn unless_allowed(what: String, alternative: &str, allowance: &str) -> Self {
        let remedy = format!(
            "{alternative}, or ask an admin for \"weft user update USER --allow {allowance}\""
        );
        Reach { what, remedy }
    }
}

/// Why a caller may not write something.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// It lacks the label of the caller's stack.
    #[error(
        "you are limited to stack {stack}, and this {kind} is not part of it: add the label \
         (--label {STACK_LABEL}={stack})"
    )]
    OtherStack {
        /// The kind of object.
        kind: &'static str,
        /// The caller's stack.
        stack: Name,
    },
    /// It would touch another stack or a node.
    #[error("you are limited to stack {stack}, and {what} would reach beyond it: {remedy}")]
    Beyond {
        /// The caller's stack.
        stack: Name,
        /// The setting.
        what: String,
        /// What to do instead.
        remedy: String,
    },
    /// It would give an image that the user of a stack pushed more than that user could.
    #[error(
        "image {image} was pushed by a user who is limited to this stack, so it cannot run with \
         {what}: push it yourself, or remove it with \"weft image rm\""
    )]
    PushedByStack {
        /// The image.
        image: ImageRef,
        /// The privilege.
        what: String,
    },
    /// It would change tasks that have more than the caller could give them.
    #[error(
        "service {service} has {what}, which you could not give it, so you can only scale, restart \
         and relabel it: remove that, or ask an admin for this change"
    )]
    Frozen {
        /// The service.
        service: Name,
        /// One of its privileges.
        what: String,
    },
    /// It would act inside such a task.
    #[error(
        "the task has {0}, which you could not give it, so you cannot run commands in it or \
         change its files: ask an admin"
    )]
    NoAccess(String),
    /// It would act inside a task, for a user who may only read.
    #[error("viewers cannot run commands in tasks")]
    Viewer,
    /// It would act inside a task that is not of the user's stack.
    #[error("the task is not of stack {0}")]
    ForeignTask(Name),
    /// Another stack has the host name.
    #[error(
        "the host {0} belongs to another service, outside of your stack, or overlaps one that \
         does: choose another host, or ask an admin for \"weft user update USER --allow host={0}\""
    )]
    ForeignHost(String),
    /// A route names no host, and so overlaps those of other stacks.
    #[error(
        "the route {0} matches every host name, also those of other stacks: give it full names, in \
         each alternative of its rule"
    )]
    AnyHost(String),
    /// It would give an operator a node.
    #[error(
        "only admins may add or use {0}, since it gives a node away: do without it, or ask an admin"
    )]
    AdminOnly(String),
    /// A stack with limited users has the name of another stack's volume.
    #[error(
        "volume {volume} belongs to stack {holder}, whose users could read and change the data: \
         use a different name, or remove that volume and its mounts"
    )]
    VolumeTaken {
        /// The name.
        volume: String,
        /// The stack that has it.
        holder: String,
    },
    /// It must wait until all nodes are upgraded.
    #[error(transparent)]
    NotFinalized(#[from] NotFinalized),
}

impl Refusal {
    /// Names what is refused, for messages that are addressed to no caller.
    pub fn subject(&self) -> String {
        match self {
            Self::OtherStack { kind, .. } => format!("a {kind} of another stack"),
            Self::Beyond { what, .. }
            | Self::Frozen { what, .. }
            | Self::PushedByStack { what, .. }
            | Self::NoAccess(what)
            | Self::AdminOnly(what) => what.clone(),
            Self::Viewer => "a command of a viewer".to_owned(),
            Self::ForeignTask(_) => "a task of another stack".to_owned(),
            Self::AnyHost(route) => format!("the route {route}"),
            Self::ForeignHost(host) => format!("the host {host}"),
            Self::VolumeTaken { volume, .. } => format!("volume {volume}"),
            Self::NotFinalized(_) => "a change that needs all nodes upgraded".to_owned(),
        }
    }
}
