//! Enforces unique constraints: names, ports, addresses and numbers belong to one object at a time.
//!
//! They are checked in `apply`, on every replica alike. So two managers that decide at the same
//! moment can never give one address to two tasks: the second transaction is rejected.

use crate::store::item::Item;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use weft_proto::addr::{NodeNumber, Vni};
use weft_proto::key::TunnelKey;
use weft_proto::name::FoldedName;
use weft_proto::spec::{ImageRef, Protocol, SecretOrConfigKind, SecretOrConfigName};
use weft_proto::{Name, NetworkId, ServiceId};

/// Identifies a resource that only one object may hold.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Claim {
    /// Name of a network.
    NetworkName(FoldedName),
    /// Name of a service.
    ServiceName(FoldedName),
    /// Name of a user.
    UserName(Name),
    /// Port published on the routing mesh.
    PublishedPort(Protocol, u16),
    /// Port published in mode `host`. Several services may share it, but it cannot be on the
    /// routing mesh at the same time.
    HostPort(Protocol, u16, ServiceId),
    /// VXLAN network identifier.
    Vni(Vni),
    /// Address on a network: of a task, or a service's virtual IP.
    Address(NetworkId, IpAddr),
    /// Number of a node, which selects one of its slices of the ingress pool.
    NodeNumber(NodeNumber),
    /// Raft ID of a manager.
    RaftId(u64),
    /// Address of a task in the ingress pool.
    IngressAddress(Ipv4Addr),
    /// Name of a secret or a config.
    SecretOrConfigName(SecretOrConfigKind, SecretOrConfigName),
    /// Name of a volume.
    VolumeName(String),
    /// Name of a pushed image, in a stack or in the whole cluster.
    ImageName(Box<(Option<Name>, ImageRef)>),
    /// Name of a backup target.
    BackupTargetName(Name),
    /// The right to run a job on the volume with this name, or on the state's backups in a target.
    VolumeJob(Box<str>),
    /// Public key of a node: with another node's key it could receive that node's packets.
    TunnelKey(TunnelKey),
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Claim::NetworkName(name) => write!(f, "the network name {name}"),
            Claim::ServiceName(name) => write!(f, "the service name {name}"),
            Claim::UserName(name) => write!(f, "the user name {name}"),
            Claim::PublishedPort(protocol, port) | Claim::HostPort(protocol, port, _) => {
                write!(f, "port {port}/{protocol}")
            }
            Claim::Vni(vni) => write!(f, "VXLAN identifier {vni}"),
            Claim::Address(_, addr) => write!(f, "address {addr}"),
            Claim::NodeNumber(number) => write!(f, "node number {number}"),
            Claim::RaftId(id) => write!(f, "raft id {id}"),
            Claim::IngressAddress(addr) => write!(f, "ingress address {addr}"),
            Claim::SecretOrConfigName(kind, name) => write!(f, "the {kind} name {name}"),
            Claim::VolumeName(name) => write!(f, "the volume name {name}"),
            Claim::ImageName(name) => write!(f, "the image name {}", name.1),
            Claim::BackupTargetName(name) => write!(f, "the backup target name {name}"),
            Claim::VolumeJob(name) => write!(f, "the work on {name}"),
            Claim::TunnelKey(key) => write!(f, "the tunnel key {key}"),
        }
    }
}

/// Returns everything that an object holds exclusively. An ended task holds nothing.
pub(super) fn claims_of(item: &Item) -> Vec<Claim> {
    match item {
        Item::Cluster(_) | Item::KeyRing(_) | Item::JoinToken(_) => Vec::new(),
        Item::Node(node) => {
            let raft = node.manager.map(|manager| Claim::RaftId(manager.raft_id));
            node.numbers()
                .map(Claim::NodeNumber)
                .chain(raft)
                .chain(node.tunnel_key.map(Claim::TunnelKey))
                .collect()
        }
        Item::Network(network) => {
            vec![Claim::NetworkName(network.spec.name.folded()), Claim::Vni(network.vni)]
        }
        Item::Service(service) => {
            let name = Claim::ServiceName(service.spec.name.folded());
            let vips = service.vips.iter().map(|(network, vip)| Claim::Address(*network, *vip));
            let ports = service
                .ports
                .iter()
                .filter_map(|port| Some(Claim::PublishedPort(port.protocol, port.published?)));
            let host_ports = service
                .spec
                .task
                .host_ports
                .iter()
                .map(|port| Claim::HostPort(port.protocol, port.published, service.id));
            [name].into_iter().chain(vips).chain(ports).chain(host_ports).collect()
        }
        Item::User(user) => vec![Claim::UserName(user.name.clone())],
        Item::SecretOrConfig(secret_or_config) => {
            let name = secret_or_config.spec.name.clone();
            vec![Claim::SecretOrConfigName(secret_or_config.kind, name)]
        }
        Item::Volume(volume) => vec![Claim::VolumeName(volume.spec.name.clone())],
        Item::Image(image) if image.is_current() => {
            vec![Claim::ImageName(Box::new((image.stack.clone(), image.name.clone())))]
        }
        Item::BackupTarget(target) => vec![Claim::BackupTargetName(target.name.clone())],
        Item::VolumeJob(job) if job.is_active() && !job.is_listing() => {
            let state =
                job.target.filter(|_| job.volumes.is_empty()).map(|id| format!("target {id}"));
            job.names().chain(state.as_deref()).map(|name| Claim::VolumeJob(name.into())).collect()
        }
        Item::Image(_) | Item::BackupRepository(_) | Item::Release(_) | Item::VolumeJob(_) => {
            Vec::new()
        }
        Item::Task(task) if task.status.state.is_terminal() => Vec::new(),
        Item::Task(task) => task
            .addresses
            .iter()
            .map(|(net, addr)| Claim::Address(*net, *addr))
            .chain(task.ingress_addr.map(Claim::IngressAddress))
            .collect(),
    }
}
