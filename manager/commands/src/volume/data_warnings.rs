//! Warns of what has happened to the data of a release's services: it was replaced after a migration
//! had run, or the release has replaced a file in it. Pure.

use std::collections::BTreeSet;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_core::volumes::mounts_volume;
use weft_proto::Name;
use weft_proto::object::{JobPhase, ReleaseStep, StackRelease, Task, Volume, VolumeJob};
use weft_proto::spec::stack_of;

/// Names the jobs that a release does not run again, although their data has been replaced since.
pub(crate) fn outdated_jobs(state: &State, release: &StackRelease) -> Vec<String> {
    let unchanged = release.services.iter().filter(|step| !step.has_acted());
    unchanged
        .filter_map(|step| state.volumes().find_map(|it| outdated(state, release, step, it)))
        .collect()
}

/// Names the jobs whose work a finished restore may have undone.
pub(crate) fn jobs_before_restore(state: &State, scope: &Scope, job: &VolumeJob) -> Vec<String> {
    let mut restored: Vec<_> = job.names().filter_map(|name| state.volume_named(name)).collect();
    restored.retain(|volume| volume.replaced_at == Some(job.since));
    if job.phase != JobPhase::Done || restored.is_empty() {
        return Vec::new();
    }
    let stacks: BTreeSet<&str> = state
        .services()
        .filter(|service| scope.has(&service.spec.labels))
        .filter_map(|service| stack_of(&service.spec.labels))
        .collect();
    let mut warnings = Vec::new();
    for stack in stacks {
        let Some(release) = state.releases_of(stack).into_iter().max_by_key(|it| it.number) else {
            continue;
        };
        for step in &release.services {
            warnings.extend(restored.iter().find_map(|it| outdated(state, release, step, it)));
        }
    }
    warnings
}

fn outdated(
    state: &State,
    release: &StackRelease,
    step: &ReleaseStep,
    volume: &Volume,
) -> Option<String> {
    let replaced_at = volume.replaced_at?;
    let job = state.service(step.id)?;
    let started = job.run?.started;
    if job.spec.schedule.is_some() || started >= replaced_at {
        return None;
    }
    let name = &volume.spec.name;
    let mounts_it = reached_by(release, step)
        .into_iter()
        .filter_map(|service| state.service(release.step(service)?.id))
        .flat_map(|service| Task::all_planned(service.id, &service.spec))
        .any(|task| mounts_volume(state, &task, name));
    mounts_it.then(|| {
        format!(
            "job {0} has not run since volume {name} got other data, which may lack its changes: \
             \"weft service update --force {0}\" runs it again",
            job.spec.name
        )
    })
}

/// Lists a job and what it depends on. One without `depends_on` may use any service of its stack.
fn reached_by<'a>(release: &'a StackRelease, job: &'a ReleaseStep) -> BTreeSet<&'a Name> {
    let mut reached = BTreeSet::from([&job.spec.name]);
    // Steps depend only on earlier ones.
    for step in release.services.iter().rev() {
        if job.after.is_empty() || reached.contains(&step.spec.name) {
            reached.insert(&step.spec.name);
            reached.extend(step.after.iter().map(|dependency| &dependency.service));
        }
    }
    reached
}

/// Names the files that a program had changed, and that the tasks of a release have replaced.
pub(crate) fn replaced_files(
    state: &State,
    release: &StackRelease,
    step: &ReleaseStep,
) -> Vec<String> {
    let mut warnings = Vec::new();
    for task in state.tasks_of_service(step.id) {
        let Some(node) = task.node.and_then(|id| state.node(id)) else { continue };
        if task.meta.created_at < release.meta.created_at {
            continue;
        }
        let files = &node.description.data.replaced_files;
        for file in files.iter().filter(|file| file.task == task.id) {
            warnings.push(format!(
                "the deployed {} replaces a version that {} had changed, which is saved on {} as {}",
                file.path, step.spec.name, node.description.hostname, file.saved
            ));
        }
    }
    warnings
}
