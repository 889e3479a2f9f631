//! Decides for every field of a spec what it means for other stacks. A new field does not compile
//! until it is listed here.

use super::*;
use weft_proto::spec::{
    BindSource, ContainerOptions, Device, FileRef, GpuRequest, GpuSelection, LogDriver, PullPolicy,
    Runtime, TmpfsSource, Ulimit,
};

enum Decision {
    /// Any value concerns only the service itself.
    Own,
    /// It is part of something that is decided as a whole, or its own fields are listed.
    Nested,
    /// It competes for the nodes' capacity, of which no share is promised.
    Capacity,
    /// This value of it is refused to the user of a stack.
    Refused(fn(&mut ServiceSpec)),
}

use Decision::{Capacity, Nested, Own, Refused};

macro_rules! decide {
    ($($kind:ident { $($field:ident: $decision:expr,)* })*) => {{
        $(let _ = |$kind { $($field: _,)* }: $kind| ();)*
        vec![$($((concat!(stringify!($kind), ".", stringify!($field)), $decision),)*)*]
    }};
}

fn of_services() -> Vec<(&'static str, Decision)> {
    decide! {
        ServiceSpec {
            name: Refused(|spec| spec.name = name("shop_eu_web")),
            labels: Refused(|spec| route(spec, "api.example.com")),
            task: Nested,
            mode: Capacity,
            update: Own,
            rollback: Own,
            schedule: Own,
            endpoint_mode: Own,
            vip_scheduler: Own,
            prefer: Own,
            ports: Nested,
        }
        Port {
            protocol: Nested,
            target: Own,
            published: Refused(|spec| publish(spec, 443, None)),
            address: Refused(|spec| publish(spec, 22, Some("192.168.7.5/32"))),
        }
        HostPort {
            protocol: Nested,
            target: Own,
            published: Refused(|spec| publish_on_host(spec, 8080)),
            address: Nested,
        }
        NetworkRef {
            id: Refused(|spec| attach(spec, 2, &[])),
            aliases: Refused(|spec| attach(spec, 1, &["db"])),
            // A free address of a network that is the stack's own.
            address: Own,
        }
        FileRef {
            kind: Nested,
            secret_or_config: Refused(|spec| {
                spec.task.files.push(fixture::file(&fixture::secret(2, 1), 1));
            }),
            name: Nested,
            version: Nested,
            target: Own,
            uid: Own,
            gid: Own,
            mode: Own,
            delivery: Refused(|spec| {
                spec.task.files.push(fixture::variable(&fixture::secret(2, 1), 1));
            }),
        }
    }
}

fn of_tasks() -> Vec<(&'static str, Decision)> {
    decide! {
        TaskSpec {
            runtime: Refused(|spec| (spec.task.runtime, spec.task.image) = (Runtime::Process, None)),
            image: Nested,
            command: Own,
            env: Own,
            working_dir: Own,
            user: Own,
            hostname: Refused(|spec| {
                attach(spec, 1, &[]);
                spec.task.hostname = "db".parse().ok();
            }),
            limits: Capacity,
            reservations: Capacity,
            restart: Own,
            constraints: Capacity,
            preferences: Capacity,
            max_per_node: Capacity,
            reserved_generic: Capacity,
            host_ports: Nested,
            proxy_protocol: Own,
            health: Own,
            files: Nested,
            mounts: Nested,
            options: Nested,
            template_labels: Refused(|spec| {
                spec.task.template_labels.insert("x".to_owned(), "eu_data".to_owned());
                mount_volume(spec, "shop_{{index .Service.Labels \"x\"}}", |_| ());
            }),
            networks: Nested,
            stop_signal: Own,
            stop_grace: Own,
            force_update: Own,
        }
        Image {
            // These two make it confined.
            reference: Nested,
            digest: Nested,
            entrypoint: Own,
            pull: Refused(|spec| spec.task.image.as_mut().unwrap().pull = PullPolicy::Never),
            processors: Own,
            confined: Nested,
            stored: Nested,
        }
    }
}

