//! Finds the problems of backups and standbys.

use crate::problems::Problem;
use crate::problems::problem::{object, stack};
use crate::problems::rules::nodes::is_down;
use crate::store::State;
use crate::volume_jobs::{History, Settings};
use crate::volumes::awaited;
use std::collections::BTreeMap;
use weft_proto::object::abbreviate_names;
use weft_proto::problem::ObjectKind;
use weft_proto::reason::RESTIC_OUTPUT;
use weft_proto::spec::DataSource;
use weft_proto::time::Timestamp;

const REMEDY: &str = "Fix the cause of the last job's error. The next attempt starts by itself.";

pub(super) fn problems(state: &State, now: Timestamp) -> Vec<Problem> {
    let history = History::of(state);
    // Each with the volumes whose backups to it fail too.
    let mut of_targets = BTreeMap::new();
    for target in state.backup_targets().filter(|target| !target.paused || !target.is_writable()) {
        let protection = history.target(target, now);
        if let Some(why) = &protection.backup_problem {
            let name = &target.name;
            let title =
                format!("The backup of the cluster's state to {name} is failing or overdue");
            let problem =
                Problem::new("backup", object(ObjectKind::BackupTarget, target.id, name), &title);
            let problem = explained(problem, protection.backup.map(|(at, _)| at), why);
            of_targets
                .insert(target.id, (problem.remedy(REMEDY, "weft backup target ls"), Vec::new()));
        }
    }
    let mut only_on_dead_nodes: BTreeMap<&str, bool> = BTreeMap::new();
    for node in state.nodes() {
        for name in &node.description.volumes {
            *only_on_dead_nodes.entry(name.as_str()).or_insert(true) &= is_down(node);
        }
    }
    let mut found = Vec::new();
    for volume in state.volumes() {
        let name = &volume.spec.name;
        let protection = history.volume(volume, now);
        for (cause, why, last) in [
            ("backup", protection.backup_problem, protection.backup.map(|(at, _)| at)),
            ("standby", protection.standby_problem, protection.standby),
        ] {
            let Some(why) = why else { continue };
            let is_lost = only_on_dead_nodes.get(name.as_str()) == Some(&true);
            let title = format!("The {cause} of volume {name} is failing or overdue");
            let problem = Problem::new(cause, object(ObjectKind::Volume, volume.id, name), &title)
                .remedy(REMEDY, "weft volume jobs")
                .of_stacks(stack(&volume.spec.labels))
                .inhibited_if(is_lost);
            let target = Settings::of(state, name).ok().and_then(|settings| settings.target);
            // Data that was lost without ever having backups is the problem of the tasks that wait for it.
            let source = DataSource::Volume(name.clone());
            if cause == "backup"
                && target.is_none()
                && last.is_none()
                && !awaited(state, &source).is_empty()
            {
                continue;
            }
            let target = target.and_then(|name| state.backup_target_named(&name));
            let shared =
                target.filter(|_| cause == "backup").and_then(|it| of_targets.get_mut(&it.id));
            // The users of its stack do not see the target's problem.
            found.push(Problem { for_cluster: shared.is_none(), ..explained(problem, last, &why) });
            if let Some((_, volumes)) = shared {
                volumes.push(name.as_str());
            }
        }
    }
    found.extend(of_targets.into_values().map(|(problem, volumes)| {
        let names = (!volumes.is_empty()).then(|| abbreviate_names(volumes));
        problem
            .because(names.map(|names| format!("The backups of these volumes fail too: {names}.")))
    }));
    found
}

/// The output of restic is left out: it may contain the location of a target, with a password.
fn explained(problem: Problem, last: Option<Timestamp>, why: &str) -> Problem {
    let last = last.map(|at| format!("The last good one is from {}.", at.rfc3339()));
    let why = why.split(RESTIC_OUTPUT).next().map(|own| own.trim_end_matches([':', ' ']));
    problem.warning().because([last.as_deref().unwrap_or("None has succeeded yet.")]).details(why)
}
