//! Defines what a step stores about the sizes of volumes, and derives their growth and history. Pure.

use prost::Message;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::mem;
use weft_proto::stats::Range;
use weft_proto::wire::{CopySize, NodeVolumeSizes, VolumeSizeQuery};

/// The steps in which growth begins: a day, and the step that is not complete yet.
pub(super) const GROWTH: Range = Range { points: 49, ..Range::WEEK };
/// Maximum number of volumes in a sample, at about 25 bytes and a name each. The largest ones stay.
const MAX_VOLUMES: usize = 1000;
/// A point of a history without a measurement.
const GAP: i64 = -1;

/// By the name of a volume, or the path of a bind mount.
pub(super) type Sizes = BTreeMap<String, Size>;

/// The size of a volume in one step. This is a stored format.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Size {
    /// The first measurement, and its time.
    #[prost(uint64, tag = "1")]
    first_bytes: u64,
    #[prost(int64, tag = "2")]
    first_ms: i64,
    #[prost(uint64, tag = "3")]
    peak_bytes: u64,
}

/// Returns what to store of the current sizes.
pub(super) fn sample(current: &NodeVolumeSizes) -> Sizes {
    let size = |copy: &CopySize| {
        let bytes = copy.bytes.filter(|_| copy.problem.is_empty())?;
        let size = Size { first_bytes: bytes, first_ms: copy.measured_ms, peak_bytes: bytes };
        Some((copy.source.clone(), size))
    };
    current.copies.iter().filter_map(size).collect()
}

/// Adds a later part of a step.
pub(super) fn include(sizes: &mut Sizes, part: &Sizes) {
    for (source, later) in part {
        let size = sizes.entry(source.clone()).or_insert(*later);
        size.peak_bytes = size.peak_bytes.max(later.peak_bytes);
    }
    if sizes.len() > MAX_VOLUMES {
        let mut all: Vec<_> = mem::take(sizes).into_iter().collect();
        all.sort_by_key(|(_, size)| Reverse(size.peak_bytes));
        sizes.extend(all.into_iter().take(MAX_VOLUMES));
    }
}

/// The stored steps behind a report, newest first.
#[derive(Debug, Default)]
pub(super) struct Past {
    /// Those of [`GROWTH`].
    pub(super) day: Vec<Sizes>,
    /// Those of the history that was asked for.
    pub(super) range: Vec<Sizes>,
}

/// Answers a manager whose clock is `ahead_ms` ahead of the node's.
pub(super) fn report(
    mut current: NodeVolumeSizes,
    past: &Past,
    query: &VolumeSizeQuery,
    ahead_ms: i64,
) -> NodeVolumeSizes {
    let created: BTreeMap<&str, i64> = query
        .sources
        .iter()
        .map(|source| (source.name.as_str(), source.created_ms.saturating_sub(ahead_ms)))
        .collect();
    let mut present: BTreeMap<String, CopySize> =
        mem::take(&mut current.copies).into_iter().map(|it| (it.source.clone(), it)).collect();
    for (source, created_ms) in created {
        let mut copy =
            present.remove(source).unwrap_or_else(|| last_stored(source, past, created_ms));
        add_past(&mut copy, past, created_ms);
        if copy.bytes.is_some() {
            copy.measured_ms = copy.measured_ms.saturating_add(ahead_ms);
        }
        current.copies.push(copy);
    }
    for disk in &mut current.disks {
        disk.measured_ms = disk.measured_ms.saturating_add(ahead_ms);
    }
    current
}

/// Returns what a step has of a volume, but not of an earlier one with its name.
fn size_in(step: &Sizes, source: &str, created_ms: i64) -> Option<Size> {
    step.get(source).copied().filter(|it| it.first_ms >= created_ms)
}

/// Describes a copy that is not being measured, such as one that has moved to another node.
fn last_stored(source: &str, past: &Past, created_ms: i64) -> CopySize {
    let unknown = CopySize { source: source.to_owned(), ..CopySize::default() };
    match past.day.iter().find_map(|step| size_in(step, source, created_ms)) {
        Some(last) => CopySize {
            bytes: Some(last.first_bytes),
            measured_ms: last.first_ms,
            problem: "it was not measured again yet".to_owned(),
            ..unknown
        },
        None => unknown,
    }
}

