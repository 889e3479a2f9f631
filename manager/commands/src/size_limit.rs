//! Limits the size of specs.

use crate::error::ApiError;
use crate::error_kind::{Classify, ErrorKind};
use prost::Message;
use weft_proto::convert::TooLarge;
use weft_proto::object::Node;
use weft_proto::spec::{Labels, ServiceSpec};
use weft_proto::wire;

impl Classify for TooLarge {
    fn kind(&self) -> ErrorKind {
        ErrorKind::InvalidArgument
    }
}

/// Rejects a service spec that is too large.
pub(crate) fn service(spec: &ServiceSpec) -> Result<(), ApiError> {
    Ok(TooLarge::check_service(spec)?)
}

/// Rejects node labels that are too large: every status update of the node carries them in the log.
pub(crate) fn node(node: &Node) -> Result<(), ApiError> {
    let size = wire::NodeSpec::from(&node.spec).encoded_len();
    Ok(TooLarge::check_labels("node", &node.description.hostname, size)?)
}

/// Rejects the labels and options of a new network, volume, secret or config if they are too large.
pub(crate) fn labels(kind: &'static str, name: &str, all: &[&Labels]) -> Result<(), ApiError> {
    Ok(TooLarge::check_labels(kind, name, all.iter().copied().map(size).sum())?)
}

/// As [`labels`], for a change. An object that is too large already can still lose labels.
pub(crate) fn changed_labels(
    kind: &'static str,
    name: &str,
    old: &Labels,
    new: &Labels,
) -> Result<(), ApiError> {
    if size(new) > size(old) { labels(kind, name, &[new]) } else { Ok(()) }
}

fn size(labels: &Labels) -> usize {
    labels.iter().map(|(key, value)| key.len() + value.len()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secret_or_config::relabel::relabel;
    use crate::{network, secret_or_config, volume};
    use weft_core::caller::Scope;
    use weft_core::fixture::{name, node, secret, state, volume_of};
    use weft_proto::convert::MAX_SPEC_BYTES;
    use weft_proto::object::Data;
    use weft_proto::spec::{NetworkSpec, SecretOrConfigKind, SecretOrConfigSpec, VolumeSpec};
    use weft_proto::{NetworkId, SecretOrConfigId, VolumeId};

    fn of_size(size: usize) -> Labels {
        [("a".to_owned(), "b".repeat(size - 1))].into()
    }

    #[test]
    fn all_objects_have_one_limit_for_their_labels_from_their_creation_on() {
        let old = secret(1, 1);
        let (state, root) = (
            state(vec![weft_core::fixture::cluster().into(), node(1).into(), old.clone().into()]),
            &Scope::Root,
        );
        let write = |labels: Labels| {
            let net = NetworkSpec {
                labels: labels.clone(),
                encrypted: false,
                ..NetworkSpec::named(name("net"))
            };
            let disk =
                VolumeSpec { name: "db".into(), labels: labels.clone(), ..Default::default() };
            let mount =
                VolumeSpec { name: "db".into(), options: labels.clone(), ..Default::default() };
            let file = SecretOrConfigSpec {
                name: "new".parse().unwrap(),
                labels: labels.clone(),
                template: false,
            };
            let id = SecretOrConfigId::from_entropy(99);
            let data = Data::new(b"x".to_vec());
            let create =
                |kind| secret_or_config::create(&state, root, kind, id, &file, &data).err();
            [
                network::create(&state, root, NetworkId::FIRST, &net).err(),
                volume::create(&state, root, VolumeId::FIRST, &disk).err(),
                volume::create(&state, root, VolumeId::FIRST, &mount).err(),
                create(SecretOrConfigKind::Secret),
                create(SecretOrConfigKind::Config),
                relabel(&state, root, old.kind, old.id.as_str(), &labels).err(),
            ]
            .map(|error| error.map(|error| error.message()))
        };
        assert_eq!(write(of_size(MAX_SPEC_BYTES)), [const { None }; 6]);
        for error in write(of_size(MAX_SPEC_BYTES + 1)) {
            assert!(error.unwrap().contains("131073 bytes (limit 131072)"));
        }
    }

    #[test]
    fn a_volume_with_too_many_labels_can_lose_one_but_gets_no_more() {
        let mut labels = of_size(700_000);
        labels.insert("c".to_owned(), "d".to_owned());
        let spec = VolumeSpec { name: "db".into(), labels, ..Default::default() };
        let state = state(vec![volume_of(VolumeId::FIRST, spec).into()]);
        let relabel = |change| volume::relabel(&state, &Scope::Root, "db", change).is_ok();
        let none = Labels::new();
        let more = [("e".to_owned(), "f".to_owned())].into();
        let removed = ["c".to_owned()];
        assert_eq!([relabel((&none, &removed)), relabel((&more, &[]))], [true, false]);
    }
}
