//! Reports a failure of the system's random source.

/// The system's random source failed, which only happens with a broken kernel.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the system's random source failed")]
pub struct EntropyError;
