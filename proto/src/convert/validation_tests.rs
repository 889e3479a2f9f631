//! Tests that validation errors name the field and the reason, and that defaults are applied.

use crate::command::Command;
use crate::convert::{ConvertError, labels, resolve_networks, signal_name, signal_number};
use crate::id::NetworkId;
use crate::object::{ClusterSettings, Node, Object, TaskStatus};
use crate::spec::{
    Availability, EndpointMode, NetworkSpec, NodeSpec, Protocol, Runtime, ServiceSpec,
};
use crate::{defaults, wire};
use std::time::Duration;

/// The minimal valid spec.
fn minimal_spec() -> wire::ServiceSpec {
    wire::ServiceSpec {
        name: "web".into(),
        task: Some(wire::TaskSpec { command: vec!["nginx".into()], ..Default::default() }),
        replicated: Some(wire::ReplicatedMode { replicas: 2 }),
        ..Default::default()
    }
}

/// The validation error of a service spec after `change`.
fn service(change: impl FnOnce(&mut wire::ServiceSpec)) -> String {
    let mut spec = minimal_spec();
    change(&mut spec);
    ServiceSpec::try_from(spec).unwrap_err().to_string()
}

/// The validation error of a task spec after `change`.
fn task(change: impl FnOnce(&mut wire::TaskSpec)) -> String {
    service(|spec| change(spec.task.as_mut().unwrap()))
}

fn port(protocol: i32, target: u32, published: u32) -> wire::Port {
    wire::Port { protocol, target, published, ..wire::Port::default() }
}

fn attachment(network: &str) -> wire::NetworkAttachment {
    wire::NetworkAttachment {
        network_id: network.into(),
        aliases: Vec::new(),
        ..wire::NetworkAttachment::default()
    }
}

#[test]
fn unset_fields_get_their_defaults() {
    let mut wire = minimal_spec();
    wire.ports = vec![port(0, 80, 0)];
    let spec = ServiceSpec::try_from(wire).unwrap();
    assert_eq!(spec.mode.slots(), Some(2));
    assert_eq!(spec.update, defaults::UPDATE);
    assert_eq!(spec.endpoint_mode, EndpointMode::Vip);
    assert_eq!(spec.ports[0].protocol, Protocol::Tcp);
    assert_eq!(spec.ports[0].published, None);
    assert_eq!(spec.task.runtime, Runtime::Process);
    assert_eq!(spec.task.restart, defaults::RESTART);
    assert_eq!(spec.task.stop_signal.as_deref(), Some(defaults::STOP_SIGNAL));
    assert_eq!(spec.task.stop_grace, defaults::STOP_GRACE);
    assert_eq!(spec.task.limits, defaults::RESOURCES);
    let node = NodeSpec::try_from(wire::NodeSpec {
        role: wire::NodeRole::Worker.into(),
        ..Default::default()
    });
    assert_eq!(node.unwrap().availability, Availability::Active);
}

#[test]
fn an_explicit_zero_is_kept() {
    let mut wire = minimal_spec();
    wire.update = Some(wire::UpdateConfig::default());
    let task = wire.task.as_mut().unwrap();
    task.stop_grace_ms = Some(0);
    task.restart = Some(wire::RestartPolicy::default());
    let spec = ServiceSpec::try_from(wire).unwrap();
    assert_eq!(spec.task.stop_grace, Duration::ZERO);
    assert_eq!(spec.task.restart.delay, Duration::ZERO);
    assert_eq!(spec.task.restart.condition, defaults::RESTART.condition);
    assert_eq!(spec.update.parallelism, 0);
    assert_eq!(spec.update.order, defaults::UPDATE.order);
}

