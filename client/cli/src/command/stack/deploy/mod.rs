//! `weft stack deploy`.

mod args;
mod build;
mod deployment;
mod dry_run;
mod logins;
mod mistakes;
mod moved_tags;
mod order;
mod prune;
mod rollout;
mod services;
mod volumes;

pub(super) use args::DeployArgs;

use crate::cli_context::CliContext;
use crate::command::stack::deploy::deployment::{ATTEMPTS, Deployment};
use crate::command::stack::deploy::rollout::Rollout;
use crate::command::stack::diff::Cluster;
use crate::command::stack::requests::Requests;
use crate::command::stack::{binds, files};
use crate::interrupt::Interrupt;
use std::collections::BTreeSet;
use weft_client::RequestError;

pub(super) async fn run(context: &CliContext, args: DeployArgs) -> anyhow::Result<()> {
    let project = args.files.read_as(args.stack.as_str())?;
    files::print_hints(&project.hints);
    let mut stack = project.stack(args.stack.as_str(), &args.profile, files::SOURCES)?;
    files::print_hints(&stack.hints);
    if let Some(name) = project.name().filter(|name| *name != stack.name) {
        eprintln!(
            "weft: the file's project name is {name}, but the stack is deployed as {}",
            stack.name
        );
    }
    let mut client = context.connect().await?;
    let deployed = crate::fetch::deployed(&client).await?;
    mistakes::check(&deployed, &stack, &args)?;
    let placed = binds::place(context, &client, &deployed, &mut stack, args.dry_run).await?;
    let jobs = build::jobs(&client, &deployed, &stack, &args).await?;
    let has_images = !jobs.is_empty() || args.images_from.is_some();
    let mut interrupt = has_images.then(Interrupt::listen).transpose()?;
    if let Some(interrupt) = &mut interrupt {
        let note = "no service has changed; deploy again to continue where this stopped";
        let built = build::run(context, &mut client, &deployed, &args, &jobs, &mut stack);
        interrupt.during(note, built).await?;
    }
    if args.with_registry_auth && !args.dry_run {
        logins::attach(&client, &mut stack).await?;
    }
    crate::gpus::place(&client, &mut stack.services).await?;
    let mut deployment = Deployment {
        requests: Requests { context, client: &client },
        cluster: Cluster::fetch(&client, &stack).await?,
        stack: &stack,
        args: &args,
        announced: BTreeSet::new(),
        visited: BTreeSet::new(),
    };
    deployment.check()?;
    deployment.check_with_managers().await?;
    for hint in deployment.cluster.volume_hints(&stack) {
        eprintln!("weft: {hint}");
    }
    let applied = apply_with_retries(&mut deployment);
    let rollout = match &mut interrupt {
        Some(interrupt) => interrupt.during("deploy again to finish", applied).await?,
        None => applied.await?,
    };
    let moved = deployment.moved_tags(&rollout.pinned).await;
    if deployment.announced.is_empty() && !moved && !rollout.has_failed() {
        let would_build = args.dry_run && !args.no_build && !jobs.is_empty();
        let unless = if would_build { ", unless a build gives a new image" } else { "" };
        eprintln!("weft: stack {} is up to date{unless}", stack.name);
    }
    let unbuilt = rollout.unbuilt_hints(&stack);
    let print_unbuilt = || unbuilt.iter().for_each(|hint| eprintln!("weft: {hint}"));
    print_unbuilt();
    // By then, the errors of pulls have pushed the hints off the screen.
    let converged = deployment.converge(rollout).await.inspect_err(|_| print_unbuilt());
    if !args.dry_run {
        binds::finish(deployment.requests, &args.stack, &placed, converged.is_ok()).await;
    }
    converged
}

async fn apply_with_retries(deployment: &mut Deployment<'_>) -> anyhow::Result<Rollout> {
    let mut attempt = 1;
    loop {
        match apply(deployment).await {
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
async fn apply(deployment: &mut Deployment<'_>) -> anyhow::Result<Rollout> {
    // Only a manager can check their labels, so a mistake in those should find nothing else changed.
    deployment.volumes().await?;
    deployment.networks().await?;
    deployment.files().await?;
    deployment.renew_logins().await?;
    // Before the services, because new ones may need the same ports and data.
    deployment.prune().await?;
    deployment.services().await
}

fn is_overtaken(error: &anyhow::Error) -> bool {
    error.downcast_ref::<RequestError>().is_some_and(RequestError::is_overtaken)
}
