//! Converts objects of any kind, and their keys.

use crate::convert::{
    ConvertError, backup_target, cluster, field, join_token, key_ring, network, node,
    secret_or_config, service, stack_release, stored_image, task, try_from_wire, user, volume,
    volume_job,
};
use crate::object::{Meta, Object, ObjectKey};
use crate::spec::SecretOrConfigKind;
use crate::time::Timestamp;
use crate::wire;
use crate::wire::object::Kind;
use crate::wire::object_key::Kind as KeyKind;

impl From<Meta> for wire::Meta {
    fn from(meta: Meta) -> Self {
        wire::Meta {
            version: meta.version,
            created_at_ms: meta.created_at.as_millis(),
            updated_at_ms: meta.updated_at.as_millis(),
        }
    }
}

impl From<wire::Meta> for Meta {
    fn from(wire: wire::Meta) -> Self {
        Meta {
            version: wire.version,
            created_at: Timestamp::from_millis(wire.created_at_ms),
            updated_at: Timestamp::from_millis(wire.updated_at_ms),
        }
    }
}

impl From<&Object> for wire::Object {
    fn from(object: &Object) -> Self {
        wire::Object {
            kind: Some(match object {
                Object::Cluster(cluster) => Kind::Cluster(cluster.into()),
                Object::Node(node) => Kind::Node(node.into()),
                Object::Network(network) => Kind::Network(network.into()),
                Object::Service(service) => Kind::Service(service.into()),
                Object::Task(task) => Kind::Task(task.into()),
                Object::User(user) => Kind::User(user.into()),
                Object::JoinToken(token) => Kind::JoinToken(token.into()),
                Object::SecretOrConfig(secret_or_config) => {
                    secret_or_config::kind(secret_or_config.kind, secret_or_config.into())
                }
                Object::KeyRing(ring) => Kind::KeyRing(ring.into()),
                Object::Volume(volume) => Kind::Volume(volume.into()),
                Object::Image(image) => Kind::Image(image.into()),
                Object::BackupTarget(target) => Kind::BackupTarget(target.into()),
                Object::BackupRepository(repository) => Kind::BackupRepository(repository.into()),
                Object::VolumeJob(job) => Kind::VolumeJob(job.into()),
                Object::Release(release) => Kind::Release(release.into()),
            }),
        }
    }
}

pub(super) fn read(wire: wire::Object) -> Result<Object, ConvertError> {
    match kind(wire.kind)? {
        Kind::Cluster(wire) => inner("cluster", cluster::read(wire)).map(Object::Cluster),
        Kind::Node(wire) => inner("node", node::read(wire)).map(Object::Node),
        Kind::Network(wire) => inner("network", network::read(wire)).map(Object::Network),
        Kind::Service(wire) => inner("service", service::read(wire)).map(Object::Service),
        Kind::Task(wire) => inner("task", task::read(wire)).map(Object::Task),
        Kind::User(wire) => inner("user", user::read(wire)).map(Object::User),
        Kind::JoinToken(wire) => inner("join_token", join_token::read(wire)).map(Object::JoinToken),
        Kind::Secret(wire) => {
            inner("secret", secret_or_config::read(wire)).map(Object::SecretOrConfig)
        }
        Kind::Config(wire) => {
            inner("config", secret_or_config::read(wire)).map(Object::SecretOrConfig)
        }
        Kind::KeyRing(wire) => inner("key_ring", key_ring::read(wire)).map(Object::KeyRing),
        Kind::Volume(wire) => inner("volume", volume::read(wire)).map(Object::Volume),
        Kind::Image(wire) => inner("image", stored_image::read(wire)).map(Object::Image),
        Kind::BackupTarget(wire) => {
            inner("backup_target", backup_target::read(wire)).map(Object::BackupTarget)
        }
        Kind::BackupRepository(wire) => {
            inner("backup_repository", backup_target::read_repository(wire))
                .map(Object::BackupRepository)
        }
        Kind::VolumeJob(wire) => inner("volume_job", volume_job::read(wire)).map(Object::VolumeJob),
        Kind::Release(wire) => inner("release", stack_release::read(wire)).map(Object::Release),
    }
}

