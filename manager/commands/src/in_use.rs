//! Finds the images, commands and versions that tasks use, for listings. Pure.
//!
//! A spec says what should run, and the newest version of a secret what was stored last. After a
//! rollback, and while an update is under way or paused, tasks run something else.

use std::collections::{BTreeMap, BTreeSet};
use weft_core::caller::Scope;
use weft_core::orchestrator::running_tasks;
use weft_core::store::State;
use weft_proto::object::{SecretOrConfig, Service, Task};
use weft_proto::spec::TaskSpec;
use weft_proto::{SecretOrConfigId, wire};

/// The specs of running tasks, each with their number.
type Running<'a> = [(&'a TaskSpec, u32)];

/// Describes what the running tasks of a service use; `None` if all of it is the newest.
pub(crate) fn of_service(state: &State, service: &Service) -> Option<wire::ServiceInUse> {
    let running = running_specs(state, service);
    let in_use = wire::ServiceInUse {
        earlier_programs: earlier_programs(service, &running),
        earlier_versions: earlier_versions(state, service, &running),
    };
    (in_use != wire::ServiceInUse::default()).then_some(in_use)
}

/// Converts secrets or configs, each with the names of its users, to API messages.
pub fn material_listings(
    state: &State,
    scope: &Scope,
    listed: &[(SecretOrConfig, Vec<String>)],
) -> Vec<wire::MaterialListing> {
    let mut users: BTreeMap<SecretOrConfigId, Users<'_>> =
        listed.iter().map(|(found, _)| (found.id, Users::new())).collect();
    for service in state.services().filter(|service| scope.has(&service.spec.labels)) {
        for (id, numbers) in versions(service, &running_specs(state, service)) {
            if let Some(users) = users.get_mut(&id) {
                users.insert(service.spec.name.as_str(), numbers);
            }
        }
    }
    let mut listings = Vec::with_capacity(listed.len());
    for (found, used_by) in listed {
        let mut users = users.remove(&found.id).unwrap_or_default();
        // The others use it for their routes, which always have the newest version.
        for name in used_by {
            users.entry(name.as_str()).or_insert_with(|| BTreeSet::from([found.current()]));
        }
        listings.push(wire::MaterialListing {
            material: Some(found.into()),
            used_by: used_by.clone(),
            in_use: by_version(&users),
        });
    }
    listings
}

/// The versions of one secret or config that are in use, by the name of the service.
type Users<'a> = BTreeMap<&'a str, BTreeSet<u64>>;

fn by_version(users: &Users<'_>) -> Vec<wire::VersionInUse> {
    let mut services: BTreeMap<u64, Vec<String>> = BTreeMap::new();
    for (name, numbers) in users {
        for number in numbers {
            services.entry(*number).or_default().push((*name).to_owned());
        }
    }
    services
        .into_iter()
        .map(|(version, services)| wire::VersionInUse { version, services })
        .collect()
}

fn running_specs<'a>(state: &'a State, service: &Service) -> Vec<(&'a TaskSpec, u32)> {
    let mut groups: Vec<(&Task, u32)> = Vec::new();
    for task in running_tasks(state, service.id) {
        // Tasks share their specs, so this mostly compares pointers.
        match groups.iter_mut().find(|(first, _)| first.spec == task.spec) {
            Some((_, count)) => *count += 1,
            None => groups.push((task, 1)),
        }
    }
    groups.into_iter().map(|(first, count)| (&*first.spec, count)).collect()
}

/// Returns the versions that running tasks have. If none has a secret or config of the spec, that is
/// the version with which tasks start.
fn versions(service: &Service, running: &Running<'_>) -> BTreeMap<SecretOrConfigId, BTreeSet<u64>> {
    let mut versions: BTreeMap<SecretOrConfigId, BTreeSet<u64>> = BTreeMap::new();
    for file in running.iter().flat_map(|(spec, _)| &spec.files) {
        versions.entry(file.secret_or_config).or_default().insert(file.version);
    }
    for file in &service.spec.task.files {
        versions.entry(file.secret_or_config).or_insert_with(|| BTreeSet::from([file.version]));
    }
    versions
}

fn earlier_versions(
    state: &State,
    service: &Service,
    running: &Running<'_>,
) -> Vec<wire::EarlierVersions> {
    let mut earlier = Vec::new();
    for (id, numbers) in versions(service, running) {
        if let Some(stored) = state.secret_or_config(id)
            && numbers.iter().any(|number| *number < stored.current())
        {
            earlier.push(wire::EarlierVersions {
                kind: wire::MaterialKind::from(stored.kind).into(),
                name: stored.spec.name.to_string(),
                versions: numbers.into_iter().collect(),
                newest: stored.current(),
            });
        }
    }
    earlier.sort_by(|a, b| a.name.cmp(&b.name));
    earlier
}

fn earlier_programs(service: &Service, running: &Running<'_>) -> Vec<wire::EarlierProgram> {
    let mut groups: Vec<(&TaskSpec, u32)> = Vec::new();
    for &(spec, tasks) in running {
        match groups.iter_mut().find(|(first, _)| is_same_program(first, spec)) {
            Some((_, count)) => *count += tasks,
            None => groups.push((spec, tasks)),
        }
    }
    groups.retain(|(spec, _)| !is_same_program(spec, &service.spec.task));
    groups.into_iter().map(|(spec, tasks)| program(spec, tasks)).collect()
}

