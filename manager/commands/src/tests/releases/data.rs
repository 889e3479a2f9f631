//! Releases and rollbacks that would give a service other data.

use crate::dry_run::DryRun;
use crate::tests::releases::stack::{plain, request, service};
use crate::tests::world::World;
use crate::volume::earlier_data;
use weft_core::caller::Scope;
use weft_core::fixture;
use weft_core::fixture::node;
use weft_core::store::State;
use weft_proto::command::Change;
use weft_proto::object::{Content, DataEpoch, Node, Object, Replica, Volume};
use weft_proto::spec::{DOCKER_STACK_LABEL, FailureAction, MountSource, STACK_LABEL, VolumeSpec};
use weft_proto::wire::deployment_request::Request;
use weft_proto::{VolumeId, wire};

fn mounting(name: &str, command: &str, volumes: &[&str]) -> wire::SubmittedService {
    let mount = |(at, name): (usize, &&str)| fixture::volume_mount(name, &format!("/data{at}"));
    service(name, command, |spec| {
        spec.task.mounts = volumes.iter().enumerate().map(mount).collect();
        spec.update.failure_action = FailureAction::Rollback;
    })
}

impl World {
    /// Returns one in which `db` runs on volume `old`, and `new` has data too.
    fn with_data() -> World {
        let mut world = World::with(vec![mounting("db", "v1", &["old"]), plain("web", "v1")]);
        let mut node = Node::clone(world.view().nodes().next().unwrap());
        for name in ["old", "new"] {
            node.description.data.copies.entry(name.parse().unwrap()).or_default().content =
                Content::Data;
        }
        world.write(vec![Change::update(node)]);
        world
    }

    /// Returns one in which `db` has written to volume `old`, and was removed.
    fn after_removal() -> World {
        let mut world = World::with_data();
        let mut node = Node::clone(world.view().nodes().next().unwrap());
        let copy = node.description.data.copies.entry("old".parse().unwrap()).or_default();
        let replica = Replica { service: fixture::name("db"), slot: 1 };
        copy.replicas.insert(replica, DataEpoch::default().next());
        let db = world.service_named("db");
        world.write(vec![Change::update(node), Change::remove(db)]);
        world.pass(3);
        world
    }

    fn force(&mut self, services: Vec<wire::SubmittedService>) -> String {
        let forced = wire::SubmitReleaseRequest { force: true, ..request(services) };
        let number = self.submit(forced).unwrap();
        self.outcome(number)
    }

    fn has_new_volume(&self) -> bool {
        let source = self.service_named("db").spec.task.mounts[0].source.clone();
        matches!(source, MountSource::Volume(it) if it.name.as_deref() == Some("new"))
    }
}

#[test]
fn no_automatic_rollback_leaves_a_volume_that_a_task_has_run_on() {
    for (db, web) in [("v2", "v2 3 1"), ("v2", "v2 missing"), ("v2 3 1", "v1")] {
        let mut world = World::with_data();
        let end = world.force(vec![mounting("db", db, &["new"]), plain("web", web)]);
        assert!(end == "paused" && world.has_new_volume(), "{db}, {web}: {end}");
        let reason = world.release(2).reason;
        assert!(reason.contains("/data0 gets volume old instead of volume new"), "{reason}");
    }
}

#[test]
fn a_release_whose_task_never_ran_on_the_new_volume_is_rolled_back() {
    let mut world = World::with_data();
    let end = world.force(vec![mounting("db", "v2 missing", &["new"])]);
    assert!(end == "rolled-back" && !world.has_new_volume(), "{end}");
}

#[test]
fn another_volume_needs_force() {
    let mut world = World::with_data();
    let renamed = || vec![mounting("db", "v1", &["new"])];
    let refusal = world.submit(request(renamed())).unwrap_err();
    assert!(refusal.message().contains("gets volume new instead of volume old"), "{refusal}");
    assert_eq!(world.force(renamed()), "succeeded");
    let forced = wire::RollbackStackRequest { to: 1, force: true, ..Default::default() };
    let warnings = world.roll_back_with(forced).unwrap().warnings.join("\n");
    assert!(warnings.contains("gets volume old instead of volume new"), "{warnings}");
}

#[test]
fn force_for_the_volume_of_one_service_does_not_accept_the_image_of_another() {
    let is_forced = |world: &World, name| world.service_named(name).update.as_ref().unwrap().forced;
    let mut world = World::with_data();
    assert_eq!(world.force(vec![mounting("db", "v1", &["new"]), plain("web", "v2")]), "succeeded");
    assert!(is_forced(&world, "db") && !is_forced(&world, "web"));
    assert_eq!(world.force(vec![mounting("db", "v1", &["new"]), plain("web", "v3")]), "succeeded");
    assert!(is_forced(&world, "web"), "nothing else explains it");
}

#[test]
fn a_volume_that_was_renamed_while_its_service_was_removed_needs_force() {
    let mut world = World::after_removal();
    let renamed = || vec![mounting("db", "v1", &["fresh"])];
    let refusal = world.submit(request(renamed())).unwrap_err().message();
    for part in ["nothing in fresh", "\"name: old\"", "--force"] {
        assert!(refusal.contains(part), "{refusal}");
    }
    assert_eq!(world.force(renamed()), "succeeded");
}

