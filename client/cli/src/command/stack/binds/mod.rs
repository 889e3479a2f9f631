//! Asks this machine and the cluster what decides about a stack's bind mounts, and tells the user
//! where the data is.

mod ignore_rules;
mod large;
mod local_files;
mod taken_over;

pub(super) use taken_over::{TakenOver, is_shown_by, resolve};

pub(super) use large::send as send_large;

use crate::cli_context::CliContext;
use crate::command::stack::binds::local_files::LocalFiles;
use crate::command::stack::kept_labels::KeptLabels;
use crate::command::stack::obstacles::Obstacles;
use crate::command::stack::requests::Requests;
use crate::command::stack::{files, move_label, unused_binds};
use crate::fetch::{self, Deployed};
use crate::render::volume::{CopyRow, VolumeRow};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use weft_archive::Outline;
use weft_client::{Client, is_denied};
use weft_proto::object::{Node, NodeState};
use weft_proto::spec::{Constraint, DOCKER_STACK_LABEL, FileRef, ServiceSpec, stack_of};
use weft_proto::{Name, NodeId, wire};
use weft_stack::{Bind, DataPlace, Here, NodeData, Placed, Stack, Surroundings};

/// Decides what the bind mounts of a stack become in this cluster.
pub(super) async fn place(
    Requests { context, client }: Requests<'_>,
    kept: KeptLabels<'_>,
    stack: &mut Stack,
    taken_over: &TakenOver,
    dry_run: bool,
    obstacles: &mut Obstacles,
) -> anyhow::Result<Placed> {
    let hidden = local_files::hidden_code(stack);
    files::print_hints(&hidden.hints);
    let mut mounts =
        stack.services.iter().flat_map(|it| &it.spec.task).flat_map(|task| &task.mounts);
    if !mounts.any(|mount| mount.kind() == wire::mount::Kind::Bind) {
        return Ok(Placed::default());
    }
    let nodes = match fetch::nodes(client).await {
        Ok(nodes) => nodes.all,
        // Users who are limited to a stack cannot list nodes, or mount their paths.
        Err(error) if is_denied(&error) => Vec::new(),
        Err(error) => return Err(error),
    };
    let here = this_node(context, &nodes).await;
    let meets = |constraint: &Constraint| here.is_some_and(|node| node.meets(constraint));
    let deployed = kept.deployed;
    let services: Vec<ServiceSpec> = (deployed.services.iter())
        .map(|(service, _)| &service.spec)
        .filter(|spec| stack_of(&spec.labels) == Some(&stack.name))
        .cloned()
        .collect();
    let outlines = outlines(client, &services).await?;
    let volumes = fetch::volumes(client, "").await?;
    let local = LocalFiles::of(stack, kept);
    let earlier = TakenOver::earlier(stack, &volumes);
    files::print_hints(&earlier.hints());
    files::print_hints(&taken_over.advice());
    let look = |path: &Path| {
        taken_over.read(path).or_else(|| earlier.read(path)).unwrap_or_else(|| local.read(path))
    };
    let around = Surroundings {
        look: &look,
        git_ignores: &|root, path, is_dir| local.git_ignores(root, path, is_dir),
        here: here.map(|node| Here { id: node.id, meets: &meets }),
        services,
        outlines,
        volumes: volumes
            .iter()
            .map(|row| (row.name.clone(), row.copies.iter().any(may_have_data)))
            .collect(),
        owned: volumes
            .iter()
            .filter(|row| row.labels.get(DOCKER_STACK_LABEL) == Some(&stack.name))
            .map(|row| row.name.clone())
            .collect(),
        node_data: volumes.iter().flat_map(node_data).collect(),
        several_nodes: nodes.iter().filter(|node| node.status.state != NodeState::Down).count()
            != 1,
    };
    let placed = stack.place_binds(&around)?;
    obstacles.record(local.check_shared(stack, &placed).map_err(Into::into))?;
    kept.record_left_out_files(stack);
    let undecided = local.undecided(&placed, |name| {
        stack
            .services
            .iter()
            .any(|it| it.name == name && deployed.service(&stack.name, &it.spec.name).is_none())
    });
    obstacles.mistakes.extend(undecided);
    obstacles.mistakes.extend(hidden.mistakes(&placed, |bind| !has_tree(deployed, stack, bind)));
    files::print_hints(&local.hints(&placed));
    files::print_hints(&placed.hints);
    placed.removals.iter().for_each(|line| eprintln!("weft: {line}"));
    if dry_run {
        placed.sent.iter().for_each(|line| eprintln!("weft: {line}"));
        describe_all(&placed.data, &volumes).iter().for_each(|line| eprintln!("weft: {line}"));
    }
    Ok(placed)
}

/// Checks whether the service of a bind mount already gets deployed files at its target.
fn has_tree(deployed: &Deployed, stack: &Stack, bind: &Bind) -> bool {
    let own = stack.services.iter().find(|it| it.name == bind.service);
    let old = own.and_then(|it| deployed.service(&stack.name, &it.spec.name));
    old.is_some_and(|(old, _)| {
        old.spec.task.files.iter().any(|file| file.is_tree() && file.target == bind.target)
    })
}

/// Fetches the names of the files that services deploy into volumes.
async fn outlines(
    client: &Client,
    services: &[ServiceSpec],
) -> anyhow::Result<Vec<(FileRef, Outline)>> {
    let mut found = Vec::new();
    for task in services.iter().map(|spec| &spec.task) {
        let has_volume = |tree: &FileRef| task.mounts.iter().any(|it| it.target == tree.target);
        for tree in task.files.iter().filter(|file| file.is_tree() && has_volume(file)) {
            let outline = fetch::tree_outline(client, tree).await?;
            found.extend(outline.map(|outline| (tree.clone(), outline)));
        }
    }
    Ok(found)
}