#[test]
fn invalid_service_specs_are_rejected() {
    assert_eq!(service(|s| s.task = None), "service.task: is missing");
    assert_eq!(
        service(|s| s.replicated = None),
        "service.mode: is missing: set replicated, global, replicated_job or global_job"
    );
    assert_eq!(
        service(|s| s.global = Some(wire::GlobalMode {})),
        "service.mode: is set twice: replicated and global; use one of them"
    );
    assert_eq!(
        service(|s| {
            s.replicated = None;
            s.replicated_job =
                Some(wire::ReplicatedJobMode { completions: 10_001, max_concurrent: 1 });
        }),
        "service.replicated_job.completions: 10001 are too many: use at most 10000"
    );
    assert_eq!(
        service(|s| s.schedule = "@daily".into()),
        "service.schedule: is for jobs only, and the mode is replicated: use replicated-job or \
         global-job"
    );
    assert_eq!(
        service(|s| {
            s.rollback = Some(wire::UpdateConfig {
                failure_action: wire::FailureAction::Rollback.into(),
                ..wire::UpdateConfig::default()
            });
        }),
        "service.rollback.failure_action: is rollback: a rollback cannot be rolled back, use pause \
         or continue"
    );
    assert_eq!(
        service(|s| {
            s.update = Some(wire::UpdateConfig {
                max_failure_thousandths: 1001,
                ..wire::UpdateConfig::default()
            });
        }),
        "service.update.max_failure_thousandths: invalid ratio 1001 thousandths: expected a \
         number from 0 to 1 with at most three decimals, like 0.25"
    );
    assert_eq!(
        service(|s| s.replicated = Some(wire::ReplicatedMode { replicas: 10_001 })),
        "service.replicated.replicas: 10001 are too many: use at most 10000"
    );
    assert!(
        service(|s| s.name = "my.web".into()).starts_with("service.name: invalid name \"my.web\"")
    );
    assert_eq!(
        service(|s| s.endpoint_mode = 9),
        "service.endpoint_mode: unknown value 9: the sender may run a newer version"
    );
    assert_eq!(
        service(|s| s.labels = vec![wire::Label::default()]),
        "service.labels[0].key: is empty: write KEY=VALUE"
    );
}

#[test]
fn invalid_ports_are_rejected() {
    assert_eq!(
        service(|s| s.ports = vec![port(0, 80, 70_000)]),
        "service.ports[0].published: invalid port 70000: expected 1 to 65535"
    );
    assert_eq!(
        service(|s| s.ports = vec![port(0, 0, 80)]),
        "service.ports[0].target: invalid port 0: expected 1 to 65535"
    );
    assert_eq!(
        service(|s| s.ports = vec![port(1, 80, 80), port(2, 80, 80), port(0, 81, 80)]),
        "service.ports[2].published: 80/tcp is published twice"
    );
}

#[test]
fn invalid_commands_environments_and_users_are_rejected() {
    let empty = "service.task.command: is empty: specify the command to run";
    assert_eq!(task(|t| t.command.clear()), empty);
    assert_eq!(task(|t| t.command = vec![String::new()]), empty);
    assert_eq!(
        task(|t| t.command.push("a\0".into())),
        "service.task.command[1]: \"a\\0\" contains a NUL character, which the kernel does not \
         accept"
    );
    assert_eq!(
        task(|t| t.env = vec!["A=1".into(), "B".into()]),
        "service.task.env[1]: \"B\" has no '=': write NAME=value"
    );
    assert_eq!(
        task(|t| t.env = vec!["=1".into()]),
        "service.task.env[0]: \"=1\" has no name: write NAME=value"
    );
    assert_eq!(
        task(|t| t.env = vec!["A=\0".into()]),
        "service.task.env[0]: \"A=\\0\" contains a NUL character, which the kernel does not accept"
    );
    assert_eq!(
        task(|t| t.working_dir = "srv".into()),
        "service.task.working_dir: \"srv\" is relative: start it with '/'"
    );
    assert_eq!(
        task(|t| t.user = " ".into()),
        "service.task.user: is blank: specify a user, or omit it for root"
    );
}

#[test]
fn invalid_stop_settings_and_constraints_are_rejected() {
    assert_eq!(
        task(|t| t.stop_signal = "SIGNOTHING".into()),
        "service.task.stop_signal: invalid signal \"SIGNOTHING\": expected a name like SIGTERM or \
         a number from 1 to 31"
    );
    assert_eq!(
        task(|t| t.stop_grace_ms = Some(86_400_001)),
        "service.task.stop_grace_ms: 86400001 ms is too long: use at most 86400000 ms (one day)"
    );
    assert!(
        task(|t| t.constraints = vec!["node.role".into()])
            .starts_with("service.task.constraints[0]: constraint \"node.role\" has no operator")
    );
}

#[test]
fn signals_are_known_by_name_short_name_and_number() {
    for text in ["SIGTERM", "TERM", "term", "15"] {
        assert_eq!(signal_name(text), Some("SIGTERM"), "{text}");
    }
    for text in ["", "SIG", "0", "32", "SIGSIGTERM"] {
        assert_eq!(signal_name(text), None, "{text}");
    }
    assert_eq!(signal_number("SIGKILL"), Some(9));
}