fn of_mounts() -> Vec<(&'static str, Decision)> {
    let _ = |source| match source {
        MountSource::Bind(_) | MountSource::Volume(_) | MountSource::Tmpfs(_) => (),
    };
    decide! {
        Mount {
            target: Own,
            read_only: Own,
            source: Nested,
        }
        BindSource {
            path: Refused(|spec| mount(spec, MountSource::Bind(BindSource::default()))),
            propagation: Nested,
            create: Nested,
        }
        VolumeSource {
            name: Refused(|spec| mount_volume(spec, "shop_eu_data", |_| ())),
            driver: Refused(|spec| mount_volume(spec, "shop_a", |v| v.driver = Some("x".into()))),
            driver_options: Refused(|spec| {
                mount_volume(spec, "shop_a", |v| v.driver_options = labels("any"));
            }),
            labels: Refused(|spec| mount_volume(spec, "shop_a", |v| v.labels = labels("blog"))),
            no_copy: Own,
            subpath: Own,
        }
        TmpfsSource {
            size_bytes: Capacity,
            mode: Own,
            exec: Own,
            owner: Own,
        }
    }
}

fn of_containers() -> Vec<(&'static str, Decision)> {
    decide! {
        ContainerOptions {
            init: Own,
            tty: Own,
            open_stdin: Own,
            // It depends on the owner, so the tests of `shared_network` have the refusals.
            network_owner: Nested,
            shares_network: Own,
            attached: Own,
            host_pid: Refused(|spec| spec.task.options.host_pid = true),
            host_ipc: Refused(|spec| spec.task.options.host_ipc = true),
            read_only: Own,
            groups: Own,
            cap_add: Refused(|spec| spec.task.options.cap_add.push("CAP_SYS_ADMIN".into())),
            cap_drop: Own,
            security_opt: Refused(|spec| {
                spec.task.options.security_opt.push("seccomp=unconfined".into());
            }),
            privileged: Refused(|spec| spec.task.options.privileged = true),
            ulimits: Refused(|spec| {
                spec.task.options.ulimits.push(Ulimit { name: "rtprio".into(), soft: 9, hard: 9 });
            }),
            // Only those of the task's own namespaces are valid.
            sysctls: Own,
            pids_limit: Capacity,
            shm_bytes: Capacity,
            devices: Refused(|spec| {
                let [source, target, permissions] = ["/dev/fuse", "/f", "r"].map(str::to_owned);
                spec.task.options.devices.push(Device { source, target, permissions });
            }),
            gpus: Refused(|spec| {
                spec.task.options.gpus = Some(GpuRequest { driver: None, devices: GpuSelection::All });
            }),
            oom_score_adj: Refused(|spec| spec.task.options.oom_score_adj = Some(-1)),
            extra_hosts: Refused(super::node_access::to_own_node),
            // Managers overwrite it.
            granted_node_access: Nested,
            dns: Own,
            log_driver: Refused(|spec| {
                let driver = LogDriver { name: "syslog".into(), options: Labels::new() };
                spec.task.options.log_driver = Some(driver);
            }),
            labels: Refused(|spec| spec.task.options.labels = labels("blog")),
            disk_bytes: Capacity,
            host_network: Refused(|spec| spec.task.options.host_network = true),
        }
    }
}

#[test]
fn every_restricted_field_is_refused_on_every_way_to_a_spec() {
    let old = service(1, "shop", |_| ());
    let state = world(&[], vec![old.clone().into()]);
    assert!(create(&state, |_| ()).is_ok());
    let decisions = [of_services(), of_tasks(), of_mounts(), of_containers()];
    for (field, decision) in decisions.into_iter().flatten() {
        let Refused(probe) = decision else { continue };
        let spec = || service(1, "shop", probe).spec;
        assert!(create(&state, probe).is_err(), "{field}");
        assert!(admission::update(&state, &Scope::Root, &old, spec()).is_ok(), "{field}");
        // A service cannot be renamed, and the image is the one that it has.
        if !["ServiceSpec.name", "Image.pull"].contains(&field) {
            assert!(admission::update(&state, &bob(), &old, spec()).is_err(), "{field}");
            assert!(admission::rollback(&state, &bob(), &old, spec()).is_err(), "{field}");
            assert!(admission::automatic_rollback(&state, &old, spec()).is_err(), "{field}");
        }
    }
}

#[test]
fn a_service_that_an_admin_gave_more_can_be_scaled_and_restarted() {
    let decisions = [of_services(), of_tasks(), of_mounts(), of_containers()];
    for (field, decision) in decisions.into_iter().flatten() {
        let Refused(probe) = decision else { continue };
        let old = service(1, "shop", probe);
        let state = world(&[], vec![old.clone().into()]);
        let mut spec = old.spec.clone();
        spec.mode = weft_proto::spec::Mode::Replicated { replicas: 5 };
        spec.task.force_update += 1;
        let admitted = admission::update(&state, &bob(), &old, spec);
        assert!(admitted.is_ok(), "{field}: {admitted:?}");
    }
}
