//! Runs the checks that need the cluster, and refuses a deployment with the findings of all checks.

use crate::command::stack::deploy::args::DeployArgs;
use crate::command::stack::deploy::deployment::{ATTEMPTS, Deployment};
use crate::command::stack::deploy::{mistakes, volumes};
use crate::command::stack::diff::Cluster;
use crate::command::stack::obstacles::Obstacles;
use crate::command::stack::requests::Requests;
use crate::command::stack::{files, move_label};
use crate::output;
use std::collections::BTreeSet;
use weft_client::Client;
use weft_stack::{Problem, Stack};

/// Returns a deployment that may begin, and what `--force` has accepted. `obstacles` are the findings
/// so far.
pub(super) async fn run<'a>(
    requests: Requests<'a>,
    stack: &'a mut Stack,
    args: &'a DeployArgs,
    mut obstacles: Obstacles,
) -> anyhow::Result<(Deployment<'a>, Obstacles)> {
    let mut cluster = Cluster::fetch(requests.client, stack).await?;
    files::print_hints(&cluster.keep_scaling(stack));
    volumes::await_external(requests.client, &mut cluster, stack).await?;
    obstacles.mistakes.extend(mistakes::emptied_configs(requests.client, &cluster, stack).await?);
    if !args.take_over {
        obstacles.mistakes.extend(unfinished_moves(&cluster, stack));
    }
    let mut deployment =
        Deployment { requests, cluster, stack, args, force: false, announced: BTreeSet::new() };
    let mut verdict = deployment.ask_managers().await?;
    for _ in 1..ATTEMPTS {
        if verdict.errors.is_empty() {
            break;
        }
        // A concurrent deployment may have created the same objects.
        let cluster = Cluster::fetch(requests.client, deployment.stack).await?;
        let earlier = std::mem::replace(&mut deployment.cluster, cluster);
        if deployment.has_same_requests_in(&earlier) {
            break;
        }
        verdict = deployment.ask_managers().await?;
    }
    // Otherwise they come with the changes.
    if args.dry_run {
        output::warnings(&verdict.warnings);
    }
    // A take-over stops the project's containers itself.
    if !args.take_over {
        output::warnings(&verdict.foreign_writers);
    }
    let mut problems = deployment.cluster.problems(deployment.stack);
    // Managers refuse the same objects, in words that do not know the file.
    verdict.errors.retain(|refusal| problems.iter().all(|known| known.place != refusal.place));
    problems.append(&mut verdict.errors);
    obstacles.errors.extend(lines(problems));
    obstacles.other_data.extend(lines(verdict.other_data));
    obstacles.refuse(args.force)?;
    deployment.force = args.force && obstacles.concern_managers();
    Ok((deployment, obstacles))
}

/// Describes the volumes of a stack that have only the copy of a failed or abandoned move.
fn unfinished_moves(cluster: &Cluster, stack: &Stack) -> Vec<String> {
    let mut found = Vec::new();
    for volume in &stack.volumes {
        let (place, name) = (&volume.place, &volume.spec.name);
        if cluster.volume(name).is_some_and(|it| move_label::is_unfinished(&it.spec.labels)) {
            found.push(format!(
                "{place}: volume {name} is from an unfinished move, and may be incomplete or \
                 outdated: finish that with --take-over, or, to discard the volume, {}",
                move_label::removal(name)
            ));
        }
    }
    found
}

/// Returns the refusal of a stack whose mounts or images could not be decided. Managers are not asked,
/// since they would judge other services than the files mean.
pub(super) async fn incomplete(
    client: &Client,
    stack: &Stack,
    mut obstacles: Obstacles,
) -> anyhow::Error {
    if let Ok(mut cluster) = Cluster::fetch(client, stack).await
        && volumes::await_external(client, &mut cluster, stack).await.is_ok()
    {
        obstacles.errors.extend(lines(cluster.problems(stack)));
    }
    obstacles.refusal()
}

fn lines(mut problems: Vec<Problem>) -> impl Iterator<Item = String> {
    problems.sort();
    problems.into_iter().map(|problem| problem.to_string())
}
