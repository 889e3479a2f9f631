//! Serves the Raft RPCs of the other members.

use crate::blocking::blocking;
use crate::config::MESSAGE_BYTES;
use crate::convert::{
    ConvertError, entry_from_wire, log_id_from_wire, log_id_to_wire, meta_from_wire, required,
    vote_from_wire, vote_to_wire,
};
use crate::election::fast::BrokenStream;
use crate::error::Damage;
use crate::fatal_error::Fault;
use crate::log::reversion;
use crate::log::reversion::has_reverted;
use crate::log::store::LogReader;
use crate::member::RaftId;
use crate::snapshot::SnapshotStore;
use crate::transport::incoming_appends::IncomingAppends;
use crate::types::{LogId, Raft, Snapshot, TypeConfig};
use futures::{StreamExt, TryStreamExt, stream};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderError, TransferLeaderRequest,
    VoteRequest, VoteResponse,
};
use openraft_rt::BoxStream;
use std::future::ready;
use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;
use tonic::{Request, Response, Status, Streaming};
use weft_proto::{ClusterId, wire};
use wire::raft_append_reply::Outcome;
use wire::raft_server;
use wire::raft_server::RaftServer;
use wire::raft_snapshot_part::Part;
use wire::raft_transfer_reply::Refusal;

mod heartbeat_replies;

/// Largest snapshot that a member accepts, in bytes: far more than a cluster's state can be, and a
/// limit on how much disk space a faulty sender can fill.
const MAX_SNAPSHOT: u64 = 16 << 30;

/// Timeout for a sender that sends nothing, so that another transfer can start.
const STALL_TIMEOUT: Duration = Duration::from_secs(20);

/// The Raft service of one member. Relies on its caller to admit managers only; checks itself that
/// a call is meant for this member of this cluster.
#[derive(Clone)]
pub struct RaftService {
    serving: Arc<Serving>,
}

struct Serving {
    raft: Raft,
    me: RaftId,
    cluster: ClusterId,
    snapshots: Arc<SnapshotStore>,
    /// Allows one snapshot at a time, because each needs disk space.
    installing: Semaphore,
    /// Notified when an append stream breaks.
    broken: Arc<watch::Sender<Option<BrokenStream>>>,
    disk: ReversionCheck,
}

/// Checks whether this member's disk was rolled back (log reversion).
pub(crate) struct ReversionCheck {
    pub(crate) log: LogReader,
    pub(crate) snapshots: Arc<SnapshotStore>,
    pub(crate) dir: PathBuf,
    pub(crate) fault: Fault,
}

impl ReversionCheck {
    /// Stops this member permanently if its log ends before its durable watermark, which the caller
    /// knows from the log.
    fn check_watermark(&self, mark: Option<u64>) -> Result<(), Status> {
        let last = || self.last().map_or(0, |last| last.index);
        match mark {
            Some(mark) if last() < mark => Err(self.stop_member(&Damage::LogReverted)),
            Some(_) | None => Ok(()),
        }
    }

    /// Returns the last entry, in the log or in a snapshot.
    fn last(&self) -> Option<LogId> {
        let in_snapshot = self.snapshots.current().and_then(|it| it.meta.last_log_id);
        self.log.vote_and_last().1.max(in_snapshot)
    }

    /// Stops this member permanently if it lacks entries that it had acknowledged to the leader.
    fn check(
        &self,
        leader_vote: Option<&wire::RaftVote>,
        acknowledged: Option<u64>,
    ) -> Result<(), Status> {
        let Some(leader_vote) = leader_vote.copied().map(vote_from_wire) else {
            return Ok(());
        };
        let (vote, _) = self.log.vote_and_last();
        if !has_reverted(vote, self.last(), leader_vote, acknowledged) {
            return Ok(());
        }
        Err(self.stop_member(&Damage::LogReverted))
    }

