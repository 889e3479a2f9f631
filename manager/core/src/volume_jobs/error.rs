//! Defines why a volume job cannot start.

use crate::store::State;

/// Why a volume job cannot start or be changed. The texts say what to do about it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JobError {
    /// Another job has one of its volumes. It can start once that has ended.
    #[error("the {0} is in progress")]
    Busy(String),
    /// A label or an argument is invalid.
    #[error("{0}")]
    Invalid(String),
    /// Something that it names does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The volumes or their nodes do not allow it.
    #[error("{0}")]
    Refused(String),
}

/// Returns [`JobError::Refused`] with a formatted text.
macro_rules! refuse {
    ($($text:tt)*) => {
        return Err($crate::volume_jobs::JobError::Refused(format!($($text)*)))
    };
}
pub(super) use refuse;

/// Rejects other changes to the copies of a volume while a job replaces or moves them.
///
/// # Errors
/// One does.
pub fn check_not_switching(state: &State, volume: &str) -> Result<(), JobError> {
    if let Some(job) = state.active_job(volume).filter(|job| job.kind.switches()) {
        let what = job.describe();
        refuse!("the {what} is in progress: wait for it, or run \"weft volume cancel {volume}\"");
    }
    Ok(())
}