fn is_same_program(one: &TaskSpec, other: &TaskSpec) -> bool {
    let [first, second] =
        [one, other].map(|spec| spec.image.as_ref().map(|image| (&image.reference, &image.digest)));
    first == second && one.command == other.command
}

fn program(spec: &TaskSpec, tasks: u32) -> wire::EarlierProgram {
    let wire::TaskSpec { image, command, .. } = wire::TaskSpec::from(spec);
    wire::EarlierProgram {
        spec: Some(wire::TaskSpec { image, command, ..Default::default() }),
        tasks,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::{TaskFixture, file, name, secret, service, state, task};
    use weft_proto::object::Object;
    use weft_proto::spec::{Digest, Image};
    use weft_proto::task_state::TaskState;

    fn with_image(reference: &str) -> Service {
        let mut web = service(1, 2);
        web.spec.task.image = Some(Image::of(reference.parse().unwrap()));
        web
    }

    /// A service with this version of a secret that has three.
    fn with_version(n: u8, version: u64) -> Service {
        let mut web = service(n, 2);
        web.spec.task.files = vec![file(&secret(1, 3), version)];
        web
    }

    fn running(n: u128, service: &Service) -> Task {
        task(n, service).state(TaskState::Running)
    }

    fn users(state: &State, scope: &Scope, used_by: &[&str]) -> Vec<String> {
        let used_by = used_by.iter().map(ToString::to_string).collect();
        let listings = material_listings(state, scope, &[(secret(1, 3), used_by)]);
        let in_use = listings[0].in_use.iter();
        in_use.map(|used| format!("{}: {}", used.version, used.services.join(" "))).collect()
    }

    #[test]
    fn an_image_that_cannot_start_leaves_the_earlier_one_in_use() {
        let (old, new) = (with_image("py:1"), with_image("py:nope"));
        let mut restarted = old.clone();
        restarted.spec.task.force_update += 1;
        let now = state(vec![
            new.clone().into(),
            running(1, &old).into(),
            running(2, &restarted).slot(2).into(),
            task(3, &new).state(TaskState::Rejected).into(),
            task(4, &with_image("py:0")).state(TaskState::Shutdown).into(),
        ]);
        let earlier = of_service(&now, &new).unwrap().earlier_programs;
        assert_eq!(earlier.len(), 1);
        let image = earlier[0].spec.clone().unwrap().image.unwrap();
        assert_eq!((image.reference.as_str(), earlier[0].tasks), ("py:1", 2));
    }

    #[test]
    fn another_digest_or_command_is_another_program_and_a_variable_is_not() {
        let old = with_image("py:1");
        let differs = |change: fn(&mut TaskSpec)| {
            let mut new = old.clone();
            change(&mut new.spec.task);
            let now = state(vec![new.clone().into(), running(1, &old).into()]);
            of_service(&now, &new).is_some()
        };
        assert!(differs(|spec| spec.image.as_mut().unwrap().digest = Some(Digest::of(b"new"))));
        assert!(differs(|spec| spec.command.push("--typo".to_owned())));
        assert!(!differs(|spec| spec.env.push("MODE=new".to_owned())));
    }

    #[test]
    fn a_service_that_was_rolled_back_uses_the_earlier_version() {
        let (back, current) = (with_version(1, 2), with_version(2, 3));
        let now = state(vec![
            secret(1, 3).into(),
            back.clone().into(),
            current.clone().into(),
            running(1, &back).into(),
            running(2, &current).into(),
        ]);
        assert_eq!(users(&now, &Scope::Root, &["svc1", "svc2"]), ["2: svc1", "3: svc2"]);
        let earlier = of_service(&now, &back).unwrap().earlier_versions;
        assert_eq!((earlier[0].versions.clone(), earlier[0].newest), (vec![2], 3));
        assert_eq!(of_service(&now, &current), None);
    }

    #[test]
    fn running_tasks_decide_the_version_and_without_any_the_spec_does() {
        let (old, new) = (with_version(1, 2), with_version(1, 3));
        let with_tasks = |tasks: Vec<Task>| {
            let mut objects: Vec<Object> = vec![secret(1, 3).into(), new.clone().into()];
            objects.extend(tasks.into_iter().map(Object::from));
            users(&state(objects), &Scope::Root, &["svc1"])
        };
        let failed = task(2, &new).slot(2).state(TaskState::Failed);
        assert_eq!(with_tasks(vec![running(1, &old), failed]), ["2: svc1"]);
        let both = vec![running(1, &old), running(2, &new).slot(2)];
        assert_eq!(with_tasks(both), ["2: svc1", "3: svc1"]);
        assert_eq!(with_tasks(Vec::new()), ["3: svc1"]);
    }

    #[test]
    fn routes_use_the_newest_version() {
        let now = state(vec![secret(1, 3).into(), service(1, 1).into()]);
        assert_eq!(users(&now, &Scope::Root, &["svc1"]), ["3: svc1"]);
    }

    #[test]
    fn the_user_of_a_stack_learns_of_no_other_stacks_service() {
        let now = state(vec![secret(1, 3).into(), with_version(1, 2).into()]);
        assert!(users(&now, &Scope::stack(name("blog")), &[]).is_empty());
    }
}
