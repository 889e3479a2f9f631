//! Generates arbitrary tasks, commands, snapshots and assignments for property tests.

use crate::assignment::{
    Assignment, AssignmentKey, Assignments, Backend, EndpointRecord, EpochsRecord, HttpBackend,
    HttpRouterRecord, HttpSecret, HttpServiceRecord, NetworkRecord, NodeAddressesRecord,
    PeerRecord, Preference, PublishedRecord, SecretOrConfigRecord, ServiceRecord, TunnelRecord,
};
use crate::audit::{Actor, AuditRecord};
use crate::command::{
    AppliedCommand, Change, Command, CommandPart, CommandResult, Conflict, ConflictKind,
    Precondition, ReleaseUpdate, StoreSnapshot,
};
use crate::convert::arbitrary::*;
use crate::convert::arbitrary_service::*;
use crate::convert::arbitrary_volume_job::{volume, *};
use crate::id::UserId;
use crate::migrate::Hostnames;
use crate::object::{
    ContainerId, ContainerStatus, Fingerprint, KeyDigest, MovedPort, NestedVolumes, Object,
    ObjectKey, PortSource, ReleaseStep, RemovedNode, StackRelease, StepGoal, Task, TaskNaming,
    TaskPort, TaskStatus, User, UserRole,
};
use crate::spec::VipScheduler;
use crate::task_state::{DesiredState, TASK_STATES};
use crate::time::Timestamp;
use proptest::collection::{btree_map, btree_set, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use std::net::{Ipv4Addr, Ipv6Addr};

pub(super) fn task_status() -> impl Strategy<Value = TaskStatus> {
    let code = option::of(any::<i32>());
    (select(TASK_STATES.to_vec()), at(), text(), text(), code).prop_map(
        |(state, at, message, error, exit_code)| TaskStatus {
            state,
            at,
            message,
            reason: exit_code.map(|_| crate::reason::TaskReason::NotStarted),
            error,
            exit_code,
            listening: exit_code.iter().map(|_| (crate::spec::Protocol::Udp, 53)).collect(),
            dependents_delay: std::time::Duration::from_secs(7),
            startup: exit_code.map(|_| std::time::Duration::from_secs(9)),
            listens_elsewhere: exit_code.is_none(),
            image_port: exit_code.map(|_| 8080),
            container: exit_code.and_then(|code| {
                let pid = code.unsigned_abs();
                Some(ContainerStatus { id: ContainerId::new(format!("{pid:064x}"))?, pid })
            }),
        },
    )
}

pub(super) fn task() -> impl Strategy<Value = Task> {
    let desired = select(vec![DesiredState::Running, DesiredState::Shutdown, DesiredState::Remove]);
    let who = (meta(), task_id(), service_id(), name(), 1..=u32::MAX);
    let place = (
        option::of(node_id()),
        btree_map(network_id(), ip(), 0..3),
        option::of(any::<Ipv4Addr>()),
        any::<u64>(),
        any::<(bool, bool)>(),
        (
            option::of(task_id()),
            option::of((1..=u64::MAX).prop_map(crate::object::DataEpoch)),
            any::<bool>(),
        ),
    );
    (who, place, task_spec(), task_status(), desired)
        .prop_map(|(who, place, spec, status, desired)| Task {
            meta: who.0,
            id: who.1,
            service: who.2,
            service_name: who.3,
            slot: who.4,
            iteration: place.3,
            node: place.0,
            spec: spec.into(),
            status,
            desired,
            addresses: place.1,
            ingress_addr: place.2,
            ports: [
                PortSource::Route,
                PortSource::Inherited,
                PortSource::Published(place.4.1.then_some(8080)),
            ]
            .map(|source| TaskPort {
                protocol: crate::spec::Protocol::Tcp,
                target: 80,
                source,
                required: place.4.0,
            })
            .into(),
            gpus: place.2.iter().map(|_| "nvidia.com/gpu=0".to_owned()).collect(),
            released: place.4.0,
            moving: place.4.1,
            replaces: place.5.0,
            network_task: place.5.0,
            data_epoch: place.5.1,
            hostnames: Hostnames::default(),
            checks_image_volumes: place.5.1.is_some(),
            nested_volumes: match place.5.1 {
                None => NestedVolumes::Separate,
                Some(_) => NestedVolumes::Merged { except: ["db.1.x-data".to_owned()].into() },
            },
            start_limit: place.5.1.is_some().then_some(crate::object::StartLimit {
                usual: Some(std::time::Duration::from_secs(9)),
                alone: true,
                outlasts_retries: true,
            }),
            stack: None,
            naming: [TaskNaming::Slot, TaskNaming::Node, TaskNaming::JobSlot][who.4 as usize % 3],
            standalone: place
                .5
                .2
                .then(|| Box::new(crate::fixture::attachment_spec(1, &[]).container)),
        })
        .boxed()
}

pub(super) fn user() -> impl Strategy<Value = User> {
    let role = select(vec![UserRole::Viewer, UserRole::Operator, UserRole::Admin]);
    let who = (meta(), any::<u128>(), name(), option::of(name()));
    let certificate = (any::<[u8; 32]>(), at(), option::of(any::<[u8; 32]>()));
    (who, role, 1..=u64::MAX, certificate).prop_map(
        |((meta, id, name, stack), role, ttl, (key, expires, issuer))| User {
            meta,
            id: UserId::from_entropy(id),
            name,
            role,
            stack,
            certificate_ttl: std::time::Duration::from_millis(ttl),
            key: KeyDigest::from_bytes(key),
            expires,
            issuer: issuer.map(Fingerprint::from_bytes),
            allow: issuer.iter().map(|_| crate::object::Allowance::Ports(80, 443)).collect(),
            password: issuer.map(|_| KeyDigest::from_bytes(key)),
            sessions: Vec::from_iter(issuer.map(|_| crate::object::UserSession {
                secret: KeyDigest::from_bytes(key),
                started: expires,
                expires,
                holder: (ttl % 2 == 0).then(|| crate::object::SessionHolder {
                    subject: "7".to_owned(),
                    name: "alice".to_owned(),
                    aliases: vec!["alice@example.com".to_owned()],
                    attempt: issuer.map(KeyDigest::from_bytes),
                }),
            })),
            rule: issuer.map(|_| crate::object::ClaimRule {
                issuer: "team".parse().unwrap(),
                issuer_url: "https://id.test".to_owned(),
                claims: ["a=b=c".parse().unwrap()].into(),
                subject: Some("7".to_owned()),
            }),
        },
    )
}

pub(crate) fn object() -> impl Strategy<Value = Object> {
    prop_oneof![
        cluster().prop_map(Object::from),
        node().prop_map(Object::from),
        network().prop_map(Object::from),
        service().prop_map(Object::from),
        task().prop_map(Object::from),
        user().prop_map(Object::from),
        join_token().prop_map(Object::from),
        secret_or_config().prop_map(Object::from),
        key_ring().prop_map(Object::from),
        volume().prop_map(Object::from),
        job_object(),
        ("[a-z]{1,8}", any::<bool>()).prop_map(|(content, of_stack)| {
            crate::fixture::stored_image("app:1", of_stack.then_some("shop"), &content).into()
        }),
    ]
}

pub(super) fn key() -> impl Strategy<Value = ObjectKey> {
    prop_oneof![
        Just(ObjectKey::Cluster),
        node_id().prop_map(ObjectKey::Node),
        network_id().prop_map(ObjectKey::Network),
        service_id().prop_map(ObjectKey::Service),
        task_id().prop_map(ObjectKey::Task),
        any::<u128>().prop_map(|bits| ObjectKey::User(UserId::from_entropy(bits))),
        join_token_id().prop_map(ObjectKey::JoinToken),
        (secret_or_config_kind(), secret_or_config_id())
            .prop_map(|(kind, id)| ObjectKey::SecretOrConfig(kind, id)),
        Just(ObjectKey::KeyRing),
        volume_id().prop_map(ObjectKey::Volume),
        job_key(),
    ]
}

fn expect() -> impl Strategy<Value = Precondition> {
    prop_oneof![
        Just(Precondition::Any),
        Just(Precondition::Absent),
        any::<u64>().prop_map(Precondition::Version),
    ]
}

fn change() -> impl Strategy<Value = Change> {
    prop_oneof![
        (object(), expect()).prop_map(|(object, expect)| Change::Put { object, expect }),
        (key(), expect()).prop_map(|(key, expect)| Change::Delete { key, expect }),
        (key(), expect()).prop_map(|(key, expect)| Change::Guard { key, expect }),
        release_update().prop_map(Change::UpdateRelease),
    ]
}

fn release_update() -> impl Strategy<Value = ReleaseUpdate> {
    let steps = || {
        let step = (service_id(), service_spec())
            .prop_map(|(id, spec)| ReleaseStep::new(StepGoal::Deploy, id, spec));
        vec((0..100_000_usize, step), 0..2)
    };
    (meta(), text(), steps(), steps())
        .prop_map(|(meta, reason, services, undo)| ReleaseUpdate {
            service_positions: services.iter().map(|(at, _)| *at).collect(),
            undo_positions: undo.iter().map(|(at, _)| *at).collect(),
            release: StackRelease {
                meta,
                reason,
                services: services.into_iter().map(|(_, step)| step).collect(),
                undo: undo.into_iter().map(|(_, step)| step).collect(),
                ..crate::fixture::large_release(0, 0)
            },
        })
        .boxed()
}

pub(super) fn part() -> impl Strategy<Value = CommandPart> {
    let place = (0..1000_usize, 1..1000_usize);
    (command_id(), command_id(), at(), place, vec(any::<u8>(), 0..9)).prop_map(
        |(upload, command, at, (number, left), data)| CommandPart {
            upload,
            command,
            at,
            number,
            count: number + left,
            data: data.into(),
        },
    )
}

fn actor() -> impl Strategy<Value = Actor> {
    (text(), text(), text(), text()).prop_map(|(identity, origin, call, summary)| Actor {
        identity,
        origin,
        call,
        summary,
    })
}

fn audit_record() -> impl Strategy<Value = AuditRecord> {
    (any::<u64>(), at(), actor(), any::<Option<u128>>()).prop_map(
        |(revision, at, actor, removed)| AuditRecord {
            revision,
            at,
            actor,
            removed_service: removed.map(crate::ServiceId::from_entropy),
        },
    )
}

pub(super) fn command() -> impl Strategy<Value = Command> {
    let who = option::of(actor());
    let all = (command_id(), any::<i64>(), vec(change(), 0..4), who);
    all.prop_map(|(id, at, changes, actor)| Command {
        id,
        at: Timestamp::from_millis(at),
        changes,
        actor,
    })
}

pub(super) fn result() -> impl Strategy<Value = CommandResult> {
    let kind = select(vec![
        ConflictKind::Version,
        ConflictKind::Exists,
        ConflictKind::Missing,
        ConflictKind::Taken,
        ConflictKind::Invalid,
    ]);
    prop_oneof![
        any::<u64>().prop_map(Ok),
        (kind, text()).prop_map(|(kind, message)| Err(Conflict { kind, message })),
    ]
}

pub(super) fn snapshot() -> impl Strategy<Value = StoreSnapshot> {
    let applied = (command_id(), any::<i64>(), result())
        .prop_map(|(id, at, result)| AppliedCommand { id, at: Timestamp::from_millis(at), result });
    let recent = vec(applied, 0..4);
    let addresses = vec((network_id(), ip()), 0..3);
    let removed = (node_id(), text(), 1..=u16::MAX, any::<i64>(), addresses).prop_map(
        |(id, hostname, number, at, addresses)| RemovedNode {
            addresses,
            id,
            hostname,
            number: number.try_into().unwrap(),
            at: Timestamp::from_millis(at),
        },
    );
    let all =
        (any::<u64>(), vec(object(), 0..4), recent, vec(removed, 0..4), vec(audit_record(), 0..4));
    (all, vec(part(), 0..3)).prop_map(|((revision, objects, recent, removed, audit), parts)| {
        StoreSnapshot { revision, objects, recent, removed, audit, parts }
    })
}

fn network_record() -> impl Strategy<Value = NetworkRecord> {
    let kind = (any::<bool>(), any::<bool>());
    let subnets = (subnet(), subnet6(), super::arbitrary::added_subnets());
    (network_id(), name(), vni(), subnets, kind).prop_map(
        |(id, name, vni, (subnet, subnet6, added_subnets), (internal, encrypted))| NetworkRecord {
            id,
            name,
            vni,
            subnet,
            subnet6,
            added_subnets,
            internal,
            encrypted,
        },
    )
}

fn endpoint_record() -> impl Strategy<Value = EndpointRecord> {
    let ids = (network_id(), task_id(), service_id(), node_id());
    let names = (text(), option::of("[a-z]{1,9}"));
    (ids, names, ip(), ip(), any::<bool>()).prop_map(
        |(ids, (name, hostname), addr, node_data_addr, ready)| EndpointRecord {
            network: ids.0,
            task: ids.1,
            service: ids.2,
            node: ids.3,
            name,
            hostname,
            addr,
            node_data_addr,
            ready,
            starting: !ready && addr.is_ipv4(),
        },
    )
}

fn preference() -> impl Strategy<Value = Option<Preference>> {
    let parts = (vec(btree_set(number(), 0..3), 0..3), btree_set(task_id(), 0..3));
    option::of(parts.prop_map(|(zones, far)| Preference { zones, far })).boxed()
}

fn service_record() -> impl Strategy<Value = ServiceRecord> {
    let aliases = vec(dns_name(), 0..3);
    (
        network_id(),
        service_id(),
        name(),
        aliases,
        option::of(ip()),
        select(vec![VipScheduler::Rr, VipScheduler::Sh]),
        preference(),
    )
        .prop_map(|(network, service, name, aliases, vip, scheduler, prefer)| ServiceRecord {
            network,
            service,
            name,
            aliases,
            vip,
            scheduler,
            prefer,
        })
}

fn published_record() -> impl Strategy<Value = PublishedRecord> {
    let backend = (task_id(), any::<Ipv4Addr>(), 1..=u16::MAX)
        .prop_map(|(task, addr, port)| Backend { task, addr, port });
    let address = option::of(Just("192.168.56.0/24".parse().unwrap()));
    let ports = (1..=u16::MAX, option::of(1..=u16::MAX), address);
    (protocol(), ports, name(), vec(backend, 0..3), preference()).prop_map(
        |(protocol, (port, target, address), service_name, backends, prefer)| PublishedRecord {
            more_addresses: Vec::from_iter(address),
            yields: target.is_some(),
            protocol,
            port,
            service_name,
            target,
            address,
            backends,
            prefer,
        },
    )
}

fn peer_record() -> impl Strategy<Value = PeerRecord> {
    let addrs = (vec(any::<Ipv6Addr>(), 0..3), vec(any::<Ipv4Addr>(), 0..3));
    let host = (text(), addrs);
    (node_id(), host, number(), ip(), settings()).prop_map(
        |(node, (hostname, addrs), number, data_addr, settings)| PeerRecord {
            ipv6: addrs.0.len() == 1,
            public_ports: [(crate::spec::Protocol::Udp, 53)].into(),
            mesh_ports: [(crate::spec::Protocol::Udp, 53)].into(),
            down: addrs.0.is_empty(),
            no_ingress: addrs.1.is_empty(),
            lost_tasks: [(crate::TaskId::FIRST, addrs.1.first().copied())].into(),
            ipv6_addrs: addrs.0,
            ipv4_addrs: addrs.1,
            node,
            hostname,
            number,
            data_addr,
            ingress_pool: settings.ingress_pool,
            extra_slices: Vec::from_iter(
                settings
                    .ingress_ranges
                    .first()
                    .map(|it| crate::addr::IngressSlice::around(it.addr())),
            ),
            encrypted: settings.ingress_encrypted,
            data_ports: settings.data_ports,
            docker_port: settings.node_access.then_some(2376),
            external: crate::object::ExternalAddrs {
                public: settings.node_access.then_some(data_addr),
                observed: settings.ingress_encrypted.then_some(data_addr),
            },
            control_addr: settings.node_access.then_some((data_addr, 2377).into()),
            relays: settings.node_access,
            encrypts: settings.ingress_encrypted,
            metrics_clients: settings.metrics_clients,
        },
    )
}

fn node_addresses_record() -> impl Strategy<Value = NodeAddressesRecord> {
    (any::<u16>(), vec(ip(), 0..3), vec(ip(), 0..3), btree_set(1..=u16::MAX, 0..3)).prop_map(
        |(block, data_addrs, other_addrs, docker_ports)| NodeAddressesRecord {
            block,
            data_addrs,
            other_addrs,
            docker_ports,
        },
    )
}

fn secret_or_config_record() -> impl Strategy<Value = SecretOrConfigRecord> {
    let what = (secret_or_config_kind(), secret_or_config_id(), any::<u64>());
    (what, secret_or_config_name(), any::<bool>(), data()).prop_map(
        |((kind, id, version), name, template, data)| SecretOrConfigRecord {
            kind,
            id,
            version,
            name,
            template,
            data,
        },
    )
}

fn http_router_record() -> impl Strategy<Value = HttpRouterRecord> {
    let ports = (1..=u16::MAX, 1..=u16::MAX);
    let rest = (option::of("[a-z]{1,9}"), any::<bool>());
    (ports, rest).prop_map(|((port, tls_port), (service_cluster, access_log))| HttpRouterRecord {
        port,
        tls_port,
        service_cluster,
        trusted_proxies: vec!["2001:db8::/32".parse().unwrap()],
        challenges: vec![acme_challenge()],
        access_log,
    })
}

fn http_service_record() -> impl Strategy<Value = HttpServiceRecord> {
    let backend =
        (task_id(), text(), any::<Ipv4Addr>()).prop_map(|(task, name, addr)| HttpBackend {
            moved: name.is_empty().then_some(MovedPort { old: 80, new: 81 }),
            task,
            name,
            addr,
        });
    let secret = (text(), secret_or_config_id(), any::<u64>())
        .prop_map(|(name, id, version)| HttpSecret { name, id, version });
    let parts = (vec(backend, 0..3), vec(secret, 0..3), preference());
    let ports = vec(1..=u16::MAX, 0..3);
    (service_id(), name(), labels(), ports, parts).prop_map(
        |(service, name, labels, ports, (backends, secrets, prefer))| HttpServiceRecord {
            service,
            name,
            called_ports: vec![9091],
            stopped: labels.len() % 2 == 1,
            context: labels.values().cloned().zip(labels.keys().cloned()).collect(),
            labels,
            ports,
            backends,
            secrets,
            prefer,
        },
    )
}

fn tunnel_record() -> impl Strategy<Value = TunnelRecord> {
    let keys = btree_map(any::<u64>(), secret_key(), 0..4);
    (node_id(), tunnel_key(), ip(), keys).prop_map(|(node, public_key, data_addr, keys)| {
        TunnelRecord { node, public_key, data_addr, keys }
    })
}

fn epochs_record() -> impl Strategy<Value = EpochsRecord> {
    let derived = (any::<u64>(), secret_key())
        .prop_map(|(base, secret)| crate::assignment::DerivedEpoch { base, secret });
    (any::<[u64; 3]>(), btree_map(any::<u64>(), derived, 0..4)).prop_map(
        |([active, newest, oldest], derived)| EpochsRecord { active, newest, oldest, derived },
    )
}

pub(super) fn assignment() -> impl Strategy<Value = Assignment> {
    prop_oneof![
        task().prop_map(|task| Assignment::Task(Box::new(task))),
        network_record().prop_map(Assignment::Network),
        endpoint_record().prop_map(Assignment::Endpoint),
        service_record().prop_map(Assignment::Service),
        published_record().prop_map(Assignment::Published),
        peer_record().prop_map(Assignment::Peer),
        node_addresses_record().prop_map(Assignment::NodeAddresses),
        secret_or_config_record().prop_map(Assignment::SecretOrConfig),
        tunnel_record().prop_map(Assignment::Tunnel),
        epochs_record().prop_map(Assignment::Epochs),
        http_router_record().prop_map(Assignment::HttpRouter),
        http_service_record().prop_map(Assignment::HttpService),
    ]
}

pub(super) fn assignments() -> impl Strategy<Value = Assignments> {
    let removals = vec(assignment().prop_map(|piece| piece.key()), 0..4);
    let upserts = vec(assignment(), 0..4);
    let head = (any::<u64>(), any::<bool>());
    (head, upserts, removals, vec(socket(), 0..3)).prop_map(
        |((revision, snapshot), upserts, removals, managers): (_, _, Vec<AssignmentKey>, _)| {
            let receipt = revision.to_be_bytes().to_vec();
            Assignments { revision, snapshot, upserts, removals, managers, receipt }
        },
    )
}
