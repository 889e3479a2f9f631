//! Takes single layers of a large image from Docker, which pushes them to an [`Inbox`].
//!
//! Any local user can write to the inbox. So a config counts only if the image's ID leads to it, and
//! a layer only if it has the content that this config lists, which `archive::pack` checks.

use crate::command::image::archive::{SavedImage, Section};
use crate::command::image::engine::Engine;
use crate::command::image::inbox::{Inbox, Received, Skip};
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::oci::{Compression, Config, Descriptor, Manifest};
use weft_proto::spec::{Digest, ImageRef};

/// Smaller images are saved, which takes one call of the engine instead of several. An estimate.
const MIN_IMAGE_BYTES: u64 = 32 << 20;

/// An image in an engine that reaches this machine's loopback.
#[derive(Clone, Debug)]
pub(crate) struct Export {
    engine: Engine,
    id: Digest,
    /// One for each platform, with the layers that the engine has sent unasked.
    pub(crate) images: Vec<SavedImage>,
    /// The diff ID of each layer, by the digest under which the engine knows it.
    diff_ids: BTreeMap<Digest, Digest>,
}

impl Export {
    /// Gets the configs of an image. Returns `None` if it has to be saved instead.
    pub(crate) async fn begin(engine: &Engine, image: &str) -> Option<Self> {
        let found = engine.inspect_tagged(image).await?;
        if found.size < MIN_IMAGE_BYTES || engine.is_podman().await || !reaches_us(engine).await {
            return None;
        }
        let id = found.id;
        let mut received = push(engine, &id, Skip::AllBut(id.clone())).await?;
        let manifests = manifests(&received, &id)?;
        let configs = manifests.iter().map(config).collect::<Option<Vec<_>>>()?;
        // With containerd's image store, only the manifests tell which blobs are configs.
        if !configs.iter().all(|it| received.blobs.contains_key(it)) {
            let skip = Skip::Only(manifests.iter().flat_map(layers).collect());
            received.blobs.extend(push(engine, &id, skip).await?.blobs);
        }
        let mut images = Vec::new();
        let mut diff_ids = BTreeMap::new();
        for (manifest, digest) in manifests.iter().zip(&configs) {
            let config = received.blobs.get(digest)?.clone().document().ok()?;
            let parsed: Config = serde_json::from_slice(&config).ok()?;
            let listed: BTreeMap<_, _> =
                layers(manifest).zip(parsed.diff_ids().iter().cloned()).collect();
            let layers = sent_layers(&listed, &received);
            diff_ids.extend(listed);
            images.push(SavedImage { config, architecture: parsed.platform.architecture, layers });
        }
        Some(Export { engine: engine.clone(), id, images, diff_ids })
    }

    /// Returns the number of different layers.
    pub(super) fn layer_count(&self) -> usize {
        self.diff_ids.values().collect::<BTreeSet<_>>().len()
    }

    /// Gets at least the layers with these diff IDs, if need be by saving the image.
    pub(super) async fn fetch(
        &self,
        wanted: &BTreeSet<Digest>,
        name: &ImageRef,
    ) -> anyhow::Result<BTreeMap<Digest, Section>> {
        let pushed = self.fetch_by_push(wanted).await.unwrap_or_default();
        if wanted.iter().all(|id| pushed.contains_key(id)) {
            return Ok(pushed);
        }
        let saved = self.engine.save(self.id.as_str(), name).await?;
        Ok(saved.into_iter().flat_map(|image| image.layers).collect())
    }

    async fn fetch_by_push(&self, wanted: &BTreeSet<Digest>) -> Option<BTreeMap<Digest, Section>> {
        // It may have lost its tag since.
        self.engine.inspect_tagged(self.id.as_str()).await?;
        let others = self.diff_ids.iter().filter(|(_, id)| !wanted.contains(*id));
        let skip = Skip::Only(others.map(|(digest, _)| digest.clone()).collect());
        let received = push(&self.engine, &self.id, skip).await?;
        // The classic store compresses a layer anew, which may give it another digest.
        let mut listed = BTreeMap::new();
        for (manifest, image) in manifests(&received, &self.id)?.iter().zip(&self.images) {
            let parsed: Config = serde_json::from_slice(&image.config).ok()?;
            listed.extend(layers(manifest).zip(parsed.diff_ids().iter().cloned()));
        }
        Some(sent_layers(&listed, &received))
    }
}

/// Checks that the engine's loopback is ours, since it would otherwise push to whoever has the port
/// there. It is asked for a digest that nobody has content for.
async fn reaches_us(engine: &Engine) -> bool {
    let Ok(inbox) = Inbox::open(Skip::Only(BTreeSet::new())).await else { return false };
    let digest = Digest::of(&rand::random::<u128>().to_be_bytes());
    engine.output("pull", &[&format!("{}@{digest}", inbox.repository)]).await;
    inbox.take().await.asked.contains(&digest)
}

async fn push(engine: &Engine, id: &Digest, skip: Skip) -> Option<Received> {
    let inbox = Inbox::open(skip).await.ok()?;
    engine.push(id, &inbox.repository).await?;
    Some(inbox.take().await)
}

/// Finds the manifest of each platform. An ID is the digest of an index, a manifest or a config.
fn manifests(received: &Received, id: &Digest) -> Option<Vec<Manifest>> {
    let parse = |digest: &Digest| {
        let document = received.blobs.get(digest)?.clone().document().ok()?;
        serde_json::from_slice::<Manifest>(&document).ok()
    };
    if !received.manifests.contains(id) {
        let mut all = received.manifests.iter().filter_map(parse);
        return Some(vec![all.find(|it| config(it).as_ref() == Some(id))?]);
    }
    let top = parse(id)?;
    if top.config.is_some() {
        return Some(vec![top]);
    }
    let is_linux = |it: &&Descriptor| it.platform.as_ref().is_some_and(|it| it.os == "linux");
    let found = top.manifests.iter().filter(is_linux).map(|it| parse(&it.blob().digest));
    found.collect::<Option<Vec<_>>>().filter(|found| !found.is_empty())
}

fn config(manifest: &Manifest) -> Option<Digest> {
    manifest.config.as_ref().map(|it| it.blob().digest)
}

fn layers(manifest: &Manifest) -> impl Iterator<Item = Digest> {
    manifest.layers.iter().flatten().map(|it| it.blob().digest)
}

/// Returns the layers that have arrived, by diff ID, except those whose content cannot be checked.
fn sent_layers(
    listed: &BTreeMap<Digest, Digest>,
    received: &Received,
) -> BTreeMap<Digest, Section> {
    let sent = listed.iter().filter_map(|(digest, id)| {
        let data = received.blobs.get(digest)?;
        let is_checked = matches!(data.compression(), Ok(Compression::None | Compression::Gzip));
        is_checked.then(|| (id.clone(), data.clone()))
    });
    sent.collect()
}