fn inner<T>(field: &str, read: Result<T, ConvertError>) -> Result<T, ConvertError> {
    read.map_err(|error| error.within(field))
}

/// Unwraps a `oneof`. An alternative of a newer version arrives as `None`.
pub(super) fn kind<T>(kind: Option<T>) -> Result<T, ConvertError> {
    kind.ok_or_else(|| ConvertError::new("has no known value: the sender may run a newer version"))
}

try_from_wire!(Object => Object, read, "object");

impl From<&ObjectKey> for wire::ObjectKey {
    fn from(key: &ObjectKey) -> Self {
        wire::ObjectKey {
            kind: Some(match key {
                ObjectKey::Cluster => KeyKind::Cluster(true),
                ObjectKey::Node(id) => KeyKind::Node(id.to_string()),
                ObjectKey::Network(id) => KeyKind::Network(id.to_string()),
                ObjectKey::Service(id) => KeyKind::Service(id.to_string()),
                ObjectKey::Task(id) => KeyKind::Task(id.to_string()),
                ObjectKey::User(id) => KeyKind::User(id.to_string()),
                ObjectKey::JoinToken(id) => KeyKind::JoinToken(id.to_string()),
                ObjectKey::SecretOrConfig(SecretOrConfigKind::Secret, id) => {
                    KeyKind::Secret(id.to_string())
                }
                ObjectKey::SecretOrConfig(SecretOrConfigKind::Config, id) => {
                    KeyKind::Config(id.to_string())
                }
                ObjectKey::KeyRing => KeyKind::KeyRing(true),
                ObjectKey::Volume(id) => KeyKind::Volume(id.to_string()),
                ObjectKey::Image(id) => KeyKind::Image(id.to_string()),
                ObjectKey::BackupTarget(id) => KeyKind::BackupTarget(id.to_string()),
                ObjectKey::BackupRepository(id) => KeyKind::BackupRepository(id.to_string()),
                ObjectKey::VolumeJob(id) => KeyKind::VolumeJob(id.to_string()),
                ObjectKey::Release(id) => KeyKind::Release(id.to_string()),
            }),
        }
    }
}

pub(super) fn read_key(wire: wire::ObjectKey) -> Result<ObjectKey, ConvertError> {
    Ok(match kind(wire.kind)? {
        KeyKind::Cluster(_) => ObjectKey::Cluster,
        KeyKind::Node(id) => ObjectKey::Node(field::parse("node", &id)?),
        KeyKind::Network(id) => ObjectKey::Network(field::parse("network", &id)?),
        KeyKind::Service(id) => ObjectKey::Service(field::parse("service", &id)?),
        KeyKind::Task(id) => ObjectKey::Task(field::parse("task", &id)?),
        KeyKind::User(id) => ObjectKey::User(field::parse("user", &id)?),
        KeyKind::JoinToken(id) => ObjectKey::JoinToken(field::parse("join_token", &id)?),
        KeyKind::Secret(id) => {
            ObjectKey::SecretOrConfig(SecretOrConfigKind::Secret, field::parse("secret", &id)?)
        }
        KeyKind::Config(id) => {
            ObjectKey::SecretOrConfig(SecretOrConfigKind::Config, field::parse("config", &id)?)
        }
        KeyKind::KeyRing(_) => ObjectKey::KeyRing,
        KeyKind::Volume(id) => ObjectKey::Volume(field::parse("volume", &id)?),
        KeyKind::Image(id) => ObjectKey::Image(field::parse("image", &id)?),
        KeyKind::BackupTarget(id) => ObjectKey::BackupTarget(field::parse("backup_target", &id)?),
        KeyKind::BackupRepository(id) => {
            ObjectKey::BackupRepository(field::parse("backup_repository", &id)?)
        }
        KeyKind::VolumeJob(id) => ObjectKey::VolumeJob(field::parse("volume_job", &id)?),
        KeyKind::Release(id) => ObjectKey::Release(field::parse("release", &id)?),
    })
}

try_from_wire!(ObjectKey => ObjectKey, read_key, "key");
