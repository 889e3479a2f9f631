use super::*;
use weft_proto::command::Change;

fn create_service(n: u8, id: &str) -> Request<wire::CreateServiceRequest> {
    rpc(wire::CreateServiceRequest {
        spec: Some(spec(n, &[], &[])),
        request_id: id.to_owned(),
        force: false,
    })
}

fn create_network(id: &str) -> Request<wire::CreateNetworkRequest> {
    rpc(wire::CreateNetworkRequest {
        spec: Some(wire::NetworkSpec { name: "net".to_owned(), ..wire::NetworkSpec::default() }),
        request_id: id.to_owned(),
    })
}

/// A second manager on the same log whose replica no longer receives changes.
fn stale_manager(harness: &Harness) -> ControlService {
    harness.fake.fall_behind();
    ControlService::new(
        harness.fake.clone(),
        Arc::new(|| 0),
        harness.clock.clone(),
        harness.logs.clone(),
        Arc::new(FakeMembers::default()),
        Replica { store: harness.fake.store(), stop: CancellationToken::new() },
    )
}

#[tokio::test]
async fn retried_creation_returns_the_same_object() {
    let harness = harness(Vec::new());
    let first = harness
        .control
        .create_service(create_service(1, "r1"))
        .await
        .unwrap()
        .into_inner()
        .service
        .unwrap();
    let again = harness.control.create_service(create_service(1, "r1")).await;
    assert_eq!(again.unwrap().into_inner().service.unwrap(), first);
    assert_eq!(harness.fake.view().services().count(), 1);
    let other = harness.control.create_service(create_service(1, "r2")).await;
    refused(other, Code::AlreadyExists, &["svc1"]);

    let first = harness
        .control
        .create_network(create_network("r1"))
        .await
        .unwrap()
        .into_inner()
        .network
        .unwrap();
    let again = harness.control.create_network(create_network("r1")).await;
    assert_eq!(again.unwrap().into_inner().network.unwrap(), first);
}

#[tokio::test]
async fn managers_that_get_the_same_creation_at_the_same_time_make_one_object() {
    let harness = harness(Vec::new());
    // Decides on a state without the service, regardless of which call was first.
    let other = stale_manager(&harness);
    let first = harness.control.create_service(create_service(1, "r1")).await;
    let second = other.create_service(create_service(1, "r1")).await;
    let id = |response: Result<tonic::Response<wire::CreateServiceResponse>, Status>| {
        response.unwrap().into_inner().service.unwrap().id
    };
    assert_eq!(id(first), id(second));
    assert_eq!(harness.fake.view().services().count(), 1);
}

#[tokio::test]
async fn retried_creation_does_not_recreate_a_removed_object() {
    let harness = harness(Vec::new());
    let created = harness.control.create_service(create_service(1, "r1")).await;
    let id = created.unwrap().into_inner().service.unwrap().id;
    let view = harness.fake.view();
    let service = view.service(id.parse().unwrap()).unwrap().as_ref().clone();
    harness.fake.write(vec![Change::remove(service)]);
    let again = harness.control.create_service(create_service(1, "r1")).await;
    refused(again, Code::NotFound, &["removed since"]);
    assert_eq!(harness.fake.view().services().count(), 0);
}

#[tokio::test]
async fn retried_creation_is_recognized_by_its_object_after_its_command_expired() {
    let harness = harness(Vec::new());
    let first = harness
        .control
        .create_network(create_network("r1"))
        .await
        .unwrap()
        .into_inner()
        .network
        .unwrap();
    let mut snapshot = harness.fake.view().to_snapshot();
    snapshot.recent.clear();
    harness.fake.store().restore(weft_core::store::State::from_snapshot(snapshot));
    let again = harness.control.create_network(create_network("r1")).await;
    assert_eq!(again.unwrap().into_inner().network.unwrap(), first);
}

#[tokio::test]
async fn an_update_that_is_sent_again_is_done_once_although_the_version_has_moved() {
    let harness = harness(vec![fixture::service(1, 2).into()]);
    let update = |replicas, version, id: &str| {
        let mut spec = spec(1, &[], &[]);
        spec.replicated = Some(wire::ReplicatedMode { replicas });
        rpc(wire::UpdateServiceRequest {
            target: "svc1".to_owned(),
            version,
            spec: Some(spec),
            request_id: id.to_owned(),
            ..wire::UpdateServiceRequest::default()
        })
    };
    let version = harness.fake.view().service(fixture::service_id(1)).unwrap().meta.version;
    let first = harness
        .control
        .update_service(update(5, version, "u1"))
        .await
        .unwrap()
        .into_inner()
        .service
        .unwrap();
    let again = harness.control.update_service(update(5, version, "u1")).await;
    assert_eq!(again.unwrap().into_inner().service.unwrap(), first);
    let late = harness.control.update_service(update(6, version, "u2")).await;
    refused(late, Code::Aborted, &["changed meanwhile"]);
}

#[tokio::test]
async fn write_needs_a_linearizable_read_only_before_rejecting() {
    let harness = harness(Vec::new());
    harness.control.create_service(create_service(1, "")).await.unwrap();
    assert_eq!(harness.fake.fresh_reads(), 0);
    refused(harness.control.create_service(create_service(1, "")).await, Code::AlreadyExists, &[]);
    assert_eq!(harness.fake.fresh_reads(), 1);
}

#[tokio::test]
async fn retried_removal_succeeds() {
    let harness = harness(vec![
        fixture::service(1, 2).into(),
        fixture::service(2, 2).into(),
        fixture::network(1).into(),
    ]);
    let id = fixture::service_id(1).to_string();
    let rm = |target: &str, id: &str| {
        rpc(wire::RemoveServiceRequest { target: target.to_owned(), request_id: id.to_owned() })
    };
    for _ in 0..2 {
        let removed = harness.control.remove_service(rm(&id, "r1")).await;
        assert_eq!(removed.unwrap().into_inner().service_id, id);
    }
    // Neither another request ID for the same call nor the same ID for another call counts as a
    // retry.
    let other = harness.control.remove_service(rm(&id, "r2")).await;
    refused(other, Code::NotFound, &[]);
    harness.control.remove_service(rm("svc2", "r3")).await.unwrap();
    let by_name = harness.control.remove_service(rm("svc2", "r3")).await;
    assert_eq!(by_name.unwrap().into_inner().service_id, "");

    let id = fixture::network_id(1).to_string();
    for _ in 0..2 {
        let request =
            wire::RemoveNetworkRequest { target: id.clone(), request_id: "r1".to_owned() };
        let removed = harness.control.remove_network(rpc(request)).await;
        assert_eq!(removed.unwrap().into_inner().network_id, id);
    }
}

#[tokio::test]
async fn retried_token_rotation_rotates_once() {
    let harness = super::cluster::harness_with_ca();
    let rotate = |id: &str| {
        rpc(wire::GetJoinTokenRequest {
            role: wire::NodeRole::Worker.into(),
            rotate: true,
            request_id: id.to_owned(),
        })
    };
    let mut tokens = Vec::new();
    for id in ["r1", "r1", "r2"] {
        let response = harness.control.get_join_token(rotate(id)).await;
        tokens.push(response.unwrap().into_inner().token);
    }
    assert_eq!(tokens[0], tokens[1]);
    assert_ne!(tokens[1], tokens[2]);
}
