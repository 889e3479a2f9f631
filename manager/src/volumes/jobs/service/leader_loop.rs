//! Starts the jobs that are due and advances all jobs, while this manager is the leader.

use crate::auth::request_context;
use crate::auth::request_context::{Origin, RequestContext};
use crate::consensus::propose::ProposeError;
use crate::store::{State, View};
use crate::volumes::jobs;
use crate::volumes::jobs::service::VolumeJobService;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use weft_proto::command::Change;
use weft_proto::object::{JobPhase, Object, VolumeJob};

/// Interval at which schedules and timeouts are checked.
const TICK: Duration = Duration::from_secs(1);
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
                    tick = Instant::now() + TICK;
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

    async fn round(&self, state: &State, schedules: bool) {
        let now = self.clock.timestamp();
        for changes in jobs::round(state, now, schedules, &mut || self.entropy.bits()) {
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
    let dumps = jobs::audited_dumps(state, job);
    (state.volume_job(job.id).is_none() && !dumps.is_empty()).then(|| {
        RequestContext::new("schedule".to_owned(), Origin::Manager, "Control/StartVolumeJob")
            .summarized(format!("started the {}{dumps}", job.describe()))
    })
}
