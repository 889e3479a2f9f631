//! Notices a restic that hangs, as on a target that has stopped responding in mid-connection.
//!
//! Most of its commands print no progress. But whatever it does, it reads: files, its input, or the
//! target's responses.

use std::time::Duration;

/// Longer than a target may take for one pack of 64 MiB at 1 Mbit/s.
pub(crate) const STALL_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// More than it reads in that time to renew its lock and to wake its threads.
const MIN_BYTES: u64 = 256 << 10;

/// When a process last made progress.
#[derive(Debug, Default)]
pub(crate) struct Stall {
    bytes: u64,
    at: Duration,
}

impl Stall {
    /// Takes the number of bytes that it has read after running for `elapsed`.
    pub(crate) fn has_stalled(&mut self, bytes: u64, elapsed: Duration) -> bool {
        if bytes.saturating_sub(self.bytes) >= MIN_BYTES {
            *self = Stall { bytes, at: elapsed };
        }
        elapsed.saturating_sub(self.at) > STALL_TIMEOUT
    }
}

/// Returns how many bytes a process has read; `None` on a system that does not tell.
pub(crate) fn bytes_read(pid: u32) -> Option<u64> {
    let counts = std::fs::read_to_string(format!("/proc/{pid}/io")).ok()?;
    counts.lines().find_map(|line| line.strip_prefix("rchar: ")?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_that_only_renews_its_lock_has_stalled_and_a_slow_one_has_not() {
        let first_stall = |bytes_per_minute: u64| {
            let mut stall = Stall::default();
            (0..600)
                .find(|at| stall.has_stalled(at * bytes_per_minute, Duration::from_secs(at * 60)))
        };
        assert_eq!(first_stall(5_000), Some(16));
        assert_eq!(first_stall(60_000), None);
    }
}
