//! Checks stack files without a cluster. Only the binary has both the client's and the managers' rules.

use crate::{Run, weft};

const ROUTE: &str = "weft.http.host=a.example.com, weft.http.port=80";

fn check(text: &str) -> Run {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("compose.yaml");
    std::fs::write(&path, text).unwrap();
    weft(&dir.path().join("no.sock"), &["stack", "config", "--check", path.to_str().unwrap()])
}

fn service(keys: &str) -> String {
    format!("services:\n  web: {{image: a, {keys}}}\n")
}

fn two_services(first: &str, second: &str) -> String {
    format!("{}  api: {{image: a, {second}}}\n", service(first))
}

fn labels(list: &str) -> String {
    format!("deploy: {{labels: [{list}]}}")
}

fn volume(list: &str) -> String {
    format!("{}volumes: {{data: {{labels: [{list}]}}}}", service("volumes: ['data:/data']"))
}

#[test]
fn what_a_deployment_refuses_is_refused() {
    let subnet = "networks: {default: {ipam: {config: [{subnet: 10.9.0.0/24}]}}}";
    for (file, reason) in [
        (service(&labels("weft.http.host=a.test, weft.http.port=abc")), "weft.http.port"),
        (service(&labels("weft.http.hots=a.test")), "weft.http.hots"),
        (
            service(&labels("traefik.enable=true, 'traefik.http.routers.r.rul=Host(`a.test`)'")),
            "status 503",
        ),
        (service(&labels("weft.probe=health")), "weft.probe"),
        (service(&labels("weft.follow-tag=1s")), "weft.follow-tag"),
        (service(&labels("weft.reschedule-delay=soon")), "weft.reschedule-delay"),
        (service("mem_limit: 1M"), "at least 4 MiB"),
        (service("ports: ['80:80'], deploy: {mode: global-job}"), "published port"),
        (service("ports: ['22:22']"), "SSH"),
        (service("ports: ['2377:80']"), "the cluster itself"),
        (service("healthcheck: {test: a, interval: 50ms}"), " healthcheck.interval: "),
        (service("networks: {default: {ipv4_address: 10.8.0.5}}") + subnet, "10.8.0.5"),
        (two_services("ports: ['81:80']", "ports: ['81:80']"), "81/tcp"),
        (two_services(&labels(ROUTE), &labels(ROUTE)), "belongs to service"),
        (volume("weft.backup.kep=3"), "unknown label weft.backup.kep"),
        (volume("'weft.backup.schedule=61 * * * *'"), "the minute is"),
        ("services: {web: {build: ./gone}}".to_owned(), "is no directory"),
        ("services: {web: {build: .}}".to_owned(), "Dockerfile does not exist"),
        (service("replicas: 3"), "it belongs under deploy"),
        (service("deploy: {ports: [80]}"), "it belongs beside deploy"),
    ] {
        let run = check(&file);
        assert!(run.code == 1 && run.out.contains(reason), "{file}\n{run:?}");
    }
}

#[test]
fn what_only_a_cluster_knows_is_not_held_against_a_file() {
    let external = "networks: {out: {external: true}}\nsecrets: {key: {external: true}}";
    let guarded = format!("{ROUTE}, weft.http.tls=cert, 'weft.http.forward-auth=http://sso:9091/'");
    for file in [
        service("deploy: {mode: global-job}"),
        service("networks: {out: {ipv4_address: 10.8.0.5}}, secrets: [key]") + external,
        service(&labels(&format!("{ROUTE}, weft.http.tls=auto"))),
        service(&labels("'weft.http.host=*.example.com', weft.http.port=80, weft.http.tls=auto")),
        service(&labels(&guarded)),
        service("deploy: {placement: {constraints: [node.labels.disk==ssd]}}"),
        two_services("ports: ['81:80'], profiles: [a]", "ports: ['81:80'], profiles: [b]"),
        volume("weft.backup.to=offsite, weft.standby=5m, weft.standby.node=n3"),
        volume("'weft.backup.schedule=@hourly'"),
    ] {
        let run = check(&file);
        assert!(run.code == 0 && run.err.is_empty(), "{file}\n{run:?}");
    }
}

#[test]
fn the_hints_of_the_file_the_client_and_the_managers_are_printed() {
    let start_first = "volumes: ['data:/data'], deploy: {update_config: {order: start-first}}";
    for (file, hint) in [
        (service("environment: [A=$WEFT_TEST_UNSET]"), "WEFT_TEST_UNSET"),
        (two_services("deploy: {replicas: 2}", ""), "tasks.web"),
        (service(start_first) + "volumes: {data: }", "despite start-first"),
    ] {
        let run = check(&file);
        assert!(run.code == 0 && run.err.contains(hint), "{file}\n{run:?}");
    }
}

#[test]
fn without_paths_the_files_are_merged_as_for_a_deployment() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| {
        let path = dir.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    };
    let base = write("base.yaml", &service(""));
    let ports = write("ports.yaml", "services: {web: {ports: ['${WEFT_TEST_PORT}:80']}}");
    for (port, code) in [(8080, 0), (2377, 1)] {
        let env = write("env", &format!("WEFT_TEST_PORT={port}"));
        let args = ["stack", "config", "-c", &base, "-c", &ports, "--env-file", &env, "--check"];
        let run = weft(&dir.path().join("no.sock"), &args);
        assert_eq!(run.code, code, "{port}: {}", run.err);
    }
}

#[test]
fn a_start_interval_that_an_earlier_release_ignored_is_raised_with_a_hint() {
    let run = check(&service("healthcheck: {test: a, start_interval: 50ms}"));
    assert!(run.code == 0 && format!("{run:?}").contains("so it is 100ms"), "{run:?}");
}
