//! `weft stack deploy`.

mod args;
pub(super) mod build;
mod checks;
mod deployment;
pub(super) mod differences;
mod dry_run;
mod load;
mod logins;
mod mistakes;
mod moved_tags;
mod order;
mod owners;
mod preview;
mod release;
mod take_over;
mod volumes;

pub(super) use args::DeployArgs;

use crate::cli_context::CliContext;
use crate::command::stack::deploy::deployment::{ATTEMPTS, Deployment};
use crate::command::stack::deploy::preview::Preview;
use crate::command::stack::deploy::release::{Beginning, Submitted};
use crate::command::stack::deploy::take_over::TakeOver;
use crate::command::stack::diff::Cluster;
use crate::command::stack::kept_labels::KeptLabels;
use crate::command::stack::obstacles::Obstacles;
use crate::command::stack::requests::Requests;
use crate::command::stack::{binds, defaults, files, releases};
use crate::convergence::release::{conclude, print_urls, watch};
use crate::interrupt::Interrupt;
use std::collections::BTreeMap;
use weft_client::RequestError;
use weft_proto::object::ReleaseState;
use weft_proto::spec::SecretOrConfigKind;
use weft_stack::Placed;

pub(super) async fn run(context: &CliContext, args: DeployArgs) -> anyhow::Result<()> {
    let began = tokio::time::Instant::now();
    let (mut client, mut stack) = load::connect_and_read(context, &args).await?;
    releases::print_cluster(context, &client, &args.stack).await?;
    let beginning = Beginning::now(&client, &stack, began).await?;
    let deployed = crate::fetch::deployed_with_values(&client).await?;
    if stack.services.iter().any(|it| deployed.service(&stack.name, &it.spec.name).is_some()) {
        files::print_hints(&stack.migration_hints);
    }
    let kept = KeptLabels { deployed: &deployed, stack: args.stack.as_str() };
    let last = beginning.newest.as_ref().and_then(weft_client::release::state);
    let follows_failure = matches!(last, Some(ReleaseState::RolledBack | ReleaseState::Paused));
    let mut obstacles = Obstacles { follows_failure, ..Obstacles::default() };
    let hints = obstacles.record(defaults::apply(&mut stack, kept).map_err(Into::into))?;
    files::print_hints(&hints.unwrap_or_default());
    if !args.service.is_empty() {
        let exists = |it: &weft_stack::Service| {
            deployed.service(args.stack.as_str(), &it.spec.name).is_some()
        };
        stack.select(&args.service, exists).map_err(anyhow::Error::msg)?;
    }
    let specs: Vec<_> = stack.services.iter().map(|service| &service.spec).collect();
    crate::fetch::check_variables_work(&client, &specs).await?;
    if !args.dry_run {
        release::check_size(&deployed, &stack)?;
    }
    obstacles.mistakes.extend(mistakes::find(&deployed, &stack, &args));
    files::print_hints(&differences::hints(&deployed, &stack));
    let requests = Requests { context, client: &client };
    obstacles.mistakes.extend(take_over::overlooked(requests, &deployed, &args).await);
    let mut take_over = TakeOver::find(requests, &deployed, &args).await?;
    let in_use = take_over.as_ref().map(|it| it.sources(&stack)).unwrap_or_default();
    let placed = binds::place(requests, kept, &mut stack, &in_use, args.dry_run, &mut obstacles);
    let placed = placed.await;
    let placed = obstacles.record(placed)?;
    take_over::keep_anonymous_volumes(&mut stack, &deployed);
    // In a move, the containers decide: they may have got other volumes since an earlier attempt.
    if take_over.is_none() {
        take_over::return_anonymous_volumes(requests, &mut stack, &deployed).await?;
    }
    if let Some(take_over) = take_over.as_mut().filter(|_| placed.is_some()) {
        take_over.adapt(&mut stack, &in_use, &mut obstacles).await?;
    }
    let images = build::plan(&client, &deployed, &args, &mut stack, &mut obstacles.mistakes).await;
    let images = obstacles.record(images)?;
    crate::gpus::place(&client, &mut stack.services).await?;
    let Some((placed, images)) = placed.zip(images) else {
        return Err(checks::incomplete(&client, &stack, obstacles).await);
    };
    let mut interrupt = None;
    if (images.stores_images() || !placed.large.is_empty()) && !args.dry_run {
        // Nothing is built or sent for a deployment that will be refused.
        let requests = Requests { context, client: &client };
        checks::run(requests, &mut stack, &args, obstacles.clone()).await?;
        let note = "no service has changed; deploy again to continue where this stopped";
        let built = images.run(context, &mut client, &deployed, &args, &mut stack);
        let listening = interrupt.insert(Interrupt::listen()?);
        listening.during(note, built).await?;
        let sent = binds::send_large(context, &mut client, &placed, &mut stack);
        listening.during(note, sent).await?;
    } else {
        images.run(context, &mut client, &deployed, &args, &mut stack).await?;
    }
    if args.with_registry_auth && !args.dry_run {
        logins::attach(&mut stack)?;
    }
    let requests = Requests { context, client: &client };
    let (deployment, accepted) = checks::run(requests, &mut stack, &args, obstacles).await?;
    crate::output::warnings(&accepted.mistakes);
    let stack = deployment.stack;
    let would_build = args.dry_run && images.builds();
    let deployed = deploy(deployment, beginning, interrupt, would_build, &placed);
    match take_over {
        Some(take_over) => take_over.run(requests, stack, &args, deployed).await,
        None => deployed.await,
    }
}