    /// Stops this member permanently if the current leader's log contradicts what it has committed.
    fn check_history(&self, request: &AppendEntriesRequest<TypeConfig>) -> Result<(), Status> {
        // Read first: a deposed leader may lack it, and the vote of its successor is older than the commit.
        let Some(committed) = self.log.committed() else { return Ok(()) };
        let is_current = self.log.vote_and_last().0.is_none_or(|vote| request.vote >= vote);
        let entries = request.entries.iter().map(|entry| entry.log_id);
        let mut known = entries.chain(request.prev_log_id).chain(request.leader_commit);
        if is_current && known.any(|entry| reversion::contradicts(entry, committed)) {
            return Err(self.stop_member(&Damage::LogDiverged));
        }
        Ok(())
    }

    fn stop_member(&self, damage: &Damage) -> Status {
        let what = damage.to_string();
        if let Err(error) = reversion::mark(&self.dir, damage) {
            tracing::error!(%error, "cannot mark the directory as unusable");
        }
        self.fault.report(what.clone());
        Status::data_loss(what)
    }
}

impl fmt::Debug for RaftService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RaftService")
            .field("me", &self.serving.me)
            .field("cluster", &self.serving.cluster)
            .finish_non_exhaustive()
    }
}

impl RaftService {
    pub(crate) fn server(
        raft: Raft,
        me: RaftId,
        cluster: ClusterId,
        snapshots: Arc<SnapshotStore>,
        broken: Arc<watch::Sender<Option<BrokenStream>>>,
        disk: ReversionCheck,
    ) -> RaftServer<RaftService> {
        let serving =
            Serving { raft, me, cluster, snapshots, installing: Semaphore::new(1), broken, disk };
        RaftServer::new(RaftService { serving: Arc::new(serving) })
            .max_decoding_message_size(MESSAGE_BYTES)
            .max_encoding_message_size(MESSAGE_BYTES)
    }
}

impl Serving {
    /// Refuses calls that are not for this member of this cluster. Mixing the logs of two clusters
    /// would destroy both.
    fn check(&self, header: Option<wire::RaftHeader>) -> Result<(), Status> {
        let header = required("header", header).map_err(invalid)?;
        if header.cluster != self.cluster.as_str() {
            tracing::warn!(theirs = %header.cluster, from = header.from, "refused a call from another cluster");
            return Err(Status::failed_precondition(format!(
                "this is cluster {}, not {}",
                self.cluster, header.cluster
            )));
        }
        if header.to != self.me.0 {
            return Err(Status::failed_precondition(format!(
                "this is member {}, not {}",
                self.me, header.to
            )));
        }
        self.disk.check_watermark(header.mark)
    }

    fn vote_request(
        &self,
        request: wire::RaftVoteRequest,
    ) -> Result<VoteRequest<TypeConfig>, Status> {
        self.check(request.header)?;
        let vote = required("vote", request.vote).map_err(invalid)?;
        // The request does not say which leader has handed over, so it ends the lease of any. That affects
        // only the timing of elections, since no read relies on a lease.
        let (followed, _) = self.disk.log.vote_and_last();
        Ok(VoteRequest {
            vote: vote_from_wire(vote),
            last_log_id: request.last_log_id.map(log_id_from_wire),
            leadership_transfer_from: followed.filter(|_| request.leadership_transfer),
        })
    }

