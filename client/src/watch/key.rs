//! Identifies the objects of a watch.

use weft_proto::wire;
use weft_proto::wire::object::Kind;
use weft_proto::wire::object_key::Kind as KeyKind;

/// Kind and ID of an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    /// As events name it: `service`, `join-token`.
    pub kind: &'static str,
    /// Empty for the keys, of which a cluster has one set.
    pub id: String,
}

/// Returns the key of an object, and its times.
pub(super) fn of_object(object: &Kind) -> (Key, wire::Meta) {
    let none = String::new();
    let (kind, id, meta) = match object {
        Kind::Cluster(cluster) => ("cluster", &cluster.id, &cluster.meta),
        Kind::Node(node) => ("node", &node.id, &node.meta),
        Kind::Network(network) => ("network", &network.id, &network.meta),
        Kind::Service(service) => ("service", &service.id, &service.meta),
        Kind::Task(task) => ("task", &task.id, &task.meta),
        Kind::User(user) => ("user", &user.id, &user.meta),
        Kind::JoinToken(token) => ("join-token", &token.id, &token.meta),
        Kind::Secret(secret) => ("secret", &secret.id, &secret.meta),
        Kind::Config(config) => ("config", &config.id, &config.meta),
        Kind::KeyRing(ring) => ("keys", &none, &ring.meta),
        Kind::Volume(volume) => ("volume", &volume.id, &volume.meta),
        Kind::Image(image) => ("image", &image.id, &image.meta),
        Kind::BackupTarget(target) => ("backup-target", &target.id, &target.meta),
        Kind::BackupRepository(repository) => {
            ("backup-repository", &repository.id, &repository.meta)
        }
        Kind::VolumeJob(job) => ("volume-job", &job.id, &job.meta),
        Kind::Release(release) => ("release", &release.id, &release.meta),
    };
    (Key { kind, id: id.clone() }, meta.unwrap_or_default())
}

pub(super) fn of_removed(key: KeyKind) -> Key {
    let (kind, id) = match key {
        KeyKind::Cluster(_) => ("cluster", String::new()),
        KeyKind::Node(id) => ("node", id),
        KeyKind::Network(id) => ("network", id),
        KeyKind::Service(id) => ("service", id),
        KeyKind::Task(id) => ("task", id),
        KeyKind::User(id) => ("user", id),
        KeyKind::JoinToken(id) => ("join-token", id),
        KeyKind::Secret(id) => ("secret", id),
        KeyKind::Config(id) => ("config", id),
        KeyKind::KeyRing(_) => ("keys", String::new()),
        KeyKind::Volume(id) => ("volume", id),
        KeyKind::Image(id) => ("image", id),
        KeyKind::BackupTarget(id) => ("backup-target", id),
        KeyKind::BackupRepository(id) => ("backup-repository", id),
        KeyKind::VolumeJob(id) => ("volume-job", id),
        KeyKind::Release(id) => ("release", id),
    };
    Key { kind, id }
}
