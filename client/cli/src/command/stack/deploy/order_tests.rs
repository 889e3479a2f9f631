use super::sequence;
use crate::command::stack::diff::Cluster;
use crate::command::stack::diff_tests::stack;
use crate::render::service::Counts;
use crate::test_objects;
use weft_proto::object::Service;
use weft_proto::wire;

fn names(services: &str, cluster: &Cluster) -> String {
    let stack = stack(&format!("services: {{{services}}}"));
    Vec::from_iter(sequence(&stack, cluster).iter().map(|it| it.name.as_str())).join(" ")
}

#[test]
fn a_service_comes_after_its_dependencies() {
    let services =
        "app: {image: a, depends_on: {db: {condition: service_healthy}}}, db: {image: a}";
    assert_eq!(names(services, &Cluster::default()), "db app");
}

#[test]
fn a_service_that_takes_over_a_port_comes_after_the_one_that_had_it() {
    let existing = |name: &str, published| {
        let mut spec = wire::ServiceSpec::from(&test_objects::service(1).spec);
        spec.name = format!("shop_{name}");
        spec.ports = vec![wire::Port { target: 80, published, ..wire::Port::default() }];
        (Service { spec: spec.try_into().unwrap(), ..test_objects::service(1) }, Counts::default())
    };
    let cluster =
        Cluster { services: vec![existing("a", 81), existing("b", 82)], ..Cluster::default() };
    let moved = "a: {image: a, ports: ['82:80']}, b: {image: a}";
    assert_eq!(names(moved, &cluster), "b a");
    let swapped = "a: {image: a, ports: ['82:80']}, b: {image: a, ports: ['81:80']}";
    assert_eq!(names(swapped, &cluster), "a b", "the deployment ends");
}
