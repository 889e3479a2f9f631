//! Decides which output is deleted.

use super::entry::{Kept, LogOwner, Outcome};
use crate::engine::DiskSpace;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};
use weft_proto::log_retention::LogRetention;
use weft_proto::time::Timestamp;
use weft_proto::{Name, TaskId};

/// Bytes at the end of a task's output that can outlast the rest: about 2,000 lines.
const END_BYTES: u64 = 256 << 10;
/// Bytes that a task counts for besides its output. This limits inodes and the daemon's memory.
const TASK_BYTES: u64 = 32 << 10;
/// Bytes that are kept even on a nearly full disk, where they may tell what filled it.
const MIN_NODE_BYTES: u64 = 32 << 20;
/// A task that ran this long was not part of a crash loop. The same as in Kubernetes.
const STABLE_AFTER: Duration = Duration::from_secs(600);

/// The output of one task.
pub(super) struct Log<'a> {
    pub(super) owner: &'a LogOwner,
    pub(super) kept: Kept,
    /// The cluster or the runtime still has the task.
    pub(super) is_present: bool,
}

/// What is deleted of one task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cut {
    Oldest(u64),
    All,
}

/// The unit of deletion: a file, or the end of a task's output.
struct Piece {
    task: TaskId,
    at: SystemTime,
    size: u64,
    /// Deletes this piece and those before it.
    cut: Cut,
    explains_failure: bool,
}

pub(super) fn plan(
    logs: Vec<Log<'_>>,
    limits: LogRetention,
    disk: Option<DiskSpace>,
    now: SystemTime,
) -> BTreeMap<TaskId, Cut> {
    // By name: a service that is removed and created again gets no second share.
    let mut services: BTreeMap<&Name, Vec<Log<'_>>> = BTreeMap::new();
    for log in logs {
        services.entry(&log.owner.service_name).or_default().push(log);
    }
    let services: Vec<Vec<Piece>> = services.into_values().map(pieces_of_service).collect();
    let is_expired =
        |piece: &Piece| now.duration_since(piece.at).is_ok_and(|age| age >= limits.max_age());
    let size = |pieces: &[Piece]| -> u64 {
        pieces.iter().filter(|it| !is_expired(it)).map(|it| it.size).sum()
    };
    let used: u64 = services.iter().flatten().map(|piece| piece.size).sum();
    // Half as much again as the reserve, so that logs are never why a disk counts as nearly full.
    let room = disk.map_or(u64::MAX, |disk| {
        used.saturating_add(disk.free).saturating_sub(disk.reserve() / 2 * 3)
    });
    let total = limits.node_bytes().min(room.max(MIN_NODE_BYTES));
    let share =
        fair_share(services.iter().map(|it| size(it)).collect(), total).min(limits.service_bytes());

    let mut cuts = BTreeMap::new();
    for mut pieces in services {
        // Failures get half of the share at most, or those of the past would leave no room for today.
        let mut protected = 0;
        for piece in pieces.iter_mut().rev().filter(|piece| piece.explains_failure) {
            piece.explains_failure = protected < share / 2;
            protected += piece.size;
        }
        pieces.sort_by_key(|piece| piece.explains_failure);
        let mut excess = size(&pieces).saturating_sub(share);
        for piece in pieces {
            if is_expired(&piece) {
                cuts.insert(piece.task, piece.cut);
            } else if excess > 0 {
                excess = excess.saturating_sub(piece.size);
                cuts.insert(piece.task, piece.cut);
            }
        }
    }
    cuts.retain(|_, cut| *cut != Cut::Oldest(0));
    cuts
}

/// Returns the size to which the largest services must shrink, so that all fit into `total`.
fn fair_share(mut sizes: Vec<u64>, mut total: u64) -> u64 {
    sizes.sort_unstable();
    for (index, size) in sizes.iter().enumerate() {
        let share = total / (sizes.len() - index) as u64;
        if *size > share {
            return share;
        }
        total -= size;
    }
    u64::MAX
}

/// Lists the pieces, oldest first.
fn pieces_of_service(mut logs: Vec<Log<'_>>) -> Vec<Piece> {
    logs.sort_by_key(|log| log.owner.created);
    let (mut previous, mut explaining) = (BTreeMap::new(), BTreeSet::new());
    for log in logs.iter().filter(|log| log.kept.end.is_some()) {
        let before = previous.insert(&log.owner.name, log);
        if starts_failures(before, log) {
            explaining.extend(before.into_iter().chain([log]).map(|log| log.owner.task));
        }
    }
    let mut all: Vec<Piece> =
        logs.iter().flat_map(|log| pieces(log, explaining.contains(&log.owner.task))).collect();
    all.sort_by_key(|piece| piece.at);
    all
}

/// Checks whether a task is the first of a series that ends badly in the same way. Being stopped
/// counts, since that is how an unhealthy task ends.
fn starts_failures(before: Option<&Log<'_>>, log: &Log<'_>) -> bool {
    let Some(end) = log.kept.end.filter(|end| end.outcome != Outcome::Succeeded) else {
        return false;
    };
    let series = |log: &Log<'_>| (log.owner.spec, log.kept.end.map(|end| end.outcome));
    before.is_none_or(|before| series(before) != series(log))
        || Timestamp::from(end.at).since(log.owner.created) >= STABLE_AFTER
}

