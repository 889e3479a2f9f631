//! Builds objects for the tests of all crates: `task(1, &service).on(&node)`. Tests override what
//! they care about (`Task { slot: 2, ..task(1, &service) }`), so a new field is added only here.
#![expect(clippy::unwrap_used, reason = "invalid test data should fail the test")]
#![expect(missing_docs, reason = "most builders are described by their signature")]

use crate::addr::{NodeNumber, Vni};
use crate::attachment::{AttachmentSpec, StandaloneContainer};
use crate::key::{SecretKey, TunnelKey};
use crate::object::{Blob, ImageOrigin, StoredImage, *};
use crate::spec::*;
use crate::task_state::{DesiredState, TaskState};
use crate::time::Timestamp;
use crate::{
    ClusterId, DnsName, Name, NetworkId, NodeId, Role, SecretOrConfigId, ServiceId, TaskId,
    defaults,
};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

pub fn name(text: &str) -> Name {
    text.parse().unwrap()
}

pub fn dns_name(text: &str) -> DnsName {
    text.parse().unwrap()
}

pub fn node_id(n: u128) -> NodeId {
    NodeId::from_entropy(n)
}

pub fn service_id(n: u128) -> ServiceId {
    ServiceId::from_entropy(n)
}

pub fn task_id(n: u128) -> TaskId {
    TaskId::from_entropy(n)
}

pub fn network_id(n: u128) -> NetworkId {
    NetworkId::from_entropy(n)
}

pub fn secret_or_config_id(n: u128) -> SecretOrConfigId {
    SecretOrConfigId::from_entropy(n)
}

/// A secret with this many versions: `pw1` with the data `pw1 v1`, `pw1 v2` ...
pub fn secret(n: u8, versions: u64) -> SecretOrConfig {
    let data = |v: u64| SecretOrConfigVersion {
        at: Timestamp::from_millis(1),
        data: Data::new(format!("pw{n} v{v}").into_bytes()),
    };
    SecretOrConfig {
        meta: Meta::default(),
        id: secret_or_config_id(u128::from(n)),
        kind: SecretOrConfigKind::Secret,
        spec: SecretOrConfigSpec {
            name: format!("pw{n}").parse().unwrap(),
            labels: Labels::new(),
            template: false,
        },
        versions: (1..=versions).map(|v| (v, data(v))).collect(),
        acme: None,
        receiver: None,
    }
}

/// A reference to one version of it, mounted at the default path.
pub fn file(secret_or_config: &SecretOrConfig, version: u64) -> FileRef {
    FileRef {
        kind: secret_or_config.kind,
        secret_or_config: secret_or_config.id,
        name: secret_or_config.spec.name.clone(),
        version,
        target: format!("/run/secrets/{}", secret_or_config.spec.name),
        uid: 0,
        gid: 0,
        mode: 0o444,
    }
}

pub fn cluster() -> Cluster {
    Cluster {
        meta: Meta::default(),
        id: ClusterId::from_entropy(1),
        root_certificate: vec![1],
        root_key: "key".into(),
        worker_token: "w".into(),
        manager_token: "m".into(),
        next_raft_id: 2,
        unlock_key: None,
        rotation: None,
        previous_root: None,
        // Tests that need an encrypted mesh turn it on; in all others its keys would only get in
        // the way.
        settings: ClusterSettings { ingress_encrypted: false, ..defaults::settings() },
        keys_wanted: 0,
        former_stacks: Default::default(),
        lost_copies: Vec::new(),
    }
}

/// A worker that is ready, with 4 CPUs and 8 GiB.
pub fn node(n: u16) -> Node {
    Node {
        meta: Meta::default(),
        id: node_id(u128::from(n)),
        spec: NodeSpec {
            role: Role::Worker,
            availability: Availability::Active,
            labels: Labels::new(),
        },
        description: NodeDescription {
            hostname: format!("n{n}"),
            os: "linux".to_owned(),
            arch: "x86_64".to_owned(),
            version: "0.1.0".to_owned(),
            resources: Resources { nano_cpus: 4_000_000_000, memory_bytes: 8 << 30 },
            runtimes: vec![Runtime::Process],
            generic: BTreeMap::new(),
            gpus: Vec::new(),
            encrypts: false,
            vip_backend: None,
            wireguard: None,
            repairs: 0,
            docker_port: None,
            ipv6: false,
            ipv6_addrs: Vec::new(),
            ipv4_nets: Vec::new(),
            features: Feature::ALL.into(),
            volumes: std::collections::BTreeSet::new(),
            container_engine: String::new(),
            external: Default::default(),
            peer_paths: Default::default(),
            disk_nearly_full: false,
            data: Default::default(),
        },
        status: NodeStatus {
            away: false,
            conditions: Default::default(),
            state: NodeState::Ready,
            message: String::new(),
            since: Timestamp::default(),
        },
        number: NodeNumber::try_from(n).unwrap(),
        data_addr: IpAddr::V4(Ipv4Addr::new(192, 0, 2, u8::try_from(n).unwrap())),
        manager: None,
        certificate: None,
        tunnel_key: None,
        volume_removals: BTreeMap::new(),
        data_choices: BTreeMap::new(),
        extra_numbers: Vec::new(),
        spec_version: None,
    }
}

