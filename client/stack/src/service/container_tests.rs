use crate::fixture::{service, task};
use weft_proto::wire;

fn options(keys: &str) -> wire::ContainerOptions {
    task(keys).options.unwrap()
}

#[test]
fn every_option_reaches_the_container() {
    let found = options(
        "init: true\ntty: yes\nstdin_open: true\nread_only: true\nprivileged: on\ncap_add: [ALL]\n\
         cap_drop: [NET_ADMIN]\ngroup_add: [disk]\nsecurity_opt: ['no-new-privileges:true']\n\
         dns: 8.8.8.8\ndns_search: [a.example]\ndns_opt: ['ndots:1']\nshm_size: 2gb\npids_limit: 100\n\
         oom_score_adj: -500\nstorage_opt: {size: 1G}\nsysctls: {net.core.somaxconn: 1024}\n\
         ulimits: {nproc: 65535, nofile: {soft: 20000, hard: 40000}}\n\
         devices: ['/dev/ttyUSB0:/dev/x:rw', /dev/fuse]\n\
         extra_hosts: ['a:10.0.0.1', 'b=::1', 'c:::2']\nlogging: {options: {max-size: 1m}}",
    );
    assert_eq!(found.init, Some(true));
    assert!(found.tty && found.open_stdin && found.read_only && found.privileged);
    assert_eq!(
        (found.cap_add.join(","), found.cap_drop.join(",")),
        ("ALL".into(), "NET_ADMIN".into())
    );
    assert_eq!(
        (found.groups.join(","), found.security_opt.join(",")),
        ("disk".into(), "no-new-privileges:true".into())
    );
    let dns = found.dns.unwrap();
    assert_eq!(
        (dns.servers, dns.search, dns.options),
        (vec!["8.8.8.8".to_owned()], vec!["a.example".to_owned()], vec!["ndots:1".to_owned()])
    );
    assert_eq!((found.shm_bytes, found.pids_limit, found.disk_bytes), (2 << 30, 100, 1 << 30));
    assert_eq!(found.oom_score_adj, Some(-500));
    assert_eq!(found.sysctls[0].value, "1024");
    let limits = found.ulimits.iter().map(|limit| (limit.name.as_str(), limit.soft, limit.hard));
    assert_eq!(limits.collect::<Vec<_>>(), [("nproc", 65535, 65535), ("nofile", 20000, 40000)]);
    let devices = found
        .devices
        .iter()
        .map(|device| format!("{}|{}|{}", device.source, device.target, device.permissions));
    assert_eq!(devices.collect::<Vec<_>>(), ["/dev/ttyUSB0|/dev/x|rw", "/dev/fuse||"]);
    let hosts = found.extra_hosts.iter().map(|host| format!("{} {}", host.name, host.addr));
    assert_eq!(hosts.collect::<Vec<_>>(), ["a 10.0.0.1", "b ::1", "c ::2"]);
    assert_eq!(found.log_driver.unwrap().name, "json-file");
}

#[test]
fn omitted_options_keep_the_image_defaults() {
    let plain = options("");
    assert_eq!(plain.labels.len(), 1);
    let stack = plain.labels[0].clone();
    assert_eq!(stack.value, "shop");
    let nothing =
        wire::ContainerOptions { labels: vec![stack], ..wire::ContainerOptions::default() };
    assert_eq!(plain, nothing);
    assert_eq!(options("pids_limit: -1").pids_limit, 0);
}

#[test]
fn a_host_has_an_address_or_is_the_node() {
    let (spec, hints) = service("extra_hosts: ['host.docker.internal:host-gateway']").unwrap();
    assert_eq!(spec.task.unwrap().options.unwrap().extra_hosts[0].addr, "host-gateway");
    assert!(hints.is_empty(), "{hints:?}");
    let (_, hints) = service("extra_hosts: ['dockerhost:172.17.0.1']").unwrap();
    assert!(hints[0].contains("write dockerhost:host-gateway"), "{hints:?}");
    for text in ["[lonely]", "['a:b']"] {
        assert!(service(&format!("extra_hosts: {text}")).is_err(), "{text}");
    }
}

#[test]
fn ignored_options_get_a_hint_and_unsupported_isolation_is_rejected() {
    for key in [
        "pid: 'service:a'",
        "uts: host",
        "domainname: a.b",
        "cpu_shares: 5",
        "logging: {driver: loki}",
    ] {
        assert_eq!(service(key).unwrap().1.len(), 1, "{key}");
    }
    for key in [
        "expose: [80]",
        "logging: {driver: journald}",
        "container_name: a",
        "network_mode: bridge",
        "network_mode: host",
        "runtime: runc",
    ] {
        assert_eq!(service(key).unwrap().1.len(), 0, "{key}");
    }
    for key in ["userns_mode: x", "runtime: runsc", "network_mode: 'service:a'", "extends: a"] {
        assert!(service(key).unwrap_err().starts_with("1.yml:4:"), "{key}");
    }
}

#[test]
fn a_limit_or_restriction_that_would_not_be_in_force_is_rejected() {
    let bind = "volumes: [{type: bind, source: /a, target: /a, bind: {recursive: @}}]";
    for (key, refused, accepted) in [
        ("cpu_quota: @", "50000", "-1"),
        ("cgroup_parent: @", "limited.slice", "''"),
        ("cpuset: @", "0-1", "''"),
        ("blkio_config: @", "{device_read_bps: [{path: /dev/sda, rate: 1mb}]}", "{}"),
        ("network_mode: host\nports: ['@']", "127.0.0.1:80:80", "80:80"),
        (bind, "readonly", "enabled"),
    ] {
        assert!(service(&key.replace('@', refused)).is_err(), "{key}");
        assert!(service(&key.replace('@', accepted)).is_ok(), "{key}");
    }
}
