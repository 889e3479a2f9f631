//! Generates arbitrary valid domain values for property tests (proptest strategies).

use crate::addr::{NodeNumber, Vni};
use crate::convert::arbitrary_volume_job::spares;
use crate::defaults;
use crate::id::{
    ClusterId, CommandId, JoinTokenId, NetworkId, NodeId, SecretOrConfigId, ServiceId, TaskId,
    VolumeId,
};
use crate::key::{SecretKey, TunnelKey};
use crate::migrate::FormerSettings;
use crate::name::{DnsName, Name};
use crate::object::{
    AcmeAccount, AcmeCertificate, AcmeChallenge, AcmeRecord, Cluster, ClusterSettings, Data,
    DataPorts, DnsFailure, Fingerprint, HttpSettings, IssuedToken, KeyEpoch, KeyPhase, KeyRing,
    ManagedName, ManagerStatus, Meta, Network, Node, NodeAbsence, NodeCertificate, NodeDescription,
    NodeState, NodeStatus, PendingNode, PreviousRoot, PublicDns, RootRotation, RotationStage,
    SecretOrConfig, SecretOrConfigVersion, VipBackend, WireguardKind,
};
use crate::protocol::ProtocolVersion;
use crate::role::Role;
use crate::spec::{
    Availability, GenericResources, Labels, NetworkSpec, NodeSpec, Protocol, Resources, Runtime,
    SecretOrConfigKind, SecretOrConfigName, SecretOrConfigSpec,
};
use crate::time::Timestamp;
use crate::window::Features;
use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use proptest::collection::{btree_map, btree_set, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

macro_rules! ids {
    ($($name:ident: $id:ident),*) => {$(
        pub(super) fn $name() -> impl Strategy<Value = $id> {
            any::<u128>().prop_map($id::from_entropy)
        }
    )*};
}
ids!(cluster_id: ClusterId, command_id: CommandId, join_token_id: JoinTokenId, secret_or_config_id: SecretOrConfigId, network_id: NetworkId, node_id: NodeId, service_id: ServiceId, task_id: TaskId, volume_id: VolumeId);

pub(super) fn name() -> impl Strategy<Value = Name> {
    "[A-Za-z0-9]([A-Za-z0-9_-]{0,20}[A-Za-z0-9])?".prop_map(|text| text.parse().unwrap())
}

pub(super) fn dns_name() -> impl Strategy<Value = DnsName> {
    "[A-Za-z]{1,9}(\\.[a-z_]{1,9}){0,2}".prop_map(|text| text.parse().unwrap())
}

pub(super) fn text() -> impl Strategy<Value = String> {
    "\\PC{0,12}"
}

pub(super) fn at() -> impl Strategy<Value = Timestamp> {
    any::<i64>().prop_map(Timestamp::from_millis)
}

pub(super) fn millis() -> impl Strategy<Value = Duration> {
    any::<u64>().prop_map(Duration::from_millis)
}

pub(super) fn labels() -> impl Strategy<Value = Labels> {
    btree_map("[a-z.]{1,8}", text(), 0..3)
}

pub(super) fn meta() -> impl Strategy<Value = Meta> {
    (any::<u64>(), at(), at()).prop_map(|(version, created_at, updated_at)| Meta {
        version,
        created_at,
        updated_at,
    })
}

pub(super) fn ip() -> impl Strategy<Value = IpAddr> {
    any::<IpAddr>()
}

pub(super) fn socket() -> impl Strategy<Value = SocketAddr> {
    (ip(), any::<u16>()).prop_map(SocketAddr::from)
}

pub(super) fn subnet() -> impl Strategy<Value = IpNet> {
    // 10.0.0.0/8 and fd00::/8: never reserved.
    let v4 = (any::<u32>(), 8u8..=29).prop_map(|(bits, prefix)| {
        let addr = Ipv4Addr::from_bits(bits & 0x00ff_ffff | 0x0a00_0000);
        IpNet::V4(Ipv4Net::new(addr, prefix).unwrap().trunc())
    });
    let v6 = (any::<u128>(), 8u8..=120).prop_map(|(bits, prefix)| {
        let addr = Ipv6Addr::from_bits(bits >> 8 | 0xfd << 120);
        IpNet::V6(Ipv6Net::new(addr, prefix).unwrap().trunc())
    });
    prop_oneof![v4, v6]
}

/// A range within an IPv4 subnet.
fn range(subnet: Option<IpNet>) -> Option<Ipv4Net> {
    match subnet? {
        IpNet::V4(net) => Some(Ipv4Net::new(net.addr(), net.prefix_len() + 1).unwrap()),
        IpNet::V6(_) => None,
    }
}

fn reserved(subnet: Option<IpNet>) -> BTreeMap<Ipv4Addr, Name> {
    subnet
        .map(|net| net.broadcast())
        .and_then(|addr| match addr {
            IpAddr::V4(addr) => Some((addr, "printer".parse().unwrap())),
            IpAddr::V6(_) => None,
        })
        .into_iter()
        .collect()
}

pub(super) fn added_subnets() -> impl Strategy<Value = Vec<Ipv4Net>> {
    let ipv4 = |net| match net {
        IpNet::V4(net) => Some(net),
        IpNet::V6(_) => None,
    };
    vec(subnet(), 0..4).prop_map(move |nets| nets.into_iter().filter_map(ipv4).collect())
}

/// None for IPv4-only networks.
pub(super) fn subnet6() -> impl Strategy<Value = Option<Ipv6Net>> {
    subnet().prop_map(|net| match net {
        IpNet::V4(_) => None,
        IpNet::V6(net) => Some(net),
    })
}

pub(super) fn vni() -> impl Strategy<Value = Vni> {
    (1..=Vni::MAX.get()).prop_map(|number| Vni::try_from(number).unwrap())
}

pub(super) fn number() -> impl Strategy<Value = NodeNumber> {
    (1..=u16::MAX).prop_map(|number| NodeNumber::try_from(number).unwrap())
}

pub(super) fn protocol() -> impl Strategy<Value = Protocol> {
    select(Protocol::ALL.to_vec())
}

pub(super) fn resources() -> impl Strategy<Value = Resources> {
    (any::<u64>(), any::<u64>())
        .prop_map(|(nano_cpus, memory_bytes)| Resources { nano_cpus, memory_bytes })
}

fn data_ports() -> impl Strategy<Value = DataPorts> {
    (1..*defaults::AUTO_PORTS.start() - 1)
        .prop_map(|vxlan| DataPorts { vxlan, wireguard: vxlan + 1 })
}

pub(super) fn settings() -> impl Strategy<Value = ClusterSettings> {
    let ttl = (1..=u64::MAX).prop_map(Duration::from_millis);
    let rotation = (1_000u64..=30 * 24 * 3_600_000).prop_map(Duration::from_millis);
    let rest = (ttl, rotation, any::<bool>(), data_ports());
    (vec(subnet(), 0..3), 8u8..=120, any::<u32>(), 8u8..=24, rest).prop_map(
        |(address_pools, subnet_prefix, bits, prefix, rest)| {
            let (certificate_ttl, key_rotation, ingress_encrypted, data_ports) = rest;
            ClusterSettings {
                name: ingress_encrypted.then(|| "prod".to_owned()),
                console_url: ingress_encrypted.then(|| "https://ops.test".to_owned()),
                metrics_clients: address_pools.iter().skip(1).copied().collect(),
                address_pools,
                subnet_prefix,
                ingress_pool: Ipv4Net::new(Ipv4Addr::from_bits(bits), prefix).unwrap().trunc(),
                ingress_ranges: vec![Ipv4Net::new((!bits).into(), prefix).unwrap().trunc()],
                certificate_ttl,
                certificates: certificate_settings(ingress_encrypted),
                key_rotation,
                ingress_encrypted,
                ingress_nodes: crate::object::IngressNodes::labeled_if(ingress_encrypted),
                node_access: subnet_prefix % 3 == 0,
                image_cache: subnet_prefix % 5 == 0,
                reschedule_delay: std::time::Duration::from_secs(subnet_prefix.into()),
                certificate_grace: std::time::Duration::from_secs(u64::from(subnet_prefix) * 2),
                passwords_off: !ingress_encrypted,
                former: if ingress_encrypted {
                    FormerSettings::default()
                } else {
                    FormerSettings::OLDEST
                },
                log_retention: crate::log_retention::LogRetention {
                    max_age_ms: ingress_encrypted.then_some(1),
                    service_bytes: ingress_encrypted.then_some(2),
                    node_bytes: ingress_encrypted.then_some(3),
                },
                release_history: ingress_encrypted.then_some(subnet_prefix.into()),
                release_monitor: ingress_encrypted.then_some(std::time::Duration::ZERO),
                data_ports,
                http: http_settings(),
                routes: crate::object::RouteSettings {
                    entry_points: [("lan".to_owned(), "https:10.0.0.0/8".to_owned())].into(),
                    middlewares: [("zip.compress".to_owned(), "true".to_owned())].into(),
                },
            }
        },
    )
}

/// One is enough: its fields are independent of each other.
fn http_settings() -> HttpSettings {
    HttpSettings {
        port: 8080,
        tls_port: 8443,
        nodes: vec!["node.labels.edge==yes".parse().unwrap()],
        trusted_proxies: vec!["192.0.2.0/24".parse().unwrap()],
        acme_email: Some("ops@example.com".to_owned()),
        acme_directory: Some("https://ca.example.com/dir".to_owned()),
        acme_root: Some("PEM".to_owned()),
        access_log: false,
    }
}

pub(super) fn cluster() -> impl Strategy<Value = Cluster> {
    let unlock_key = option::of(any::<[u8; 32]>().prop_map(Into::into));
    let secrets = (any::<Vec<u8>>(), text(), text(), text(), unlock_key);
    let rest = (
        any::<u64>(),
        any::<u64>(),
        settings(),
        option::of(rotation()),
        option::of(any::<(Vec<u8>, Vec<u8>)>()),
    );
    (meta(), cluster_id(), secrets, rest).prop_map(
        |(meta, id, secrets, (next_raft_id, keys_wanted, settings, rotation, previous))| Cluster {
            meta,
            id,
            root_certificate: secrets.0,
            root_key: secrets.1.into(),
            worker_token: secrets.2.into(),
            manager_token: secrets.3.into(),
            unlock_key: secrets.4,
            next_raft_id,
            settings,
            rotation,
            previous_root: previous.map(|(certificate, cross)| PreviousRoot { certificate, cross }),
            keys_wanted,
            protocol: if keys_wanted % 2 == 0 {
                ProtocolVersion::CURRENT
            } else {
                ProtocolVersion::PREVIOUS
            },
            tags_kept_until: (keys_wanted % 4 == 0).then(Timestamp::default),
            former_stacks: "shop".parse().into_iter().filter(|_| keys_wanted % 2 == 0).collect(),
            recovering: keys_wanted % 2 == 1,
            history: crate::object::History {
                epochs: vec![crate::object::HistoryEpoch { id: keys_wanted, after: Some(7) }],
                setbacks: next_raft_id,
            },
            lost_copies: super::arbitrary_volume_job::lost_copies(keys_wanted),
            public_dns: public_dns(),
            mutes: [(
                "service/1".to_owned(),
                crate::problem::Mute {
                    until: crate::time::Timestamp::from_millis(7),
                    by: "ann".to_owned(),
                    object_name: "web".to_owned(),
                    reason: "known".to_owned(),
                    severity: Some(crate::problem::Severity::Warning),
                    effects: [crate::problem::Effect::Down(crate::ServiceId::from_entropy(1))]
                        .into(),
                },
            )]
            .into(),
        },
    )
}

fn rotation() -> impl Strategy<Value = RootRotation> {
    let stage =
        select(vec![RotationStage::Spreading, RotationStage::Issuing, RotationStage::Returning]);
    let (certificate, cross) = (any::<Vec<u8>>(), any::<Vec<u8>>());
    (stage, certificate, text(), cross, at()).prop_map(
        |(stage, certificate, key, cross, started)| RootRotation {
            stage,
            certificate,
            key: key.into(),
            cross,
            started,
        },
    )
}

fn certificate() -> impl Strategy<Value = NodeCertificate> {
    let print = || any::<[u8; 32]>().prop_map(Fingerprint::from_bytes);
    (print(), vec(print(), 0..3), at()).prop_map(|(issuer, trusted, not_after)| NodeCertificate {
        issuer,
        trusted,
        not_after,
    })
}

pub(super) fn node_spec() -> impl Strategy<Value = NodeSpec> {
    let availability = vec![Availability::Active, Availability::Pause, Availability::Drain];
    let role = select(vec![Role::Worker, Role::Manager]);
    (role, select(availability), labels()).prop_map(|(role, availability, labels)| NodeSpec {
        role,
        availability,
        labels,
    })
}

pub(super) fn description() -> impl Strategy<Value = NodeDescription> {
    let runtimes = vec(select(Runtime::ALL.to_vec()), 0..2);
    let features = select(vec![Features::default(), Features::from_wire(&[])]);
    let volumes = btree_set(volume_name(), 0..3);
    let wireguard = select(vec![None, Some(WireguardKind::Kernel), Some(WireguardKind::Userspace)]);
    let balances = option::of(select(VipBackend::ALL.to_vec()));
    let ipv6 = vec(any::<Ipv6Addr>(), 0..3);
    let ipv4 = vec(Just("10.0.2.15/24".parse().unwrap()), 0..3);
    let addrs = (ipv6, ipv4, features, volumes);
    let can = (any::<bool>(), wireguard, balances, any::<u64>(), addrs);
    let has = (resources(), runtimes, generic(), can, spares());
    (text(), text(), text(), text(), has).prop_map(
        |(hostname, os, arch, version, (resources, runtimes, generic, can, spares))| {
            let container_engine = version.clone();
            let (encrypts, wireguard, vip_backend, repairs, addrs) = can;
            let (ipv6_addrs, ipv4_nets, features, volumes) = addrs;
            NodeDescription {
                hostname,
                os,
                arch,
                version,
                resources,
                runtimes,
                generic,
                encrypts,
                vip_backend,
                wireguard,
                repairs,
                docker_port: encrypts.then_some(2376),
                ipv6: ipv6_addrs.len() == 1,
                ipv6_addrs,
                ipv4_nets,
                features,
                volumes,
                container_engine,
                data: super::arbitrary_volume_job::data_report(spares),
                external: crate::object::ExternalAddrs {
                    public: encrypts.then_some([203, 0, 113, 1].into()),
                    observed: None,
                },
                peer_paths: crate::object::PeerPaths::new(),
                small_mtu_peers: encrypts.then(|| NodeId::from_entropy(7)).into_iter().collect(),
                disk_nearly_full: encrypts,
                left_ports: [(crate::spec::Protocol::Tcp, 80)].into(),
                errors: vec![crate::object::NodeError::new(
                    encrypts.then(|| crate::TaskId::from_entropy(7)),
                    "no bridge",
                )],
                gpus: Vec::from_iter(encrypts.then(|| crate::spec::Gpu {
                    name: "nvidia.com/gpu=0".to_owned(),
                    aliases: vec!["nvidia.com/gpu=GPU-aa".to_owned()],
                })),
            }
        },
    )
}

pub(super) fn secret_key() -> impl Strategy<Value = SecretKey> {
    any::<[u8; 32]>().prop_map(SecretKey::new)
}

pub(super) fn tunnel_key() -> impl Strategy<Value = TunnelKey> {
    (1..=u8::MAX, any::<[u8; 31]>()).prop_map(|(first, rest)| {
        let bytes = [&[first][..], &rest].concat();
        TunnelKey::try_from(bytes.as_slice()).unwrap()
    })
}

pub(super) fn key_ring() -> impl Strategy<Value = KeyRing> {
    let base = (any::<u64>(), secret_key(), any::<[u8; 32]>()).prop_map(|(epoch, key, root)| {
        crate::object::KeyBase { epoch, key, root: Fingerprint::from_bytes(root) }
    });
    let epoch = (secret_key(), at(), at(), proptest::option::of(base));
    let epochs = btree_map(any::<u64>(), epoch, 1..5);
    (meta(), epochs, any::<bool>()).prop_map(|(meta, epochs, distributing)| {
        let last = epochs.len() - 1;
        let active = last - usize::from(distributing && last > 0);
        let epochs = epochs.into_iter().enumerate();
        let epoch = |(n, (number, (key, born, since, base))): (usize, (u64, _))| KeyEpoch {
            number,
            key,
            born,
            since,
            base,
            phase: match n.cmp(&active) {
                std::cmp::Ordering::Less => KeyPhase::Retired,
                std::cmp::Ordering::Equal => KeyPhase::Active,
                std::cmp::Ordering::Greater => KeyPhase::Distributing,
            },
        };
        KeyRing { meta, epochs: epochs.map(epoch).collect() }
    })
}

pub(super) fn node() -> impl Strategy<Value = Node> {
    let state = select(vec![NodeState::Unknown, NodeState::Ready, NodeState::Down]);
    let status = (state, text(), at()).prop_map(|(state, message, since)| NodeStatus {
        state,
        away: message.is_empty(),
        conditions: (message.len() % 2 == 1)
            .then_some((crate::object::NodeCondition::DiskFull, since))
            .into_iter()
            .collect(),
        message,
        since,
    });
    let manager =
        (any::<u64>(), socket()).prop_map(|(raft_id, addr)| ManagerStatus { raft_id, addr });
    let reported = (node_spec(), description(), status, option::of(certificate()));
    let removals = btree_map(
        volume_id(),
        volume_name().prop_map(|name| crate::object::VolumeRemoval::from(name.as_str())),
        0..3,
    );
    let rest = (option::of(manager), option::of(tunnel_key()), removals);
    (meta(), node_id(), reported, number(), ip(), rest).prop_map(
        |(meta, id, (spec, description, status, certificate), number, data_addr, rest)| Node {
            meta,
            id,
            spec,
            description,
            status,
            number,
            data_addr,
            manager: rest.0,
            certificate,
            tunnel_key: rest.1,
            volume_removals: rest.2,
            recovery: None,
            data_choices: Default::default(),
            join_token: (number.get() % 2 == 1).then(|| JoinTokenId::from_entropy(7)),
            extra_numbers: vec![number; usize::from(number.get() % 3)],
            spec_version: Some(meta.version / 2).filter(|version| version % 2 == 1),
        },
    )
}

fn pending() -> impl Strategy<Value = PendingNode> {
    let place = (ip(), option::of(socket()));
    let availability = vec![Availability::Active, Availability::Drain];
    let state = (any::<bool>(), select(availability));
    (node_id(), description(), place, at(), state).prop_map(
        |(id, description, (data_addr, advertise_addr), asked, (rejected, availability))| {
            PendingNode {
                id,
                description,
                data_addr,
                advertise_addr,
                asked,
                rejected,
                availability,
            }
        },
    )
}

pub(super) fn join_token() -> impl Strategy<Value = IssuedToken> {
    let role = select(vec![Role::Worker, Role::Manager]);
    let what = (role, any::<[u8; 32]>(), text(), labels(), any::<bool>());
    let bounds = (option::of(at()), option::of(any::<u32>()), any::<u32>());
    (meta(), join_token_id(), what, bounds, vec(pending(), 0..3)).prop_map(
        |(meta, id, what, bounds, pending)| IssuedToken {
            meta,
            id,
            role: what.0,
            sha256: what.1,
            name: what.2,
            expires: bounds.0,
            uses_left: bounds.1,
            used: bounds.2,
            labels: what.3,
            approve: what.4,
            pending,
        },
    )
}

pub(super) fn network_spec() -> impl Strategy<Value = NetworkSpec> {
    (
        name(),
        labels(),
        (option::of(subnet()), subnet6(), any::<bool>()),
        (any::<bool>(), any::<bool>(), any::<bool>()),
    )
        .prop_map(
            |(name, labels, (subnet, subnet6, v4), (internal, attachable, encrypted))| {
                NetworkSpec {
                    name,
                    labels,
                    subnet,
                    subnet6,
                    ipv4_only: v4 && subnet6.is_none(),
                    ip_range: range(subnet),
                    reserved: reserved(subnet),
                    internal,
                    attachable,
                    encrypted,
                }
            },
        )
}

pub(super) fn network() -> impl Strategy<Value = Network> {
    let subnets = (subnet(), subnet6(), added_subnets());
    (meta(), network_id(), network_spec(), vni(), subnets).prop_map(
        |(meta, id, spec, vni, (subnet, subnet6, added_subnets))| Network {
            meta,
            id,
            spec,
            vni,
            subnet,
            subnet6,
            added_subnets,
            docker_json: "{}".to_owned(),
        },
    )
}

pub(super) fn volume_name() -> impl Strategy<Value = String> {
    "[a-zA-Z0-9][a-zA-Z0-9_.-]{1,12}"
}

pub(super) fn secret_or_config_kind() -> impl Strategy<Value = SecretOrConfigKind> {
    select(vec![SecretOrConfigKind::Secret, SecretOrConfigKind::Config])
}

pub(super) fn secret_or_config_name() -> impl Strategy<Value = SecretOrConfigName> {
    "[a-zA-Z0-9]([a-zA-Z0-9_.-]{0,20}[a-zA-Z0-9])?".prop_map(|text| text.parse().unwrap())
}

pub(super) fn data() -> impl Strategy<Value = Data> {
    vec(any::<u8>(), 0..9).prop_map(Data::new)
}

pub(super) fn secret_or_config() -> impl Strategy<Value = SecretOrConfig> {
    let spec = (secret_or_config_name(), labels(), any::<bool>())
        .prop_map(|(name, labels, template)| SecretOrConfigSpec { name, labels, template });
    let version = (at(), data()).prop_map(|(at, data)| SecretOrConfigVersion { at, data });
    let versions = btree_map(1..=u64::MAX, version, 1..3);
    (
        meta(),
        secret_or_config_id(),
        secret_or_config_kind(),
        spec,
        versions,
        option::of(acme_record()),
        option::of(receiver()),
    )
        .prop_map(|(meta, id, kind, spec, versions, acme, receiver)| SecretOrConfig {
            meta,
            id,
            kind,
            spec,
            rollouts: versions.keys().skip(1).map(|it| (*it, ["web".to_owned()].into())).collect(),
            versions,
            acme,
            receiver: receiver.map(Box::new),
            issuer: None,
            grant: None,
        })
        .boxed()
}

fn certificate_settings(set: bool) -> crate::object::CertificateSettings {
    let settings = crate::object::CertificateSettings {
        default: crate::object::DefaultCertificate::parse("wildcard"),
        https_only: true,
        dns_provider: "rfc2136:ns1.test".parse().ok(),
        dns_resolvers: vec!["192.0.2.1:53".parse().unwrap()],
    };
    if set { settings } else { Default::default() }
}

pub(super) fn acme_challenge() -> AcmeChallenge {
    AcmeChallenge {
        host: "shop.example.com".to_owned(),
        token: "token".to_owned(),
        answer: "token.thumbprint".to_owned(),
    }
}

fn receiver() -> impl Strategy<Value = crate::object::Receiver> {
    use crate::object::{
        DeliveryFailure, MessageFormat, Notification, NotificationStatus, OpenProblem, Receiver,
        ReceiverOptions,
    };
    (text(), text(), any::<bool>()).prop_map(|(key, title, full)| {
        let at = Timestamp::from_millis(7);
        let severity = full.then_some(crate::problem::Severity::Warning);
        let message = Notification {
            severity,
            is_reminder: full,
            id: "m1".to_owned(),
            status: NotificationStatus::Resolved,
            key: key.clone(),
            title: title.clone(),
            text: "why".to_owned(),
            at,
        };
        let effects = full.then(Default::default);
        Receiver {
            name: "ops".parse().unwrap(),
            format: MessageFormat::Slack,
            stack: full.then(|| "shop".parse().unwrap()),
            heartbeat: full.then_some(Duration::from_secs(30)),
            delay: Duration::from_secs(60),
            options: ReceiverOptions {
                remind: full.then_some(Duration::from_secs(90)),
                logs: full,
                get: !full,
                headers: vec!["authorization".to_owned()],
                from: full.then(|| "a@a.test".to_owned()),
                to: vec!["b@a.test".to_owned()],
            },
            open: [(key, OpenProblem { title, severity, told_at: full.then_some(at), effects })]
                .into(),
            outbox: vec![message],
            failure: full.then(|| DeliveryFailure { since: at, error: "refused".to_owned() }),
        }
    })
}

fn acme_record() -> impl Strategy<Value = AcmeRecord> {
    let valid = option::of((at(), at()));
    let certificate = (valid, any::<u32>(), at(), at(), text()).prop_map(
        |(valid, attempts, tried_at, retry_at, error)| AcmeCertificate {
            hosts: ["a.test".to_owned(), "b.test".to_owned()].into(),
            directory: "https://ca.example.com/dir".to_owned(),
            valid,
            attempts,
            tried_at,
            retry_at,
            error,
            renew_at: valid.map(|_| crate::time::Timestamp::from_millis(7)),
            held_until: tried_at,
            requested: attempts % 2 == 0,
        },
    );
    let account = text().prop_map(|directory| AcmeAccount {
        directory,
        email: "ops@example.com".to_owned(),
        challenges: vec![acme_challenge()],
        orders: vec![crate::object::AcmeOrder {
            at: crate::time::Timestamp::from_millis(7),
            stack: Some("shop".to_owned()),
            new_certificate: true,
        }],
    });
    let dns = (text(), text(), at()).prop_map(|(name, value, created_at)| {
        vec![crate::object::AcmeDnsRecord { name, value, created_at }]
    });
    prop_oneof![
        dns.prop_map(AcmeRecord::Dns),
        certificate.prop_map(AcmeRecord::Certificate),
        account.prop_map(AcmeRecord::Account),
    ]
}

pub(super) fn generic() -> impl Strategy<Value = GenericResources> {
    btree_map("[a-zA-Z]{1,6}", 1..=u64::MAX, 0..3)
}

fn public_dns() -> PublicDns {
    let (at, address) = (Timestamp::from_millis, |n| std::net::IpAddr::from([192, 0, 2, n]));
    let managed = ManagedName {
        ttl: 60,
        claimed_at: at(1),
        pause: Some(crate::object::DnsPause::OtherOwner),
        wanted: [address(1)].into(),
        served: [address(2)].into(),
        leaving: [(address(2), None), (address(3), Some(at(2)))].into(),
        former_ttl_ends: at(3),
        differs_since: Some(at(4)),
        failure: Some(DnsFailure { error: "refused".to_owned(), refused: true }),
    };
    let absence = NodeAbsence { failures: 2, port_closed: true, healthy_since: Some(at(5)) };
    PublicDns {
        names: [("*.a.test".parse().unwrap(), managed)].into(),
        absences: [(NodeId::from_entropy(1), absence)].into(),
        recovery: Some(crate::id::CommandId::from_entropy(2)),
    }
}
