//! Tests that a check gets the answer of the change itself, and changes nothing.

use crate::api::tests::{Harness, harness, refused, rpc};
use tonic::{Code, Request, Status};
use weft_core::caller::{Grant, Scope};
use weft_core::fixture::{service, stack_user};
use weft_proto::wire;
use weft_proto::wire::check_change_request::Change;
use weft_proto::wire::control_server::Control;

async fn check(harness: &Harness, change: Change) -> Result<(), Status> {
    let request = rpc(wire::CheckChangeRequest { change: Some(change) });
    Control::check_change(&harness.control, request).await.map(drop)
}

#[tokio::test]
async fn a_change_that_would_be_accepted_is_not_made() {
    let harness = harness(vec![service(1, 2).into()]);
    let proposals = harness.fake.proposals();
    let remove = wire::RemoveServiceRequest { target: "svc1".to_owned(), ..Default::default() };

    check(&harness, Change::RemoveService(remove)).await.unwrap();

    assert_eq!(harness.fake.proposals(), proposals);
}

#[tokio::test]
async fn a_check_is_refused_as_the_change_is() {
    let harness = harness(vec![service(1, 2).into()]);
    let back = wire::RollbackServiceRequest { target: "svc1".to_owned(), ..Default::default() };

    let checked = check(&harness, Change::RollbackService(back.clone())).await.unwrap_err();
    let real = Control::rollback_service(&harness.control, rpc(back)).await.unwrap_err();

    assert_eq!((checked.code(), checked.message()), (real.code(), real.message()));
}

#[tokio::test]
async fn a_user_of_a_stack_learns_nothing_about_nodes_from_a_check() {
    let harness = harness(Vec::new());
    let change = Some(Change::UpdateNode(wire::UpdateNodeRequest::default()));
    let mut request = Request::new(wire::CheckChangeRequest { change });
    request.extensions_mut().insert(Scope::User(Grant::of(&stack_user(1, "shop", &[]))));

    let response = Control::check_change(&harness.control, request).await;

    refused(response, Code::PermissionDenied, &["updating nodes"]);
}
