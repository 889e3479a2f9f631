//! Combines what the kernel and the router have reached into what the node reports.

use super::progress::{Progress, Reached};
use crate::desired::Desired;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::{info, warn};

/// Passes on in `applied` what the kernel has reached, as far as the router has, too. A node without
/// routes waits for nobody. Ends when one of its inputs closes.
pub(super) async fn combine(
    mut kernel: watch::Receiver<u64>,
    desired: watch::Receiver<Arc<Desired>>,
    mut progress: watch::Receiver<Option<Progress>>,
    applied: watch::Sender<u64>,
) {
    let mut without = false;
    loop {
        // In this order: the desired state is at least as new as what the kernel has reached.
        let by_kernel = *kernel.borrow_and_update();
        let needed = desired.borrow().http_ports().is_some();
        let (reached, again_at) = match &*progress.borrow_and_update() {
            // It is about to be started.
            None if needed => (Reached::Revision(0), None),
            None => (Reached::Any, None),
            Some(progress) => {
                let now = Instant::now();
                let again_at = progress.patience_ends().filter(|at| *at > now);
                (progress.reached(now), again_at)
            }
        };
        if std::mem::replace(&mut without, needed && reached == Reached::Any) != without {
            match without {
                true => warn!("the HTTP router does not answer: this node goes on without it"),
                false if needed => info!("the HTTP router answers again"),
                false => {}
            }
        }
        applied.send_if_modified(|told| {
            let next = next(*told, by_kernel, reached);
            std::mem::replace(told, next) != next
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

/// Returns the revision to report after `told`. It never goes back because of the router.
fn next(told: u64, by_kernel: u64, reached: Reached) -> u64 {
    match reached {
        Reached::Any => by_kernel,
        Reached::Revision(by_router) => by_kernel.min(by_router.max(told)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_node_reports_what_both_have_reached() {
        let upto = Reached::Revision;
        assert_eq!(next(0, 7, Reached::Any), 7);
        assert_eq!(next(5, 7, upto(6)), 6);
        assert_eq!(next(5, 6, upto(9)), 6);
        assert_eq!(next(5, 7, upto(0)), 5, "what was told stays true");
    }
}
