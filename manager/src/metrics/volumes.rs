//! Writes the metrics of backups and standbys. Pure.

use weft_core::store::State;
use weft_core::volume_jobs::{History, Protection};
use weft_proto::metrics::{Kind, Page};
use weft_proto::spec::stack_of;
use weft_proto::time::Timestamp;

type Metric = (&'static str, &'static str, fn(&Protection) -> Option<u64>);

const OF_VOLUMES: [Metric; 4] = [
    (
        "weft_volume_backup_timestamp_seconds",
        "Time of the newest verified backup of a volume.",
        backup_time,
    ),
    (
        "weft_volume_backup_failing",
        "Whether the backup of a volume has failed, cannot start, or is overdue.",
        backup_failing,
    ),
    (
        "weft_volume_standby_timestamp_seconds",
        "Time of the data that the standby of a volume has.",
        |it| seconds(it.standby?),
    ),
    (
        "weft_volume_standby_failing",
        "Whether the update of a volume's standby has failed, cannot start, or is overdue.",
        |it| Some(it.standby_problem.is_some().into()),
    ),
];

const OF_TARGETS: [Metric; 2] = [
    (
        "weft_cluster_backup_timestamp_seconds",
        "Time of the newest verified backup of the cluster's state in a target.",
        backup_time,
    ),
    (
        "weft_cluster_backup_failing",
        "Whether the backup of the cluster's state has failed, is paused, or is overdue.",
        backup_failing,
    ),
];

fn seconds(at: Timestamp) -> Option<u64> {
    u64::try_from(at.as_millis() / 1_000).ok()
}

fn backup_time(protection: &Protection) -> Option<u64> {
    seconds(protection.backup?.0)
}

fn backup_failing(protection: &Protection) -> Option<u64> {
    Some(protection.backup_problem.is_some().into())
}

/// Writes those of the targets, and of the volumes that have or should have protection.
pub(super) fn write(page: &mut Page, state: &State, now: Timestamp) {
    let history = History::of(state);
    let volumes: Vec<_> = state
        .volumes()
        .map(|volume| {
            let stack = stack_of(&volume.spec.labels).unwrap_or_default();
            (
                vec![("volume", volume.spec.name.as_str()), ("stack", stack)],
                history.volume(volume, now),
            )
        })
        .filter(|(_, protection)| *protection != Protection::default())
        .collect();
    let targets: Vec<_> = state
        .backup_targets()
        .map(|target| (vec![("target", target.name.as_str())], history.target(target, now)))
        .collect();
    for (metrics, subjects) in [(&OF_VOLUMES[..], volumes), (&OF_TARGETS[..], targets)] {
        for (name, help, value) in metrics {
            let mut family = page.family(Kind::Gauge, name, help);
            for (labels, protection) in &subjects {
                if let Some(value) = value(protection) {
                    family.sample(labels, value);
                }
            }
        }
    }
}