#[test]
fn networks_of_a_task_may_be_names_and_are_validated() {
    let id = NetworkId::from_entropy(7);
    let find = |text: &str| match text {
        "front" | "alias" => Ok(id),
        other => Err(ConvertError::new(format!("there is no network {other:?}"))),
    };
    let ask = |names: &[&str]| {
        let mut spec = minimal_spec();
        spec.task.as_mut().unwrap().networks = names.iter().map(|n| attachment(n)).collect();
        resolve_networks(spec, find)
    };
    assert_eq!(ask(&["front"]).unwrap().task.networks[0].id, id);
    assert_eq!(ask(&["front", "back"]).unwrap_err().to_string(), "there is no network \"back\"");
    assert_eq!(
        ask(&["front", "alias"]).unwrap_err().to_string(),
        format!("service.task.networks[1].network_id: network {id} is given twice")
    );
    assert!(
        task(|t| t.networks = vec![attachment("front")])
            .starts_with("service.task.networks[0].network_id: \"front\" is not an identifier")
    );
}

#[test]
fn ranges_and_reservations_must_be_in_the_subnet() {
    let error_of = |subnet: &str, ip_range: &str, reserved: &[&str]| {
        let reserved = reserved
            .iter()
            .map(|addr| wire::ReservedAddress { name: "printer".into(), addr: (*addr).into() });
        let spec = wire::NetworkSpec {
            name: "front".into(),
            subnet: subnet.into(),
            ip_range: ip_range.into(),
            reserved: reserved.collect(),
            ..Default::default()
        };
        NetworkSpec::try_from(spec).unwrap_err().to_string()
    };
    let subnet = "10.1.2.0/24";
    for (error, problem) in [
        (
            error_of(subnet, "10.1.3.0/25", &[]),
            "ip_range: 10.1.3.0/25 is not in subnet 10.1.2.0/24",
        ),
        (
            error_of(subnet, "10.1.0.0/16", &[]),
            "ip_range: 10.1.0.0/16 is not in subnet 10.1.2.0/24",
        ),
        (
            error_of("", "10.1.2.0/25", &[]),
            "ip_range: 10.1.2.0/25 is not in a specified subnet: specify the subnet as well",
        ),
        (
            error_of(subnet, "10.1.2.0/31", &[]),
            "ip_range: 10.1.2.0/31 may contain no address for tasks: use a prefix length of at \
             most 30",
        ),
        (
            error_of(subnet, "fd00::/64", &[]),
            "ip_range: fd00::/64 is not an IPv4 range: IPv6 addresses are derived from the IPv4 \
             addresses",
        ),
        (
            error_of(subnet, "", &["10.1.2.9", "10.1.3.9"]),
            "reserved[1].addr: 10.1.3.9 is not in subnet 10.1.2.0/24",
        ),
        (
            error_of(subnet, "", &["10.1.2.9", "10.1.2.9"]),
            "reserved: 10.1.2.9 is already reserved for printer",
        ),
    ] {
        assert_eq!(error, format!("network.{problem}"));
    }
}

#[test]
fn invalid_subnets_are_rejected() {
    let error_of = |subnet: &str| {
        let spec =
            wire::NetworkSpec { name: "front".into(), subnet: subnet.into(), ..Default::default() };
        NetworkSpec::try_from(spec).unwrap_err().to_string()
    };
    for (subnet, problem) in [
        ("10.1.2.3/24", "10.1.2.3/24 has host bits set: did you mean 10.1.2.0/24?"),
        ("10.1.2.0", "invalid CIDR \"10.1.2.0\": expected a form like 10.1.2.0/24"),
        ("10.1.2.0/30", "10.1.2.0/30 cannot be a subnet: use an IPv4 prefix length of 8 to 29"),
        ("fd00::/121", "fd00::/121 cannot be a subnet: use an IPv6 prefix length of 8 to 120"),
        ("127.0.0.0/8", "127.0.0.0/8 cannot be a subnet: its addresses are reserved"),
    ] {
        assert_eq!(error_of(subnet), format!("network.subnet: {problem}"));
    }
}