    /// Serves one append stream. The header comes with the first message, and an idle leader opens
    /// a stream long before it sends one.
    async fn respond(
        self: Arc<Self>,
        mut requests: Streaming<wire::RaftAppendRequest>,
    ) -> Result<BoxStream<'static, Result<wire::RaftAppendReply, Status>>, Status> {
        let first = requests.message().await?;
        let mut first = required("first message", first).map_err(invalid)?;
        let header = first.header.take();
        let from = header.as_ref().map(|header| RaftId(header.from));
        let acknowledged = header.as_ref().and_then(|header| header.acknowledged);
        let heartbeats = header.as_ref().is_some_and(|header| header.heartbeats);
        self.check(header)?;
        self.disk.check(first.vote.as_ref(), acknowledged)?;
        let input = IncomingAppends::new(first, requests, from, Arc::clone(&self.broken)).stream();
        let serving = Arc::clone(&self);
        let input =
            input.take_while(move |request| ready(serving.disk.check_history(request).is_ok()));
        if heartbeats {
            let replies = input.then(move |heartbeat| {
                let serving = Arc::clone(&self);
                async move {
                    let log = &serving.disk.log;
                    heartbeat_replies::respond(&serving.raft, log, heartbeat)
                        .await
                        .map(append_reply)
                        .map_err(stopped)
                }
            });
            return Ok(Box::pin(replies));
        }
        // Boxed only for its type: as openraft declares it, it would borrow `self`.
        let replies: BoxStream<'static, _> = Box::pin(self.raft.stream_append(input));
        let replies = replies.map(|reply| reply.map(append_reply).map_err(stopped));
        Ok(Box::pin(replies))
    }
}

#[tonic::async_trait]
impl raft_server::Raft for RaftService {
    type AppendStream = BoxStream<'static, Result<wire::RaftAppendReply, Status>>;

    async fn append(
        &self,
        request: Request<Streaming<wire::RaftAppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let serving = Arc::clone(&self.serving);
        let replies = stream::once(serving.respond(request.into_inner())).try_flatten();
        Ok(Response::new(Box::pin(replies)))
    }

    async fn vote(
        &self,
        request: Request<wire::RaftVoteRequest>,
    ) -> Result<Response<wire::RaftVoteReply>, Status> {
        let rpc = self.serving.vote_request(request.into_inner())?;
        let reply = self.serving.raft.vote(rpc).await.map_err(stopped)?;
        Ok(Response::new(vote_reply(&reply)))
    }

    async fn pre_vote(
        &self,
        request: Request<wire::RaftVoteRequest>,
    ) -> Result<Response<wire::RaftVoteReply>, Status> {
        let rpc = self.serving.vote_request(request.into_inner())?;
        let reply = self.serving.raft.pre_vote(rpc).await.map_err(stopped)?;
        Ok(Response::new(vote_reply(&reply)))
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<wire::RaftSnapshotPart>>,
    ) -> Result<Response<wire::RaftSnapshotReply>, Status> {
        let mut parts = request.into_inner();
        let Some(Part::Head(mut head)) = parts.message().await?.and_then(|p| p.part) else {
            return Err(Status::invalid_argument("a snapshot must start with its header"));
        };
        self.serving.check(head.header.take())?;
        let Ok(_permit) = self.serving.installing.try_acquire() else {
            return Err(Status::resource_exhausted("another snapshot is being received"));
        };
        let vote = required("head.vote", head.vote.take()).map_err(invalid)?;
        let snapshots = Arc::clone(&self.serving.snapshots);
        let snapshot = receive(snapshots, head, parts).await?;
        let installed = self
            .serving
            .raft
            .install_full_snapshot(vote_from_wire(vote), snapshot)
            .await
            .map_err(stopped)?;
        Ok(Response::new(wire::RaftSnapshotReply { vote: Some(vote_to_wire(&installed.vote)) }))
    }

    async fn transfer_leader(
        &self,
        request: Request<wire::RaftTransferRequest>,
    ) -> Result<Response<wire::RaftTransferReply>, Status> {
        let request = request.into_inner();
        self.serving.check(request.header)?;
        let from = required("from_leader", request.from_leader).map_err(invalid)?;
        let rpc = TransferLeaderRequest::new(
            vote_from_wire(from),
            RaftId(request.to),
            request.last_log_id.map(log_id_from_wire),
        );
        let refusal = self
            .serving
            .raft
            .handle_transfer_leader(rpc)
            .await
            .map_err(stopped)?
            .err()
            .map(|e| refusal(&e));
        Ok(Response::new(wire::RaftTransferReply { refusal }))
    }
}

