//! `weft stack deploy`.

mod args;
pub(super) mod build;
mod deployment;
pub(super) mod differences;
mod dry_run;
mod logins;
mod mistakes;
mod moved_tags;
mod order;
mod owners;
mod prune;
mod release;
mod rollout;
mod services;
mod volumes;

pub(super) use args::DeployArgs;

use crate::cli_context::CliContext;
use crate::command::stack::deploy::deployment::{ATTEMPTS, Deployment};
use crate::command::stack::deploy::release::{Beginning, Submitted};
use crate::command::stack::deploy::rollout::Rollout;
use crate::command::stack::diff::Cluster;
use crate::command::stack::requests::Requests;
use crate::command::stack::{binds, files, releases};
use crate::convergence::release::{conclude, print_urls, watch};
use crate::fetch::Deployed;
use crate::interrupt::Interrupt;
use anyhow::ensure;
use std::collections::BTreeSet;
use weft_client::RequestError;
use weft_proto::Behavior;
use weft_proto::object::ReleaseState;
use weft_proto::spec::SecretOrConfigKind;
use weft_stack::Placed;

pub(super) async fn run(context: &CliContext, args: DeployArgs) -> anyhow::Result<()> {
    let began = tokio::time::Instant::now();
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
    releases::print_cluster(context, &client, &args.stack).await?;
    let beginning = Beginning::now(&client, &stack, began).await?;
    let deployed = crate::fetch::deployed(&client).await?;
    if stack.services.iter().any(|it| deployed.service(&stack.name, &it.spec.name).is_some()) {
        files::print_hints(&project.migration_hints);
        files::print_hints(&stack.migration_hints);
    }
    if deployed.defaults.has(Behavior::ProtectedAddresses) {
        stack.protect_static_addresses();
    }
    stack.let_one_shots_complete(|it| match deployed.service(args.stack.as_str(), &it.spec.name) {
        // One that took the generation of an old volume keeps its policy too.
        Some((old, _)) => {
            old.defaults.has(Behavior::OneShotsComplete)
                || old.spec.task.restart == weft_proto::defaults::JOB_RESTART
                    && deployed.defaults.has(Behavior::OneShotsComplete)
        }
        None => deployed.defaults.has(Behavior::OneShotsComplete),
    });
    stack.allow_slow_starts(|it| {
        let old = deployed.service(args.stack.as_str(), &it.spec.name);
        old.map_or(deployed.defaults, |(old, _)| old.defaults).has(Behavior::WaitsForSlowStarts)
    });
    let unrouted =
        stack.copy_route_labels(|it| publishes_labels(&deployed, args.stack.as_str(), it));
    files::print_hints(&unrouted);
    if !args.service.is_empty() {
        let exists = |it: &weft_stack::Service| {
            deployed.service(args.stack.as_str(), &it.spec.name).is_some()
        };
        stack.select(&args.service, exists).map_err(anyhow::Error::msg)?;
    }
    mistakes::check(&deployed, &stack, &args)?;
    files::print_hints(&differences::hints(&deployed, &stack));
    let placed =
        binds::place(context, &client, &deployed, &mut stack, args.dry_run, args.force).await?;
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
    volumes::await_external(&client, &deployed, &stack).await?;
    let cluster = Cluster::fetch(&client, &stack).await?;
    files::print_hints(&cluster.keep_scaling(&mut stack));
    let mut deployment = Deployment {
        defaults: deployed.defaults,
        is_release: beginning.is_some(),
        requests: Requests { context, client: &client },
        cluster,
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
    let applied = apply_with_retries(&mut deployment, beginning.as_ref());
    let applied = match &mut interrupt {
        Some(interrupt) => interrupt.during("deploy again to finish", applied).await?,
        None => applied.await?,
    };
    match applied {
        Applied::ByLeader(submitted) => {
            finish_release(&deployment, submitted, beginning.and_then(|it| it.newest), &placed)
                .await
        }
        Applied::ByClient(rollout) => {
            let would_build = args.dry_run && !args.no_build && !jobs.is_empty();
            finish_rollout(&deployment, rollout, would_build, &placed).await
        }
    }
}

/// Checks whether the route labels of a service's containers may define routes. An upgrade must not
/// publish a site.
fn publishes_labels(deployed: &Deployed, stack: &str, service: &weft_stack::Service) -> bool {
    let is_default = deployed.defaults.has(Behavior::RoutesFromLabels);
    let Some((old, _)) = deployed.service(stack, &service.spec.name) else { return is_default };
    // One that took the generation of an old volume keeps the routes that it was created with.
    let routed = old.spec.task.options.network_owner.as_ref();
    let routed = routed.and_then(|it| deployed.service(stack, it.service.as_str()));
    let routes = &routed.map_or(old, |(owner, _)| owner).spec.labels;
    let mut own = old.spec.task.options.labels.keys().filter(|it| weft_routes::is_route_label(it));
    let has_copies = own.any(|key| routes.contains_key(key));
    let has_joiners_routes = old.spec.task.options.shares_network
        && routes.keys().any(|it| weft_routes::is_route_label(it));
    old.defaults.has(Behavior::RoutesFromLabels) || is_default && (has_copies || has_joiners_routes)
}

/// Who writes the services.
enum Applied {
    ByLeader(Submitted),
    ByClient(Rollout),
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
    // These are only hints, and must not hide how the release has ended.
    for (deployed, _) in crate::fetch::services(client, "").await.unwrap_or_default() {
        let name = deployed.spec.name.as_str();
        let Some(service) = stack.services.iter().find(|it| it.spec.name == name) else { continue };
        files::print_hints(
            build::unbuilt_hint(service, &deployed)
                .filter(|_| !args.no_build || deployed.spec.task.stored_image().is_none())
                .as_slice(),
        );
        files::print_hints(services::stopped_hint(&deployed).filter(|_| !is_cancelled).as_slice());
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

async fn finish_rollout(
    deployment: &Deployment<'_>,
    rollout: Rollout,
    would_build: bool,
    placed: &Placed,
) -> anyhow::Result<()> {
    let Deployment { requests, stack, args, .. } = *deployment;
    let moved = deployment.moved_tags(&rollout.pinned).await;
    if deployment.announced.is_empty() && !moved && !rollout.has_failed() {
        let is_secret = |kind| kind == SecretOrConfigKind::Secret;
        let has_uncompared =
            args.dry_run && stack.files.iter().any(|it| it.data.is_some() && is_secret(it.kind));
        let unless = match (would_build, has_uncompared) {
            (true, true) => ", unless a build gives a new image or a secret has changed",
            (true, false) => ", unless a build gives a new image",
            (false, true) => ", unless a secret has changed",
            (false, false) => "",
        };
        eprintln!("weft: stack {} is up to date{unless}", stack.name);
    }
    let unbuilt = rollout.unbuilt_hints(stack);
    files::print_hints(&unbuilt);
    // By then, the errors of pulls have pushed the hints off the screen.
    let converged =
        deployment.converge(rollout).await.inspect_err(|_| files::print_hints(&unbuilt));
    if !args.dry_run {
        binds::finish(requests, &args.stack, placed, converged.is_ok()).await;
        deployment.leave_unused_volumes().await;
    }
    converged
}

async fn apply_with_retries(
    deployment: &mut Deployment<'_>,
    beginning: Option<&Beginning>,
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
async fn apply(
    deployment: &mut Deployment<'_>,
    beginning: Option<&Beginning>,
) -> anyhow::Result<Applied> {
    // Only a manager can check their labels, so a mistake in those should find nothing else changed.
    deployment.volumes().await?;
    deployment.record_network_owners().await?;
    deployment.networks().await?;
    deployment.record_file_owners().await?;
    deployment.files().await?;
    if !deployment.args.dry_run {
        let obstacle = match beginning {
            Some(beginning) => match deployment.submit(beginning).await? {
                Some(submitted) => return Ok(Applied::ByLeader(submitted)),
                None => "the stack is too large for a release",
            },
            None => "a manager is too old for releases",
        };
        ensure!(
            deployment.args.canary.is_none(),
            "{obstacle}, which --canary needs: deploy without it"
        );
        eprintln!("weft: {obstacle}, so this command updates the services itself: let it finish");
    }
    deployment.renew_logins().await?;
    // Before the services, because new ones may need the same ports and data.
    deployment.prune().await?;
    deployment.services().await.map(Applied::ByClient)
}

fn is_overtaken(error: &anyhow::Error) -> bool {
    error.downcast_ref::<RequestError>().is_some_and(RequestError::is_overtaken)
}
