//! Builds and pushes the images of a stack, before anything else changes.

mod from_stack;
mod jobs;
mod produce;

pub(crate) use jobs::check;
pub(super) use jobs::unbuilt_hint;

use crate::cli_context::CliContext;
use crate::command::stack::deploy::args::DeployArgs;
use crate::command::stack::deploy::build::from_stack::Images;
use crate::command::stack::deploy::build::jobs::{Job, image_name, stored_images};
use crate::fetch::Deployed;
use crate::{fetch, output};
use anyhow::Context as _;
use std::collections::BTreeMap;
use weft_client::Client;
use weft_proto::object::{ImageOrigin, StoredImage};
use weft_proto::spec::ImageRef;
use weft_proto::wire;
use weft_stack::Stack;

/// The images of a deployment that come neither from a registry nor from the nodes.
pub(super) struct Plan {
    jobs: Vec<Job>,
    /// Those of `--images-from`.
    copies: Images,
}

/// Decides where the images come from, and pins the services to those that exist. Changes nothing.
pub(super) async fn plan(
    client: &Client,
    deployed: &Deployed,
    args: &DeployArgs,
    stack: &mut Stack,
    mistakes: &mut Vec<String>,
) -> anyhow::Result<Plan> {
    let mut plan =
        Plan { jobs: jobs::jobs(client, deployed, stack, args).await?, copies: Images::new() };
    if let Some(source) = &args.images_from {
        let stored = stored_images(fetch::images(client).await?.images)?;
        plan.copies = from_stack::find(source, deployed, &stored, stack, mistakes)?;
        pin(stack, &plan.copies);
    } else if (args.no_build || args.dry_run) && !plan.jobs.is_empty() {
        let stored = stored_images(fetch::images(client).await?.images)?;
        pin(stack, &last_pushes(args, &plan.jobs, stored)?);
    }
    if args.no_build {
        plan.jobs.clear();
    }
    Ok(plan)
}

impl Plan {
    pub(super) fn builds(&self) -> bool {
        !self.jobs.is_empty()
    }

    /// Checks whether it brings any image into the cluster.
    pub(super) fn stores_images(&self) -> bool {
        self.builds() || !self.copies.is_empty()
    }

    /// Brings the images into the cluster, and pins the services to them; a dry run only names them.
    /// If the connection breaks, `client` is replaced.
    pub(super) async fn run(
        &self,
        context: &CliContext,
        client: &mut Client,
        deployed: &Deployed,
        args: &DeployArgs,
        stack: &mut Stack,
    ) -> anyhow::Result<()> {
        from_stack::copy(context, client, args, &self.copies).await?;
        if args.dry_run || !self.builds() {
            let announce = |job: &Job| output::text(&format!("would build image {}", job.name));
            return self.jobs.iter().try_for_each(announce);
        }
        let listed = fetch::images(client).await?;
        let mut stored = stored_images(listed.images)?;
        // Others do not rely on what the user of a stack claimed about an image's content.
        stored.retain(|image| deployed.is_limited || image.origin == ImageOrigin::Pushed);
        let engine = args.engine.find()?;
        let mut images = BTreeMap::new();
        for built in produce::build_all(&engine, &self.jobs, &listed.architectures, &stored).await?
        {
            images.extend(built.push(context, client, &args.stack, &stored).await?);
        }
        pin(stack, &images);
        Ok(())
    }
}

/// Finds what was last pushed under the names of the jobs.
fn last_pushes(
    args: &DeployArgs,
    jobs: &[Job],
    mut stored: Vec<StoredImage>,
) -> anyhow::Result<BTreeMap<ImageRef, StoredImage>> {
    stored
        .retain(|it| it.is_current() && it.stack.as_ref().is_none_or(|stack| *stack == args.stack));
    let mut found = BTreeMap::new();
    for Job { name, place, .. } in jobs {
        let named = stored.iter().filter(|image| image.name == name.short_name());
        let last = named.max_by_key(|image| image.stack.is_some());
        if args.no_build {
            last.with_context(|| {
                format!("{place}: image {name} was never pushed: omit --no-build")
            })?;
        }
        found.extend(last.map(|image| (image.name.clone(), image.clone())));
    }
    Ok(found)
}

/// Gives the images to all services that name them, also those without `build`.
fn pin(stack: &mut Stack, images: &BTreeMap<ImageRef, StoredImage>) {
    for service in &mut stack.services {
        let stored = image_name(service).and_then(|name| images.get(&name.short_name()));
        let image = service.spec.task.as_mut().and_then(|task| task.image.as_mut());
        if let Some((image, stored)) = image.zip(stored) {
            image.digest = stored.digest.to_string();
            image.processors.clone_from(&stored.processors);
            // In Compose files, it only keeps a built image from being looked up in a registry.
            if image.pull() == wire::PullPolicy::Never {
                image.set_pull(wire::PullPolicy::Missing);
            }
        }
    }
}