/// Writes the chunks of a snapshot to a file as they arrive, and verifies size and checksum against
/// the header.
async fn receive(
    snapshots: Arc<SnapshotStore>,
    head: wire::RaftSnapshotHead,
    mut parts: Streaming<wire::RaftSnapshotPart>,
) -> Result<Snapshot, Status> {
    if head.size > MAX_SNAPSHOT {
        return Err(Status::invalid_argument(format!(
            "a snapshot of {} bytes is too large",
            head.size
        )));
    }
    let (meta, marks) =
        required("head.meta", head.meta).and_then(meta_from_wire).map_err(invalid)?;
    let mut writer =
        blocking(move || snapshots.begin(meta, Arc::new(marks))).await.map_err(not_stored)?;
    loop {
        let Some(part) = timeout(STALL_TIMEOUT, parts.message())
            .await
            .map_err(|_| Status::deadline_exceeded("the transfer of a snapshot stalled"))??
        else {
            break;
        };
        let Some(Part::Chunk(chunk)) = part.part else {
            return Err(Status::invalid_argument("a second header in a snapshot"));
        };
        writer = blocking(move || writer.write_all(&chunk).map(|()| writer))
            .await
            .map_err(not_stored)?;
        if writer.size() > head.size {
            break;
        }
    }
    if writer.size() != head.size || writer.checksum() != head.checksum {
        return Err(Status::data_loss("the snapshot arrived damaged"));
    }
    let file = blocking(|| writer.finish()).await.map_err(not_stored)?;
    Ok(Snapshot::from(file))
}

pub(crate) fn append_request(
    request: wire::RaftAppendRequest,
) -> Result<AppendEntriesRequest<TypeConfig>, ConvertError> {
    let entries = request.entries.into_iter().map(entry_from_wire);
    Ok(AppendEntriesRequest {
        vote: vote_from_wire(required("vote", request.vote)?),
        prev_log_id: request.prev_log_id.map(log_id_from_wire),
        entries: entries.collect::<Result<_, _>>()?,
        leader_commit: request.leader_commit.map(log_id_from_wire),
    })
}

fn append_reply(result: AppendResult<TypeConfig>) -> wire::RaftAppendReply {
    let outcome = match result {
        Ok(matched) => {
            Outcome::Matched(wire::RaftMatched { log_id: matched.as_ref().map(log_id_to_wire) })
        }
        Err(AppendError::Conflict { log_id, hint: _ }) => {
            Outcome::Conflict(log_id_to_wire(&log_id))
        }
        Err(AppendError::HigherVote(vote)) => Outcome::HigherVote(vote_to_wire(&vote)),
    };
    wire::RaftAppendReply { outcome: Some(outcome) }
}

fn vote_reply(reply: &VoteResponse<TypeConfig>) -> wire::RaftVoteReply {
    wire::RaftVoteReply {
        vote: Some(vote_to_wire(&reply.vote)),
        granted: reply.vote_granted,
        last_log_id: reply.last_log_id.as_ref().map(log_id_to_wire),
    }
}

fn refusal(error: &TransferLeaderError<TypeConfig>) -> Refusal {
    match error {
        TransferLeaderError::VoteChanged { expected, actual } => {
            Refusal::VoteChanged(wire::RaftVoteChanged {
                expected: Some(vote_to_wire(expected)),
                actual: Some(vote_to_wire(actual)),
            })
        }
        TransferLeaderError::LogNotFlushed { expected, actual } => {
            Refusal::LogNotFlushed(wire::RaftLogNotFlushed {
                expected: expected.as_ref().map(log_id_to_wire),
                actual: actual.as_ref().map(log_id_to_wire),
            })
        }
    }
}

#[expect(clippy::needless_pass_by_value, reason = "the signature that `map_err` needs")]
fn invalid(error: ConvertError) -> Status {
    Status::invalid_argument(error.to_string())
}

#[expect(clippy::needless_pass_by_value, reason = "the signature that `map_err` needs")]
fn not_stored(error: io::Error) -> Status {
    Status::internal(format!("the snapshot cannot be stored: {error}"))
}

fn stopped(error: impl fmt::Display) -> Status {
    Status::unavailable(format!("this member has stopped: {error}"))
}
