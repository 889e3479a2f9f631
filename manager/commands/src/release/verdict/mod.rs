//! Judges whether a service works after a release has written it. Pure.
//!
//! [`facts`] derives once what is known about a step. Three questions follow, each with a list of
//! rules: has it failed ([`failure`]), has it converged ([`convergence`]), and has it run long enough
//! ([`monitoring`])? `docs/reference/release-rules.md` states the same rules for users.

mod closed_port;
mod convergence;
mod facts;
mod failure;
mod joiners;
mod monitoring;
mod overview;

pub(super) use facts::has_completed;
pub(super) use joiners::follows_its_owner;
pub(super) use overview::Overview;

use crate::release::samples::Traffic;
use crate::release::step_tasks;
use crate::service::applied_endpoints;
use facts::Facts;
use std::collections::BTreeMap;
use std::sync::Arc;
use weft_core::store::State;
use weft_deploy::progress::{self, Goal, Progress};
use weft_proto::object::{ReleaseStep, StepGoal, StepState};
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, TaskId, wire};

/// What a verdict depends on besides the state.
#[derive(Debug, Default)]
pub struct Observed {
    /// The time.
    pub now: Timestamp,
    /// The revision that each node's kernel has applied, if that is known.
    pub(crate) applied: Option<BTreeMap<NodeId, u64>>,
    /// The latest requests to the routes of open releases.
    pub(crate) traffic: Arc<Traffic>,
}

impl Observed {
    /// Returns observations without traffic.
    pub fn at(now: Timestamp, applied: Option<BTreeMap<NodeId, u64>>) -> Self {
        Observed { now, applied, traffic: Arc::default() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// It is on its way.
    Converging,
    /// It may take any time, so a newer release need not wait for it.
    Stalled,
    /// It has converged, but its new tasks have not run for long enough.
    Monitored,
    Works,
    Failed {
        error: String,
        task: Option<TaskId>,
    },
}

/// Judges a step that has been taken. All steps of a release share the `overview`.
pub(super) fn judge_in(
    overview: &Overview<'_>,
    step: &ReleaseStep,
    seen: &Observed,
) -> (Verdict, Progress) {
    let state = overview.state;
    if matches!(step.goal, StepGoal::Stop | StepGoal::Remove) {
        let surplus = step_tasks::live_tasks(state, step.id);
        let verdict = if surplus == 0 { Verdict::Works } else { Verdict::Converging };
        return (verdict, Progress { surplus, ..Progress::default() });
    }
    let service = match failure::own_service(state, step) {
        Ok(service) => service,
        Err(failed) => return (failed, current_progress(state, step)),
    };
    let mut facts = Facts::derive(overview, step, service, seen.now);
    (verdict(&mut facts, seen), facts.progress)
}

/// Returns how far a service is with a spec that is no longer the step's.
fn current_progress(state: &State, step: &ReleaseStep) -> Progress {
    let Some(service) = state.service(step.id) else { return Progress::default() };
    let (tasks, wanted) = step_tasks::judged(state, service);
    progress::evaluate(service, tasks, &Goal { wanted, ..Goal::of(service) })
}

fn verdict(facts: &mut Facts<'_>, seen: &Observed) -> Verdict {
    if facts.service.stopped || facts.progress.awaits_schedule {
        return Verdict::Works;
    }
    if let Some(error) = failure::find(facts) {
        return Verdict::Failed { error, task: step_tasks::culprit(facts.step, &facts.tasks) };
    }
    if !convergence::has_converged(facts) {
        return convergence::unconverged(facts);
    }
    let Some(balancing) = load_balancing(facts, seen) else {
        return Verdict::Converging;
    };
    facts.progress.warnings.extend(balancing.warnings);
    if !balancing.failure.is_empty() {
        // What a node cannot do never stands in the way of a rollback.
        if !facts.release.goes_back() {
            return Verdict::Failed { error: balancing.failure, task: None };
        }
        facts.progress.warnings.push(balancing.failure);
    }
    if !balancing.behind_hostnames.is_empty() {
        facts.progress.unprogrammed = balancing.behind_hostnames;
        return convergence::unconverged(facts);
    }
    if convergence::awaits_joiners(facts) {
        // Their steps wait until this one is ready.
        let is_ready = facts.step.state == StepState::Ready;
        return if is_ready { convergence::unconverged(facts) } else { Verdict::Monitored };
    }
    if monitoring::has_run_long_enough(facts) { Verdict::Works } else { Verdict::Monitored }
}

/// Says whether the nodes send traffic to the step's new tasks; `None` if that is unknown.
fn load_balancing(facts: &Facts<'_>, seen: &Observed) -> Option<wire::GetProgrammedResponse> {
    if !facts.step.has_acted() || facts.progress.is_job {
        return Some(wire::GetProgrammedResponse::default());
    }
    let applied = seen.applied.as_ref()?;
    Some(applied_endpoints::lagging(facts.state, facts.service, applied))
}
