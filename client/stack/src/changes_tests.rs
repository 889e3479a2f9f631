use crate::changes;
use crate::fixture::service;
use weft_proto::spec::ServiceSpec;

fn spec(keys: &str) -> ServiceSpec {
    let mut spec = service(keys).unwrap().0;
    spec.task.as_mut().unwrap().networks.clear();
    spec.try_into().unwrap()
}

#[test]
fn every_change_is_reported_by_its_key_in_the_file() {
    for (old, new, expected) in [
        ("", "", vec![]),
        ("deploy: {replicas: 2}", "deploy: {replicas: 5}", vec!["deploy.replicas: 2 -> 5"]),
        (
            "environment: [A=1, B=secret, C=1]",
            "environment: [A=1, B=other, D=1]",
            vec!["environment.B", "environment.C (removed)", "environment.D (new)"],
        ),
        ("volumes: ['/a:/a', '/b:/b']", "volumes: ['/a:/a', '/c:/b']", vec!["volumes./b"]),
        (
            "stop_grace_period: 1m30s\nmem_limit: 64m\ncpus: 0.5",
            "stop_grace_period: 2s\nmem_limit: 1g\ncpus: 2",
            vec![
                "deploy.resources.limits.cpus: 0.5 -> 2",
                "deploy.resources.limits.memory: 64M -> 1024M",
                "stop_grace_period: 90s -> 2s",
            ],
        ),
        (
            "tty: true\ncommand: a\ndeploy: {labels: [a=1]}",
            "command: b\ndeploy: {labels: [a=2], update_config: {delay: 5s}}",
            vec![
                "command",
                "deploy.labels.a",
                "deploy.update_config.delay: 0ns -> 5s",
                "tty: true -> none",
            ],
        ),
        (
            "shm_size: 128m",
            "healthcheck: {test: [CMD, a], retries: 2}",
            vec![
                "healthcheck.command (new)",
                "healthcheck.interval: none -> 30s",
                "healthcheck.retries: none -> 2",
                "healthcheck.start_period: none -> 0ns",
                "healthcheck.timeout: none -> 30s",
                "shm_size: 128M -> none",
            ],
        ),
    ] {
        assert_eq!(changes(&spec(old), &spec(new)), expected, "{old} -> {new}");
    }
    let mut other = spec("");
    let mut task = (*other.task).clone();
    task.image.as_mut().unwrap().reference = "nginx:2".parse().unwrap();
    other.task = task.into();
    let mut pinned = spec("");
    pinned.task.image.as_mut().unwrap().digest = format!("sha256:{}", "0".repeat(64)).parse().ok();
    assert_eq!(changes(&pinned, &other), ["image: nginx -> nginx:2"]);
}