/// Decides for a new cluster of several nodes, of which this machine is one if it has a daemon.
/// Returns the hints.
pub(super) fn check(stack: &mut Stack, kept: KeptLabels<'_>) -> anyhow::Result<Vec<String>> {
    let here = Here { id: NodeId::FIRST, meets: &|_| true };
    let here = weft_client::default_socket().exists().then_some(here);
    let (hidden, local) = (local_files::hidden_code(stack), LocalFiles::of(stack, kept));
    let placed = stack.place_binds(&Surroundings {
        here,
        git_ignores: &|root, path, is_dir| local.git_ignores(root, path, is_dir),
        ..Surroundings::new(&|path| local.read(path))
    })?;
    local.check_shared(stack, &placed)?;
    let mistakes =
        [local.undecided(&placed, |_| true), hidden.mistakes(&placed, |_| true)].concat();
    anyhow::ensure!(mistakes.is_empty(), "{}", mistakes.join("; "));
    Ok([hidden.hints, local.hints(&placed), placed.hints].concat())
}

/// Returns the node that this machine is. Commands on a worker reach the cluster through a context.
async fn this_node<'a>(context: &CliContext, nodes: &'a [Node]) -> Option<&'a Node> {
    nodes.first()?;
    let local = Client::connect(&context.socket()).await.ok()?;
    let info = local.local().info(wire::InfoRequest {}).await.ok()?.into_inner();
    nodes.iter().find(|node| node.id.as_str() == info.node_id)
}

fn may_have_data(copy: &CopyRow) -> bool {
    copy.node_down || !["empty", "absent"].contains(&copy.state.as_str())
}

fn node_data(row: &VolumeRow) -> impl Iterator<Item = NodeData> {
    let copies =
        row.copies.iter().filter(|copy| row.name.starts_with('/') && copy.state == "current");
    copies.flat_map(|copy| {
        copy.replicas.iter().filter_map(|replica| {
            let service = replica.rsplit_once('.')?.0.to_owned();
            Some(NodeData { service, node: copy.node_id.parse().ok()?, path: row.name.clone() })
        })
    })
}

/// Says where the data is, and removes what earlier deployments sent and no service needs. The
/// deployment does not fail for either.
pub(super) async fn finish(requests: Requests<'_>, stack: &Name, placed: &Placed, converged: bool) {
    if !placed.data.is_empty() {
        let volumes = fetch::volumes(requests.client, "").await.unwrap_or_default();
        describe_all(&placed.data, &volumes).iter().for_each(|line| eprintln!("weft: {line}"));
        if converged {
            finish_move(requests, placed, &volumes).await;
        }
    }
    if converged && let Err(error) = unused_binds::remove(requests, stack).await {
        eprintln!("weft: cannot remove the files of earlier deployments: {error:#}");
    }
}

/// Records that the copies of a Compose project's directories are now the data.
async fn finish_move(requests: Requests<'_>, placed: &Placed, volumes: &[VolumeRow]) {
    for VolumeRow { name, labels, .. } in volumes {
        if move_label::is_unfinished(labels)
            && placed.data.iter().any(|it| it.source == *name)
            && let Err(error) =
                requests.update_volume(move_label::update(name, move_label::FINISHED)).await
        {
            eprintln!("weft: cannot label volume {name}, so repeat the command: {error}");
        }
    }
}

/// Returns one line for each source.
fn describe_all(data: &[DataPlace], volumes: &[VolumeRow]) -> Vec<String> {
    let mut by_source: BTreeMap<&str, Vec<&DataPlace>> = BTreeMap::new();
    for place in data {
        by_source.entry(&place.source).or_default().push(place);
    }
    by_source.iter().map(|(source, places)| describe(source, places, volumes)).collect()
}

fn describe(source: &str, places: &[&DataPlace], volumes: &[VolumeRow]) -> String {
    let services: BTreeSet<&str> = places.iter().map(|it| it.service.as_str()).collect();
    let written: BTreeSet<&str> = places.iter().map(|it| it.written.as_str()).collect();
    let row = volumes.iter().find(|row| row.name == source);
    let copies = || row.into_iter().flat_map(|row| &row.copies);
    let is_own = |copy: &&CopyRow| {
        copy.replicas
            .iter()
            .any(|it| it.rsplit_once('.').is_some_and(|(name, _)| services.contains(name)))
    };
    let mut nodes: BTreeSet<&str> = copies().filter(is_own).map(|copy| &*copy.hostname).collect();
    if nodes.is_empty() {
        nodes = copies().map(|copy| &*copy.hostname).collect();
    }
    let place = match Vec::from_iter(nodes).as_slice() {
        [] => "on the node of its task".to_owned(),
        [node] => format!("on {node}"),
        several => format!("on {}, each with its own copy", several.join(", ")),
    };
    let kind = if source.starts_with('/') { "" } else { "volume " };
    let may_be_read_only = places.iter().all(|it| it.has_files) && !copies().any(may_have_data);
    let rule = if may_be_read_only { "; if it writes nothing there, add :ro" } else { "" };
    let verb = if services.len() == 1 { "keeps" } else { "keep" };
    let [services, written] = [services, written].map(|it| Vec::from_iter(it).join(", "));
    format!("{services} {verb} {written} in {kind}{source} {place}{rule}")
}
