//! Combines the revisions applied by the kernel and by the HTTP router into the one that the node
//! reports.

use super::progress::{Progress, Reached};
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::{info, warn};
use weft_desired::Desired;

/// Publishes in `applied` the revision that both the kernel and the router have applied. A node
/// without routes does not wait for a router. Returns when one of its inputs closes.
pub(super) async fn combine(
    mut kernel: watch::Receiver<u64>,
    desired: watch::Receiver<Arc<Desired>>,
    mut progress: watch::Receiver<Option<Progress>>,
    applied: watch::Sender<u64>,
) {
    let mut without = false;
    loop {
        // Read in this order, so that the desired state is at least as new as the kernel's
        // revision.
        let by_kernel = *kernel.borrow_and_update();
        let needed = desired.borrow().http_ports().is_some();
        let (reached, again_at) = match &*progress.borrow_and_update() {
            // It is about to be started.
            None if needed => (Reached::Revision(0), None),
            None => (Reached::Any, None),
            Some(progress) => {
                let now = Instant::now();
                let again_at = progress.wait_deadline().filter(|at| *at > now);
                (progress.reached(now), again_at)
            }
        };
        if std::mem::replace(&mut without, needed && reached == Reached::Any) != without {
            match without {
                true => warn!("the HTTP router is not responding; continuing without it"),
                false if needed => info!("the HTTP router is responding again"),
                false => {}
            }
        }
        applied.send_if_modified(|reported| {
            let next = next(*reported, by_kernel, reached);
            std::mem::replace(reported, next) != next
        });
        let again = async {
            match again_at {
                Some(at) => tokio::time::sleep_until(at).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            changed = kernel.changed() => if changed.is_err() { return },
            changed = progress.changed() => if changed.is_err() { return },
            () = again => {}
        }
    }
}

/// Returns the revision to report after `reported`. The router never makes it decrease.
fn next(reported: u64, by_kernel: u64, reached: Reached) -> u64 {
    match reached {
        Reached::Any => by_kernel,
        Reached::Revision(by_router) => by_kernel.min(by_router.max(reported)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_node_reports_the_revision_that_both_have_applied() {
        let upto = Reached::Revision;
        assert_eq!(next(0, 7, Reached::Any), 7);
        assert_eq!(next(5, 7, upto(6)), 6);
        assert_eq!(next(5, 6, upto(9)), 6);
        assert_eq!(next(5, 7, upto(0)), 5, "what was told stays true");
    }
}
