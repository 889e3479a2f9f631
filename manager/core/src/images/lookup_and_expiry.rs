//! Decides which stored image a name means, who may read it, and when it is removed. Pure.

use crate::store::State;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use weft_proto::object::{ImageOrigin, StoredImage};
use weft_proto::spec::{Digest, Image, ImageRef};
use weft_proto::time::Timestamp;
use weft_proto::{ImageId, Name, NodeId};

/// How long an image without a name or a user is kept: a deployment that has pushed it may not have
/// reached its services yet.
const UNUSED_KEPT: Duration = Duration::from_secs(60 * 60);
/// How long an old tag that a user pushed is kept. No deployment can build it again.
const PUSHED_KEPT: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// The stored images that a service can run.
#[derive(Clone, Copy, Debug)]
pub struct Visible<'a> {
    /// Those of its stack, which come first.
    pub stack: Option<&'a str>,
    /// Those of the whole cluster.
    pub shared: bool,
}

impl Visible<'_> {
    /// Returns the image that a name means now.
    pub fn current<'s>(
        self,
        state: &'s State,
        reference: &ImageRef,
    ) -> Option<&'s Arc<StoredImage>> {
        let name = reference.short_name();
        self.images(state)
            .filter(|image| image.is_current() && image.name == name)
            .max_by_key(|image| image.stack.is_some())
    }

    /// Returns the image of a repository that has this digest, preferring the reference's tag.
    pub(crate) fn with_digest<'s>(
        self,
        state: &'s State,
        reference: &ImageRef,
        digest: &Digest,
    ) -> Option<&'s Arc<StoredImage>> {
        let name = reference.short_name();
        self.images(state)
            .filter(|image| image.digest == *digest && image.name.repository() == name.repository())
            .max_by_key(|image| (image.stack.is_some(), image.name == name))
    }

    fn images(self, state: &State) -> impl Iterator<Item = &Arc<StoredImage>> {
        state.images().filter(move |image| {
            let stack = image.stack.as_ref().map(Name::as_str);
            image.origin != ImageOrigin::Cached
                && stack.map_or(self.shared, |stack| Some(stack) == self.stack)
        })
    }
}

/// Returns the ID and the name that the copy of a registry's image has in the cache; `None` if it
/// is never cached. The registry must decide whether a stack's user gets a confined image.
pub fn cache_entry(image: &Image) -> Option<(ImageId, ImageRef)> {
    let digest = image.digest.as_ref().filter(|_| !image.confined && image.stored.is_none())?;
    let name: ImageRef = image.reference.short_name().repository().parse().ok()?;
    Some((StoredImage::id_of(None, &name, digest), name))
}

/// Returns the stored image that nodes pull for an image of a spec, pushed or cached.
pub fn record_of(image: &Image) -> Option<ImageId> {
    image.stored.or_else(|| Some(cache_entry(image)?.0))
}

/// Checks whether a blob belongs to the image of a task that a node has to run.
pub fn node_may_read(state: &State, node: NodeId, digest: &Digest) -> bool {
    state
        .tasks_of_node(node)
        .filter(|task| !task.status.state.is_terminal())
        .filter_map(|task| state.image(record_of(task.spec.image.as_ref()?)?))
        .any(|image| image.blobs.iter().any(|blob| blob.digest == *digest))
}

/// Returns the [`unwanted`] images that are old enough to be removed.
pub fn expired(state: &State, now: Timestamp) -> Vec<&Arc<StoredImage>> {
    let mut images = unwanted(state, now);
    images.retain(|image| {
        let kept = if image.is_current() && !image.built { PUSHED_KEPT } else { UNUSED_KEPT };
        now.since(image.meta.updated_at) >= kept
    });
    images
}

/// Returns the unused images that have no name, or are not among the newest tags of their
/// repository, of which as many are kept as releases.
pub fn unwanted(state: &State, now: Timestamp) -> Vec<&Arc<StoredImage>> {
    let cluster = state.cluster().filter(|cluster| cluster.lets_tags_expire(now));
    let kept = cluster.map_or(u32::MAX, |cluster| cluster.settings.release_history());
    let (mut named, mut images): (Vec<_>, Vec<_>) = state.images().partition(|it| it.is_current());
    named.sort_by_key(|image| Reverse((image.meta.version, &image.name)));
    let mut tags = BTreeMap::new();
    for image in named {
        let count = tags.entry((&image.stack, image.name.repository())).or_insert(0);
        *count += 1;
        images.extend((*count > kept).then_some(image));
    }
    if !images.is_empty() {
        let used = in_use(state);
        images.retain(|image| !used.contains(&image.id));
    }
    images
}

/// Returns the images, pushed or cached, that a service, its rollback, a release or a task needs.
pub fn in_use(state: &State) -> BTreeSet<ImageId> {
    // Tasks share a few specs, and each lookup in the cache computes a hash.
    let mut seen = BTreeSet::new();
    let released = state.lasting_releases().flat_map(|release| release.specs());
    let specs = state.live_specs().chain(released.map(|(_, spec)| &*spec.task));
    let specs = specs.filter(|spec| seen.insert(std::ptr::from_ref(*spec)));
    specs.filter_map(|spec| record_of(spec.image.as_ref()?)).collect()
}