#[test]
fn a_volume_that_was_handed_over_to_a_stack_is_not_left_out_without_force() {
    let mut world = World::after_removal();
    let mut node = Node::clone(world.view().nodes().next().unwrap());
    let copy = node.description.data.copies.entry("old".parse().unwrap()).or_default();
    let replica = Replica { service: fixture::name("former_db"), slot: 1 };
    copy.replicas = [(replica, DataEpoch::default().next())].into();
    let mut volume = Volume::clone(world.view().volume_named("old").unwrap());
    volume.spec.labels.insert(DOCKER_STACK_LABEL.to_owned(), "shop".to_owned());
    world.write(vec![Change::update(node), Change::update(volume)]);

    let refusal = world.submit(request(vec![mounting("shop_db", "v1", &["fresh"])])).unwrap_err();
    assert!(refusal.message().contains("\"name: old\""), "{refusal}");
    world.submit(request(vec![mounting("shop_db", "v1", &["old", "fresh"])])).unwrap();
}

#[test]
fn a_new_stack_is_told_only_of_the_unused_volume_of_a_namesake_that_is_gone() {
    let of_stack = |number: u8, stack: &str, key: &str| {
        let mut service = fixture::service(number, 1);
        service.spec.name = fixture::name(&format!("{stack}_{key}"));
        service.spec.labels.insert(STACK_LABEL.to_owned(), stack.to_owned());
        service
    };
    let is_told = |key: &str, others: Vec<Object>| {
        let mut node = node(1);
        let copy = node.description.data.copies.entry("blog_data".parse().unwrap()).or_default();
        copy.content = Content::Data;
        let replica = Replica { service: fixture::name("blog_db"), slot: 1 };
        copy.replicas.insert(replica, DataEpoch::default().next());
        let mut spec = VolumeSpec { name: "blog_data".to_owned(), ..VolumeSpec::default() };
        spec.labels.insert(DOCKER_STACK_LABEL.to_owned(), "blog".to_owned());
        let mut objects = others;
        objects.push(node.into());
        objects.push(fixture::volume_of(VolumeId::FIRST, spec).into());
        let before = fixture::state(objects.clone());

        let mut new = of_stack(1, "shop", key);
        new.spec.task.mounts = vec![fixture::volume_mount("shop_data", "/data")];
        objects.push(new.clone().into());
        let warnings =
            earlier_data::warnings(&before, &fixture::state(objects), &Scope::Root, &new);
        warnings.iter().any(|it| it.contains("weft volume update blog_data --stack shop"))
    };
    assert!(is_told("db", Vec::new()));
    assert!(is_told("db", vec![of_stack(2, "blog", "web").into()]));
    assert!(!is_told("search", Vec::new()), "only the volume's key is the same");
    assert!(!is_told("db", vec![of_stack(2, "blog", "db").into()]), "it replaces nothing");
}

#[test]
fn a_dry_run_names_that_volume_unless_it_is_forced() {
    let world = World::after_removal();
    for keeps_data in [true, false] {
        let mut dry_run = DryRun::new(State::clone(&world.view()), Scope::Root, world.now());
        let spec = mounting("db", "v1", &["fresh"]).spec;
        let create = wire::CreateServiceRequest { spec, ..Default::default() };
        let request = Some(Request::CreateService(create));
        let step = wire::DeploymentRequest { request, in_release: true, keeps_data };
        dry_run.apply(step, u128::MAX).unwrap();
        assert_eq!(dry_run.final_refusals().count(), usize::from(keeps_data));
    }
}

#[test]
fn a_removed_service_returns_without_force_if_no_data_is_left_behind() {
    for services in [
        vec![mounting("db", "v1", &["old", "fresh"])],
        vec![mounting("db", "v1", &["fresh"]), mounting("archive", "v1", &["old"])],
        vec![mounting("other", "v1", &["fresh"])],
    ] {
        World::after_removal().submit(request(services)).unwrap();
    }
}

#[test]
fn a_rollback_to_a_removed_volume_is_refused() {
    let mut world = World::with_data();
    assert_eq!(world.force(vec![mounting("db", "v2", &[])]), "succeeded");
    let old = Volume::clone(world.view().volume_named("old").unwrap());
    world.write(vec![Change::remove(old)]);
    let refusal = world.roll_back_to(1).unwrap_err();
    assert!(refusal.message().contains("volume old no longer exists"), "{refusal}");
}

#[test]
fn a_service_that_is_yet_to_be_written_keeps_its_group_together() {
    let mut world = World::with_node(vec![node(2).into(), node(3).into()]);
    let after = ["back", "front"].map(|name| wire::StepDependency {
        service: name.to_owned(),
        waits: true,
        required: true,
    });
    let proxy =
        wire::SubmittedService { after: after.to_vec(), ..mounting("proxy", "v1", &["va", "vb"]) };
    let services = vec![mounting("back", "v1", &["va"]), mounting("front", "v1", &["vb"]), proxy];
    world.submit(request(services)).unwrap();
    world.pass(3);
    let nodes: Vec<_> = world.view().tasks().map(|task| task.node.unwrap()).collect();
    assert!(nodes.len() >= 2 && nodes.iter().all(|node| *node == nodes[0]), "{nodes:?}");
}
