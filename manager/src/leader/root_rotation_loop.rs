//! Advances a rotation of the root CA as soon as every node is ready for the next stage.

use crate::leader::leadership::{LeaderTerm, Outcome};
use std::time::Duration;
use tokio::time::{sleep, timeout};
use weft_core::store::State;
use weft_pki::root_rotation_stages;
use weft_proto::command::Change;

/// Resync period: the loop runs again even without an event.
const RESYNC: Duration = Duration::from_secs(10);
/// Minimum pause between two rounds: the reports of a thousand nodes cost a few rounds, not a
/// thousand.
const MIN_PAUSE: Duration = Duration::from_millis(100);

/// Returns the next stage, if every node is ready for it.
fn plan(state: &State) -> Option<Change> {
    let cluster = state.cluster()?;
    cluster.rotation.as_ref()?;
    let next = root_rotation_stages::step(cluster, state.nodes().map(|node| &**node))?;
    Some(Change::update(next))
}

impl LeaderTerm {
    /// Advances until leadership is lost; the next leader continues from the state.
    pub(super) async fn rotate_root_ca(mut self) {
        let mut views = self.loops.store.subscribe();
        loop {
            let view = views.borrow_and_update().clone();
            if let Some(change) = plan(&view)
                && self.propose("root", &view, vec![change]).await == Outcome::Committed
            {
                let stage = self.loops.store.view().cluster().and_then(|cluster| {
                    cluster.rotation.as_ref().map(|rotation| rotation.stage.to_string())
                });
                tracing::info!(
                    stage = stage.as_deref().unwrap_or("done"),
                    "root CA rotation advanced"
                );
            }
            sleep(MIN_PAUSE).await;
            drop(timeout(RESYNC, views.changed()).await);
        }
    }
}

#[cfg(test)]
#[path = "root_rotation_loop_tests.rs"]
mod tests;
