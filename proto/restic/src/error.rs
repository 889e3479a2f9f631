//! Explains why a call of restic has failed.

use crate::{HOW_TO_INSTALL, Version};
use serde::Deserialize;
use std::io;
use std::process::ExitStatus;
use std::time::Duration;
use weft_proto::reason::RESTIC_OUTPUT;

/// Lines that are shown of restic's standard error.
const TAIL_LINES: usize = 6;
/// Exit code of a backup without some of its files. Since 0.19, other commands use it too.
const INCOMPLETE: i32 = 3;
/// Exit code of a wrapper whose program does not exist.
const NOT_FOUND: i32 = 127;

/// Why a call of restic has failed. Its own words follow [`RESTIC_OUTPUT`].
#[derive(Debug, thiserror::Error)]
pub enum ResticError {
    /// It is not installed.
    #[error("the program restic is not installed: {HOW_TO_INSTALL}")]
    NotInstalled,
    /// It is older than [`Version::OLDEST`].
    #[error("restic {0} is too old: {HOW_TO_INSTALL}")]
    TooOld(Version),
    /// It was built without the target's backend.
    #[error(
        "this build of restic lacks the backend of the target, as Debian's does for azure: install \
         restic's own release, from https://restic.net"
    )]
    NoBackend,
    /// The password does not fit.
    #[error(
        "the target has backups that were made with another recovery key: pass that with --key-file, or choose another location"
    )]
    WrongKey,
    /// The repository does not exist, or cannot be reached.
    #[error("cannot open the backups in the target: {RESTIC_OUTPUT}{0}")]
    NoRepository(String),
    /// The target does not respond.
    #[error("the backup target does not respond within {} s; check that it is up and can be reached from here: {RESTIC_OUTPUT}{said}", .after.as_secs())]
    Timeout {
        /// The time that it had.
        after: Duration,
        /// What restic has said meanwhile.
        said: String,
    },
    /// It has neither read nor received anything for too long.
    #[error("the backup target has stalled for {} minutes; check that it is up and can be reached from here: {RESTIC_OUTPUT}{said}", .after.as_secs() / 60)]
    Stalled {
        /// The time without progress.
        after: Duration,
        /// What restic has said.
        said: String,
    },
    /// Another restic works on the repository, or was killed.
    #[error(
        "the backups are locked by another restic; if that was killed, its lock ends after 30 minutes, or \
         with \"restic unlock --remove-all\": {RESTIC_OUTPUT}{0}"
    )]
    Locked(String),
    /// A backup lacks some files.
    #[error("some files cannot be read: {RESTIC_OUTPUT}{0}")]
    Incomplete(String),
    /// Any other failure.
    #[error("{RESTIC_OUTPUT}{0}")]
    Failed(String),
    /// The caller has ended it.
    #[error("it was cancelled")]
    Cancelled,
    /// Its input or output has failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// A line of standard error with `--json`, since restic 0.17.
#[derive(Deserialize)]
#[serde(untagged)]
enum JsonError {
    Exit { message: String },
    OfItem { error: Box<JsonError> },
}

impl JsonError {
    fn message(self) -> String {
        match self {
            Self::Exit { message } => message,
            Self::OfItem { error } => error.message(),
        }
    }
}

/// Returns the last lines of restic's standard error as one.
pub(crate) fn last_words(errors: &[u8]) -> String {
    let plain = |line: &str| {
        serde_json::from_str(line).map_or_else(|_| line.to_owned(), JsonError::message)
    };
    let text = String::from_utf8_lossy(errors).lines().map(plain).collect::<Vec<_>>().join("\n");
    // Go's stack traces say nothing to users.
    let is_trace = |line: &&str| line.starts_with(['\t', ' ']) || !line.trim().contains(' ');
    let mut lines: Vec<&str> = text.lines().filter(|line| !is_trace(line)).collect();
    // Its last words repeat what its retries have said.
    if let Some(fatal) = lines.iter().rposition(|line| line.starts_with("Fatal:")) {
        let mut index = 0..;
        lines.retain(|line| index.next() >= Some(fatal) || !line.contains("retrying after"));
    }
    lines.dedup();
    lines[lines.len().saturating_sub(TAIL_LINES)..].join("; ")
}

pub(crate) fn classify(status: ExitStatus, is_backup: bool, said: String) -> ResticError {
    match status.code() {
        Some(NOT_FOUND) => ResticError::NotInstalled,
        Some(INCOMPLETE) if is_backup => ResticError::Incomplete(said),
        _ if said.contains("wrong password") => ResticError::WrongKey,
        _ if said.contains("invalid backend") => ResticError::NoBackend,
        _ if said.contains("already locked") => ResticError::Locked(said),
        _ if said.contains("unable to open config file") => ResticError::NoRepository(
            said.replace("; Is there a repository at the following location?", ""),
        ),
        None => ResticError::Failed(format!("it was ended by {status}")),
        Some(_) => ResticError::Failed(said),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::process::ExitStatusExt;

    fn failure(code: i32, is_backup: bool, errors: &str) -> ResticError {
        classify(ExitStatus::from_raw(code << 8), is_backup, last_words(errors.as_bytes()))
    }

    #[test]
    fn errors_in_json_are_shown_as_their_messages() {
        let errors = concat!(
            r#"{"message_type":"error","error":{"message":"open a: denied"},"item":"a"}"#,
            "\n",
            r#"{"message_type":"exit_error","code":1,"message":"Fatal: no space\nleft here"}"#
        );
        let shown = failure(1, true, errors).to_string();
        assert_eq!(shown, "restic: open a: denied; Fatal: no space; left here");
    }

    #[test]
    fn only_a_backup_can_lack_files() {
        assert!(matches!(failure(3, true, "a b"), ResticError::Incomplete(_)));
        assert!(matches!(failure(3, false, "a b"), ResticError::Failed(_)));
    }

    #[test]
    fn a_backend_that_was_left_out_of_the_build_is_named_with_its_remedy() {
        let error = failure(1, false, "Fatal: parsing repository location failed: invalid backend");
        assert!(error.to_string().contains("install restic's own release"), "{error}");
    }
}
