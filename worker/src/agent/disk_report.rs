//! Watches whether the disk of the state directory is nearly full. Each change is a write to the
//! cluster's state, so managers learn only yes or no.

use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use weft_runtime::engine::DiskSpace;

/// Interval between checks.
const INTERVAL: Duration = Duration::from_secs(30);
/// A disk is nearly full when less than its size divided by this is free.
const RESERVE_DIVISOR: u64 = 10;
/// Free bytes that are enough for a disk of any size.
const MAX_RESERVE: u64 = 20 << 30;

/// Returns whether the disk is nearly full, and the future that keeps that current until `end`.
pub fn watch_disk(
    dir: PathBuf,
    end: CancellationToken,
) -> (watch::Receiver<bool>, impl Future<Output = ()> + Send + 'static) {
    let check = move |was| DiskSpace::of(&dir).map_or(was, |space| is_nearly_full(space, was));
    let (sender, receiver) = watch::channel(check(false));
    let watcher = async move {
        while end.run_until_cancelled(sleep(INTERVAL)).await.is_some() {
            let was = *sender.borrow();
            if check(was) != was {
                sender.send_replace(!was);
            }
        }
    };
    (receiver, watcher)
}

/// A disk that `was` nearly full needs half as much space again, so that the answer does not flap.
fn is_nearly_full(space: DiskSpace, was: bool) -> bool {
    let reserve = (space.used.saturating_add(space.free) / RESERVE_DIVISOR).min(MAX_RESERVE);
    space.free < if was { reserve + reserve / 2 } else { reserve }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_nearly_full_above_90_percent_and_until_it_is_down_to_85() {
        let full = |used: u64, was| is_nearly_full(DiskSpace { used, free: 100 - used }, was);
        assert!(!full(90, false) && full(91, false));
        assert!(full(86, true) && !full(85, true));
    }

    #[test]
    fn a_large_disk_with_plenty_of_space_is_not_nearly_full() {
        assert!(!is_nearly_full(DiskSpace { used: 4 << 40, free: 100 << 30 }, false));
    }
}
