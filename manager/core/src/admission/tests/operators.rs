//! Tests what an operator without a stack may write.

use super::*;
use weft_proto::spec::{BindSource, Device, LogDriver};

const OPERATOR: Scope = Scope::Operators(None);

type Change = fn(&mut ServiceSpec);

fn options(text: &str) -> Labels {
    let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

fn bind(spec: &mut ServiceSpec, path: &str) {
    mount(spec, MountSource::Bind(BindSource { path: path.to_owned(), ..BindSource::default() }));
}

fn with_options(spec: &mut ServiceSpec, text: &str) {
    mount_volume(spec, "new", |volume| volume.driver_options = options(text));
}

fn log_to(spec: &mut ServiceSpec, name: &str) {
    spec.task.options.log_driver = Some(LogDriver { name: name.into(), options: Labels::new() });
}

/// A cluster in which an admin has created the volume `etc-1`, a directory of the nodes.
fn with_etc(mut more: Vec<Object>) -> State {
    let options = options("type=none o=bind device=/etc");
    let spec = VolumeSpec { name: "etc-1".to_owned(), options, ..VolumeSpec::default() };
    more.push(volume_of(VolumeId::from_entropy(7), spec).into());
    world(&[], more)
}

const GIVE_A_NODE_AWAY: [Change; 17] = [
    |spec| bind(spec, "/var/run/docker.sock"),
    |spec| bind(spec, "/home/ada"),
    |spec| spec.task.image = None,
    |spec| spec.task.options.privileged = true,
    |spec| spec.task.options.host_pid = true,
    |spec| spec.task.options.host_ipc = true,
    |spec| spec.task.options.host_network = true,
    |spec| spec.task.options.cap_add.push("CAP_SYS_MODULE".into()),
    |spec| spec.task.options.security_opt.push("seccomp=unconfined".into()),
    |spec| {
        let [source, target, permissions] = ["/dev/fuse", "/f", "r"].map(str::to_owned);
        spec.task.options.devices.push(Device { source, target, permissions });
    },
    |spec| log_to(spec, "syslog"),
    |spec| with_options(spec, "type=none o=bind device=/home"),
    |spec| with_options(spec, "type=nfs o=addr=192.0.2.1,bind device=/home"),
    |spec| with_options(spec, "type=overlay o=lowerdir=/home:/root device=overlay"),
    |spec| {
        mount_volume(spec, "new", |volume| {
            volume.driver = Some("local-persist".to_owned());
            volume.driver_options = options("mountpoint=/home");
        });
    },
    |spec| mount_volume(spec, "etc-1", |_| ()),
    |spec| mount_volume(spec, "etc-{{.Task.Slot}}", |_| ()),
];

#[test]
fn only_admins_add_what_gives_a_node_away() {
    let old = service(1, "blog", |_| ());
    let state = with_etc(vec![old.clone().into()]);
    for (number, change) in GIVE_A_NODE_AWAY.into_iter().enumerate() {
        let new = service(2, "blog", change);
        let created = admission::create(&state, &OPERATOR, new.id, new.spec, None);
        assert!(matches!(created, Err(Refusal::AdminOnly(_))), "{number}: {created:?}");
        let spec = || service(1, "blog", change).spec;
        assert!(admission::update(&state, &OPERATOR, &old, spec()).is_err(), "{number}");
        assert!(admission::rollback(&state, &OPERATOR, &old, spec()).is_err(), "{number}");
        assert!(admission::update(&state, &Scope::Root, &old, spec()).is_ok(), "{number}");
    }
    assert!(admission::check_volume_access(&state, &OPERATOR, "etc-1").is_err());
}

#[test]
fn an_operator_scales_and_restarts_such_a_service_but_neither_changes_nor_enters_it() {
    for (number, change) in GIVE_A_NODE_AWAY.into_iter().enumerate() {
        let old = service(1, "blog", change);
        let state = with_etc(vec![old.clone().into()]);
        let mut spec = old.spec.clone();
        spec.mode = weft_proto::spec::Mode::Replicated { replicas: 5 };
        spec.task.force_update += 1;
        assert!(admission::update(&state, &OPERATOR, &old, spec.clone()).is_ok(), "{number}");
        spec.task.env.push("LD_PRELOAD=/data/mine.so".to_owned());
        let changed = admission::update(&state, &OPERATOR, &old, spec);
        assert!(matches!(changed, Err(Refusal::Frozen { .. })), "{number}: {changed:?}");
        assert!(admission::check_access(&state, &OPERATOR, &old.spec).is_err(), "{number}");
        assert!(admission::reserved_for_admins(&state, old.id, &old.spec).is_some(), "{number}");
    }
}

#[test]
fn an_operator_uses_volumes_network_storage_local_logs_and_any_port() {
    let ordinary: [Change; 5] = [
        |spec| mount_volume(spec, "shop_eu_data", |_| ()),
        |spec| with_options(spec, "type=nfs o=addr=192.0.2.1,rw device=:/export"),
        |spec| mount_volume(spec, "new", |volume| volume.driver = Some("ebs".to_owned())),
        |spec| log_to(spec, "json-file"),
        |spec| publish(spec, 25, None),
    ];
    for (number, change) in ordinary.into_iter().enumerate() {
        let new = service(2, "blog", change);
        let created = admission::create(&with_etc(Vec::new()), &OPERATOR, new.id, new.spec, None);
        assert!(created.is_ok(), "{number}: {created:?}");
    }
}