/// The public key of node `n`.
pub fn tunnel_key(n: u16) -> TunnelKey {
    TunnelKey::try_from([n.to_be_bytes(); 16].concat().as_slice()).unwrap()
}

/// A ring of keys, each different from the others.
pub fn key_ring(epochs: &[(u8, KeyPhase)]) -> KeyRing {
    let epoch = |(number, phase): &(u8, KeyPhase)| KeyEpoch {
        number: u64::from(*number),
        key: SecretKey::new([200 - *number; 32]),
        born: Timestamp::default(),
        phase: *phase,
        since: Timestamp::default(),
        base: None,
    };
    KeyRing { meta: Meta::default(), epochs: epochs.iter().map(epoch).collect() }
}

pub fn network(n: u8) -> Network {
    Network {
        meta: Meta::default(),
        id: network_id(u128::from(n)),
        spec: NetworkSpec::named(name(&format!("net{n}"))),
        vni: Vni::try_from(4096 + u32::from(n)).unwrap(),
        subnet: format!("10.0.{n}.0/24").parse().unwrap(),
        subnet6: None,
        added_subnets: Vec::new(),
    }
}

/// Container `c<n>` on these networks, with the alias `tool`.
pub fn attachment_spec(n: u16, networks: &[&str]) -> AttachmentSpec {
    AttachmentSpec {
        container: StandaloneContainer { id: format!("{n:04x}").repeat(16), name: format!("c{n}") },
        hostname: None,
        networks: networks.iter().map(|net| (name(net), [dns_name("tool")].into())).collect(),
    }
}

pub fn task_spec() -> TaskSpec {
    TaskSpec::of(["sleep", "1000"])
}

pub fn service(n: u8, replicas: u32) -> Service {
    Service {
        meta: Meta::default(),
        id: service_id(u128::from(n)),
        spec: ServiceSpec {
            name: name(&format!("svc{n}")),
            labels: Labels::new(),
            task: task_spec().into(),
            mode: Mode::Replicated { replicas },
            update: defaults::UPDATE,
            rollback: defaults::ROLLBACK,
            schedule: None,
            endpoint_mode: EndpointMode::Vip,
            vip_scheduler: VipScheduler::Rr,
            prefer: crate::spec::Prefer::None,
            ports: Vec::new(),
        },
        vips: BTreeMap::new(),
        ports: Vec::new(),
        previous: None,
        update: None,
        run: None,
        routes: None,
        followed: None,
        dump_authors: [].into(),
        spec_version: None,
        stopped: false,
    }
}

/// A new task of a service, in slot 1.
pub fn task(n: u128, service: &Service) -> Task {
    Task::new(task_id(n), service.id, service.spec.name.clone(), service.spec.task.clone())
}

pub trait TaskFixture {
    fn slot(self, slot: u32) -> Task;
    fn on(self, node: &Node) -> Task;
    fn state(self, state: TaskState) -> Task;
    fn desired(self, desired: DesiredState) -> Task;
    fn at(self, millis: i64) -> Task;
}

impl TaskFixture for Task {
    fn slot(mut self, slot: u32) -> Task {
        self.slot = slot;
        self
    }
    fn on(mut self, node: &Node) -> Task {
        self.node = Some(node.id);
        self
    }
    fn state(mut self, state: TaskState) -> Task {
        self.status.state = state;
        self
    }
    fn desired(mut self, desired: DesiredState) -> Task {
        self.desired = desired;
        self
    }
    fn at(mut self, millis: i64) -> Task {
        self.status.at = Timestamp::from_millis(millis);
        self
    }
}

/// A pushed image whose only blob is this content.
pub fn stored_image(reference: &str, stack: Option<&str>, content: &str) -> StoredImage {
    let (reference, stack) = (reference.parse().unwrap(), stack.map(name));
    let blob = Blob::of(content.as_bytes());
    StoredImage {
        meta: Meta::default(),
        id: StoredImage::id_of(stack.as_ref(), &reference, &blob.digest),
        name: reference,
        stack,
        digest: blob.digest.clone(),
        processors: vec!["amd64".to_owned()],
        blobs: vec![blob],
        origin: ImageOrigin::Pushed,
        replaced: None,
        built: false,
    }
}
