//! Runs the builds of a deployment, each recipe once, and pushes what the cluster lacks.

use crate::cli_context::CliContext;
use crate::command::image::archive::SavedImage;
use crate::command::image::dockerfile::Dockerfile;
use crate::command::image::engine::Engine;
use crate::command::image::export::Export;
use crate::command::image::push::Push;
use crate::command::stack::deploy::build::jobs::Job;
use crate::command::stack::files;
use crate::error::is_transient;
use crate::output;
use anyhow::{anyhow, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use std::collections::BTreeMap;
use tokio::sync::Mutex;
use weft_client::Client;
use weft_proto::Name;
use weft_proto::object::StoredImage;
use weft_proto::spec::{Digest, ImageRef, image_architecture};
use weft_stack::Recipe;

/// Maximum number of builds at a time. Each may run a compiler that takes gigabytes of memory.
const MAX_CONCURRENT_BUILDS: usize = 4;

/// The build of a recipe.
pub(super) struct Build<'a> {
    engine: &'a Engine,
    /// The first job with this recipe, and the names of all of them.
    job: &'a Job,
    tags: Vec<ImageRef>,
    outputs: Vec<Output>,
}

/// The image for one platform.
struct Output {
    architecture: String,
    id: Option<Digest>,
    saved: Option<SavedImage>,
    export: Option<Export>,
}

/// Builds for the architectures of the `nodes`. The first failure stops the other builds.
pub(super) async fn build_all<'a>(
    engine: &'a Engine,
    jobs: &'a [Job],
    nodes: &[String],
    stored: &[StoredImage],
) -> anyhow::Result<Vec<Build<'a>>> {
    let mut builds = Vec::<Build<'a>>::new();
    for job in jobs {
        files::print_hints(&job.recipe.hints);
        let tag = job.name.short_name();
        match builds.iter_mut().find(|build| build.job.recipe.is_same_as(&job.recipe)) {
            Some(build) => build.tags.push(tag),
            None => builds.push(Build { engine, job, tags: vec![tag], outputs: Vec::new() }),
        }
    }
    let steps = builds.iter().flat_map(|build| Dockerfile::of(&build.job.recipe).first_steps());
    let steps = steps.map(|step| (step, Mutex::new(()))).collect();
    let is_alone = builds.len() == 1;
    let runs = stream::iter(&mut builds).map(|build| build.run(nodes, stored, &steps, is_alone));
    runs.buffer_unordered(MAX_CONCURRENT_BUILDS).try_collect::<()>().await?;
    Ok(builds)
}

impl Build<'_> {
    async fn run(
        &mut self,
        nodes: &[String],
        stored: &[StoredImage],
        steps: &BTreeMap<String, Mutex<()>>,
        is_alone: bool,
    ) -> anyhow::Result<()> {
        let (engine, job) = (self.engine, self.job);
        let platforms = platforms(&job.recipe, nodes)?;
        let builder = engine
            .builder(&job.recipe)
            .await
            .map_err(|it| failure(job, own_architecture(), &it))?;
        // Other builders would run a common step twice, and keep one result in the cache. The next
        // deployment would then get another image from the same files, and restart its tasks.
        let mut held = Vec::new();
        if !builder.is_buildkit() {
            for step in
                Dockerfile::of(&job.recipe).first_steps().iter().filter_map(|it| steps.get(it))
            {
                held.push(step.lock().await);
            }
        }
        let prefix = (!is_alone).then_some(job.name.as_str());
        for (index, platform) in platforms.iter().enumerate() {
            output::text(&format!("build image {} for {platform}", job.name))?;
            let architecture = platform.split('/').nth(1).unwrap_or_default().to_owned();
            let id = builder.build(&self.tags, platform, prefix).await;
            let id = id.map_err(|error| failure(job, &architecture, &error))?;
            let mut output = Output { architecture, id, saved: None, export: None };
            // The next platform takes the tag, without which the engine may not find this image.
            if index + 1 < platforms.len() && !stored.iter().any(|image| output.is_in(image)) {
                output.save(engine, job).await?;
            }
            self.outputs.push(output);
        }
        Ok(())
    }

    /// Checks whether a stored image is what was built.
    fn gave(&self, image: &StoredImage) -> bool {
        image.processors.len() == self.outputs.len()
            && self.outputs.iter().all(|it| it.is_in(image))
    }

    /// Stores the image under all of its names. It is exported only if none of `stored` is the same.
    pub(super) async fn push(
        mut self,
        context: &CliContext,
        client: &mut Client,
        stack: &Name,
        stored: &[StoredImage],
    ) -> anyhow::Result<BTreeMap<ImageRef, StoredImage>> {
        let mut pushed = BTreeMap::new();
        for tag in std::mem::take(&mut self.tags) {
            let push = |images| Push::new(context, &tag, Some(stack), images).built();
            // The one that has the name comes first, so that an unchanged image keeps its digest.
            let same = stored.iter().filter(|image| self.gave(image));
            let same = same.max_by_key(|it| {
                (it.stack.as_ref() == Some(stack), it.name == tag, it.is_current())
            });
            let copied = match same {
                Some(same) => Some(push(Vec::new()).copy_of(same).run(client).await),
                None => None,
            };
            let image = match copied {
                Some(Ok(image)) => image,
                Some(Err(error)) if is_transient(&error) => return Err(error),
                // It has expired since, or its data is lost.
                Some(Err(_)) | None => {
                    if let [output] = self.outputs.as_mut_slice()
                        && let Some(export) = output.export(self.engine).await
                    {
                        let push = push(export.images.clone()).completed_by(export);
                        pushed.insert(tag.clone(), push.run(client).await?);
                        continue;
                    }
                    let mut images = Vec::new();
                    for output in &mut self.outputs {
                        images.push(output.save(self.engine, self.job).await?);
                    }
                    push(images).run(client).await?
                }
            };
            pushed.insert(tag, image);
        }
        Ok(pushed)
    }
}

