//! Finds out how the services fare that use the network of a step's service.
//!
//! They open its ports, and their steps wait for it. So it converges without them, and stays
//! monitored until they work too.

use crate::release::step_tasks;
use crate::release::verdict::overview::Overview;
use weft_core::shared_network;
use weft_deploy::replica::ATTEMPTS;
use weft_proto::object::{ReleaseStep, Service, StackRelease, Task};
use weft_proto::spec::RestartCondition;
use weft_proto::time::Timestamp;

/// The joiners of a service that a step has changed. Empty for any other.
#[derive(Debug, Default)]
pub(super) struct Joiners<'a> {
    /// The release has yet to write one, or one has yet to run.
    pub(super) are_starting: bool,
    /// When the last of them began to run or failed, if that was after the step.
    pub(super) last_start: Option<Timestamp>,
    /// The last attempt in the new namespace of one that worked before, and is unchanged.
    pub(super) failed: Option<&'a Task>,
}

impl<'a> Joiners<'a> {
    pub(super) fn of(overview: &Overview<'a>, step: &ReleaseStep, owner: &Service) -> Self {
        let (state, release) = (overview.state, overview.release);
        if !step.has_acted() || !owner.spec.task.options.shares_network {
            return Joiners::default();
        }
        let services = shared_network::joiners(state, &owner.spec);
        let servers = services.iter().filter(|it| !it.spec.mode.is_job());
        let tasks: Vec<&Task> = servers.flat_map(|it| step_tasks::tasks(state, it.id)).collect();
        let is_changing = |task: &&Task| !task.status.state.is_terminal() && !task.is_running();
        // A replacement is not planned in the instant of a failure.
        let starts =
            tasks.iter().filter(|it| it.is_running() || it.has_failed()).map(|it| it.status.at);
        let is_in_new_namespace = |task: &Task| {
            let joined = task.network_task.and_then(|id| state.task(id));
            joined.is_some_and(|it| it.spec == step.spec.task && it.meta.created_at >= step.since)
        };
        let worked = |task: &Task| {
            let step = release.step(&task.service_name);
            step.is_some_and(|it| it.spec.task == task.spec && worked_unchanged(it))
        };
        // As under Compose, a program may exit if it starts before its tunnel is up.
        let failures =
            tasks.iter().filter(|it| it.has_failed() && is_in_new_namespace(it) && worked(it));
        let is_last = |(earlier, task): &(usize, &&Task)| {
            earlier + 1 >= ATTEMPTS || task.spec.restart.condition == RestartCondition::None
        };
        Joiners {
            are_starting: overview.has_pending_joiner(&owner.spec.name)
                || tasks.iter().any(is_changing),
            last_start: starts.max().filter(|at| *at > step.since),
            failed: failures.enumerate().find(is_last).map(|(_, task)| *task),
        }
    }
}

/// Checks whether a step is of a joiner that worked, and that restarts only because the release has
/// replaced its owner. Its failure is then the release's doing.
pub(in crate::release) fn follows_its_owner(release: &StackRelease, step: &ReleaseStep) -> bool {
    let owner = step.spec.task.options.network_owner.as_ref();
    let owner = owner.and_then(|it| release.step(&it.service));
    owner.is_some_and(|it| it.has_acted() && it.rolls_back) && worked_unchanged(step)
}

fn worked_unchanged(step: &ReleaseStep) -> bool {
    !step.unproven_before
        && step.shortage == 0
        && step.before.as_ref().is_some_and(|old| old.task == step.spec.task)
}
