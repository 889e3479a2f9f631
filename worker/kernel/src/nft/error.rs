//! Errors of nftables.

use nix::errno::Errno;
use std::io;

/// Error while changing or reading nftables.
#[derive(Debug, thiserror::Error)]
pub enum NftError {
    /// The thread that enters the namespace cannot be spawned.
    #[error("cannot start the thread that enters the network namespace")]
    Thread {
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// The descriptor is not a network namespace, or this process may not enter it.
    #[error("cannot enter the network namespace")]
    Enter {
        /// The kernel's error.
        #[source]
        source: Errno,
    },
    /// The netfilter socket cannot be opened (no nftables support, or no permission).
    #[error("cannot open a netfilter socket")]
    Open {
        /// The kernel's error.
        #[source]
        source: io::Error,
    },
    /// A step cannot be encoded; nothing was sent.
    #[error("step {step} ({object}) cannot be expressed: {reason}")]
    Impossible {
        /// Index of the step in the batch.
        step: usize,
        /// The step in nft syntax.
        object: String,
        /// Why it cannot be encoded.
        reason: String,
    },
    /// The batch did not reach the kernel; nothing changed.
    #[error("cannot send {bytes} bytes of nftables messages")]
    Send {
        /// Size of the batch in bytes.
        bytes: usize,
        /// The kernel's error.
        #[source]
        source: io::Error,
    },
    /// The kernel's response could not be read; the batch may or may not have taken effect.
    #[error("cannot read the nftables response from the kernel")]
    Receive {
        /// The kernel's error.
        #[source]
        source: Errno,
    },
    /// The kernel rejected a step; nothing changed.
    #[error("the kernel refused step {step} ({object}); nothing was changed")]
    Refused {
        /// Index of the first rejected step in the batch.
        step: usize,
        /// The step in nft syntax.
        object: String,
        /// The kernel's error.
        #[source]
        source: Errno,
    },
    /// The kernel rejected the batch as a whole; nothing changed.
    #[error("the kernel refused the whole batch of {steps} steps")]
    RefusedAll {
        /// Number of steps.
        steps: usize,
        /// The kernel's error (EPERM: not root in this namespace).
        #[source]
        source: Errno,
    },
    /// The kernel neither acknowledged nor rejected the batch. Read the state again before
    /// continuing.
    #[error("the kernel neither confirmed nor refused a batch of {steps} steps")]
    Unanswered {
        /// Number of steps.
        steps: usize,
    },
    /// A dump failed.
    #[error("cannot list {what}")]
    List {
        /// Objects that were to be listed.
        what: String,
        /// The kernel's error (ENOENT: the table or set does not exist).
        #[source]
        source: Errno,
    },
    /// Another program kept changing the ruleset while it was being read.
    #[error("{what} kept changing while being listed, {tries} times")]
    DumpInterrupted {
        /// Objects that were to be listed.
        what: String,
        /// Number of attempts.
        tries: u32,
    },
    /// The kernel returned elements that do not match the set's fields.
    #[error("elements of {what} do not have the expected fields")]
    Shape {
        /// The set.
        what: String,
    },
    /// The blocking thread of the async variant panicked or was cancelled.
    #[error("the nftables thread panicked or was cancelled")]
    Lost {
        /// The runtime's error.
        #[source]
        source: tokio::task::JoinError,
    },
}

impl NftError {
    /// Returns the kernel's error number, if there is one. ENOENT tells a reconciler that the
    /// object it meant to change or read is gone.
    pub fn errno(&self) -> Option<Errno> {
        match self {
            Self::Enter { source }
            | Self::Receive { source }
            | Self::Refused { source, .. }
            | Self::RefusedAll { source, .. }
            | Self::List { source, .. } => Some(*source),
            Self::Thread { .. }
            | Self::Open { .. }
            | Self::Impossible { .. }
            | Self::Send { .. }
            | Self::Unanswered { .. }
            | Self::DumpInterrupted { .. }
            | Self::Shape { .. }
            | Self::Lost { .. } => None,
        }
    }
}
