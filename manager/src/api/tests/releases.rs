//! Tests what the API and the leader's driver add to the decisions about releases.

use super::stack_users::as_user;
use super::{harness, refused, rpc};
use crate::api::SizeLimited;
use crate::consensus::propose::Proposer;
use crate::request_context::{Origin, RequestContext, serve};
use std::sync::Arc;
use tonic::Code;
use weft_core::fixture::{cluster, node, oldest_cluster, service, stack_user};
use weft_proto::command::{Change, Precondition};
use weft_proto::object::{ReleaseState, Service};
use weft_proto::spec::STACK_LABEL;
use weft_proto::wire;
use weft_proto::wire::control_client::ControlClient;
use weft_proto::wire::control_server::Control;
use weft_proto::wire::update_release_request::Action;

fn release(
    services: impl IntoIterator<Item = Service>,
) -> tonic::Request<wire::SubmitReleaseRequest> {
    let services = services.into_iter().map(|Service { mut spec, .. }| {
        spec.labels.insert(STACK_LABEL.to_owned(), "shop".to_owned());
        wire::SubmittedService {
            spec: Some((&spec).into()),
            monitor_ms: Some(0),
            ..Default::default()
        }
    });
    rpc(wire::SubmitReleaseRequest {
        stack: "shop".to_owned(),
        services: services.collect(),
        ..Default::default()
    })
}

/// Returns a release that is larger than a log entry.
fn large_release() -> tonic::Request<wire::SubmitReleaseRequest> {
    release((1..=11).map(|n| {
        let mut large = service(n, 0);
        large.spec.task.env = vec![format!("A={}", "x".repeat(100_000))];
        large
    }))
}

#[tokio::test]
async fn during_an_upgrade_a_large_stack_is_refused_or_left_to_an_old_client() {
    let harness = harness(vec![node(1).into()]);
    let object = oldest_cluster().into();
    harness.fake.write(vec![Change::Put { object, expect: Precondition::Any }]);
    assert!(harness.control.submit_release(large_release()).await.unwrap().into_inner().too_large);

    let mut of_new_client = large_release();
    of_new_client.get_mut().knows_kept_labels = true;
    let response = harness.control.submit_release(of_new_client).await;
    refused(response, Code::FailedPrecondition, &["stack shop", "upgrade the nodes"]);
    assert_eq!(harness.fake.view().releases().count(), 0);
}

#[tokio::test]
async fn only_a_release_may_be_larger_than_4_mib() {
    let control = Arc::new(harness(vec![node(1).into()]).control);
    let mut client = ControlClient::new(SizeLimited::new(control));
    let message = "x".repeat(5 << 20);
    let mut large = release([service(1, 0)]);
    large.get_mut().message.clone_from(&message);
    assert_eq!(client.submit_release(large).await.unwrap().into_inner().number, 1);

    let back = wire::RollbackStackRequest { message, ..Default::default() };
    refused(client.rollback_stack(rpc(back)).await, Code::OutOfRange, &["4194304"]);
}

#[tokio::test]
async fn a_release_that_is_larger_than_a_log_entry_is_rolled_out() {
    let dir = tempfile::tempdir().unwrap();
    let manager = crate::leader::control_loops::tests::lone_manager(dir.path()).await;
    let founded = vec![Change::create(cluster()), Change::create(node(1))];
    manager.proposer.propose(founded).await.unwrap();
    let submitted = manager.control.submit_release(large_release()).await.unwrap().into_inner();
    assert_eq!((submitted.number, submitted.too_large), (1, false));

    let mut views = manager.loops.store.subscribe();
    let view = views.wait_for(|view| view.open_releases("shop").is_empty()).await.unwrap().clone();
    assert_eq!(view.releases_of("shop")[0].state, ReleaseState::Succeeded);
    assert_eq!(view.services().count(), 11);
    manager.loops.raft.shutdown().await;
}

#[tokio::test]
async fn the_releases_of_another_stack_are_not_listed() {
    let harness = harness(vec![stack_user(1, "blog", &[]).into()]);
    let list = wire::ListReleasesRequest { stack: "shop".to_owned(), ..Default::default() };
    let listed = as_user(&harness, 1, async { harness.control.list_releases(rpc(list)).await });
    refused(listed.await, Code::PermissionDenied, &["blog"]);
}

#[tokio::test]
async fn the_audit_log_has_the_commands_and_the_steps() {
    let dir = tempfile::tempdir().unwrap();
    let manager = crate::leader::control_loops::tests::lone_manager(dir.path()).await;
    manager
        .proposer
        .propose(vec![Change::create(cluster()), Change::create(node(1))])
        .await
        .unwrap();
    let (api, mut views) = (&manager.control, manager.loops.store.subscribe());
    api.submit_release(release([service(1, 0)])).await.unwrap();
    views.wait_for(|view| view.open_releases("shop").is_empty()).await.unwrap();

    let ada = || Some(RequestContext::new("ada".to_owned(), Origin::Socket, "Any"));
    let mut second = service(1, 1);
    second.spec.task.env = vec!["V=2".to_owned()];
    serve(ada(), api.submit_release(release([second]))).await.unwrap();
    views.wait_for(|view| view.count_tasks() > 0).await.unwrap();
    let (stack, action) = ("shop".to_owned(), Action::Cancel.into());
    let back = wire::RollbackStackRequest { stack: stack.clone(), ..Default::default() };
    let cancel = wire::UpdateReleaseRequest { stack, action, ..Default::default() };
    serve(ada(), api.update_release(rpc(cancel))).await.unwrap();
    serve(ada(), api.rollback_stack(rpc(back))).await.unwrap();

    let view = manager.loops.store.view();
    let audit = view.audit().map(|it| format!("{} {}", it.actor.identity, it.actor.summary));
    assert_eq!(
        Vec::from_iter(audit.take(5)),
        [
            "root/release/1 created service svc1",
            "ada deployed release 2 of stack shop",
            "root/release/2 changed service svc1: from 0 to 1 replicas, tasks",
            "ada cancelled release 2 of stack shop",
            "ada rolled back stack shop to release 1"
        ]
    );
    manager.loops.raft.shutdown().await;
}
