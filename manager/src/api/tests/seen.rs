//! Tests that a change is made only at the version that its caller has seen.

use crate::api::tests::{Harness, harness};
use tonic::{Request, Status};
use weft_core::caller::Scope;
use weft_core::fixture::service;
use weft_core::store::status_update;
use weft_proto::command::Change;
use weft_proto::object::Service;
use weft_proto::wire::control_server::Control;
use weft_proto::wire::seen_version::Object;
use weft_proto::{seen, wire};

fn request<T>(message: T, version: &wire::SeenVersion) -> Request<T> {
    let mut request = seen::request(message, Some(version));
    request.extensions_mut().insert(Scope::Root);
    request
}

/// Returns the only service, and what a caller sees of it.
fn look(harness: &Harness) -> (Service, wire::SeenVersion) {
    let stored = Service::clone(harness.fake.view().services().next().unwrap());
    let listed = wire::Service::from(&stored);
    let version = seen::spec_version(listed.meta, listed.spec_version);
    (stored, seen::at(Object::Service(listed.id), version))
}

async fn remove(harness: &Harness, version: &wire::SeenVersion) -> Result<(), Status> {
    let remove = wire::RemoveServiceRequest { target: "svc1".to_owned(), ..Default::default() };
    Control::remove_service(&harness.control, request(remove, version)).await.map(drop)
}

#[tokio::test]
async fn a_colleagues_change_just_before_the_commit_refuses_a_removal() {
    let harness = harness(vec![service(1, 2).into()]);
    let (mut changed, version) = look(&harness);
    changed.spec.labels.insert("colleague".to_owned(), "kept".to_owned());
    harness.fake.rival(vec![Change::update(changed)]);

    let refusal = remove(&harness, &version).await.unwrap_err();

    assert!(seen::is_refusal(&refusal), "{refusal}");
    remove(&harness, &look(&harness).1).await.unwrap();
}

#[tokio::test]
async fn a_new_status_does_not_refuse_a_removal() {
    let harness = harness(vec![service(1, 2).into()]);
    let (stored, version) = look(&harness);
    harness.fake.rival(vec![status_update(stored)]);

    remove(&harness, &version).await.unwrap();

    assert_eq!(harness.fake.view().services().count(), 0);
}

#[tokio::test]
async fn another_version_of_any_kind_of_object_refuses_a_change() {
    let harness = harness(vec![service(1, 2).into()]);
    let kinds: [fn(String) -> Object; 7] = [
        Object::Service,
        Object::Node,
        Object::Secret,
        Object::Config,
        Object::Stack,
        Object::Volume,
        Object::MuteOfProblem,
    ];
    for kind in kinds {
        let version = seen::at(kind("svc1".to_owned()), "other");
        let refusal = remove(&harness, &version).await.unwrap_err();
        assert!(seen::is_refusal(&refusal), "{version:?}: {refusal}");
    }
}
