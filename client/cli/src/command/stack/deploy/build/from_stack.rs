//! `--images-from`: gives a stack the very images that another one runs.

use crate::cli_context::CliContext;
use crate::command::image::push::Push;
use crate::command::stack::deploy::args::DeployArgs;
use crate::command::stack::deploy::build::jobs::image_name;
use crate::fetch::Deployed;
use crate::output;
use anyhow::{Context, bail, ensure};
use std::collections::BTreeMap;
use weft_client::Client;
use weft_proto::Name;
use weft_proto::object::{StoredImage, UpdateState};
use weft_proto::spec::{ImageRef, stack_of};
use weft_stack::Stack;

pub(crate) type Images = BTreeMap<ImageRef, StoredImage>;

/// Returns the stored images of `source`, by their names in `stack`, and pins those of registries.
pub(super) fn find(
    source: &Name,
    deployed: &Deployed,
    stored: &[StoredImage],
    stack: &mut Stack,
    mistakes: &mut Vec<String>,
) -> anyhow::Result<Images> {
    ensure!(
        !deployed.is_limited,
        "you are limited to one stack, and cannot take the images of another: push the same archive \
         to both with \"weft image push --input FILE\", and deploy with --no-build"
    );
    ensure!(
        deployed.services.iter().any(|(it, _)| stack_of(&it.spec.labels) == Some(source.as_str())),
        "there is no stack {source} to take images from: list them with \"weft stack ls\""
    );
    let mut images = Images::new();
    for service in &mut stack.services {
        let Some(name) = image_name(service).map(|name| name.short_name()) else { continue };
        let (place, other) = (&service.place, service.name_in(source.as_str()));
        let theirs = deployed.service(source.as_str(), &other).and_then(|(theirs, _)| {
            let image = theirs.spec.task.image.as_ref()?;
            Some((theirs, image, image.digest.as_ref()?, image.reference.short_name()))
        });
        if service.build.is_none() && theirs.as_ref().is_none_or(|(.., named)| *named != name) {
            continue;
        }
        let (theirs, image, digest, named) = theirs.with_context(|| {
            format!(
                "{place}: there is no service {other} with a known image: deploy {source} first"
            )
        })?;
        let is_settled = theirs.update.as_ref().is_none_or(|update| {
            matches!(update.state, UpdateState::Completed | UpdateState::RollbackCompleted)
        });
        if !is_settled {
            mistakes.push(format!("{place}: the update of {other} has not completed: wait for it"));
        }
        if named != name && named.repository() == name.repository() {
            mistakes.push(format!("{place}: {other} runs {named}, not {name}: name that tag"));
        }
        let own = service.spec.task.as_mut().and_then(|task| task.image.as_mut());
        match (stored.iter().find(|it| Some(it.id) == image.stored), own) {
            (Some(stored), _) => {
                if images
                    .insert(name.clone(), stored.clone())
                    .is_some_and(|it| it.digest != *digest)
                {
                    bail!(
                        "{place}: the services of {source} run different images as {name}: deploy it again"
                    );
                }
            }
            (None, Some(own)) => {
                (own.reference, own.digest) = (image.reference.to_string(), digest.to_string());
                own.processors.clone_from(&image.processors);
            }
            (None, None) => {}
        }
    }
    Ok(images)
}

/// Stores the images for the stack that is deployed. No data is sent.
pub(super) async fn copy(
    context: &CliContext,
    client: &mut Client,
    args: &DeployArgs,
    images: &Images,
) -> anyhow::Result<()> {
    for (name, image) in images {
        let prefix = if args.dry_run { "would " } else { "" };
        output::text(&format!(
            "{prefix}copy image {} ({}) to {name}",
            image.name,
            image.digest.short()
        ))?;
        if !args.dry_run {
            Push::new(context, name, Some(&args.stack), Vec::new())
                .copy_of(image)
                .run(client)
                .await?;
        }
    }
    Ok(())
}
