//! Pushes an image: asks a manager which layers it lacks, sends them, and asks again until it is
//! stored. Each round starts from what that manager has, so a push survives its loss.

use crate::cli_context::CliContext;
use crate::command::image::archive::{self, PackedLayer, SavedImage, Section};
use crate::command::image::export::Export;
use crate::command::image::upload::{Failures, put_blob, unless_silent};
use crate::convergence::progress_reporter::TransferReporter;
use crate::output;
use anyhow::Context;
use futures::{StreamExt, stream};
use std::collections::{BTreeMap, BTreeSet};
use tokio::task::spawn_blocking;
use weft_client::{Client, RequestError};
use weft_proto::object::StoredImage;
use weft_proto::spec::{Digest, ImageRef};
use weft_proto::{Name, wire};
use weft_units::format;

/// Number of layers that are compressed while another one is sent.
const PACKED_AHEAD: usize = 2;

/// An image on its way to the managers.
pub(crate) struct Push<'a> {
    context: &'a CliContext,
    name: &'a ImageRef,
    request: wire::PutImageRequest,
    layers: BTreeMap<Digest, Section>,
    /// Where the other layers are, if `layers` has only some.
    export: Option<Export>,
    packed: BTreeMap<Digest, PackedLayer>,
    /// What the manager lacked in the last round.
    missing: Vec<wire::MissingLayer>,
    failures: Failures,
    sent_bytes: u64,
    reporter: TransferReporter,
}

impl<'a> Push<'a> {
    /// `images` has one image for each platform.
    pub(crate) fn new(
        context: &'a CliContext,
        name: &'a ImageRef,
        stack: Option<&Name>,
        images: Vec<SavedImage>,
    ) -> Self {
        let (configs, layers): (_, Vec<_>) =
            images.into_iter().map(|it| (it.config, it.layers)).unzip();
        let stack = stack.map(Name::to_string).unwrap_or_default();
        Push {
            context,
            name,
            request: wire::PutImageRequest {
                name: name.to_string(),
                stack,
                configs,
                ..Default::default()
            },
            layers: layers.into_iter().flatten().collect(),
            export: None,
            packed: BTreeMap::new(),
            missing: Vec::new(),
            failures: Failures::default(),
            sent_bytes: 0,
            reporter: TransferReporter::new(name.as_str(), context.terminal.as_ref()),
        }
    }

    /// Marks it as built by a deployment.
    pub(crate) fn built(mut self) -> Self {
        self.request.built = true;
        self
    }

    /// Takes the layers that the images lack from the engine, once a manager asks for them.
    pub(crate) fn completed_by(mut self, export: Export) -> Self {
        self.export = Some(export);
        self
    }

    /// Gives the name to an image that the cluster has, instead of sending one.
    pub(crate) fn copy_of(mut self, source: &StoredImage) -> Self {
        self.request.source_id = source.id.to_string();
        self
    }

    /// Pushes the image. If the connection breaks, `client` is replaced.
    pub(crate) async fn run(mut self, client: &mut Client) -> anyhow::Result<StoredImage> {
        let action = format!("push {}", self.name);
        let response = loop {
            let error = match self.round(client).await {
                Ok(Some(response)) => break response,
                Ok(None) => continue,
                Err(error) => error,
            };
            self.failures.recover(error, &action, self.context, client, &mut self.reporter).await?;
        };
        let image = StoredImage::try_from(response.image.unwrap_or_default())?;
        self.reporter.finish(&match (
            self.packed.len(),
            response.unchanged || self.request.configs.is_empty(),
        ) {
            (0, true) => "the cluster has this image already".to_owned(),
            (sent, _) => {
                let size = format::rounded_bytes(self.sent_bytes);
                let total = self.export.as_ref().map_or(self.layers.len(), Export::layer_count);
                format!("pushed; {sent} of {total} layers were new ({size})")
            }
        });
        output::warnings(&response.warnings);
        Ok(image)
    }

    /// Returns the response once the image is stored.
    async fn round(&mut self, client: &Client) -> anyhow::Result<Option<wire::PutImageResponse>> {
        let response = unless_silent(client.control().put_image(self.request.clone())).await;
        let response = response.map_err(RequestError::from)?.into_inner();
        if response.image.is_some() {
            return Ok(Some(response));
        }
        if response.missing != self.missing {
            (self.missing, self.failures) = (response.missing, Failures::default());
        }
        if self.missing.is_empty() {
            self.reporter.say("copying it to the other managers");
        }
        self.fetch_missing().await?;
        let mut work = Vec::new();
        for missing in self.missing.clone() {
            let id: Digest = missing.diff_id.parse()?;
            let layer = self.layers.get(&id).context("the manager asks for an unknown layer")?;
            work.push((self.packed.get(&id).cloned(), id, layer.clone(), missing));
        }
        let total = work.len();
        let packing = stream::iter(work).map(|(known, id, layer, missing)| {
            let pack = move || known.map_or_else(|| archive::pack(id, layer), Ok);
            let packed = spawn_blocking(pack);
            async move { anyhow::Ok((packed.await??, missing)) }
        });
        let mut packing = packing.buffered(PACKED_AHEAD + 1);
        for number in 1..=total {
            self.reporter.wait(&format!("compressing layer {number} of {total}"));
            let (layer, missing) = packing.next().await.context("a layer was skipped")??;
            self.packed.insert(missing.diff_id.parse()?, layer.clone());
            let is_begun = missing.partial_digest == layer.blob.digest.as_str();
            let offset = if is_begun { missing.received.min(layer.blob.size) } else { 0 };
            self.reporter.begin(&format!("layer {number} of {total}"), offset, layer.blob.size);
            self.upload(client, &layer, offset).await?;
        }
        Ok(None)
    }

    async fn fetch_missing(&mut self) -> anyhow::Result<()> {
        let Some(export) = &self.export else { return Ok(()) };
        let missing = self.missing.iter().map(|it| it.diff_id.parse::<Digest>());
        let mut wanted = missing.collect::<Result<BTreeSet<_>, _>>()?;
        wanted.retain(|id| !self.layers.contains_key(id));
        if !wanted.is_empty() {
            self.reporter.wait("exporting layers");
            self.layers.extend(export.fetch(&wanted, self.name).await?);
        }
        Ok(())
    }

    async fn upload(
        &mut self,
        client: &Client,
        layer: &PackedLayer,
        offset: u64,
    ) -> anyhow::Result<()> {
        let (sent_bytes, reporter, mut before) = (&mut self.sent_bytes, &mut self.reporter, offset);
        let progress = move |received: u64| {
            *sent_bytes += received.saturating_sub(before);
            before = received;
            reporter.advance(received);
        };
        put_blob(client, &layer.blob, offset, layer.data.after(offset), progress).await
    }
}
