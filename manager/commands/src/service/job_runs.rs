//! Starts a run of a scheduled job on request, and checks the settings of its runs.

use crate::error::ApiError;
use crate::error_kind::ErrorKind;
use crate::lookup;
use weft_core::caller::Scope;
use weft_core::orchestrator;
use weft_core::store::{State, status_update};
use weft_core::transaction::Decision;
use weft_proto::object::{RunTrigger, Service};
use weft_proto::protocol::NotFinalized;
use weft_proto::spec::ServiceSpec;
use weft_proto::time::Timestamp;

/// Starts a run now. The job's spec and its schedule stay as they are.
pub fn start(state: &State, scope: &Scope, target: &str) -> Result<Decision<Service>, ApiError> {
    let old = lookup::service(state, scope, target)?;
    let name = &old.spec.name;
    let refusal = if !old.spec.mode.is_job() {
        Some(format!(
            "service {name} is not a job: \"weft job ls\" lists the scheduled jobs, and \"weft run\" \
             runs a command once"
        ))
    } else if old.spec.schedule.is_none() {
        Some(format!(
            "service {name} is not a scheduled job: \"weft service restart {name}\" runs it again"
        ))
    } else if old.stopped {
        Some(format!("job {name} is stopped: start it with \"weft service start {name}\""))
    } else if !orchestrator::is_over(state, &old) {
        Some(format!(
            "run {} of job {name} has not ended: wait for it, or replace it with \"weft service \
             restart {name}\"",
            old.run.map_or(1, |run| run.iteration)
        ))
    } else {
        None
    };
    if let Some(refusal) = refusal {
        return Err(ErrorKind::FailedPrecondition.with(refusal).into());
    }
    // Its result could not be recorded.
    require_finalized(state, "run a job on request")?;
    let job = Service { run: Some(orchestrator::next_run(&old)), ..Service::clone(&old) };
    Ok(Decision { changes: vec![status_update(job.clone())], outcome: job })
}

/// Returns the number of the last run that was started on request; zero if there is none.
pub fn last_requested(job: &Service) -> u64 {
    let waiting = job.run.filter(|run| run.started == Timestamp::default() && !run.closed);
    let recorded = job.runs.iter().rfind(|record| record.trigger == RunTrigger::Manual);
    waiting.map(|run| run.iteration).or(recorded.map(|record| record.number)).unwrap_or_default()
}

/// Refuses a time limit that cannot be read, or that the cluster would not enforce.
pub(super) fn check_timeout(state: &State, spec: &ServiceSpec) -> Result<(), ApiError> {
    if orchestrator::timeout_of_runs(spec)?.is_some() {
        require_finalized(state, "limit the time of a job's runs")?;
    }
    Ok(())
}

fn require_finalized(state: &State, action: &str) -> Result<(), NotFinalized> {
    if state.is_finalized() { Ok(()) } else { Err(NotFinalized { action: action.to_owned() }) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture;
    use weft_proto::label::KnownLabel;
    use weft_proto::object::{Cluster, RunRecord};
    use weft_proto::spec::Mode;

    fn job() -> Service {
        let mut job = fixture::service(1, 1);
        job.spec.mode = Mode::ReplicatedJob { completions: 1, max_concurrent: 0 };
        job.spec.schedule = Some("@daily".parse().unwrap());
        job.run = orchestrator::first_run(&job.spec);
        job
    }

    fn run(cluster: Cluster, job: Service) -> Result<Service, String> {
        let state = fixture::state(vec![cluster.into(), job.into()]);
        let started = start(&state, &Scope::Root, "svc1");
        started.map(|decision| decision.outcome).map_err(|error| error.message())
    }

    #[test]
    fn a_run_on_request_changes_no_spec_and_is_refused_while_one_is_at_work() {
        let mut started = run(fixture::cluster(), job()).unwrap();
        assert_eq!((&started.spec, last_requested(&started)), (&job().spec, 1));
        started.meta = job().meta;
        let refusal = run(fixture::cluster(), started).unwrap_err();
        assert!(refusal.contains("run 1 of job svc1 has not ended"), "{refusal}");
    }

    #[test]
    fn only_a_started_scheduled_job_of_an_upgraded_cluster_runs_on_request() {
        let mut unscheduled = job();
        unscheduled.spec.schedule = None;
        for (cluster, service, expected) in [
            (fixture::cluster(), fixture::service(1, 1), "is not a job"),
            (fixture::cluster(), unscheduled, "is not a scheduled job"),
            (fixture::cluster(), Service { stopped: true, ..job() }, "is stopped"),
            (fixture::oldest_cluster(), job(), "until all nodes run"),
        ] {
            let refusal = run(cluster, service).unwrap_err();
            assert!(refusal.contains(expected), "{refusal}");
        }
    }

    #[test]
    fn a_retried_request_finds_its_run_after_a_scheduled_one_has_begun() {
        let record = |number, trigger| RunRecord::new(number, trigger, Timestamp::from_millis(1));
        let runs = vec![record(4, RunTrigger::Manual), record(5, RunTrigger::Schedule)];
        assert_eq!(last_requested(&Service { runs, ..job() }), 4);
    }

    #[test]
    fn a_time_limit_needs_a_schedule_and_an_upgraded_cluster() {
        let is_accepted = |cluster: Cluster, mut service: Service, limit: &str| {
            service.spec.labels.insert(KnownLabel::RunTimeout.key().to_owned(), limit.to_owned());
            check_timeout(&fixture::state(vec![cluster.into()]), &service.spec).is_ok()
        };
        assert!(is_accepted(fixture::cluster(), job(), "30m"));
        assert!(!is_accepted(fixture::cluster(), job(), "soon"));
        assert!(!is_accepted(fixture::cluster(), fixture::service(1, 1), "30m"));
        assert!(!is_accepted(fixture::oldest_cluster(), job(), "30m"));
    }
}
