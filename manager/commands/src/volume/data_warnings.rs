//! Warns of what a release or a restore does to data: a migration ran on other data, a file was
//! replaced or skipped, or something has not come back. Pure.

use crate::volume::removed;
use std::collections::BTreeSet;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_core::volumes::{self, mounts_volume};
use weft_proto::Name;
use weft_proto::object::{
    JobKind, JobPhase, ReleaseStep, SkippedFiles, StackRelease, Task, Volume, VolumeJob,
};
use weft_proto::spec::{DUMP_LABEL, stack_of};

/// Names the jobs that a release does not run again, although their data has been replaced since.
pub(crate) fn outdated_jobs(before: &State, after: &State, release: &StackRelease) -> Vec<String> {
    let warning = |step| {
        let replaced = after.volumes().find_map(|volume| outdated(after, release, step, volume));
        replaced.or_else(|| outdated_by_mounts(before, after, release, step))
    };
    release.services.iter().filter(|step| !step.has_acted()).filter_map(warning).collect()
}

/// Names a job if the release itself gives one of its dependencies other data.
fn outdated_by_mounts(
    before: &State,
    after: &State,
    release: &StackRelease,
    step: &ReleaseStep,
) -> Option<String> {
    let job = after.service(step.id).filter(|it| it.run.is_some() && it.spec.schedule.is_none())?;
    let gets_other_data = |name: &&Name| {
        let versions =
            release.step(name).and_then(|it| before.service(it.id).zip(after.service(it.id)));
        versions.is_some_and(|(old, new)| !volumes::data_changes(before, old, new).is_empty())
    };
    let service = reached_by(release, step).into_iter().find(gets_other_data)?;
    Some(describe_outdated(&job.spec.name, &format!("service {service}")))
}

fn describe_outdated(job: &Name, holder: &str) -> String {
    format!(
        "job {job} has not run since {holder} got other data, which may lack its changes: \"weft \
         service update --force {job}\" runs it again"
    )
}

/// Names what a finished restore has not brought back: newer data, a mount, or a dump command.
pub(crate) fn incomplete_restore(state: &State, scope: &Scope, job: &VolumeJob) -> Vec<String> {
    let mut warnings = Vec::new();
    if job.phase != JobPhase::Done || !matches!(job.kind, JobKind::Restore | JobKind::Recover) {
        return warnings;
    }
    for restored in job.volumes.iter().filter(|it| it.name == it.origin) {
        let name = &restored.name;
        let Some(volume) = state.volume_named(name) else { continue };
        if job.kind == JobKind::Restore
            && let Some(removed) = removed::latest(state, scope).get(name.as_str())
            && restored.at < Some(removed.at)
        {
            let way_back = removed::way_back(removed);
            warnings.push(format!("volume {name} was removed after this backup: {way_back}"));
        }
        // Nothing else concerns a volume that existed before.
        if volume.meta.created_at < job.meta.created_at {
            continue;
        }
        if volume.slot.is_some() && !volumes::users(state, |_| true).contains_key(name) {
            warnings.push(format!(
                "volume {name} was anonymous, so a new service gets it only by mounting that name"
            ));
        }
        let had_dump = state.backup_repositories().any(|it| {
            it.volume.as_ref() == Some(name)
                && it.stack.as_deref() == stack_of(&volume.spec.labels)
                && it.labels.contains_key(DUMP_LABEL)
        });
        if had_dump && !volume.spec.labels.contains_key(DUMP_LABEL) {
            warnings.push(format!(
                "volume {name} is back without its dump command: deploy the stack that sets it, or \
                 run \"weft volume update {name} --label-add {DUMP_LABEL}=COMMAND\""
            ));
        }
    }
    warnings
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
    mounts_it.then(|| describe_outdated(&job.spec.name, &format!("volume {name}")))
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

/// Names the files that the tasks of a release have replaced although a program had changed them, and
/// those that they have skipped.
pub(crate) fn file_conflicts(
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
                "the deployed {} replaces a version that {} had changed, which is saved on {} for \
                 30 days as {}",
                file.path, step.spec.name, node.description.hostname, file.saved
            ));
        }
        let skipped = node.description.data.skipped_files.iter().filter(|it| it.task == task.id);
        let describe = |files| describe_skipped(files, &step.spec.name, &node.description.hostname);
        warnings.extend(skipped.map(describe));
    }
    warnings
}

fn describe_skipped(files: &SkippedFiles, service: &Name, hostname: &str) -> String {
    let mut names: Vec<String> = files.paths.iter().map(|path| format!("{path:?}")).collect();
    names.extend((files.more > 0).then(|| format!("and {} more", files.more)));
    let why = if files.is_ignored {
        "Git ignores those, and its volume has data already"
    } else {
        "its volume has its own version of that data, or lacks their directory; once that is \
         changed, the next task gets them"
    };
    format!("{service} on {hostname} does not get {}: {why}", names.join(", "))
}
