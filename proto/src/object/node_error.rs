//! Defines what a node keeps failing to do.

use crate::id::TaskId;
use serde::{Deserialize, Serialize};

/// Something that a node keeps retrying in order to reach its desired state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeError {
    /// The running task whose network cannot be set up; `None` for any other error.
    pub task: Option<TaskId>,
    /// The error, for users.
    pub reason: String,
}

impl NodeError {
    /// Maximum number that is stored for a node.
    pub const MAX: usize = 32;
    /// Maximum length of a reason, in bytes: that of a line of a problem.
    const MAX_REASON: usize = 300;

    /// Returns an error whose reason is one line, and short enough to be stored.
    pub fn new(task: Option<TaskId>, reason: &str) -> Self {
        let reason = crate::plain_text::one_line(reason);
        let reason = reason[..reason.floor_char_boundary(Self::MAX_REASON)].trim_end();
        NodeError { task, reason: reason.to_owned() }
    }
}
