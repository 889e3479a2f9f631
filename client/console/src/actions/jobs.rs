//! Backs up and restores volumes, and drains a node with its volumes. These take a while, so the
//! response is a stream of steps that ends with the outcome. They go on if the page is closed.

use crate::actions::Caller;
use crate::error::{ApiError, Result};
use crate::json::{self, Json};
use crate::state::Console;
use crate::stream;
use axum::Router;
use axum::extract::Path;
use axum::response::Response;
use axum::routing::{get, post};
use futures::stream::unfold;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use weft_client::drain::{self, VolumeMoves};
use weft_client::{Client, Control, RequestError, volume_job};
use weft_proto::object::{JobPhase, Node, VolumeJob};
use weft_proto::wire;

pub(super) fn routes() -> Router<Console> {
    Router::new()
        .route("/api/volumes/{id}/backup", post(back_up))
        .route("/api/volumes/{id}/restore", post(restore))
        .route("/api/nodes/{id}/volumes", get(volumes_to_move))
        .route("/api/nodes/{id}/drain", post(drain_with_volumes))
}

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum Progress {
    Running { step: String, done_bytes: u64, total_bytes: u64 },
    Succeeded { notes: Vec<String> },
    Failed { error: String },
}

/// Tells the page the latest progress. A slow page skips steps, and delays nothing.
struct Reporter(watch::Sender<Progress>);

impl Reporter {
    fn open() -> (Reporter, Response) {
        let first = Progress::Running { step: String::new(), done_bytes: 0, total_bytes: 0 };
        let (sender, latest) = watch::channel(first);
        let lines = unfold(latest, |mut latest| async move {
            latest.changed().await.ok()?;
            let line = json::line(&*latest.borrow_and_update());
            Some((line, latest))
        });
        (Reporter(sender), stream::body(lines))
    }

    fn say(&self, step: String) {
        self.0.send_replace(Progress::Running { step, done_bytes: 0, total_bytes: 0 });
    }

