//! Serves, on the leader, the proposals and reads that other managers forward to it.

use crate::consensus::ClusterProposer;
use crate::consensus::propose::ProposeError;
use crate::consensus::retry::{Attempt, Logged};
use std::time::Duration;
use tokio::time::sleep;
use tonic::Status;
use weft_proto::wire;
use weft_proto::wire::propose_outcome::Kind;

/// Delay before a retry response. The caller retries immediately, so this saves it an attempt
/// during an election.
const PAUSE: Duration = Duration::from_millis(10);

impl ClusterProposer {
    /// Appends a batch of commands from another manager.
    pub(crate) async fn serve_proposals(
        &self,
        request: wire::ProposeManyRequest,
    ) -> wire::ProposeManyResponse {
        let outcomes = self.log().propose_all(request.commands).await;
        if outcomes.iter().any(|outcome| !matches!(outcome, Attempt::Done(_))) {
            sleep(PAUSE).await;
        }
        wire::ProposeManyResponse { outcomes: outcomes.into_iter().map(outcome).collect() }
    }

    /// Appends a single command, from managers that send no batches.
    pub(crate) async fn serve_proposal(
        &self,
        request: wire::ProposeRequest,
    ) -> Result<wire::ProposeResponse, Status> {
        let commands = vec![request.command];
        let mut outcomes = self.log().propose_all(commands).await;
        match outcomes.pop() {
            Some(Attempt::Done(logged)) => Ok(done(logged)),
            Some(Attempt::Fail(error @ ProposeError::TooLarge(_))) => {
                Err(Status::resource_exhausted(error.to_string()))
            }
            Some(Attempt::Fail(error)) => Err(Status::unavailable(error.to_string())),
            Some(Attempt::Retry(reason)) => {
                sleep(PAUSE).await;
                Err(Status::unavailable(reason))
            }
            None => Err(Status::internal("a command has no outcome")),
        }
    }

    /// Returns the read index for another manager's linearizable reads.
    pub(crate) async fn serve_read_index(&self) -> Result<wire::ReadIndexResponse, Status> {
        match self.log().read_index().await {
            Attempt::Done(index) => Ok(wire::ReadIndexResponse { index }),
            Attempt::Retry(reason) => Err(Status::unavailable(reason)),
            Attempt::Fail(error) => Err(Status::unavailable(error.to_string())),
        }
    }
}

fn done(logged: Logged) -> wire::ProposeResponse {
    wire::ProposeResponse { index: logged.index, result: logged.result }
}

fn outcome(outcome: Attempt<Logged>) -> wire::ProposeOutcome {
    let kind = match outcome {
        Attempt::Done(logged) => Kind::Done(done(logged)),
        Attempt::Retry(reason) => Kind::Later(reason),
        Attempt::Fail(ProposeError::TooLarge(reason)) => Kind::TooLarge(reason),
        // This manager is stopping, but the others can serve the retry.
        Attempt::Fail(error) => Kind::Later(error.to_string()),
    };
    wire::ProposeOutcome { kind: Some(kind) }
}