#[test]
fn invalid_nodes_and_settings_are_rejected() {
    assert_eq!(
        NodeSpec::try_from(wire::NodeSpec::default()).unwrap_err().to_string(),
        "node.role: is missing: expected worker or manager"
    );
    assert_eq!(
        Node::try_from(wire::Node::default()).unwrap_err().to_string(),
        "node.spec: is missing"
    );
    let error_of = |change: fn(&mut wire::ClusterSettings)| {
        let mut settings = wire::ClusterSettings::from(&defaults::settings());
        change(&mut settings);
        ClusterSettings::try_from(settings).unwrap_err().to_string()
    };
    assert_eq!(
        error_of(|s| s.address_pools = vec!["10.0.0.1/9".into()]),
        "settings.address_pools[0]: 10.0.0.1/9 has host bits set: did you mean 10.0.0.0/9?"
    );
    assert_eq!(
        error_of(|s| s.ingress_pool = "10.255.0.0/25".into()),
        "settings.ingress_pool: 10.255.0.0/25 cannot be the ingress pool: use an IPv4 prefix \
         length of 8 to 24"
    );
    assert_eq!(
        error_of(|s| s.subnet_prefix = 300),
        "settings.subnet_prefix: invalid subnet prefix length 300: expected 8 to 120"
    );
    assert_eq!(
        error_of(|s| s.certificate_ttl_ms = 0),
        "settings.certificate_ttl_ms: is 0: expected a positive validity period"
    );
    fn ports(vxlan: u32, wireguard: u32) -> Option<wire::DataPorts> {
        Some(wire::DataPorts { vxlan, wireguard })
    }
    assert_eq!(
        error_of(|s| s.data_ports = ports(70_000, 0)),
        "settings.data_ports.vxlan: invalid port 70000: expected 1 to 65535"
    );
    assert_eq!(
        error_of(|s| s.data_ports = ports(0, 4789)),
        "settings.data_ports.wireguard: 4789/udp is already the VXLAN port: encrypted and \
         unencrypted networks need different ports"
    );
    assert_eq!(
        error_of(|s| s.data_ports = ports(0, 30_000)),
        "settings.data_ports.wireguard: 30000 is in the range of automatically published ports, \
         30000 to 32767: choose another one"
    );
}

#[test]
fn invalid_states_objects_commands_and_labels_are_rejected() {
    let status = wire::TaskStatus { state: 1, ..Default::default() };
    assert_eq!(
        TaskStatus::try_from(status).unwrap_err().to_string(),
        "status.state: invalid task state 1"
    );
    assert_eq!(
        Object::try_from(wire::Object { kind: None }).unwrap_err().to_string(),
        "object: has no known value: the sender may run a newer version"
    );
    let damaged = Command::decode(&[0xff]).unwrap_err();
    assert_eq!(damaged.path(), "command");
    assert!(damaged.problem().starts_with("is damaged: "), "{damaged}");
    let twice = wire::Label { key: "a".into(), value: String::new() };
    assert_eq!(
        labels(vec![twice.clone(), twice]).unwrap_err().to_string(),
        "labels[1].key: \"a\" is given twice"
    );
}

#[test]
fn host_ports_require_a_published_port_and_health_checks_a_command() {
    assert_eq!(
        task(|t| t.host_ports = vec![port(0, 80, 0)]),
        "service.task.host_ports[0].published: is missing: the cluster does not choose ports in \
         host mode, so specify the port to publish"
    );
    assert_eq!(
        task(|t| t.host_ports = vec![port(0, 80, 8080), port(0, 81, 8080)]),
        "service.task.host_ports[1].published: 8080/tcp is published twice"
    );
    let health = |change: fn(&mut wire::HealthCheck)| {
        task(|t| {
            let mut check =
                wire::HealthCheck { command: vec!["true".into()], ..Default::default() };
            change(&mut check);
            t.health = Some(check);
        })
    };
    assert_eq!(
        health(|check| check.command.clear()),
        "service.task.health.command: is empty: specify a command, or remove the health check"
    );
    assert_eq!(
        health(|check| check.interval_ms = 1),
        "service.task.health.interval_ms: is 1 ms: use 100 ms to 86400000 ms (one day)"
    );
    let mut spec = minimal_spec();
    spec.task.as_mut().unwrap().health =
        Some(wire::HealthCheck { command: vec!["true".into()], ..Default::default() });
    let check = ServiceSpec::try_from(spec).unwrap().task.health.clone().unwrap();
    assert_eq!(check.interval, defaults::HEALTH_INTERVAL);
    assert_eq!(check.timeout, defaults::HEALTH_TIMEOUT);
    assert_eq!(check.retries.get(), defaults::HEALTH_RETRIES);
    assert_eq!(check.start_period, Duration::ZERO);
}