impl Output {
    /// An ID is the digest of a config, except in containerd's image store.
    fn is_in(&self, image: &StoredImage) -> bool {
        image.blobs.iter().any(|blob| Some(&blob.digest) == self.id.as_ref())
            && image.processors.iter().any(|it| it == image_architecture(&self.architecture))
    }

    /// Begins to take single layers from the engine, once. `None` leaves the image to `save`, which
    /// also reports a wrong architecture.
    async fn export(&mut self, engine: &Engine) -> Option<Export> {
        if self.export.is_none() && self.saved.is_none() {
            self.export = Export::begin(engine, self.id.as_ref()?.as_str()).await;
        }
        let architecture = image_architecture(&self.architecture);
        self.export.clone().filter(|it| it.images.iter().all(|it| it.architecture == architecture))
    }

    /// Exports the image, once.
    async fn save(&mut self, engine: &Engine, job: &Job) -> anyhow::Result<SavedImage> {
        if let Some(saved) = &self.saved {
            return Ok(saved.clone());
        }
        let saved =
            engine.save_built(self.id.as_ref(), &job.name.short_name()).await.and_then(|image| {
                let got = &image.architecture;
                ensure!(
                    got == image_architecture(&self.architecture),
                    "the engine built it for {got}"
                );
                Ok(image)
            });
        let saved = saved.map_err(|error| failure(job, &self.architecture, &error))?;
        Ok(self.saved.insert(saved).clone())
    }
}

fn failure(
    Job { name, place, .. }: &Job,
    architecture: &str,
    error: &anyhow::Error,
) -> anyhow::Error {
    let advice = emulation_advice(architecture);
    anyhow!("{place}: cannot build {name}: {error:#}{advice}; nothing was deployed")
}

/// Returns the platforms to build for. This machine's own is the last, so that it keeps the tag.
fn platforms(recipe: &Recipe, nodes: &[String]) -> anyhow::Result<Vec<String>> {
    let mut platforms = match recipe.platforms.as_slice() {
        [] => nodes.iter().map(|architecture| format!("linux/{architecture}")).collect(),
        asked => asked.to_vec(),
    };
    ensure!(
        !platforms.is_empty(),
        "no node runs container images: \"weft doctor\" on a node tells what its engine lacks"
    );
    platforms.sort_by_key(|platform| platform.split('/').nth(1) == Some(own_architecture()));
    Ok(platforms)
}

fn own_architecture() -> &'static str {
    image_architecture(std::env::consts::ARCH)
}

fn emulation_advice(architecture: &str) -> String {
    let own = own_architecture();
    if architecture == own {
        return String::new();
    }
    format!(
        " (this machine is {own}: to build for {architecture}, it needs BuildKit or Podman, and QEMU \
         for RUN; build.platforms chooses other platforms)"
    )
}
