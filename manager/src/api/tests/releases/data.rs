//! Releases and rollbacks that would give a service other data.

use super::world::{World, plain, request, service};
use weft_core::fixture::node;
use weft_proto::command::Change;
use weft_proto::object::{Content, Node, Volume};
use weft_proto::spec::{FailureAction, Mount, MountSource, VolumeSource};
use weft_proto::wire;

fn mounting(name: &str, command: &str, volumes: &[&str]) -> wire::SubmittedService {
    let mount = |(at, name): (usize, &&str)| Mount {
        target: format!("/data{at}"),
        read_only: false,
        source: MountSource::Volume(VolumeSource {
            name: Some((*name).to_owned()),
            ..Default::default()
        }),
    };
    service(name, command, |spec| {
        spec.task.mounts = volumes.iter().enumerate().map(mount).collect();
        spec.update.failure_action = FailureAction::Rollback;
    })
}

impl World {
    /// Returns one in which `db` runs on volume `old`, and `new` has data too.
    async fn with_data() -> World {
        let world = World::with(vec![mounting("db", "v1", &["old"]), plain("web", "v1")]).await;
        let mut node = Node::clone(world.api.fake.view().nodes().next().unwrap());
        for name in ["old", "new"] {
            node.description.data.copies.entry(name.parse().unwrap()).or_default().content =
                Content::Data;
        }
        world.api.fake.write(vec![Change::update(node)]);
        world
    }

    async fn force(&mut self, services: Vec<wire::SubmittedService>) -> String {
        let forced = wire::SubmitReleaseRequest { force: true, ..request(services) };
        let number = self.submit(forced).await.unwrap();
        self.finish(number).await
    }

    fn has_new_volume(&self) -> bool {
        let source = self.service("db").spec.task.mounts[0].source.clone();
        matches!(source, MountSource::Volume(it) if it.name.as_deref() == Some("new"))
    }
}

#[tokio::test]
async fn no_automatic_rollback_leaves_a_volume_that_a_task_has_run_on() {
    for (db, web) in [("v2", "v2 3 1"), ("v2", "v2 missing"), ("v2 3 1", "v1")] {
        let mut world = World::with_data().await;
        let end = world.force(vec![mounting("db", db, &["new"]), plain("web", web)]).await;
        assert!(end == "paused" && world.has_new_volume(), "{db}, {web}: {end}");
        let reason = world.release(2).await.reason;
        assert!(reason.contains("/data0 gets volume old instead of volume new"), "{reason}");
    }
}

#[tokio::test]
async fn a_release_whose_task_never_ran_on_the_new_volume_is_rolled_back() {
    let mut world = World::with_data().await;
    let end = world.force(vec![mounting("db", "v2 missing", &["new"])]).await;
    assert!(end == "rolled-back" && !world.has_new_volume(), "{end}");
}

#[tokio::test]
async fn only_safe_deploys_refuse_another_volume() {
    let mut world = World::with_data().await;
    let renamed = || vec![mounting("db", "v1", &["new"])];
    let refusal = world.submit(request(renamed())).await.unwrap_err();
    assert!(refusal.message().contains("gets volume new instead of volume old"), "{refusal}");
    world
        .configure(wire::UpdateClusterRequest { safe_deploys: Some(false), ..Default::default() })
        .await;
    assert_eq!(world.deploy(renamed()).await, "succeeded");
    let warnings = world.roll_back(1).await.unwrap().warnings.join("\n");
    assert!(warnings.contains("gets volume old instead of volume new"), "{warnings}");
}

#[tokio::test]
async fn a_rollback_to_a_removed_volume_is_refused() {
    let mut world = World::with_data().await;
    assert_eq!(world.force(vec![mounting("db", "v2", &[])]).await, "succeeded");
    let old = Volume::clone(world.api.fake.view().volume_named("old").unwrap());
    world.api.fake.write(vec![Change::remove(old)]);
    let refusal = world.roll_back(1).await.unwrap_err();
    assert!(refusal.message().contains("volume old no longer exists"), "{refusal}");
}

#[tokio::test]
async fn a_service_that_is_yet_to_be_written_keeps_its_group_together() {
    let mut world = World::new(vec![node(2).into(), node(3).into()]);
    let after = ["back", "front"].map(|name| wire::StepDependency {
        service: name.to_owned(),
        waits: true,
        required: true,
    });
    let proxy =
        wire::SubmittedService { after: after.to_vec(), ..mounting("proxy", "v1", &["va", "vb"]) };
    let services = vec![mounting("back", "v1", &["va"]), mounting("front", "v1", &["vb"]), proxy];
    world.submit(request(services)).await.unwrap();
    world.pass(3).await;
    let nodes: Vec<_> = world.api.fake.view().tasks().map(|task| task.node.unwrap()).collect();
    assert!(nodes.len() >= 2 && nodes.iter().all(|node| *node == nodes[0]), "{nodes:?}");
}