fn add_past(copy: &mut CopySize, past: &Past, created_ms: i64) {
    let source = copy.source.clone();
    let own = |step: &Sizes| size_in(step, &source, created_ms);
    let point = |step: &Sizes| own(step).map_or(GAP, |it| it.peak_bytes.cast_signed());
    copy.history = past.range.iter().rev().map(point).collect();
    let (Some(bytes), Some(first)) = (copy.bytes, past.day.iter().rev().find_map(own)) else {
        return;
    };
    let seconds = copy.measured_ms.saturating_sub(first.first_ms) / 1000;
    if seconds > 0 {
        copy.growth_bytes = bytes.checked_signed_diff(first.first_bytes);
        copy.growth_seconds = seconds.cast_unsigned();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stats::archive::Archive;
    use crate::stats::sample::Sample;
    use weft_proto::time::Timestamp;
    use weft_proto::wire::volume_size_query::Source;

    const HOUR_MS: i64 = 3_600_000;

    fn measured(hour: i64, bytes: u64) -> NodeVolumeSizes {
        let copy = |source: &str| CopySize {
            source: source.to_owned(),
            bytes: Some(bytes),
            measured_ms: hour * HOUR_MS,
            ..CopySize::default()
        };
        NodeVolumeSizes { copies: vec![copy("db"), copy("other")], disks: Vec::new() }
    }

    /// Stores sizes by hour, restarts, and asks for `db` at the last of them.
    fn asked(sizes: &[(i64, u64)], created_ms: i64, ahead_ms: i64) -> CopySize {
        let dir = tempfile::tempdir().unwrap();
        let end = |hour: i64| Timestamp::from_millis(hour * HOUR_MS);
        for (hour, bytes) in sizes.iter().copied() {
            let part = Sample { volumes: sample(&measured(hour, bytes)), ..Sample::default() };
            Archive::new(dir.path().to_owned()).record(end(hour), &part);
        }
        let (hour, bytes) = *sizes.last().unwrap();
        let archive = Archive::new(dir.path().to_owned());
        let read = |range: Range| -> Vec<Sizes> {
            archive.read(range, end(hour)).map(|it| it.volumes).collect()
        };
        let past = Past { day: read(GROWTH), range: read(Range { points: 3, ..Range::WEEK }) };
        let sources = vec![Source { name: "db".to_owned(), created_ms }];
        let query = VolumeSizeQuery { sources, range_seconds: 0 };
        let mut copies = report(measured(hour, bytes), &past, &query, ahead_ms).copies;
        assert_eq!(copies.len(), 1, "only what was asked for");
        copies.remove(0)
    }

    #[test]
    fn growth_is_over_a_day_or_as_much_of_it_as_was_measured() {
        let growth = |sizes: &[(i64, u64)]| {
            let copy = asked(sizes, 0, 0);
            (copy.growth_bytes, copy.growth_seconds / 3600)
        };
        assert_eq!(growth(&[(1, 5), (6, 100), (20, 900), (30, 130)]), (Some(30), 24));
        assert_eq!(growth(&[(28, 100), (30, 40)]), (Some(-60), 2));
        assert_eq!(growth(&[(30, 40)]), (None, 0));
    }

    #[test]
    fn an_empty_volume_is_not_a_gap_in_its_history() {
        assert_eq!(asked(&[(29, 0), (30, 7)], 0, 0).history, [0, GAP, 7]);
    }

    #[test]
    fn a_volume_does_not_inherit_the_past_of_its_name_whatever_the_clock_of_its_node_shows() {
        for ahead_ms in [0, 5 * HOUR_MS, -5 * HOUR_MS] {
            let copy = asked(&[(29, 900), (30, 7)], 29 * HOUR_MS + 1 + ahead_ms, ahead_ms);
            assert_eq!((copy.growth_bytes, copy.history), (None, vec![GAP, GAP, 7]));
            assert_eq!(copy.measured_ms, 30 * HOUR_MS + ahead_ms);
        }
    }

    #[test]
    fn a_node_reports_the_past_of_a_volume_that_has_left_it() {
        let steps = vec![Sizes::new(), sample(&measured(2, 30)), sample(&measured(1, 10))];
        let past = Past { day: steps.clone(), range: steps };
        let sources = vec![Source { name: "db".to_owned(), created_ms: 0 }];
        let query = VolumeSizeQuery { sources, range_seconds: 0 };
        let copy = report(NodeVolumeSizes::default(), &past, &query, 0).copies.remove(0);
        assert_eq!(copy.history, [10, 30, GAP]);
        assert_eq!(
            (copy.bytes, copy.growth_bytes, copy.growth_seconds),
            (Some(30), Some(20), 3600)
        );
        assert!(!copy.problem.is_empty(), "it must not pass for a current size");
    }
}
