//! Converts stored objects to API messages, without secrets.

use crate::http_routes::contexts;
use weft_core::store::Item;
use weft_proto::object::{Cluster, IssuedToken, KeyRing, Node, SecretOrConfig};
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::wire;
use weft_proto::wire::object::Kind;
use zeroize::Zeroize;

/// Converts an object, without the fields that must not leave the managers.
pub fn object_to_api(item: &Item) -> wire::Object {
    let kind = match item {
        Item::Cluster(cluster) => Kind::Cluster(cluster_to_api(cluster)),
        Item::Node(node) => Kind::Node(node_to_api(node)),
        Item::Network(network) => Kind::Network((&**network).into()),
        Item::Service(service) => Kind::Service((&**service).into()),
        Item::Task(task) => Kind::Task((&**task).into()),
        Item::User(user) => Kind::User((&**user).into()),
        Item::JoinToken(token) => Kind::JoinToken(token_to_api(token)),
        Item::SecretOrConfig(secret_or_config) => {
            let shown =
                wire::Material::from(&SecretOrConfig::clone(secret_or_config).without_data());
            match secret_or_config.kind {
                SecretOrConfigKind::Secret => Kind::Secret(shown),
                SecretOrConfigKind::Config => Kind::Config(shown),
            }
        }
        Item::Volume(volume) => Kind::Volume((&**volume).into()),
        Item::Image(image) => Kind::Image((&**image).into()),
        Item::BackupTarget(target) => Kind::BackupTarget(wire::BackupTarget {
            meta: Some(target.meta.into()),
            id: target.id.to_string(),
            name: target.name.to_string(),
            ..wire::BackupTarget::default()
        }),
        Item::BackupRepository(repository) => Kind::BackupRepository((&**repository).into()),
        Item::VolumeJob(job) => Kind::VolumeJob((&**job).into()),
        Item::Release(release) => Kind::Release((&**release).into()),
        Item::KeyRing(ring) => {
            Kind::KeyRing(wire::KeyRing { meta: Some(ring.meta.into()), epochs: epochs(ring) })
        }
    };
    wire::Object { kind: Some(kind) }
}

/// Converts a node without the names of its tasks' files and of other containers, which viewers may not read.
pub fn node_to_api(node: &Node) -> wire::Node {
    let mut shown = wire::Node::from(node);
    if let Some(data) = shown.description.as_mut().and_then(|it| it.data.as_mut()) {
        data.stored_files.clear();
        data.foreign_writers.clear();
    }
    shown
}

/// Converts the cluster and wipes its keys and tokens.
fn cluster_to_api(cluster: &Cluster) -> wire::Cluster {
    let mut shown = wire::Cluster::from(cluster);
    shown.settings = Some(contexts::settings_without_secrets(&cluster.settings));
    shown.root_key_pem.zeroize();
    shown.worker_token.zeroize();
    shown.manager_token.zeroize();
    shown.unlock_key.zeroize();
    if let Some(rotation) = &mut shown.rotation {
        rotation.key_pem.zeroize();
    }
    shown
}

/// Converts the epochs of a key ring without their keys.
pub(crate) fn epochs(ring: &KeyRing) -> Vec<wire::KeyEpoch> {
    ring.epochs
        .iter()
        .map(|epoch| wire::KeyEpoch {
            number: epoch.number,
            key: Vec::new(),
            born_at_ms: epoch.born.as_millis(),
            phase: wire::key_epoch::Phase::from(epoch.phase).into(),
            since_ms: epoch.since.as_millis(),
            base: None,
        })
        .collect()
}

/// Converts a join token without the digest of its secret.
pub fn token_to_api(token: &IssuedToken) -> wire::JoinToken {
    wire::JoinToken { sha256: Vec::new(), ..token.into() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture;
    use weft_proto::object::{ForeignWriter, StoredFiles};
    use weft_proto::spec::DataSource;

    #[test]
    fn a_node_is_shown_without_the_names_of_uploads_and_of_other_containers() {
        let (mut node, source) = (fixture::node(1), DataSource::Volume("up".to_owned()));
        let data = &mut node.description.data;
        data.stored_files.insert(source.clone(), StoredFiles::Other("payroll.zip".to_owned()));
        let container = "payroll-db".to_owned();
        data.foreign_writers.push(ForeignWriter { container, compose_project: None, source });
        assert!(!format!("{:?}", node_to_api(&node)).contains("payroll"));
    }
}
