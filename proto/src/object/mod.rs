//! Defines the objects of the cluster's state: cluster, nodes, networks, volumes, services, tasks,
//! secrets, configs, users.

mod acme;
mod certificate;
mod cluster;
mod hostname_template;
mod join_token;
mod key_ring;
mod network;
mod node;
mod removed_node;
mod secret_or_config;
mod service;
mod task;
mod user;
mod volume;

pub use acme::{AcmeAccount, AcmeCertificate, AcmeChallenge, AcmeRecord};
pub use certificate::{
    Fingerprint, NodeCertificate, ParseFingerprintError, PreviousRoot, RootRotation, RotationStage,
};
pub use cluster::{Cluster, ClusterSettings, DataPorts, HttpSettings};
pub use hostname_template::HOSTNAME_MAX;
pub use join_token::{IssuedToken, PendingNode};
pub use key_ring::{KeyEpoch, KeyPhase, KeyRing};
pub use network::Network;
pub use node::{
    AGENT_AWAY, Feature, ManagerStatus, Node, NodeDescription, NodeState, NodeStatus, VipBackend,
    WireguardKind,
};
pub use removed_node::RemovedNode;
pub use secret_or_config::{Data, SecretOrConfig, SecretOrConfigVersion};
pub use service::{JobRun, RoutesChange, Service, UpdateState, UpdateStatus};
pub use task::{Task, TaskStatus};
pub use user::{KeyDigest, ParseUserRoleError, User, UserRole};
pub use volume::{Volume, VolumeCopy};

use crate::id::{
    JoinTokenId, NetworkId, NodeId, SecretOrConfigId, ServiceId, TaskId, UserId, VolumeId,
};
use crate::spec::SecretOrConfigKind;
use crate::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Metadata that the store maintains for every object. Values set by callers are overwritten when a
/// change is applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Meta {
    /// Log index of the last change, which is the object's version.
    pub version: u64,
    /// Time of creation.
    pub created_at: Timestamp,
    /// Time of the last change.
    pub updated_at: Timestamp,
}

/// An object of any kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Object {
    /// The cluster (singleton).
    Cluster(Cluster),
    /// A node.
    Node(Node),
    /// A network.
    Network(Network),
    /// A service.
    Service(Service),
    /// A task.
    Task(Task),
    /// A user.
    User(User),
    /// An issued join token.
    JoinToken(IssuedToken),
    /// A secret or a config.
    SecretOrConfig(SecretOrConfig),
    /// The master keys of the data plane (singleton, absent until the first is created).
    KeyRing(KeyRing),
    /// A volume.
    Volume(Volume),
}

/// Identifies an object: its kind and ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ObjectKey {
    /// The cluster.
    Cluster,
    /// A node.
    Node(NodeId),
    /// A network.
    Network(NetworkId),
    /// A service.
    Service(ServiceId),
    /// A task.
    Task(TaskId),
    /// A user.
    User(UserId),
    /// An issued join token.
    JoinToken(JoinTokenId),
    /// A secret or a config.
    SecretOrConfig(SecretOrConfigKind, SecretOrConfigId),
    /// The master keys of the data plane.
    KeyRing,
    /// A volume.
    Volume(VolumeId),
}

impl Object {
    /// The key of this object.
    pub fn key(&self) -> ObjectKey {
        match self {
            Object::Cluster(_) => ObjectKey::Cluster,
            Object::Node(node) => ObjectKey::Node(node.id),
            Object::Network(network) => ObjectKey::Network(network.id),
            Object::Service(service) => ObjectKey::Service(service.id),
            Object::Task(task) => ObjectKey::Task(task.id),
            Object::User(user) => ObjectKey::User(user.id),
            Object::JoinToken(token) => ObjectKey::JoinToken(token.id),
            Object::SecretOrConfig(secret_or_config) => secret_or_config.key(),
            Object::KeyRing(_) => ObjectKey::KeyRing,
            Object::Volume(volume) => ObjectKey::Volume(volume.id),
        }
    }

    /// The metadata of this object.
    pub fn meta(&self) -> Meta {
        match self {
            Object::Cluster(cluster) => cluster.meta,
            Object::Node(node) => node.meta,
            Object::Network(network) => network.meta,
            Object::Service(service) => service.meta,
            Object::Task(task) => task.meta,
            Object::User(user) => user.meta,
            Object::JoinToken(token) => token.meta,
            Object::SecretOrConfig(secret_or_config) => secret_or_config.meta,
            Object::KeyRing(ring) => ring.meta,
            Object::Volume(volume) => volume.meta,
        }
    }

    /// Replaces the metadata.
    #[must_use]
    pub fn with_meta(mut self, meta: Meta) -> Self {
        match &mut self {
            Object::Cluster(cluster) => cluster.meta = meta,
            Object::Node(node) => node.meta = meta,
            Object::Network(network) => network.meta = meta,
            Object::Service(service) => service.meta = meta,
            Object::Task(task) => task.meta = meta,
            Object::User(user) => user.meta = meta,
            Object::JoinToken(token) => token.meta = meta,
            Object::SecretOrConfig(secret_or_config) => secret_or_config.meta = meta,
            Object::KeyRing(ring) => ring.meta = meta,
            Object::Volume(volume) => volume.meta = meta,
        }
        self
    }
}

impl fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ObjectKey::Cluster => f.write_str("cluster"),
            ObjectKey::Node(id) => write!(f, "node {id}"),
            ObjectKey::Network(id) => write!(f, "network {id}"),
            ObjectKey::Service(id) => write!(f, "service {id}"),
            ObjectKey::Task(id) => write!(f, "task {id}"),
            ObjectKey::User(id) => write!(f, "user {id}"),
            ObjectKey::JoinToken(id) => write!(f, "join-token {id}"),
            ObjectKey::SecretOrConfig(kind, id) => write!(f, "{kind} {id}"),
            ObjectKey::KeyRing => f.write_str("key ring"),
            ObjectKey::Volume(id) => write!(f, "volume {id}"),
        }
    }
}

macro_rules! into_object {
    ($($kind:ident),*) => {$(
        impl From<$kind> for Object {
            fn from(value: $kind) -> Object {
                Object::$kind(value)
            }
        }
    )*};
}
into_object!(Cluster, Node, Network, Service, Task, SecretOrConfig, KeyRing, User, Volume);

impl From<IssuedToken> for Object {
    fn from(token: IssuedToken) -> Object {
        Object::JoinToken(token)
    }
}
