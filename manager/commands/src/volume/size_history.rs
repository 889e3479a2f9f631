//! Continues the history and the growth of a volume across its last move. Pure.

use std::collections::BTreeMap;
use weft_core::store::State;
use weft_proto::NodeId;
use weft_proto::object::{JobKind, JobPhase};
use weft_proto::stats::Range;
use weft_proto::time::Timestamp;
use weft_proto::wire::CopySize;

/// The move that has brought a copy to its node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Move {
    pub(super) from: NodeId,
    at: Timestamp,
}

/// By the node that a volume has gone to, and its name.
pub(super) type Moves = BTreeMap<(NodeId, String), Move>;

/// Returns the moves that the cluster still has records of.
pub(super) fn moves(state: &State) -> Moves {
    let mut done: Vec<_> = state
        .volume_jobs()
        .filter(|job| job.kind == JobKind::Move && job.phase == JobPhase::Done && !job.dry_run)
        .collect();
    done.sort_by_key(|job| job.since);
    let mut moves = Moves::new();
    for job in done {
        if let Some((from, to)) = job.from.zip(job.to) {
            let moved = Move { from, at: job.since };
            moves.extend(job.names().map(|name| ((to, name.to_owned()), moved)));
        }
    }
    moves
}

impl Move {
    /// Adds what the old node has measured until the move. Both histories have `range`, up to `end`.
    pub(super) fn add_past(
        self,
        copy: &mut CopySize,
        old: &CopySize,
        range: Range,
        end: Timestamp,
    ) {
        if copy.history.is_empty() {
            // A gap is -1.
            copy.history = vec![-1; old.history.len()];
        }
        let later = range.step_at(end).saturating_sub(range.step_at(self.at));
        let points = copy.history.iter_mut().rev().zip(old.history.iter().rev());
        for (point, old_point) in points.skip(usize::try_from(later).unwrap_or(usize::MAX)) {
            // The new node may have measured the empty volume that was prepared for the task.
            *point = (*point).max(*old_point);
        }

        let (Some(bytes), Some(own), Some(first)) = (copy.bytes, start(copy), start(old)) else {
            return;
        };
        if first.ms < own.ms.min(self.at.as_millis()) {
            copy.growth_bytes = bytes.checked_signed_diff(first.bytes);
            copy.growth_seconds = copy.measured_ms.abs_diff(first.ms) / 1000;
        }
    }
}

/// The measurement from which a growth counts.
#[derive(Clone, Copy, Debug)]
struct Start {
    bytes: u64,
    ms: i64,
}

fn start(copy: &CopySize) -> Option<Start> {
    let bytes = copy.bytes?.checked_sub_signed(copy.growth_bytes.unwrap_or(0))?;
    let ms = copy.measured_ms.checked_sub_unsigned(copy.growth_seconds.checked_mul(1000)?)?;
    Some(Start { bytes, ms })
}
