use super::{Order, Turn};
use crate::command::stack::diff::Cluster;
use crate::command::stack::diff_tests::stack;
use crate::render::service::Counts;
use crate::test_objects;
use weft_proto::object::Service;
use weft_proto::wire;

/// Returns the turns of a deployment in which waits end one at a time, and those of `failing` fail.
fn turns(services: &str, cluster: &Cluster, failing: &str) -> String {
    let services = services
        .replace("HEALTHY", "condition: service_healthy")
        .replace("COMPLETED", "condition: service_completed_successfully");
    let stack = stack(&format!("services: {{{services}}}"));
    let mut order = Order::new(&stack, cluster);
    let (mut log, mut waits) = (Vec::new(), Vec::new());
    loop {
        match order.next() {
            Some(Turn::Deploy(service)) => log.push(service.name.clone()),
            Some(Turn::Skip(service, _)) => log.push(format!("!{}", service.name)),
            Some(Turn::Await(service)) => waits.push(service),
            None => {
                let Some(service) = waits.pop() else { return log.join(" ") };
                log.push(format!("({})", service.name));
                order.ended(service, service.name != failing);
            }
        }
    }
}

const SHOP: &str = "db: {image: a}, migrate: {image: a, depends_on: {db: {HEALTHY}}}, \
    app: {image: a, depends_on: {migrate: {COMPLETED}}}, web: {image: a, depends_on: [app]}, \
    tool: {image: a, depends_on: {migrate: {COMPLETED, required: false}}}, cache: {image: a}";

#[test]
fn a_wait_delays_only_the_services_that_depend_on_it() {
    assert_eq!(
        turns(SHOP, &Cluster::default(), ""),
        "db cache (db) migrate (migrate) app web tool"
    );
}

#[test]
fn a_failure_skips_every_service_that_requires_it() {
    let none = Cluster::default();
    assert_eq!(turns(SHOP, &none, "migrate"), "db cache (db) migrate (migrate) !app !web tool");
    assert_eq!(turns(SHOP, &none, "db"), "db cache (db) !migrate !app !web tool");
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
    assert_eq!(turns(moved, &cluster, ""), "b a");
    let swapped = "a: {image: a, ports: ['82:80']}, b: {image: a, ports: ['81:80']}";
    assert_eq!(turns(swapped, &cluster, ""), "a b", "the deployment ends");
}
