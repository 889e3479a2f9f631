//! Provides random bits for IDs, injectable for tests.

/// Generates random bits for IDs; different ones at every call.
pub trait Entropy: Send + Sync {
    /// Returns 128 random bits.
    fn bits(&self) -> u128;
}

impl<F> Entropy for F
where
    F: Fn() -> u128 + Send + Sync,
{
    fn bits(&self) -> u128 {
        self()
    }
}
