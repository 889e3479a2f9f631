use super::*;
use crate::fixture::tree;
use crate::yaml::to_json;

/// Merges two versions of service `web`.
fn merged(earlier: &str, later: &str) -> Result<serde_json::Value, String> {
    let file = |keys: &str| tree(&format!("services: {{web: {{{keys}}}}}"));
    let report = Report::default();
    let merged = settle(merge(file(earlier), file(later), &report));
    let (merged, _) = report.finish(merged).map_err(|error| error.to_string())?;
    Ok(to_json(merged.get("services").unwrap().get("web").unwrap()))
}

#[test]
fn later_files_win_and_lists_are_joined() {
    for (earlier, later, expected) in [
        ("image: a, user: b", "image: c", "{image: c, user: b}"),
        (
            "deploy: {replicas: 1, mode: global}",
            "deploy: {replicas: 2}",
            "{deploy: {replicas: 2, mode: global}}",
        ),
        ("deploy: {replicas: 1}", "deploy: ", "{deploy: {replicas: 1}}"),
        ("cap_add: [A]", "cap_add: [B]", "{cap_add: [A, B]}"),
        ("command: [a, b]", "command: c", "{command: c}"),
        ("entrypoint: [a]", "entrypoint: [b]", "{entrypoint: [b]}"),
        (
            "healthcheck: {test: [CMD, a], retries: 1}",
            "healthcheck: {test: [CMD, b]}",
            "{healthcheck: {test: [CMD, b], retries: 1}}",
        ),
        (
            "environment: [A=1, B=2, C]",
            "environment: {B: 3}",
            "{environment: {A: '1', B: 3, C: null}}",
        ),
        (
            "deploy: {labels: {a: 1}}",
            "deploy: {labels: [b=2]}",
            "{deploy: {labels: {a: 1, b: '2'}}}",
        ),
        (
            "networks: [a]",
            "networks: {b: {aliases: [x]}}",
            "{networks: {a: null, b: {aliases: [x]}}}",
        ),
        (
            "ports: ['80:80', '90:90']",
            "ports: [{target: 80, published: 80}, 1]",
            "{ports: [{target: 80, published: 80}, '90:90', 1]}",
        ),
        ("volumes: ['a:/x', 'b:/y']", "volumes: ['./c:/x:ro']", "{volumes: ['./c:/x:ro', 'b:/y']}"),
        (
            "secrets: [a, {source: b, target: t}]",
            "secrets: [a, {source: c, target: t}]",
            "{secrets: [a, {source: c, target: t}]}",
        ),
        (
            "env_file: a.env, dns: 10.0.0.1, tmpfs: /a",
            "env_file: b.env, dns: [10.0.0.1, 10.0.0.2], tmpfs: /b",
            "{env_file: [a.env, b.env], dns: [10.0.0.1, 10.0.0.2], tmpfs: [/a, /b]}",
        ),
        (
            "label_file: [a], dns_search: a, dns_opt: ['ndots:1']",
            "label_file: b, dns_search: b, dns_opt: ['use-vc']",
            "{label_file: [a, b], dns_search: [a, b], dns_opt: ['ndots:1', use-vc]}",
        ),
        (
            "extra_hosts: ['a:10.0.0.1']",
            "extra_hosts: {b: 10.0.0.2}",
            "{extra_hosts: ['a:10.0.0.1', b=10.0.0.2]}",
        ),
        (
            "logging: {driver: json-file, options: {max-size: 1m}}",
            "logging: {options: {max-file: '3'}}",
            "{logging: {driver: json-file, options: {max-size: 1m, max-file: '3'}}}",
        ),
        (
            "logging: {driver: json-file, options: {max-size: 1m}}",
            "logging: {driver: journald}",
            "{logging: {driver: journald}}",
        ),
        (
            "ulimits: {nofile: 10, nproc: 5}",
            "ulimits: {nofile: {soft: 1, hard: 2}}",
            "{ulimits: {nofile: {soft: 1, hard: 2}, nproc: 5}}",
        ),
        (
            "ports: ['80:80'], user: a",
            "ports: !override ['81:80'], user: !reset null",
            "{ports: ['81:80']}",
        ),
    ] {
        let expected = to_json(&tree(expected));
        assert_eq!(merged(earlier, later), Ok(expected), "{earlier} + {later}");
    }
}

#[test]
fn values_of_different_kinds_are_rejected_with_both_locations() {
    let error = merged("deploy: {mode: global}", "deploy: [mode]").unwrap_err();
    assert_eq!(
        error,
        "f:1:26: deploy is a list here and a map in f:1:26: use the same form in both"
    );
}