    fn finish(self, outcome: Result<Vec<String>>) {
        self.0.send_replace(match outcome {
            Ok(notes) => Progress::Succeeded { notes },
            Err(error) => Progress::Failed { error: error.message },
        });
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Backup {
    /// Backup target; empty for the volume's own, or the only one.
    to: String,
}

async fn back_up(
    caller: Caller,
    Path(volume): Path<String>,
    Json(backup): Json<Backup>,
) -> Result<Response> {
    let request = volume_job::request("backup", vec![volume]);
    run(caller, wire::StartVolumeJobRequest { target: backup.to, ..request }).await
}

/// The options of `weft volume restore`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Restore {
    /// Further volumes, which are switched together with it.
    with: Vec<String>,
    at: i64,
    from: String,
    from_node: String,
    new_name: String,
    /// The user confirms that the node with the current data is switched off.
    node_is_off: bool,
}

async fn restore(
    caller: Caller,
    Path(volume): Path<String>,
    Json(wanted): Json<Restore>,
) -> Result<Response> {
    let action = if wanted.from_node.is_empty() { "restore" } else { "recover" };
    let request = wire::StartVolumeJobRequest {
        at_ms: wanted.at,
        target: wanted.from,
        node: wanted.from_node,
        new_name: wanted.new_name,
        force: wanted.node_is_off,
        ..volume_job::request(action, [vec![volume], wanted.with].concat())
    };
    run(caller, request).await
}

async fn run(caller: Caller, mut request: wire::StartVolumeJobRequest) -> Result<Response> {
    request.request_id = caller.request_id();
    let sent = caller.client.send(&request, Control::start_volume_job);
    let started = sent.await?.job.unwrap_or_default();
    let (reporter, response) = Reporter::open();
    tokio::spawn(async move {
        let outcome = follow(&caller.client, started, &reporter).await;
        reporter.finish(outcome.map(|(_, notes)| notes));
    });
    Ok(response)
}

/// Waits until a job has succeeded and its tasks are ready, and returns it with its warnings.
async fn follow(
    client: &Client,
    mut listed: wire::JobListing,
    reporter: &Reporter,
) -> Result<(VolumeJob, Vec<String>)> {
    let mut switched = None;
    loop {
        let job = VolumeJob::try_from(listed.job.clone().unwrap_or_default())?;
        let what = job.describe();
        if let Some(failure) = volume_job::failure(&job, &what) {
            return Err(ApiError::invalid(failure));
        }
        if job.phase != JobPhase::Done {
            reporter.0.send_replace(Progress::Running {
                step: format!("{what}: {}", volume_job::step(&job)),
                done_bytes: job.progress.done_bytes,
                total_bytes: job.progress.total_bytes,
            });
        } else if listed.starting.is_empty() && listed.task_error.is_empty() {
            listed.warnings.extend(Some(job.error.clone()).filter(|warning| !warning.is_empty()));
            return Ok((job, listed.warnings));
        } else {
            let waited = switched.get_or_insert_with(Instant::now).elapsed();
            if let Some(why) =
                volume_job::task_failure(&listed.starting, &listed.task_error, waited)
            {
                return Err(ApiError::invalid(format!("the {what} is done, but {why}")));
            }
            reporter.say(format!("waiting for {} to be ready", listed.starting.join(", ")));
        }
        sleep(volume_job::POLL_INTERVAL).await;
        let request = wire::ListVolumeJobsRequest { job_id: job.id.to_string() };
        match client.control().list_volume_jobs(request).await.map_err(RequestError::from) {
            Ok(response) => {
                let gone = || ApiError::invalid(format!("the {what} is no longer listed"));
                listed = response.into_inner().jobs.pop().ok_or_else(gone)?;
            }
            Err(error) if error.is_transient() || error.is_disconnected() => {}
            Err(error) => return Err(error.into()),
        }
    }
}

async fn volumes_to_move(caller: Caller, Path(id): Path<String>) -> Result<Json<Vec<String>>> {
    Ok(Json(drain::volumes_to_move(&caller.client, &id).await?))
}

async fn drain_with_volumes(caller: Caller, Path(id): Path<String>) -> Result<Response> {
    let listed = caller.client.control().list_nodes(wire::ListNodesRequest::default()).await?;
    let node = listed.into_inner().nodes.into_iter().find(|node| node.id == id);
    let node = Node::try_from(node.ok_or_else(|| ApiError::not_found("node", &id))?)?;
    let mut moves = VolumeMoves::new(caller.client.clone(), vec![node]);
    moves.begin(|| caller.request_id()).await?;
    let (reporter, response) = Reporter::open();
    tokio::spawn(async move {
        let mut outcome = empty(&caller, &id, &mut moves, &reporter).await;
        if let Err(error) = &mut outcome {
            let note = moves.give_up(|| caller.request_id()).await;
            error.message = format!("{}; {note}", error.message);
        }
        reporter.finish(outcome);
    });
    Ok(response)
}

async fn empty(
    caller: &Caller,
    node: &str,
    moves: &mut VolumeMoves,
    reporter: &Reporter,
) -> Result<Vec<String>> {
    let (client, mut notes) = (&caller.client, Vec::new());
    while let Some(request) = moves.next_move().await? {
        let starting =
            volume_job::start(client, request, || caller.request_id(), |step| reporter.say(step));
        let started = starting.await?;
        let to = started.to_hostname.clone();
        let (job, warnings) = follow(client, started, reporter).await?;
        moves.record(&job);
        notes.push(format!("Moved {} to {to}.", job.names().collect::<Vec<_>>().join(", ")));
        notes.extend(warnings);
    }
    let set = drain::set_availability(client, node, wire::Availability::Drain, caller.request_id());
    notes.extend(set.await?.notes);
    Ok(notes)
}