fn pieces(log: &Log<'_>, explains_failure: bool) -> Vec<Piece> {
    let (task, files) = (log.owner.task, &log.kept.files);
    let total: u64 = files.iter().map(|file| file.bytes).sum();
    let is_running = log.is_present && log.kept.end.is_none();
    let body = total.saturating_sub(match files.last() {
        // A process still writes to its last file.
        Some(last) if is_running && log.kept.copied_before.is_none() => last.bytes,
        _ if is_running => 0,
        _ => END_BYTES,
    });
    let (mut pieces, mut offset, mut at) = (Vec::new(), 0, SystemTime::UNIX_EPOCH);
    for file in files {
        let size = file.bytes.min(body - offset);
        (offset, at) = (offset + size, at.max(file.modified));
        if size > 0 {
            pieces.push(Piece {
                task,
                at,
                size,
                cut: Cut::Oldest(offset),
                explains_failure: false,
            });
        }
    }
    if !is_running {
        let at = log.kept.end.map_or(at, |end| end.at.max(at));
        let (record, cut) =
            if log.is_present { (0, Cut::Oldest(total)) } else { (TASK_BYTES, Cut::All) };
        pieces.push(Piece { task, at, size: total - body + record, cut, explains_failure });
    }
    pieces
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::search::LogFile;
    use crate::log::store::entry::End;
    use crate::log::store::tests::{at, owner};

    const MB: u64 = 1 << 20;

    /// Plans for tasks that ended a second apart. Returns the cuts in their order.
    fn cuts(
        tasks: &[(&str, Outcome, u64)],
        limits: LogRetention,
        disk: Option<DiskSpace>,
    ) -> Vec<Option<Cut>> {
        let owners: Vec<_> = (0..).zip(tasks).map(|(n, task)| owner(n, task.0)).collect();
        let logs = (0..).zip(tasks).zip(&owners).map(|((n, &(_, outcome, bytes)), owner)| {
            let files = vec![LogFile { number: 0, path: "log.0".into(), bytes, modified: at(n) }];
            let end = Some(End { first_line: at(n), at: at(n), outcome });
            Log { owner, kept: Kept { files, end, ..Kept::default() }, is_present: false }
        });
        let plan = plan(logs.collect(), limits, disk, at(1000));
        owners.iter().map(|owner| plan.get(&owner.task).copied()).collect()
    }

    fn per_service(bytes: u64) -> LogRetention {
        LogRetention { service_bytes: Some(bytes), ..LogRetention::default() }
    }

    #[test]
    fn the_first_failure_and_the_end_of_the_task_before_it_go_last() {
        let mut tasks = vec![("web", Outcome::Succeeded, 9 * MB); 2];
        tasks.extend([("web", Outcome::Failed, MB / 8); 100]);
        let cuts = cuts(&tasks, per_service(MB), None);
        assert_eq!(
            cuts[..4],
            [Some(Cut::All), Some(Cut::Oldest(9 * MB - END_BYTES)), None, Some(Cut::All)]
        );
        assert_eq!(cuts[98..], [Some(Cut::All), None, None, None]);
    }

    #[test]
    fn old_failures_leave_room_for_new_output() {
        let mut tasks = [("job", Outcome::Succeeded, 1), ("job", Outcome::Failed, 1)].repeat(50);
        tasks.extend([("job", Outcome::Succeeded, 1); 50]);
        let cuts = cuts(&tasks, per_service(MB), None);
        assert_eq!(
            [cuts[1], cuts[99], cuts[100], cuts[149]],
            [Some(Cut::All), None, Some(Cut::All), None]
        );
    }

    #[test]
    fn the_limit_of_the_node_and_a_full_disk_take_from_the_noisy_service() {
        let mut tasks = vec![("quiet", Outcome::Succeeded, 5 * MB)];
        tasks.extend([("noisy", Outcome::Succeeded, 10 * MB); 10]);
        let (wide, full) = (LogRetention::default(), DiskSpace { used: 9000 * MB, free: MB });
        let narrow = LogRetention { node_bytes: Some(MIN_NODE_BYTES), ..wide };
        for (limits, disk, whole) in [(wide, None, 11), (narrow, None, 3), (wide, Some(full), 3)] {
            let cuts = cuts(&tasks, limits, disk);
            assert_eq!((cuts[0], cuts[10]), (None, None));
            assert_eq!(cuts.iter().filter(|cut| cut.is_none()).count(), whole);
        }
    }

    #[test]
    fn even_a_first_failure_expires() {
        let limits = LogRetention { max_age_ms: Some(999_500), ..LogRetention::default() };
        assert_eq!(cuts(&[("web", Outcome::Failed, MB); 2], limits, None), [Some(Cut::All), None]);
    }
}
