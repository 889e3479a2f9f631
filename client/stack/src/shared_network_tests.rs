use crate::fixture::stack;
use crate::{Condition, Service};
use weft_proto::wire;

fn read(owner: &str, joiner: &str) -> Result<Vec<Service>, String> {
    let text = format!(
        "services:\n  app: {{image: a, network_mode: 'service:vpn', {joiner}}}\n  \
         vpn: {{image: a, {owner}}}"
    );
    stack(&text).map(|stack| stack.services)
}

fn options(service: &Service) -> wire::ContainerOptions {
    service.spec.task.clone().unwrap().options.unwrap()
}

#[test]
fn a_joiner_comes_after_its_owner_and_has_no_network_of_its_own() {
    let [vpn, app] = &read("ports: ['80:80']", "").unwrap()[..] else { panic!() };
    assert!(options(vpn).shares_network && !options(app).shares_network);
    let owner = options(app).network_owner.unwrap();
    assert_eq!((owner.service, owner.healthy), (vpn.spec.name.clone(), false));
    assert_eq!(app.spec.task.as_ref().unwrap().networks, []);
    assert_eq!((&*app.after[0].service, app.after[0].condition), ("vpn", Condition::Started));

    let healthy = read("", "depends_on: {vpn: {condition: service_healthy}}").unwrap();
    assert!(options(&healthy[1]).network_owner.unwrap().healthy);
}

#[test]
fn a_container_name_of_the_file_names_its_service() {
    let text = "services:\n  vpn: {image: a, container_name: tunnel}\n  \
                app: {image: a, network_mode: 'container:tunnel'}";
    let services = stack(text).unwrap().services;
    assert_eq!(options(&services[1]).network_owner.unwrap().service, services[0].spec.name);
    let error = stack(&text.replace("container_name", "user")).unwrap_err();
    assert!(error.contains(":3:") && error.contains("container_name tunnel"), "{error}");
}

#[test]
fn an_inactive_joiner_does_not_change_its_owner() {
    assert!(options(&read("", "profiles: [debug]").unwrap()[0]).shares_network);
}

#[test]
fn the_routes_of_a_joiner_go_to_its_owner() {
    let route = |host| format!("deploy: {{labels: {{weft.http.host: {host}}}}}");
    let has_route = |it: &Service| it.spec.labels.iter().any(|it| it.key == "weft.http.host");
    let services = read("", &route("a.test")).unwrap();
    assert_eq!(Vec::from_iter(services.iter().map(has_route)), [true, false]);
    assert!(read(&route("b.test"), &route("a.test")).unwrap_err().contains("keep apart"));
}

#[test]
fn what_cannot_work_is_refused_with_its_line() {
    for (owner, joiner, line, reason) in [
        ("", "ports: ['80:80']", 2, "no ports of its own"),
        ("", "networks: [default]", 2, "move its networks"),
        ("", "dns: 10.0.0.1", 2, "no dns of its own"),
        ("", "hostname: app", 2, "no hostname of its own"),
        ("", "extra_hosts: ['a:10.0.0.1']", 2, "no extra_hosts of its own"),
        ("", "deploy: {replicas: 2}", 2, "one replica"),
        ("", "deploy: {update_config: {order: start-first}}", 2, "stop first"),
        ("deploy: {mode: global}", "", 3, "one replica"),
        ("deploy: {mode: replicated-job}", "", 3, "a job exits"),
        ("network_mode: host", "", 3, "no network of its own"),
        ("network_mode: 'service:app'", "", 3, "cannot pass that on"),
        ("network_mode: 'service:vpn'", "", 3, "cannot name itself"),
        ("network_mode: 'service:vpm'", "", 3, "did you mean vpn"),
        ("depends_on: [app]", "", 2, "remove that depends_on"),
        ("profiles: [vpn]", "", 2, "--profile"),
    ] {
        let error = read(owner, joiner).unwrap_err();
        let is_expected = |it: &str| it.contains(&format!(":{line}:")) && it.contains(reason);
        assert!(error.lines().any(is_expected), "{owner} {joiner}: {error}");
    }
}
