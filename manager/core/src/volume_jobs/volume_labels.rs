//! Reads the labels that set up the backups and the standby of a volume.

use crate::store::State;
use crate::volume_jobs::error::JobError;
use std::fmt::Display;
use std::sync::LazyLock;
use std::time::Duration;
use weft_proto::object::CopyMode;
use weft_proto::spec::{Labels, Retention, Schedule, is_protection_label};

const TARGET: &str = "weft.backup.to";
const SCHEDULE: &str = "weft.backup.schedule";
const KEEP: &str = "weft.backup.keep";
const DUMP: &str = weft_proto::spec::DUMP_LABEL;
const MODE: &str = "weft.copy";
const MAX_PAUSE: &str = "weft.copy.max-pause";
const STANDBY: &str = "weft.standby";
const STANDBY_NODE: &str = "weft.standby.node";
const KNOWN: [&str; 8] = [TARGET, SCHEDULE, KEEP, DUMP, MODE, MAX_PAUSE, STANDBY, STANDBY_NODE];

const DEFAULT_SCHEDULE: &str = "@daily";
/// Parsing it takes longer than all else that a round does for a volume.
static DAILY: LazyLock<Option<Schedule>> = LazyLock::new(|| DEFAULT_SCHEDULE.parse().ok());
/// The schedule of a volume that is only backed up on request.
const MANUAL: &str = "manual";
const DEFAULT_MAX_PAUSE: Duration = Duration::from_secs(5);
const SECOND: Duration = Duration::from_secs(1);

/// The settings of one volume.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Name of the backup target.
    pub target: Option<String>,
    /// When it is backed up if it has a target; `None`: only on request.
    pub schedule: Option<Schedule>,
    /// Which backups are kept.
    pub keep: Retention,
    /// A command whose output is backed up instead of the files.
    pub dump: Option<String>,
    /// How a consistent copy is made.
    pub mode: CopyMode,
    /// The longest pause of its tasks.
    pub max_pause: Duration,
    /// Interval between updates of its standby.
    pub standby: Option<Duration>,
    /// Host name of the standby's node.
    pub standby_node: Option<String>,
}

impl Settings {
    /// Reads the labels that it knows.
    ///
    /// # Errors
    /// A value is invalid.
    pub fn read(labels: &Labels) -> Result<Self, JobError> {
        let text = |key| {
            value(labels, key, |text| {
                if text.is_empty() { Err("it is empty") } else { Ok(text.to_owned()) }
            })
        };
        let at_least = |key, min: Duration| {
            value(labels, key, |text| match weft_units::duration(text) {
                Ok(duration) if duration < min => Err(format!("the minimum is {min:?}")),
                read => read.map_err(str::to_owned),
            })
        };
        let target = text(TARGET)?;
        let schedule = match labels.get(SCHEDULE).map_or(DEFAULT_SCHEDULE, String::as_str) {
            MANUAL => None,
            DEFAULT_SCHEDULE => DAILY.clone(),
            text => Some(text.parse().map_err(|why| invalid(SCHEDULE, why))?),
        };
        Ok(Settings {
            target,
            schedule,
            keep: value(labels, KEEP, str::parse)?.unwrap_or_default(),
            dump: text(DUMP)?,
            mode: value(labels, MODE, str::parse)?.unwrap_or(CopyMode::Pause),
            max_pause: at_least(MAX_PAUSE, SECOND / 100)?.unwrap_or(DEFAULT_MAX_PAUSE),
            standby: at_least(STANDBY, SECOND)?,
            standby_node: text(STANDBY_NODE)?,
        })
    }

    /// Returns the settings of a volume, with the cluster's default target unless it names one; the
    /// defaults if it does not exist.
    ///
    /// # Errors
    /// A value is invalid.
    pub fn of(state: &State, name: &str) -> Result<Self, JobError> {
        let volume = state.volume_named(name);
        let mut settings = Settings::read(volume.map_or(&Labels::new(), |one| &one.spec.labels))?;
        if settings.target.is_none() && volume.is_some_and(|volume| volume.is_kept_by_node()) {
            settings.target = default_target(state);
        }
        Ok(settings)
    }
}

fn default_target(state: &State) -> Option<String> {
    state.backup_targets().find(|target| target.is_default).map(|target| target.name.to_string())
}

/// Checks whether labels name a target, rather than leave it to the cluster's default.
pub(super) fn names_target(labels: &Labels) -> bool {
    labels.contains_key(TARGET)
}

/// Rejects a schedule that would have no effect.
pub(super) fn check_schedule(state: &State, labels: &Labels) -> Result<(), JobError> {
    let has_schedule = labels.get(SCHEDULE).is_some_and(|schedule| schedule != MANUAL);
    if has_schedule && !names_target(labels) && default_target(state).is_none() {
        return Err(invalid(SCHEDULE, format!("it needs {TARGET}, or a default target")));
    }
    Ok(())
}

fn value<T, E: Display>(
    labels: &Labels,
    key: &str,
    parse: impl Fn(&str) -> Result<T, E>,
) -> Result<Option<T>, JobError> {
    labels.get(key).map(|text| parse(text.trim()).map_err(|why| invalid(key, why))).transpose()
}

fn invalid(key: &str, why: impl Display) -> JobError {
    JobError::Invalid(format!("invalid label {key}: {why}"))
}

/// Checks the labels that a volume is to have. Keys that are not `new` may be unknown: earlier releases
/// took any.
///
/// # Errors
/// A label is unknown or invalid, or names a target that does not exist.
pub fn check_labels(
    state: &State,
    labels: &Labels,
    new: impl Fn(&str) -> bool,
) -> Result<(), JobError> {
    let is_unknown = |key: &&String| is_protection_label(key) && !KNOWN.contains(&key.as_str());
    if let Some(key) = labels.keys().filter(|key| new(key)).find(is_unknown) {
        let known = KNOWN.join(", ");
        return Err(JobError::Invalid(format!("unknown label {key}: volumes take {known}")));
    }
    check_schedule(state, labels)?;
    match Settings::read(labels)?.target.filter(|_| new(TARGET)) {
        Some(name) if state.backup_target_named(&name).is_none() => Err(no_target(&name)),
        Some(_) | None => Ok(()),
    }
}

pub(super) fn no_target(name: &str) -> JobError {
    JobError::NotFound(format!(
        "there is no backup target {name:?}: \"weft backup target ls\" lists them, and an admin \
         adds one with \"weft backup target add\""
    ))
}