/// Changes whenever a record does.
pub fn fingerprint(state: &State) -> (usize, Option<u64>) {
    (state.images().count(), state.images().map(|image| image.meta.version).max())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{node_id, service, state, stored_image, task};
    use weft_proto::object::{Cluster, Service};
    use weft_proto::spec::TaskSpec;
    use weft_proto::task_state::TaskState;

    fn running(image: &StoredImage) -> Service {
        let mut service = service(1, 1);
        let stored = (image.origin != ImageOrigin::Cached).then_some(image.id);
        let digest = Some(image.digest.clone());
        let image = Image { stored, digest, ..Image::of(image.name.clone()) };
        service.spec.task = TaskSpec::of_image(image).into();
        service
    }

    #[test]
    fn a_name_means_the_image_of_the_own_stack_and_never_that_of_another() {
        let [shared, shop] =
            [None, Some("shop")].map(|stack| stored_image("app:latest", stack, "a"));
        let state = state(vec![shared.clone().into(), shop.clone().into()]);
        let found = |stack, shared| {
            let name = "docker.io/library/app".parse().unwrap();
            Visible { stack, shared }.current(&state, &name).map(|image| image.id)
        };
        assert_eq!(found(Some("shop"), true), Some(shop.id));
        assert_eq!(found(Some("blog"), true), Some(shared.id));
        assert_eq!(found(None, true), Some(shared.id));
        assert_eq!(found(Some("blog"), false), None);
    }

    #[test]
    fn a_node_reads_only_the_blobs_of_its_unfinished_tasks() {
        let [own, other] = ["own", "other"].map(|name| stored_image(name, None, name));
        let service = running(&own);
        let mut task = task(1, &service);
        task.node = Some(node_id(1));
        let reads = |task, node, image: &StoredImage| {
            let objects = vec![own.clone().into(), other.clone().into(), task];
            node_may_read(&state(objects), node_id(node), &image.digest)
        };
        assert!(reads(task.clone().into(), 1, &own));
        assert!(!reads(task.clone().into(), 1, &other));
        assert!(!reads(task.clone().into(), 2, &own));
        task.status.state = TaskState::Failed;
        assert!(!reads(task.into(), 1, &own));
    }

    #[test]
    fn only_images_without_a_name_or_a_user_expire() {
        let replaced = |content| StoredImage {
            replaced: Some(Timestamp::default()),
            ..stored_image("app:1", None, content)
        };
        let cached = |content| StoredImage {
            origin: ImageOrigin::Cached,
            ..stored_image("nginx", None, content)
        };
        let (unused, rollback) = (replaced("unused"), replaced("rollback"));
        let mut service = running(&cached("used"));
        service.previous = Some(Box::new(running(&rollback).spec));
        let images = [
            stored_image("app:1", None, "new"),
            unused.clone(),
            rollback,
            cached("used"),
            cached("x"),
        ];
        let state = state(images.into_iter().map(Into::into).chain([service.into()]).collect());
        let after = |minutes: i64| {
            let expired = expired(&state, Timestamp::from_millis(minutes * 60_000));
            expired.iter().map(|image| image.id).collect::<BTreeSet<_>>()
        };
        assert_eq!(after(59), BTreeSet::new());
        assert_eq!(after(61), BTreeSet::from([unused.id, cached("x").id]));
    }

    #[test]
    fn old_unused_tags_expire_once_the_cluster_lets_them_and_pushed_ones_later() {
        let tag = |version: u64, stack, built| {
            let mut image = stored_image(&format!("app:{version}"), Some(stack), "layer");
            (image.meta.version, image.built) = (version, built);
            image
        };
        let images = [tag(1, "blog", true), tag(2, "shop", false)].into_iter();
        let images: Vec<_> = images.chain((3..=6).map(|n| tag(n, "shop", true))).collect();
        let after = |cluster: &Cluster, hours: i64| {
            let mut cluster = cluster.clone();
            cluster.settings.release_history = Some(2);
            let others = [cluster.into(), running(&images[2]).into()];
            let state = state(images.iter().cloned().map(Into::into).chain(others).collect());
            let expired = expired(&state, Timestamp::from_millis(hours * 3_600_000));
            Vec::from_iter(expired.iter().map(|image| image.name.as_str())).join(" ")
        };
        let (new, old) = (crate::fixture::cluster(), weft_proto::fixture::oldest_cluster());
        assert_eq!([0, 2, 31 * 24].map(|hours| after(&new, hours)), ["", "app:4", "app:4 app:2"]);
        assert_eq!(after(&old, 31 * 24), "");
        let upgraded = old.finalized(Timestamp::default());
        assert_eq!([29, 31].map(|days| after(&upgraded, days * 24)), ["", "app:4 app:2"]);
    }
}
