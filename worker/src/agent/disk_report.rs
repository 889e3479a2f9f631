//! Watches whether the disk of the state directory is nearly full, full or stalled. Each change is a
//! write to the cluster's state, so managers learn no amounts.

use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use weft_proto::object::NodeCondition;
use weft_runtime::engine::DiskSpace;

/// Interval between checks.
const INTERVAL: Duration = Duration::from_secs(5);
/// A write that is not even synced takes this long only if the file system is stuck.
const STALLED_AFTER: Duration = Duration::from_secs(10);

/// What is known of the disk.
#[derive(Clone, Debug)]
pub struct DiskReport {
    /// Whether it has little space left.
    pub nearly_full: watch::Receiver<bool>,
    /// Why it cannot be written.
    pub condition: watch::Receiver<Option<NodeCondition>>,
}

/// Returns the report on a directory's disk, and the future that keeps it current until `end`.
pub fn watch_disk(
    dir: PathBuf,
    end: CancellationToken,
) -> (DiskReport, impl Future<Output = ()> + Send + 'static) {
    let is_short = DiskSpace::of(&dir).is_some_and(|space| is_nearly_full(space, false));
    let (nearly_full, condition) = (watch::Sender::new(is_short), watch::Sender::new(None));
    let report =
        DiskReport { nearly_full: nearly_full.subscribe(), condition: condition.subscribe() };
    let watcher = async move {
        loop {
            let dir = dir.clone();
            let mut check = tokio::task::spawn_blocking(move || {
                (DiskSpace::is_exhausted(&dir), DiskSpace::of(&dir))
            });
            let checked = match timeout(STALLED_AFTER, &mut check).await {
                Ok(checked) => checked,
                Err(_) => {
                    condition.send_replace(Some(NodeCondition::DiskStalled));
                    check.await
                }
            };
            if let Ok((full, space)) = checked {
                condition.send_replace(full.then_some(NodeCondition::DiskFull));
                let was = *nearly_full.borrow();
                if space.is_some_and(|space| is_nearly_full(space, was) != was) {
                    nearly_full.send_replace(!was);
                }
            }
            sleep(INTERVAL).await;
        }
    };
    (report, async move { _ = end.run_until_cancelled(watcher).await })
}

/// A disk that `was` nearly full needs half as much space again, so that the answer does not flap.
fn is_nearly_full(space: DiskSpace, was: bool) -> bool {
    let reserve = space.reserve();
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
