//! Tests that a deployment is checked as its requests would be decided, one after another.

use crate::api::tests::spec;
use weft_commands::dry_run::DryRun;
use weft_core::caller::{Grant, Scope};
use weft_core::fixture::{cluster, node, stack_user, state};
use weft_proto::object::Object;
use weft_proto::spec::STACK_LABEL;
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_proto::wire::deployment_request::Request;

fn refusals(requests: impl IntoIterator<Item = Request>) -> Vec<String> {
    refusals_for(Scope::Root, requests)
}

fn refusals_for(scope: Scope, requests: impl IntoIterator<Item = Request>) -> Vec<String> {
    let state = state(vec![Object::Cluster(cluster()), node(1).into()]);
    let mut dry_run = DryRun::new(state, scope, Timestamp::from_millis(1));
    let apply = |(request, bits)| {
        let refusal = dry_run
            .apply(wire::DeploymentRequest { request: Some(request), ..Default::default() }, bits)
            .err();
        refusal.map(|error| error.message()).unwrap_or_default()
    };
    requests.into_iter().zip(1000..).map(apply).collect()
}

fn create(spec: wire::ServiceSpec) -> Request {
    Request::CreateService(wire::CreateServiceRequest { spec: Some(spec), ..Default::default() })
}

fn network(subnet: &str) -> Request {
    let (name, subnet) = ("new".to_owned(), subnet.to_owned());
    let spec = Some(wire::NetworkSpec { name, subnet, ..Default::default() });
    Request::CreateNetwork(wire::CreateNetworkRequest { spec, ..Default::default() })
}

#[test]
fn each_request_sees_what_those_before_it_would_do() {
    let remove = wire::RemoveServiceRequest { target: "svc1".to_owned(), ..Default::default() };
    let refusals = refusals([
        create(spec(1, &["new"], &[])),
        network(""),
        create(spec(1, &["new"], &[(8080, 8080)])),
        create(spec(2, &["new"], &[(8080, 8080)])),
        Request::RemoveService(remove),
        create(spec(2, &["new"], &[(8080, 8080)])),
    ]);
    let refused: Vec<bool> = refusals.iter().map(|text| !text.is_empty()).collect();
    assert_eq!(refused, [true, false, false, true, false, false], "{refusals:?}");
    assert!(refusals[3].contains("8080") && refusals[3].contains("svc1"), "{refusals:?}");
}

#[test]
fn the_tasks_of_earlier_services_count_against_a_network() {
    let services = (1..=4).map(|n| {
        let replicated = Some(wire::ReplicatedMode { replicas: 3 });
        create(wire::ServiceSpec { replicated, ..spec(n, &["new"], &[]) })
    });
    let refusals = refusals([network("10.9.0.0/28")].into_iter().chain(services));
    assert_eq!(refusals[..4], ["", "", "", ""]);
    assert!(refusals[4].contains("would need 16"), "{refusals:?}");
    assert!(refusals[4].contains("network update --subnet-add CIDR new"), "{refusals:?}");
}

#[test]
fn a_deployment_may_need_more_than_a_network_has_if_that_grows() {
    let services = (1..=3).map(|n| {
        let replicated = Some(wire::ReplicatedMode { replicas: 1_000 });
        create(wire::ServiceSpec { replicated, ..spec(n, &["new"], &[]) })
    });
    assert_eq!(refusals([network("")].into_iter().chain(services)), [""; 4]);
}

#[test]
fn the_limits_of_the_caller_apply() {
    let mut privileged = spec(1, &[], &[]);
    privileged.labels.push(wire::Label { key: STACK_LABEL.to_owned(), value: "shop".to_owned() });
    let task = privileged.task.as_mut().unwrap();
    task.runtime = wire::Runtime::Container.into();
    task.image = Some(wire::Image { reference: "nginx".to_owned(), ..Default::default() });
    task.options.get_or_insert_default().privileged = true;
    assert_eq!(refusals([create(privileged.clone())]), [""]);
    let user = Scope::User(Grant::of(&stack_user(1, "shop", &[])));
    assert!(refusals_for(user, [create(privileged)])[0].contains("privileged mode"));
}
