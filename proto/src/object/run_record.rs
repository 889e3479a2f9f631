//! Defines what a scheduled job remembers of a run. The records of its tasks are deleted sooner.

use crate::id::TaskId;
use crate::time::Timestamp;
use serde::{Deserialize, Serialize};

/// A run of a scheduled job, past or current.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunRecord {
    /// Its number, which is the `iteration` of its tasks.
    pub number: u64,
    /// What has started it.
    pub trigger: RunTrigger,
    /// Start time.
    pub started: Timestamp,
    /// End time; `None` while it is running.
    pub ended: Option<Timestamp>,
    /// The most tasks that one of its slots has had.
    pub attempts: u32,
    /// How it has ended.
    pub result: RunResult,
    /// Exit code of the task that has decided the result.
    pub exit_code: Option<i32>,
    /// Why it has not succeeded, if more is known than the exit code.
    pub reason: String,
    /// Its first [`RunRecord::MAX_TASKS`] tasks, by which its log is found.
    pub tasks: Vec<TaskId>,
    /// Number of scheduled times that were skipped because it had not ended.
    pub skipped: u32,
    /// The last of those times.
    pub last_skipped: Option<Timestamp>,
}

impl RunRecord {
    /// Number of runs that a job remembers.
    pub const KEPT: usize = 20;
    /// Number of tasks that a record names. It bounds the size of a job with many tasks.
    pub const MAX_TASKS: usize = 10;

    /// A run that has just started.
    pub fn new(number: u64, trigger: RunTrigger, started: Timestamp) -> RunRecord {
        RunRecord {
            number,
            trigger,
            started,
            ended: None,
            attempts: 0,
            result: RunResult::Running,
            exit_code: None,
            reason: String::new(),
            tasks: Vec::new(),
            skipped: 0,
            last_skipped: None,
        }
    }
}

/// What starts a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RunTrigger {
    /// A scheduled time.
    Schedule,
    /// `weft job run`, or a forced update.
    Manual,
}

impl RunTrigger {
    /// Returns its name for users.
    pub fn name(self) -> &'static str {
        match self {
            RunTrigger::Schedule => "schedule",
            RunTrigger::Manual => "manual",
        }
    }
}

/// How a run has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RunResult {
    /// It has not.
    Running,
    /// A task of each slot has exited with code 0.
    Succeeded,
    /// A slot has used up its attempts.
    Failed,
    /// It has exceeded its time limit, and its tasks were stopped.
    TimedOut,
    /// A user has stopped the job, or forced another run.
    Stopped,
    /// Nothing has failed, but nodes of a global job were away, or it had nothing to run. It goes on if
    /// such a node returns before the next run.
    Incomplete,
}

impl RunResult {
    /// Returns its name for users.
    pub fn name(self) -> &'static str {
        match self {
            RunResult::Running => "running",
            RunResult::Succeeded => "succeeded",
            RunResult::Failed => "failed",
            RunResult::TimedOut => "timed-out",
            RunResult::Stopped => "stopped",
            RunResult::Incomplete => "incomplete",
        }
    }
}
