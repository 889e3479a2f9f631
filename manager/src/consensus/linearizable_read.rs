//! Reads the newest state on any manager: requests a read index from the leader, and waits until it
//! is applied locally.

use crate::consensus::propose::ProposeError;
use crate::consensus::proposer::{ClusterProposer, Leader, no_leader};
use crate::consensus::retry::Attempt;
use weft_core::store::View;

impl ClusterProposer {
    /// Returns a state that contains everything that was acknowledged before this call.
    pub(super) async fn linearizable_read(&self) -> Result<View, ProposeError> {
        let index = self.until_done(|| self.reads.next_round()).await?;
        self.applied(index).await.ok_or(ProposeError::Behind)
    }

    /// Asks the current leader.
    pub(super) async fn read_index(&self) -> Attempt<u64> {
        match self.leader() {
            Leader::Me => self.log.read_index().await,
            Leader::Other(leader) => self.leader_client.read_index(leader).await,
            Leader::Unknown => no_leader(),
        }
    }
}
