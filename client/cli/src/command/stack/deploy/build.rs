//! Builds and pushes the images of a stack, before anything else changes.

use crate::cli_context::CliContext;
use crate::command::image::push::Push;
use crate::command::stack::deploy::args::DeployArgs;
use crate::command::stack::files;
use crate::{fetch, output};
use anyhow::{Context as _, bail, ensure};
use std::collections::BTreeMap;
use weft_client::Client;
use weft_proto::object::{self, StoredImage};
use weft_proto::spec::{Image, ImageRef, image_architecture, stack_of};
use weft_proto::wire;
use weft_stack::{Recipe, Service, Stack};

/// An image that the deployment builds.
#[derive(Debug)]
pub(super) struct Job {
    name: ImageRef,
    /// Where its first service is declared.
    place: String,
    recipe: Recipe,
}

/// Lists the images to build, each once.
pub(super) fn jobs(stack: &Stack, args: &DeployArgs) -> anyhow::Result<Vec<Job>> {
    let (mut jobs, mut skipped) = (Vec::<Job>::new(), Vec::new());
    for service in &stack.services {
        let Some((build, name)) = service.build.as_ref().zip(image_name(service)) else {
            continue;
        };
        if !build.always && !args.build {
            skipped.push(service.name.as_str());
            continue;
        }
        let (place, recipe) = (service.place.to_string(), build.recipe.clone()?);
        match jobs.iter().find(|job| job.name.short_name() == name.short_name()) {
            Some(job) if job.recipe != recipe => {
                bail!("{place}: image {name} is built in another way at {}: rename one", job.place)
            }
            Some(_) => {}
            None => jobs.push(Job { name, place, recipe }),
        }
    }
    if !skipped.is_empty() && !args.no_build {
        eprintln!(
            "weft: not building {}: a service that has an image is built only with --build, or with \
             pull_policy: build",
            skipped.join(", ")
        );
    }
    Ok(jobs)
}

/// Explains where a service got its image, if it has a `build` that was not run and the image is not
/// the registry's.
pub(super) fn unbuilt_hint(service: &Service, deployed: &object::Service) -> Option<String> {
    let is_built =
        service.spec.task.as_ref()?.image.as_ref().is_some_and(|it| !it.digest.is_empty());
    let image =
        deployed.spec.task.image.as_ref().filter(|_| service.build.is_some() && !is_built)?;
    source_hint(deployed.spec.name.as_str(), stack_of(&deployed.spec.labels)?, image)
}

fn source_hint(name: &str, stack: &str, image: &Image) -> Option<String> {
    let reference = &image.reference;
    match (&image.digest, image.stored) {
        (Some(_), None) => None,
        (Some(_), Some(_)) => Some(format!(
            "service {name} runs the {reference} that was pushed to the cluster; to return to the \
             registry, run \"weft image rm --force --stack {stack} {reference}\", and deploy with \
             --resolve-image always"
        )),
        (None, _) => Some(format!(
            "no registry has confirmed the image {reference} of service {name}: to build it, deploy \
             with --build"
        )),
    }
}

fn image_name(service: &Service) -> Option<ImageRef> {
    service.spec.task.as_ref()?.image.as_ref()?.reference.parse().ok()
}

/// Builds all images, then pushes them, and pins the services to them. Returns the connection.
pub(super) async fn run(
    context: &CliContext,
    args: &DeployArgs,
    jobs: &[Job],
    stack: &mut Stack,
) -> anyhow::Result<Client> {
    let mut client = context.connect().await?;
    let listed = fetch::images(&client).await?;
    let images = if args.no_build || args.dry_run {
        last_pushes(args, jobs, listed.images)?
    } else {
        let engine = args.engine.find()?;
        let mut built = Vec::new();
        for Job { name, place, recipe } in jobs {
            files::print_hints(&recipe.hints);
            let (mut images, tag) = (Vec::new(), name.short_name());
            for platform in platforms(recipe, &listed.architectures)? {
                output::text(&format!("build image {name} for {platform}"))?;
                let architecture = platform.split('/').nth(1).unwrap_or_default();
                let build = async {
                    engine.build(recipe, &tag, &platform).await?;
                    let image = engine.save(tag.as_str(), &tag).await?.swap_remove(0);
                    let got = &image.architecture;
                    ensure!(
                        got == image_architecture(architecture),
                        "the engine built it for {got}"
                    );
                    Ok(image)
                };
                images.push(build.await.map_err(|error| {
                    let advice = emulation_advice(architecture);
                    anyhow::anyhow!(
                        "{place}: cannot build {name}: {error:#}{advice}; nothing was deployed"
                    )
                })?);
            }
            built.push((name, images));
        }
        let mut pushed = BTreeMap::new();
        for (name, images) in built {
            let image =
                Push::new(context, name, Some(&args.stack), images).run(&mut client).await?;
            pushed.insert(image.name.clone(), image);
        }
        pushed
    };
    pin(stack, &images);
    Ok(client)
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

/// Finds what was last pushed under the names of the jobs.
fn last_pushes(
    args: &DeployArgs,
    jobs: &[Job],
    listings: Vec<wire::ImageListing>,
) -> anyhow::Result<BTreeMap<ImageRef, StoredImage>> {
    let stored =
        listings.into_iter().filter_map(|listing| listing.image).map(StoredImage::try_from);
    let mut stored = stored.collect::<Result<Vec<_>, _>>()?;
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
        } else {
            output::text(&format!("would build image {name}"))?;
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

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::fixture::stored_image;

    #[test]
    fn a_service_that_was_not_built_is_told_of_unless_it_runs_the_registrys_image() {
        let pushed = stored_image("app", Some("shop"), "layer");
        let mut image = Image::of(pushed.name.clone());
        assert!(source_hint("web", "shop", &image).unwrap().ends_with("deploy with --build"));
        image.digest = Some(pushed.digest);
        assert_eq!(source_hint("web", "shop", &image), None);
        image.stored = Some(pushed.id);
        let hint = source_hint("web", "shop", &image).unwrap();
        assert!(hint.contains("weft image rm --force --stack shop app"), "{hint}");
    }
}
