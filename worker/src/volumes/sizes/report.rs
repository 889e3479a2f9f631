//! Turns measurements into the sizes of copies, and into sums for each disk. Pure.

use crate::volumes::sizes::measurement::Measurement;
use crate::volumes::sizes::{Known, Subject, Subjects};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use weft_proto::wire;

/// Its times are by the node's clock.
pub(super) fn report(
    subjects: &Subjects,
    known: &BTreeMap<Subject, Known>,
) -> wire::NodeVolumeSizes {
    let (mut copies, mut unmeasured) = (Vec::new(), 0);
    let mut by_disk: BTreeMap<&Path, Vec<(&Subject, &Measurement)>> = BTreeMap::new();
    for (subject, location) in subjects {
        let known = known.get(subject);
        let measurement = known.and_then(|known| known.measurement.as_ref());
        match measurement {
            Some(it) => by_disk.entry(it.disk.as_path()).or_default().push((subject, it)),
            None => unmeasured += 1,
        }
        let Subject::Source(source) = subject else { continue };
        let problem = match (location, known.and_then(|known| known.error.as_ref())) {
            (Err(why), _) => (*why).to_owned(),
            (Ok(_), Some(error)) => format!("its files cannot be read: {error}"),
            (Ok(_), None) => String::new(),
        };
        copies.push(wire::CopySize {
            source: source.to_string(),
            bytes: measurement.map(|it| it.bytes),
            measured_ms: measurement.map_or(0, |it| it.at.as_millis()),
            disk: measurement.map(|it| it.disk.display().to_string()).unwrap_or_default(),
            problem,
            ..wire::CopySize::default()
        });
    }
    let disks = by_disk.into_values().filter_map(|on_it| disk(on_it, unmeasured));
    wire::NodeVolumeSizes { copies, disks: disks.collect() }
}

fn disk(mut on_it: Vec<(&Subject, &Measurement)>, unmeasured: u64) -> Option<wire::DiskUse> {
    let newest = on_it.iter().map(|(_, it)| *it).max_by_key(|it| it.at)?;
    on_it.sort_by(|(_, a), (_, b)| a.path.cmp(&b.path));
    let (mut volume_bytes, mut spare_bytes) = (0_u64, 0_u64);
    let mut counted: BTreeSet<&Path> = BTreeSet::new();
    for (subject, measurement) in on_it {
        if measurement.path.ancestors().any(|outer| counted.contains(outer)) {
            continue;
        }
        counted.insert(measurement.path.as_path());
        let sum = match subject {
            Subject::Source(_) => &mut volume_bytes,
            Subject::Spare(_) => &mut spare_bytes,
        };
        *sum = sum.saturating_add(measurement.bytes);
    }
    let space = newest.space;
    Some(wire::DiskUse {
        path: newest.disk.display().to_string(),
        used_bytes: space.used,
        capacity_bytes: space.used.saturating_add(space.free),
        measured_ms: newest.at.as_millis(),
        volume_bytes,
        spare_bytes,
        other_bytes: space.used.saturating_sub(volume_bytes).saturating_sub(spare_bytes),
        unmeasured,
        ..wire::DiskUse::default()
    })
}
