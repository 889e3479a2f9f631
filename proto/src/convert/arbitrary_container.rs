//! Generates arbitrary images, mounts and container options for property tests.

use crate::convert::arbitrary::{ip, labels};
use crate::spec::{
    BindSource, ContainerOptions, Device, Digest, DnsOptions, ExtraHost, HostAddress, Image,
    LogDriver, Mount, MountSource, NodeAccess, Propagation, PullPolicy, TmpfsSource, Ulimit,
    VolumeSource,
};
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

pub(super) fn image() -> impl Strategy<Value = Image> {
    let references = ["nginx", "nginx:1.27", "registry.example:5000/team/app"];
    let digest = "[0-9a-f]{64}".prop_map(|hex| format!("sha256:{hex}").parse::<Digest>().unwrap());
    let pull = vec![PullPolicy::Missing, PullPolicy::Always, PullPolicy::Never];
    let entrypoint = option::of(vec("\\PC{0,4}", 0..3));
    (select(references.to_vec()), option::of(digest), entrypoint, select(pull)).prop_map(
        |(reference, digest, entrypoint, pull)| Image {
            reference: reference.parse().unwrap(),
            digest,
            entrypoint,
            pull,
            processors: vec!["amd64".to_owned()],
            confined: false,
            stored: None,
        },
    )
}

pub(super) fn mounts() -> impl Strategy<Value = Vec<Mount>> {
    let sources = prop_oneof![bind(), volume(), tmpfs()];
    btree_map("/[a-z]{1,4}", (any::<bool>(), sources), 0..3).prop_map(|mounts| {
        mounts
            .into_iter()
            .map(|(target, (read_only, source))| Mount { target, read_only, source })
            .collect()
    })
}

fn bind() -> impl Strategy<Value = MountSource> {
    let paths = select(vec!["/", "/srv/data", "/srv/{{.Task.Slot}}"]);
    let propagation = select(Propagation::ALL.to_vec());
    (paths, propagation, any::<bool>()).prop_map(|(path, propagation, create)| {
        MountSource::Bind(BindSource { path: path.to_owned(), propagation, create })
    })
}

fn volume() -> impl Strategy<Value = MountSource> {
    let names = option::of(select(vec!["db", "db-{{.Task.Slot}}"]));
    let driver = option::of("[a-z]{1,4}");
    let subpath = option::of(select(vec!["a", "a/b"]));
    (names, driver, labels(), labels(), any::<bool>(), subpath).prop_map(
        |(name, driver, driver_options, labels, no_copy, subpath)| {
            MountSource::Volume(VolumeSource {
                name: name.map(str::to_owned),
                driver,
                driver_options,
                labels,
                no_copy,
                subpath: subpath.map(str::to_owned),
            })
        },
    )
}

fn tmpfs() -> impl Strategy<Value = MountSource> {
    let owner = option::of((1..=u32::MAX, any::<u32>()));
    (any::<u64>(), option::of(0..=0o7777_u32), any::<bool>(), owner).prop_map(
        |(size_bytes, mode, exec, owner)| {
            MountSource::Tmpfs(TmpfsSource { size_bytes, mode, exec, owner })
        },
    )
}

pub(super) fn container_options() -> impl Strategy<Value = ContainerOptions> {
    prop_oneof![Just(ContainerOptions::default()), some_options()]
}

fn some_options() -> impl Strategy<Value = ContainerOptions> {
    let switches = (option::of(any::<bool>()), any::<[bool; 5]>());
    let capabilities = || vec(select(vec!["CAP_NET_ADMIN", "CAP_CHOWN", "ALL"]), 0..3);
    let rights = (
        vec("[a-z0-9]{1,4}", 0..3),
        capabilities(),
        capabilities(),
        vec(Just("no-new-privileges".to_owned()), 0..2),
    );
    let soft = -1..1000_i64;
    let limits = btree_map(select(vec!["nofile", "core"]), soft, 0..3);
    let sysctls = btree_map(Just("net.core.somaxconn".to_owned()), "[0-9]{1,3}", 0..2);
    let score = option::of(-1000..=1000);
    let sizes = (limits, sysctls, any::<u32>(), any::<[u64; 2]>(), score);
    let names = (vec(ip(), 0..2), vec("[a-z]{1,4}", 0..2), vec(ip(), 0..2));
    let driver = option::of(("[a-z]{1,4}", labels()));
    let around = (names, driver, labels(), vec("(/dev/|a[.]com/gpu=)[a-z]{1,4}", 0..2));
    (switches, rights, sizes, around).prop_map(|(switches, rights, sizes, around)| {
        let texts = |texts: Vec<&str>| texts.into_iter().map(str::to_owned).collect();
        let (init, [tty, open_stdin, read_only, privileged, host_network]) = switches;
        let (limits, sysctls, pids_limit, [shm_bytes, disk_bytes], oom_score_adj) = sizes;
        let ((servers, words, addrs), log_driver, labels, devices) = around;
        ContainerOptions {
            init,
            tty,
            open_stdin,
            attached: open_stdin.then(|| crate::access::AttachedStreams {
                input: read_only,
                resumable: !tty,
                terminal: tty.then_some(crate::access::TerminalSize { rows: 24, columns: 80 }),
            }),
            host_pid: tty && privileged,
            host_ipc: tty && read_only,
            gpus: init.map(|of_vendor| crate::spec::GpuRequest {
                driver: of_vendor.then(|| "nvidia".to_owned()),
                devices: match std::num::NonZeroU32::new(pids_limit).filter(|_| tty) {
                    Some(count) => crate::spec::GpuSelection::Count(count),
                    None if read_only => crate::spec::GpuSelection::Ids(vec!["0".to_owned()]),
                    None => crate::spec::GpuSelection::All,
                },
            }),
            read_only,
            privileged,
            groups: rights.0,
            cap_add: texts(rights.1),
            cap_drop: texts(rights.2),
            security_opt: rights.3,
            ulimits: limits
                .into_iter()
                .map(|(name, soft)| Ulimit { name: name.to_owned(), soft, hard: -1 })
                .collect(),
            sysctls,
            pids_limit,
            shm_bytes,
            disk_bytes,
            host_network,
            network_owner: tty.then(|| crate::spec::NetworkOwner {
                service: "shop_vpn".parse().unwrap(),
                healthy: read_only,
            }),
            shares_network: open_stdin,
            oom_score_adj,
            devices: devices
                .into_iter()
                .map(|path| Device {
                    source: path.clone(),
                    target: path,
                    permissions: "rw".to_owned(),
                })
                .collect(),
            extra_hosts: addrs
                .into_iter()
                .map(|addr| if tty { HostAddress::Gateway } else { HostAddress::Ip(addr) })
                .map(|addr| ExtraHost { name: "db".to_owned(), addr })
                .collect(),
            granted_node_access: match (tty, read_only) {
                (false, _) => NodeAccess::None,
                (true, false) => NodeAccess::Own,
                (true, true) => NodeAccess::All,
            },
            dns: DnsOptions { servers, search: words.clone(), options: words },
            log_driver: log_driver.map(|(name, options)| LogDriver { name, options }),
            labels,
        }
    })
}
