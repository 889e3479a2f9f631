//! Tests input of each type in the Compose schema. `docker-compose config` 5.5.1 accepts and rejects
//! the same, unless a test says otherwise.

use crate::fixture::{service, stack, task};

#[test]
fn what_is_empty_or_asks_for_the_default_is_not_given() {
    let keys = "hostname domainname dns dns_search stop_signal restart platform isolation runtime \
                userns_mode pid ipc uts mac_address network_mode tmpfs user working_dir";
    let lists = "dns dns_opt dns_search cap_add group_add security_opt devices environment labels \
                 sysctls profiles";
    let hooks = "volumes_from device_cgroup_rules post_start pre_start gpus models";
    let others = [
        "use_api_socket: false",
        "oom_kill_disable: false",
        "userns_mode: host",
        "cgroup: private",
        "ipc: shareable",
        "pids_limit: -5",
        "storage_opt: {size: ''}",
        "networks: {default: {aliases: [''], ipv4_address: '', ipv6_address: ''}}",
    ];
    let keys = keys.split(' ').map(|key| format!("{key}: ''"));
    let lists = lists.split(' ').map(|key| format!("{key}: ['']"));
    let hooks = hooks.split(' ').map(|key| format!("{key}: []"));
    for line in keys.chain(lists).chain(hooks).chain(others.map(str::to_owned)) {
        assert_eq!(service(&line), service(""), "{line}");
    }
}

#[test]
fn a_platform_that_chooses_no_node_is_not_ignored_silently() {
    assert!(service("platform: amd64").unwrap().1[0].contains("node.platform.arch"));
}

#[test]
fn other_spellings_mean_the_same() {
    for (one, other) in [
        ("hostname: mail.", "hostname: mail"),
        ("cpus: '1e-1'", "cpus: 0.1"),
        ("mem_limit: -1", "mem_limit: 0"),
        ("pull_policy: refresh\npull_refresh_after: 1h", "pull_policy: always"),
        ("healthcheck: {test: []}", "healthcheck: {}"),
        ("logging: {driver: ''}", "logging: {}"),
        ("extra_hosts: ['a=10.0.0.1,10.0.0.2']", "extra_hosts: {a: [10.0.0.1, 10.0.0.2]}"),
        ("ports: ['0:80', '::81', '82/', ':8083:83']", "ports: [80, 81, 82, '8083:83']"),
        ("ports: [{target: 80, published: 0, protocol: '', mode: ''}]", "ports: [80]"),
        (
            "deploy: {mode: '', endpoint_mode: '', placement: {preferences: [{spread: ''}]}}",
            "deploy: {}",
        ),
        ("deploy: {update_config: {failure_action: ''}}", "deploy: {update_config: {}}"),
        ("deploy: {restart_policy: {condition: ''}}", "deploy: {restart_policy: {}}"),
        ("deploy: {resources: {limits: {pids: -1}}}", "deploy: {resources: {limits: {}}}"),
        (
            "security_opt: ['seccomp:seccomp.json']",
            r#"security_opt: ['seccomp={"defaultAction":"SCMP_ACT_LOG"}']"#,
        ),
    ] {
        assert_eq!(service(one).unwrap(), service(other).unwrap(), "{one}");
    }
    let file = "services: {a: {image: a, secrets: [{source: s, uid: '', mode: '440'}]}}\n\
                secrets: {s: {file: pw.txt, driver: '', template_driver: ''}}\n\
                networks: {default: {name: '', ipam: {config: [{subnet: '', ip_range: ''}]}}}";
    let task = stack(file).unwrap().services.remove(0).spec.task.unwrap();
    assert_eq!(task.files[0].mode, Some(0o440));
}

#[test]
fn an_empty_number_boolean_address_or_constraint_is_rejected() {
    for line in [
        "mem_limit: ''",
        "privileged: ''",
        "deploy: {replicas: ''}",
        "ports: [{target: 80, host_ip: ''}]",
        // Compose ignores constraints.
        "deploy: {placement: {constraints: ['']}}",
    ] {
        assert!(service(line).is_err(), "{line}");
    }
}

#[test]
fn names_that_the_cluster_does_not_allow_are_fitted_and_still_resolve() {
    let long = "a".repeat(60);
    let stack = stack(&format!(
        "services: {{api.v1: {{image: a, networks: [back.end]}}, db_: {{image: a}}, \
         {long}1: {{image: a}}, {long}2: {{image: a}}}}\nnetworks: {{back.end: }}"
    ))
    .unwrap();
    let api = &stack.services[0].spec;
    let network = &api.task.as_ref().unwrap().networks[0];
    assert_eq!((&*api.name, &*network.network_id), ("shop_api-v1", "shop_back-end"));
    for service in &stack.services {
        assert!(stack.has(&service.spec.name), "{}", service.spec.name);
        assert_eq!(service.spec.task.as_ref().unwrap().networks[0].aliases, [&*service.name]);
    }
}

#[test]
fn names_that_would_become_one_are_rejected() {
    for file in [
        "services: {a.b: {image: a}, a-b: {image: a}}",
        "services: {web: {image: a}, Web: {image: a}}",
        "services: {a: {image: a}}\nnetworks: {a.b: , a-b: }",
    ] {
        assert!(stack(file).unwrap_err().contains("would both be"), "{file}");
    }
}

#[test]
fn a_container_name_is_an_alias_unless_a_service_has_it() {
    assert_eq!(task("container_name: shop-db").networks[0].aliases, ["web", "shop-db"]);
    let stack = stack("services: {a: {image: a, container_name: b}, b: {image: a}}").unwrap();
    assert_eq!(stack.services[0].spec.task.as_ref().unwrap().networks[0].aliases, ["a"]);
}

#[test]
fn a_service_shares_the_namespaces_of_its_node_or_has_no_network() {
    let options = task("pid: host\nipc: host").options.unwrap();
    assert!(options.host_pid && options.host_ipc);
    let stack = stack("services: {a: {image: a, network_mode: none}}").unwrap();
    let [network] = stack.networks.as_slice() else { panic!("{:?}", stack.networks) };
    assert!(network.spec.internal && network.spec.name == "shop_a-isolated");
}