/// Applies a deployment that has passed all checks, and waits for its result.
async fn deploy(
    mut deployment: Deployment<'_>,
    beginning: Beginning,
    mut interrupt: Option<Interrupt>,
    would_build: bool,
    placed: &Placed,
) -> anyhow::Result<()> {
    let applied = apply_with_retries(&mut deployment, &beginning);
    let applied = match &mut interrupt {
        Some(interrupt) => interrupt.during("deploy again to finish", applied).await?,
        None => applied.await?,
    };
    match applied {
        Applied::Submitted(submitted) => {
            finish_release(&deployment, submitted, beginning.newest, placed).await
        }
        Applied::Previewed(preview) => {
            finish_dry_run(&deployment, &preview, would_build, placed).await;
            Ok(())
        }
    }
}

/// What has become of the services.
enum Applied {
    Submitted(Submitted),
    Previewed(Preview),
}

async fn finish_release(
    deployment: &Deployment<'_>,
    submitted: Submitted,
    newest: Option<weft_proto::wire::ReleaseListing>,
    placed: &Placed,
) -> anyhow::Result<()> {
    let Deployment { requests, stack, args, .. } = *deployment;
    let Requests { context, client } = requests;
    let watched =
        async { Some(watch(context, client, &args.wait, &args.stack, submitted.number?).await) };
    let listed = watched.await.transpose()?;
    let moved = deployment.moved_tags(&submitted.pinned).await;
    let is_cancelled =
        listed.as_ref().and_then(weft_client::release::state) == Some(ReleaseState::Cancelled);
    let services: BTreeMap<&str, &weft_stack::Service> =
        stack.services.iter().map(|service| (service.spec.name.as_str(), service)).collect();
    // These are only hints, and must not hide how the release has ended.
    for (deployed, _) in crate::fetch::services(client, "").await.unwrap_or_default() {
        let Some(service) = services.get(deployed.spec.name.as_str()) else { continue };
        files::print_hints(
            build::unbuilt_hint(service, &deployed)
                .filter(|_| !args.no_build || deployed.spec.task.stored_image().is_none())
                .as_slice(),
        );
        files::print_hints(release::stopped_hint(&deployed).filter(|_| !is_cancelled).as_slice());
    }
    let succeeded = listed
        .as_ref()
        .is_none_or(|it| weft_client::release::state(it) == Some(ReleaseState::Succeeded));
    binds::finish(requests, &args.stack, placed, succeeded).await;
    deployment.leave_unused_volumes().await;
    if let Some(listed) = listed {
        return conclude(client, &args.stack, &listed).await;
    }
    if deployment.announced.is_empty() && !moved {
        eprintln!("weft: stack {} is up to date", stack.name);
    }
    newest.iter().for_each(print_urls);
    Ok(())
}

async fn finish_dry_run(
    deployment: &Deployment<'_>,
    preview: &Preview,
    would_build: bool,
    placed: &Placed,
) {
    let stack = deployment.stack;
    let moved = deployment.moved_tags(&preview.pinned).await;
    // A dry run cannot compare a directory that is a secret, but knows the files that it has lost.
    let has_changes = !deployment.announced.is_empty() || moved || !placed.removals.is_empty();
    if !has_changes {
        let is_secret = |kind| kind == SecretOrConfigKind::Secret;
        let has_uncompared = stack.files.iter().any(|it| it.data.is_some() && is_secret(it.kind));
        let unless = match (would_build, has_uncompared) {
            (true, true) => ", unless a build gives a new image or a secret has changed",
            (true, false) => ", unless a build gives a new image",
            (false, true) => ", unless a secret has changed",
            (false, false) => "",
        };
        eprintln!("weft: stack {} is up to date{unless}", stack.name);
    }
    files::print_hints(&preview.unbuilt_hints);
}

async fn apply_with_retries(
    deployment: &mut Deployment<'_>,
    beginning: &Beginning,
) -> anyhow::Result<Applied> {
    let mut attempt = 1;
    loop {
        match apply(deployment, beginning).await {
            // A concurrent deployment or a rolling update changed an object. Compare the rest
            // again.
            Err(error) if attempt < ATTEMPTS && is_overtaken(&error) => {
                attempt += 1;
                deployment.cluster =
                    Cluster::fetch(deployment.requests.client, deployment.stack).await?;
                deployment.check()?;
            }
            changed => return changed,
        }
    }
}

/// Applies all changes.
async fn apply(deployment: &mut Deployment<'_>, beginning: &Beginning) -> anyhow::Result<Applied> {
    // Only a manager can check their labels, so a mistake in those should find nothing else changed.
    deployment.volumes().await?;
    deployment.record_network_owners().await?;
    deployment.networks().await?;
    deployment.record_file_owners().await?;
    deployment.files().await?;
    if deployment.args.dry_run {
        deployment.preview().await.map(Applied::Previewed)
    } else {
        deployment.submit(beginning).await.map(Applied::Submitted)
    }
}

fn is_overtaken(error: &anyhow::Error) -> bool {
    error.downcast_ref::<RequestError>().is_some_and(RequestError::is_overtaken)
}
