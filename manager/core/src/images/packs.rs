//! Finds the [packs](weft_proto::packs) that the state needs. Pure.
//!
//! They have no record of their own. A pack is needed for as long as a version of a secret lists it, and so
//! for as long as a spec, a rollback, a release or a task names that version.

use crate::store::State;
use std::collections::BTreeSet;
use weft_proto::NodeId;
use weft_proto::object::{Blob, Data, SecretOrConfig};
use weft_proto::packs::{Pack, PackList};
use weft_proto::spec::{Digest, FileRef, SecretOrConfigName};

/// A version of a secret that lists packs.
#[derive(Clone, Debug)]
pub struct PackedTree {
    /// Tells it from all others, and from all images.
    pub key: String,
    /// Name of the secret.
    pub secret: SecretOrConfigName,
    list: Data,
}

impl PackedTree {
    /// Lists its packs, each once.
    pub fn blobs(&self) -> Vec<Blob> {
        let list = PackList::decode(self.list.bytes()).unwrap_or_default();
        list.packs().map(Pack::blob).collect::<BTreeSet<_>>().into_iter().collect()
    }
}

/// Lists the trees whose packs the managers keep.
pub fn trees(state: &State) -> Vec<PackedTree> {
    let mut trees = Vec::new();
    for secret in state.secret_records() {
        trees.extend(lists(secret).map(|(number, list)| PackedTree {
            key: format!("{}/{number}", secret.id),
            secret: secret.spec.name.clone(),
            list: list.clone(),
        }));
    }
    trees
}

/// Lists the packs of all trees.
pub fn blobs(state: &State) -> BTreeSet<Blob> {
    trees(state).iter().flat_map(PackedTree::blobs).collect()
}

/// Changes whenever the [`trees`] do.
pub fn fingerprint(state: &State) -> (usize, Option<u64>) {
    let secrets = || state.secret_records().filter(|secret| lists(secret).next().is_some());
    (secrets().count(), secrets().map(|secret| secret.meta.version).max())
}

/// Checks whether a pack belongs to a tree of a task that a node has to run.
pub fn node_may_read(state: &State, node: NodeId, digest: &Digest) -> bool {
    let list = |file: &FileRef| {
        let version = state.secret_or_config(file.secret_or_config)?.versions.get(&file.version)?;
        PackList::decode(version.data.bytes())
    };
    state
        .tasks_of_node(node)
        .filter(|task| !task.status.state.is_terminal())
        .flat_map(|task| &task.spec.files)
        .filter(|file| file.is_tree())
        .filter_map(list)
        .any(|list| list.has(digest))
}

fn lists(secret: &SecretOrConfig) -> impl Iterator<Item = (u64, &Data)> {
    let versions = secret.versions.iter().map(|(number, version)| (*number, &version.data));
    versions.filter(|(_, data)| PackList::is_in(data.bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{file, node_id, secret, service, state, task};
    use weft_proto::packs::Salt;
    use weft_proto::spec::TREE_MODE;
    use weft_proto::task_state::TaskState;

    fn pack(version: u64) -> Pack {
        Pack::of(&Salt([1; 32]), &version.to_be_bytes()).unwrap()
    }

    /// A secret with two versions, each of which lists a pack of its own.
    fn site() -> SecretOrConfig {
        let mut site = secret(1, 2);
        for (number, version) in &mut site.versions {
            let list = PackList { archive: vec![pack(*number)], ..PackList::default() };
            version.data = Data::new(list.encode());
        }
        site
    }

    #[test]
    fn the_packs_of_every_kept_version_are_needed() {
        let mut site = site();
        let needed =
            |site: &SecretOrConfig| blobs(&state(vec![site.clone().into(), secret(2, 1).into()]));
        assert_eq!(needed(&site), BTreeSet::from([pack(1).blob(), pack(2).blob()]));
        site.versions.remove(&1);
        assert_eq!(needed(&site), BTreeSet::from([pack(2).blob()]));
    }

    #[test]
    fn a_node_reads_only_the_packs_of_its_unfinished_tasks() {
        let mut web = service(1, 1);
        web.spec.task.files = vec![FileRef { mode: TREE_MODE, ..file(&site(), 1) }];
        let mut task = task(1, &web);
        task.node = Some(node_id(1));
        let reads = |task, node, version| {
            let state = state(vec![site().into(), task]);
            node_may_read(&state, node_id(node), &pack(version).blob().digest)
        };
        assert!(reads(task.clone().into(), 1, 1));
        assert!(!reads(task.clone().into(), 1, 2));
        assert!(!reads(task.clone().into(), 2, 1));
        task.status.state = TaskState::Failed;
        assert!(!reads(task.into(), 1, 1));
    }
}
