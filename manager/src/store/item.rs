//! Holds objects of the state behind shared pointers, so that views never copy them.

use std::sync::Arc;
use weft_proto::object::{
    Cluster, IssuedToken, KeyRing, Meta, Network, Node, Object, ObjectKey, SecretOrConfig, Service,
    Task, User, Volume,
};
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::wire;
use weft_proto::wire::object::Kind;

/// Holds one version of an object, shared by all states that contain it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Item {
    /// The cluster itself.
    Cluster(Arc<Cluster>),
    /// A node.
    Node(Arc<Node>),
    /// A network.
    Network(Arc<Network>),
    /// A service.
    Service(Arc<Service>),
    /// A task.
    Task(Arc<Task>),
    /// A user.
    User(Arc<User>),
    /// A join token with limits of its own.
    JoinToken(Arc<IssuedToken>),
    /// A secret or a config.
    SecretOrConfig(Arc<SecretOrConfig>),
    /// The data-plane keys.
    KeyRing(Arc<KeyRing>),
    /// A volume.
    Volume(Arc<Volume>),
}

impl Item {
    /// Returns the object's key.
    pub fn key(&self) -> ObjectKey {
        match self {
            Item::Cluster(_) => ObjectKey::Cluster,
            Item::Node(node) => ObjectKey::Node(node.id),
            Item::Network(network) => ObjectKey::Network(network.id),
            Item::Service(service) => ObjectKey::Service(service.id),
            Item::Task(task) => ObjectKey::Task(task.id),
            Item::User(user) => ObjectKey::User(user.id),
            Item::JoinToken(token) => ObjectKey::JoinToken(token.id),
            Item::SecretOrConfig(secret_or_config) => secret_or_config.key(),
            Item::KeyRing(_) => ObjectKey::KeyRing,
            Item::Volume(volume) => ObjectKey::Volume(volume.id),
        }
    }

    /// Returns the object's version and timestamps.
    pub fn meta(&self) -> Meta {
        match self {
            Item::Cluster(cluster) => cluster.meta,
            Item::Node(node) => node.meta,
            Item::Network(network) => network.meta,
            Item::Service(service) => service.meta,
            Item::Task(task) => task.meta,
            Item::User(user) => user.meta,
            Item::JoinToken(token) => token.meta,
            Item::SecretOrConfig(secret_or_config) => secret_or_config.meta,
            Item::KeyRing(ring) => ring.meta,
            Item::Volume(volume) => volume.meta,
        }
    }

    /// Returns the object's name; empty for singletons.
    pub fn name(&self) -> String {
        match self {
            Item::Cluster(_) | Item::KeyRing(_) => String::new(),
            Item::Node(node) => node.description.hostname.clone(),
            Item::Network(network) => network.spec.name.to_string(),
            Item::Service(service) => service.spec.name.to_string(),
            Item::Task(task) => task.name(),
            Item::User(user) => user.name.to_string(),
            Item::JoinToken(token) => token.name.clone(),
            Item::SecretOrConfig(secret_or_config) => secret_or_config.spec.name.to_string(),
            Item::Volume(volume) => volume.spec.name.clone(),
        }
    }
}

impl From<Object> for Item {
    fn from(object: Object) -> Item {
        match object {
            Object::Cluster(cluster) => Item::Cluster(Arc::new(cluster)),
            Object::Node(node) => Item::Node(Arc::new(node)),
            Object::Network(network) => Item::Network(Arc::new(network)),
            Object::Service(service) => Item::Service(Arc::new(service)),
            Object::Task(task) => Item::Task(Arc::new(task)),
            Object::User(user) => Item::User(Arc::new(user)),
            Object::JoinToken(token) => Item::JoinToken(Arc::new(token)),
            Object::SecretOrConfig(secret_or_config) => {
                Item::SecretOrConfig(Arc::new(secret_or_config))
            }
            Object::KeyRing(ring) => Item::KeyRing(Arc::new(ring)),
            Object::Volume(volume) => Item::Volume(Arc::new(volume)),
        }
    }
}

/// Clones the object, to modify or to store it.
impl From<&Item> for Object {
    fn from(item: &Item) -> Object {
        match item {
            Item::Cluster(cluster) => Object::Cluster(Cluster::clone(cluster)),
            Item::Node(node) => Object::Node(Node::clone(node)),
            Item::Network(network) => Object::Network(Network::clone(network)),
            Item::Service(service) => Object::Service(Service::clone(service)),
            Item::Task(task) => Object::Task(Task::clone(task)),
            Item::User(user) => Object::User(User::clone(user)),
            Item::JoinToken(token) => Object::JoinToken(IssuedToken::clone(token)),
            Item::SecretOrConfig(secret_or_config) => {
                Object::SecretOrConfig(SecretOrConfig::clone(secret_or_config))
            }
            Item::KeyRing(ring) => Object::KeyRing(KeyRing::clone(ring)),
            Item::Volume(volume) => Object::Volume(Volume::clone(volume)),
        }
    }
}

/// Converts the object in full, including secrets: for disks and other managers.
impl From<&Item> for wire::Object {
    fn from(item: &Item) -> wire::Object {
        let kind = match item {
            Item::Cluster(cluster) => Kind::Cluster((&**cluster).into()),
            Item::Node(node) => Kind::Node((&**node).into()),
            Item::Network(network) => Kind::Network((&**network).into()),
            Item::Service(service) => Kind::Service((&**service).into()),
            Item::Task(task) => Kind::Task((&**task).into()),
            Item::User(user) => Kind::User((&**user).into()),
            Item::JoinToken(token) => Kind::JoinToken((&**token).into()),
            Item::SecretOrConfig(secret_or_config) => match secret_or_config.kind {
                SecretOrConfigKind::Secret => Kind::Secret((&**secret_or_config).into()),
                SecretOrConfigKind::Config => Kind::Config((&**secret_or_config).into()),
            },
            Item::KeyRing(ring) => Kind::KeyRing((&**ring).into()),
            Item::Volume(volume) => Kind::Volume((&**volume).into()),
        };
        wire::Object { kind: Some(kind) }
    }
}
