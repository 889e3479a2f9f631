//! Classifies errors, so that one function can turn them into gRPC statuses.

use weft_core::allocator::AllocateError;
use weft_proto::command::{Conflict, ConflictKind};
use weft_proto::reason::UsedBy;

/// What a client can conclude from an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "they mean the same as gRPC's status codes")]
pub enum ErrorKind {
    InvalidArgument,
    NotFound,
    AlreadyExists,
    PermissionDenied,
    Unauthenticated,
    ResourceExhausted,
    FailedPrecondition,
    /// A failed precondition of a removal.
    InUse(UsedBy),
    /// A failed precondition: the object no longer has the version that the caller has seen.
    NotAsSeen,
    Aborted,
    Unavailable,
    Internal,
}

/// An error that is returned to clients.
pub trait Classify: std::error::Error + Send + Sync + 'static {
    /// Returns its kind.
    fn kind(&self) -> ErrorKind;

    /// Returns the text for the client.
    fn message(&self) -> String {
        self.to_string()
    }
}

/// An error that needs no type of its own.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Rejection {
    pub(crate) kind: ErrorKind,
    pub(crate) message: String,
}

impl Classify for Rejection {
    fn kind(&self) -> ErrorKind {
        self.kind
    }
}

impl ErrorKind {
    /// Returns an error of this kind.
    pub(crate) fn with(self, message: String) -> Rejection {
        Rejection { kind: self, message }
    }
}

impl Classify for Conflict {
    fn kind(&self) -> ErrorKind {
        match self.kind {
            ConflictKind::Version => ErrorKind::Aborted,
            ConflictKind::Exists | ConflictKind::Taken => ErrorKind::AlreadyExists,
            ConflictKind::Missing => ErrorKind::NotFound,
            ConflictKind::Invalid => ErrorKind::FailedPrecondition,
        }
    }

    fn message(&self) -> String {
        if self.kind == ConflictKind::Version {
            return format!("{self}; it keeps changing, try again");
        }
        self.to_string()
    }
}

impl Classify for AllocateError {
    fn kind(&self) -> ErrorKind {
        match self {
            AllocateError::Addresses { .. }
            | AllocateError::Subnets6
            | AllocateError::Subnets { .. }
            | AllocateError::Vnis
            | AllocateError::Ports
            | AllocateError::Nodes => ErrorKind::ResourceExhausted,
            AllocateError::NoSuchAddress { .. }
            | AllocateError::AddressReserved { .. }
            | AllocateError::NoVirtualAddress { .. }
            | AllocateError::SubnetTooSmall { .. }
            | AllocateError::SubnetHoldsNode { .. }
            | AllocateError::SubnetInIngress { .. } => ErrorKind::InvalidArgument,
            AllocateError::PortTaken { .. } | AllocateError::AddressTaken { .. } => {
                ErrorKind::AlreadyExists
            }
            AllocateError::NoCluster => ErrorKind::FailedPrecondition,
        }
    }
}
