//! Starts the jobs that are due and advances all jobs, while this manager is the leader.

use crate::consensus::propose::ProposeError;
use crate::request_context;
use crate::request_context::{Origin, RequestContext};
use crate::volume_jobs::VolumeJobService;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use weft_core::store::{State, View};
use weft_core::volume_jobs;
use weft_proto::command::Change;
use weft_proto::object::{JobPhase, Object, VolumeJob};

/// Interval at which schedules and timeouts are checked.
const TICK: Duration = Duration::from_secs(1);
/// Finding the copies of a volume takes a look at all nodes. For so many of them, the interval grows
/// by one tick, and rounds run on a blocking thread.
const MANY_NODES: usize = 500;
/// Shortest pause between two rounds, so that a busy cluster is not searched for every change.
const MIN_PAUSE: Duration = Duration::from_millis(20);

impl VolumeJobService {
    /// Runs until `stop`. Every change depends on the versions that it was decided on, so a deposed
    /// leader does no harm.
    pub async fn lead(
        self: Arc<Self>,
        mut views: watch::Receiver<View>,
        is_leader: impl Fn() -> bool + Send + Sync,
        stop: CancellationToken,
    ) {
        let rounds = async {
            let mut tick = Instant::now();
            loop {
                let view = views.borrow_and_update().clone();
                let (leads, is_tick) = (is_leader(), tick <= Instant::now());
                if is_tick {
                    let ticks = u32::try_from(1 + view.count_nodes() / MANY_NODES).unwrap_or(1);
                    tick = Instant::now() + TICK * ticks;
                }
                // Tasks wait for these phases to end.
                let is_urgent = leads
                    && view.open_jobs().any(|job| job.is_active() && job.phase > JobPhase::Copying);
                let is_copying = leads && view.open_jobs().any(|job| job.is_active());
                if leads && (is_tick || is_urgent) {
                    self.round(&view, is_tick).await;
                }
                drop(view);
                sleep(MIN_PAUSE).await;
                tokio::select! {
                    () = sleep_until(tick) => {}
                    Ok(()) = views.changed(), if is_copying => {}
                }
            }
        };
        stop.run_until_cancelled(rounds).await;
    }

    async fn round(&self, state: &View, schedules: bool) {
        let now = self.clock.timestamp();
        let (view, entropy) = (Arc::clone(state), Arc::clone(&self.entropy));
        let plan = move || volume_jobs::round(&view, now, schedules, &mut || entropy.bits());
        let transactions = if state.count_nodes() < MANY_NODES {
            plan()
        } else {
            // It fails only when the daemon stops.
            spawn_blocking(plan).await.unwrap_or_default()
        };
        for changes in transactions {
            let mut context = None;
            for change in &changes {
                if let Change::Put { object: Object::VolumeJob(job), .. } = change {
                    let (phase, error) = (job.phase, &job.error);
                    tracing::debug!(id = %job.id, %phase, error, "{}", job.describe());
                    context = context.or_else(|| audited(state, job));
                }
            }
            match request_context::serve(context, self.proposer.propose(changes)).await {
                Ok(_) | Err(ProposeError::Conflict(_)) => {}
                Err(error) => return tracing::debug!(%error, "a volume job has to wait"),
            }
        }
    }
}

/// Returns the actor of a new job that runs commands, which puts them into the audit log.
fn audited(state: &State, job: &VolumeJob) -> Option<RequestContext> {
    let dumps = volume_jobs::audited_dumps(state, job);
    (state.volume_job(job.id).is_none() && !dumps.is_empty()).then(|| {
        RequestContext::new("schedule".to_owned(), Origin::Manager, "Control/StartVolumeJob")
            .summarized(format!("started the {}{dumps}", job.describe()))
    })
}
