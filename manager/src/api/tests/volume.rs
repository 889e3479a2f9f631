use crate::api::tests::{Harness, harness, refused, rpc};
use crate::grpc_status::status;
use std::collections::BTreeMap;
use tonic::{Code, Status};
use weft_commands::volume;
use weft_core::caller::Scope;
use weft_core::fixture::{
    TaskFixture, node, node_id, service, service_id, task, volume_mount, volume_of,
};
use weft_proto::object::*;
use weft_proto::spec::*;
use weft_proto::task_state::TaskState;
use weft_proto::wire::control_server::Control;
use weft_proto::{VolumeId, wire};

fn db() -> Service {
    let mut db = service(1, 1);
    db.spec.task.mounts = vec![volume_mount("db", "/data")];
    db
}

/// On node 2, for slot 1 of service 1.
fn volume(name: &str) -> Volume {
    let slots = [(service_id(1), 1)].into();
    let spec = VolumeSpec { name: name.to_owned(), ..VolumeSpec::default() };
    let copies = BTreeMap::from([(node_id(2), VolumeCopy { slots })]);
    Volume { copies, ..volume_of(VolumeId::from_entropy(5), spec) }
}

impl Harness {
    async fn create_volume(&self, name: &str, driver: &str) -> Result<String, Status> {
        let request = wire::CreateVolumeRequest {
            spec: Some(wire::VolumeSpec {
                name: name.to_owned(),
                driver: driver.to_owned(),
                ..wire::VolumeSpec::default()
            }),
            ..wire::CreateVolumeRequest::default()
        };
        let response = Control::create_volume(&self.control, rpc(request)).await?;
        Ok(response.into_inner().volume.unwrap().id)
    }

    async fn remove_volume(
        &self,
        target: &str,
        force: bool,
    ) -> Result<wire::RemoveVolumeResponse, Status> {
        let request = wire::RemoveVolumeRequest {
            target: target.to_owned(),
            force,
            ..wire::RemoveVolumeRequest::default()
        };
        let response = Control::remove_volume(&self.control, rpc(request)).await?;
        Ok(response.into_inner())
    }
}

#[tokio::test]
async fn a_volume_is_created_once_and_never_with_other_options() {
    let harness = harness(vec![node(1).into()]);
    let first = harness.create_volume("db", "").await.unwrap();
    assert_eq!(harness.create_volume("db", "local").await.unwrap(), first);
    refused(
        harness.create_volume("db", "rexray").await,
        Code::AlreadyExists,
        &["volume db already exists with another driver"],
    );
    refused(harness.create_volume("a/b", "").await, Code::InvalidArgument, &["is a path"]);
    let unnamed = harness.create_volume("", "").await.unwrap();
    assert_ne!(unnamed, first);
}

#[tokio::test]
async fn volume_in_use_is_not_removed_and_the_error_names_its_users() {
    let runs = task(1, &db()).on(&node(2)).state(TaskState::Running);
    let harness = harness(vec![
        node(1).into(),
        node(2).into(),
        db().into(),
        runs.into(),
        volume("db").into(),
    ]);
    let parts = ["in use by service svc1", "weft volume rm --force db"];
    refused(harness.remove_volume("db", false).await, Code::FailedPrecondition, &parts);
    refused(
        harness.remove_volume("db", true).await,
        Code::FailedPrecondition,
        &["even with --force", "service svc1"],
    );
    let listed = Control::list_volumes(&harness.control, rpc(wire::ListVolumesRequest::default()))
        .await
        .unwrap()
        .into_inner()
        .volumes;
    assert_eq!(listed[0].hostnames, ["n2"]);
    assert_eq!(listed[0].users, ["service svc1"]);
}

#[tokio::test]
async fn a_removed_volume_frees_its_name_and_its_node_deletes_the_data() {
    let mut away = node(2);
    away.status.state = NodeState::Down;
    let harness = harness(vec![node(1).into(), away.into(), db().into(), volume("db").into()]);
    // Its service waits for a node that is permanently lost.
    let removed = harness.remove_volume("db", true).await.unwrap();
    assert!(
        removed.notes[0].contains("deleted a day after the node is back"),
        "{:?}",
        removed.notes
    );
    let view = harness.fake.store().view();
    assert_eq!(view.volumes().count(), 0);
    let removals = &view.node(node_id(2)).unwrap().volume_removals;
    assert_eq!(removals.values().map(|it| &it.name).collect::<Vec<_>>(), ["db"]);
    refused(harness.remove_volume("db", false).await, Code::NotFound, &["there is no volume"]);
}

#[tokio::test]
async fn node_with_needed_data_is_removed_by_force_only() {
    let mut away = node(2);
    away.status.state = NodeState::Down;
    away.description.volumes.insert("db".to_owned());
    let harness = harness(vec![node(1).into(), away.into(), db().into(), volume("db").into()]);
    let remove = |force| {
        let request = wire::RemoveNodeRequest {
            target: "n2".to_owned(),
            force,
            ..wire::RemoveNodeRequest::default()
        };
        harness.control.remove_node(rpc(request))
    };
    let parts = ["current data of volume db", "weft node rm --force n2"];
    refused(remove(false).await, Code::FailedPrecondition, &parts);
    let removed = remove(true).await.unwrap().into_inner();
    assert_eq!(removed.lost_volumes, ["db"]);
    let view = harness.fake.store().view();
    assert!(view.volume_named("db").unwrap().copies.is_empty(), "its record outlives the node");
}

#[test]
fn stack_users_do_not_learn_the_service_names_of_other_stacks() {
    let mut shared = volume("shop_data");
    shared.spec.labels = Labels::from([(STACK_LABEL.to_owned(), "shop".to_owned())]);
    let mut other = db();
    if let MountSource::Volume(source) = &mut other.spec.task.mounts[0].source {
        source.name = Some("shop_data".to_owned());
    }
    let runs = task(1, &other).on(&node(2)).state(TaskState::Running);
    let objects = vec![node(2).into(), other.into(), runs.into(), shared.into()];
    let state = weft_core::fixture::state(objects);
    let shop = Scope::stack(weft_core::fixture::name("shop"));
    let listed = volume::list(&state, &shop, "").unwrap();
    assert_eq!(listed[0].users, ["a service outside of your stack"]);
    let request = wire::RemoveVolumeRequest { target: "shop_data".into(), ..Default::default() };
    refused(
        volume::remove(&state, &shop, &request, Default::default()).map_err(status),
        Code::FailedPrecondition,
        &["a service outside of your stack"],
    );
    let all = volume::list(&state, &Scope::Root, "").unwrap();
    assert_eq!(all[0].users, ["service svc1"]);
}
