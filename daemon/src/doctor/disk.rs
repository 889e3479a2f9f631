//! Checks the fsync latency and the free space of the state directory.

use nix::sys::statvfs::statvfs;
use std::fs::File;
use std::io;
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};
use weft_proto::finding::Finding;

/// Number of samples, so that a single outlier does not count.
const SAMPLES: usize = 8;
/// The size of a small write to the cluster state.
const BYTES: [u8; 4096] = [0x5a; 4096];

/// Each change waits for two sequential fsyncs, so users notice latencies above this.
const LATENCY_WARNING: Duration = Duration::from_millis(50);
/// An election waits for several sequential fsyncs, so above this it takes seconds.
const LATENCY_PROBLEM: Duration = Duration::from_millis(200);

/// Below this, task logs and snapshots will soon run out of space.
const SPACE_WARNING: u64 = 2 << 30;
/// Below this, a manager may stop at any moment: it never acknowledges what it could not write.
const SPACE_PROBLEM: u64 = 256 << 20;

/// Measurements.
#[derive(Debug)]
pub(super) struct Disk {
    /// Fsync latencies, unsorted, or the error.
    pub(super) syncs: io::Result<Vec<Duration>>,
    /// Free space in bytes.
    pub(super) free: io::Result<u64>,
}

pub(super) fn evaluate(disk: &Disk) -> Vec<Finding> {
    vec![sync(&disk.syncs), space(&disk.free)]
}

fn sync(syncs: &io::Result<Vec<Duration>>) -> Finding {
    let mut syncs = match syncs {
        Ok(syncs) => syncs.clone(),
        Err(error) => {
            let says = format!("cannot write to the state directory: {error}");
            return Finding::problem(
                "disk",
                says,
                "check whether the disk is full or mounted read-only",
            );
        }
    };
    syncs.sort_unstable();
    let median = syncs.get(syncs.len() / 2).copied().unwrap_or_default();
    let worst = syncs.last().copied().unwrap_or_default();
    let millis = |duration: Duration| duration.as_secs_f64() * 1000.0;
    let says = format!(
        "an fsync takes {:.1} ms (median), the slowest of {} took {:.1} ms",
        millis(median),
        syncs.len(),
        millis(worst)
    );
    let remedy =
        "managers need low fsync latency: use a dedicated SSD, or reduce other disk activity";
    match median {
        median if median >= LATENCY_PROBLEM => {
            let says =
                format!("{says}: changes are slow, and replacing a failed leader takes seconds");
            Finding::problem("disk", says, remedy)
        }
        median if median >= LATENCY_WARNING => Finding::warning("disk", says, remedy),
        _ => Finding::ok("disk", says),
    }
}

fn space(free: &io::Result<u64>) -> Finding {
    let free = match free {
        Ok(free) => *free,
        Err(error) => {
            let says = format!("cannot read the free disk space: {error}");
            return Finding::warning("space", says, "");
        }
    };
    let says = format!("{} MiB free in the state directory", free >> 20);
    let remedy = "task logs usually use most of it: check with \"du -sh /var/lib/weft/*\"";
    match free {
        free if free < SPACE_PROBLEM => Finding::problem("space", says, remedy),
        free if free < SPACE_WARNING => Finding::warning("space", says, remedy),
        _ => Finding::ok("space", says),
    }
}

/// Measures in the directory, or in its nearest existing ancestor.
pub(super) fn observe(state_dir: &Path) -> Disk {
    let dir = state_dir.ancestors().find(|dir| dir.is_dir()).unwrap_or(Path::new("/"));
    let free = statvfs(dir).map_err(io::Error::from);
    Disk {
        syncs: measure(dir),
        free: free.map(|found| found.blocks_available() * found.fragment_size()),
    }
}

fn measure(dir: &Path) -> io::Result<Vec<Duration>> {
    let path = dir.join(format!(".doctor-{}", std::process::id()));
    let written = File::create(&path).and_then(|mut file| {
        let one = |_| -> io::Result<Duration> {
            let began = Instant::now();
            file.write_all(&BYTES)?;
            file.sync_data()?;
            Ok(began.elapsed())
        };
        (0..SAMPLES).map(one).collect()
    });
    let removed = std::fs::remove_file(&path);
    written.and_then(|syncs| removed.map(|()| syncs))
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::finding::Grade;

    fn graded(millis: &[u64], free: u64) -> Vec<Grade> {
        let syncs = millis.iter().map(|millis| Duration::from_millis(*millis));
        let disk = Disk { syncs: Ok(syncs.collect()), free: Ok(free) };
        evaluate(&disk).iter().map(|found| found.grade).collect()
    }

    #[test]
    fn slow_and_full_disks_are_detected() {
        assert_eq!(graded(&[1, 2, 900], 100 << 30), [Grade::Ok, Grade::Ok]);
        assert_eq!(graded(&[60, 70, 80], 1 << 30), [Grade::Warning; 2]);
        assert_eq!(graded(&[500, 600], 1 << 20), [Grade::Problem; 2]);
    }

    #[test]
    fn a_directory_that_cannot_be_written_is_a_problem() {
        let disk = Disk {
            syncs: Err(io::Error::from(io::ErrorKind::ReadOnlyFilesystem)),
            free: Ok(1 << 40),
        };
        assert_eq!(evaluate(&disk)[0].grade, Grade::Problem);
    }

    #[test]
    fn the_measurement_leaves_nothing_behind() {
        let dir = tempfile::tempdir().unwrap();
        let disk = observe(&dir.path().join("not/there/yet"));
        assert_eq!(disk.syncs.unwrap().len(), SAMPLES);
        assert!(disk.free.unwrap() > 0);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
