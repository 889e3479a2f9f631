//! `weft stack rm`.

use crate::cli_context::CliContext;
use crate::command::secret_or_config;
use crate::command::stack::requests::Requests;
use crate::command::stack::rm_volumes::StackVolumes;
use crate::command::stack::{members, releases, unused_binds};
use crate::convergence::wait;
use crate::convergence::wait::WaitArgs;
use crate::error::Interrupted;
use crate::multi_target::try_together;
use crate::{fetch, output};
use anyhow::bail;
use clap::Args;
use futures::future::join5;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_client::{Client, RequestError, is_denied};
use weft_deploy::ownership::is_owned_by;
use weft_proto::object::{Network, SecretOrConfig, Service, Volume};
use weft_proto::spec::{Labels, SecretOrConfigKind, stack_of};
use weft_proto::{Name, NodeId, wire};

/// Delay between attempts to remove an object that stopping tasks still use.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Options of `weft stack rm`.
#[derive(Debug, Args)]
pub(crate) struct RmArgs {
    /// Stack names
    #[arg(required = true, value_name = "STACK")]
    stacks: Vec<Name>,
    /// Also remove the volumes that the stacks own, with their data; external volumes stay
    #[arg(short, long)]
    volumes: bool,
    /// Delete that data at once, instead of keeping it for a day
    #[arg(long, requires = "volumes")]
    purge: bool,
    #[command(flatten)]
    wait: WaitArgs,
}

/// All objects that belong to a stack.
struct Members {
    services: Vec<Service>,
    files: Vec<SecretOrConfig>,
    networks: Vec<Network>,
    volumes: StackVolumes,
}

pub(super) async fn run(context: &CliContext, args: RmArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let requests = Requests { context, client: &client };
    let mut failures = Vec::new();
    for stack in &args.stacks {
        match remove_stack(requests, stack, &args).await {
            Err(error) if error.is::<Interrupted>() => return Err(error),
            Err(error) => failures.push(error),
            Ok(()) => {}
        }
    }
    let last = failures.pop();
    failures.iter().for_each(|error| eprintln!("{}", crate::error::message(error)));
    last.map_or(Ok(()), Err)
}

/// Removes a stack if it has services, and waits for their tasks. Its volumes stay.
pub(super) async fn remove_if_deployed(requests: Requests<'_>, stack: &Name) -> anyhow::Result<()> {
    releases::cancel_all(requests.context, requests.client, stack).await?;
    let services = fetch::deployed(requests.client).await?.services;
    if !services.iter().any(|(service, _)| members::is_member(&service.spec.labels, stack)) {
        return Ok(());
    }
    let args =
        RmArgs { stacks: Vec::new(), volumes: false, purge: false, wait: WaitArgs::default() };
    remove_stack(requests, stack, &args).await
}

async fn remove_stack(requests: Requests<'_>, stack: &Name, args: &RmArgs) -> anyhow::Result<()> {
    releases::cancel_all(requests.context, requests.client, stack).await?;
    let mut members = find(requests.client, stack, args.volumes).await?;
    members.volumes.record_owners(requests).await?;
    remove(requests, stack, members, args).await
}

async fn find(client: &Client, stack: &Name, with_volumes: bool) -> anyhow::Result<Members> {
    let listing = join5(
        fetch::deployed(client),
        members::all_volumes(client),
        members::files(client, SecretOrConfigKind::Secret, stack),
        members::files(client, SecretOrConfigKind::Config, stack),
        members::networks(client, stack),
    );
    let (deployed, volumes, secrets, configs, networks) = Box::pin(listing).await;
    let deployed = deployed?;
    let volumes = StackVolumes::of(stack, &deployed, &volumes?);
    let all = deployed.services;
    let stacks: BTreeSet<String> = all
        .iter()
        .filter_map(|(service, _)| stack_of(&service.spec.labels))
        .map(str::to_owned)
        .collect();
    let services = all
        .into_iter()
        .map(|(service, _)| service)
        .filter(|service| members::is_member(&service.spec.labels, stack));
    let mut files = Vec::new();
    for listed in [secrets, configs] {
        match listed {
            Ok(found) => files.extend(found),
            // Viewers are denied.
            Err(error) if is_denied(&error) => {}
            Err(error) => return Err(error),
        }
    }
    let members = Members { services: services.collect(), files, networks: networks?, volumes };
    let left = members.files.len() + members.networks.len();
    let has_volumes = with_volumes && !members.volumes.is_empty();
    if members.services.is_empty() && left == 0 && !has_volumes {
        bail!("{}", members::unknown(stack, &stacks));
    }
    Ok(members)
}

/// Removes services first, since they use the other objects until their tasks have stopped.
async fn remove(
    requests: Requests<'_>,
    stack: &Name,
    mut members: Members,
    args: &RmArgs,
) -> anyhow::Result<()> {
    let wait = &args.wait;
    let is_labeled_by_hand = is_labeled_by_hand(stack, &members.services);
    let mut stopping = Vec::new();
    let leaving: Vec<String> =
        members.services.iter().map(|service| service.id.to_string()).collect();
    let request = async |service: Service| {
        let (tasks, _) = fetch::tasks(requests.client, service.id.as_str()).await?;
        let nodes: BTreeSet<NodeId> = tasks.iter().filter_map(|task| task.node).collect();
        let response = requests.remove_service(&service).await?;
        anyhow::Ok((service, nodes, response))
    };
    // Removals that overlap may each notice the same consequence.
    let mut printed = BTreeSet::new();
    try_together(members.services, request, |(service, nodes, response)| {
        let wire::RemoveServiceResponse { mut warnings, warned_service_ids, .. } = response;
        let mut warned = warned_service_ids.iter();
        warnings.retain(|_| warned.next().is_none_or(|id| !leaving.contains(id)));
        warnings.retain(|warning| printed.insert(warning.clone()));
        output::warnings(&warnings);
        output::text(&format!("remove service {}", service.spec.name))?;
        stopping.push((service, nodes));
        Ok(())
    })
    .await?;
    let stopped = async |(service, nodes): (Service, BTreeSet<NodeId>)| {
        wait::removed_everywhere(requests.context, requests.client, wait, &service, &nodes).await
    };
    try_together(stopping, stopped, Ok).await?;
    members.volumes.add_anonymous(stack, &members::all_volumes(requests.client).await?);
    let files = members.files.into_iter().map(Object::File);
    let networks = members.networks.into_iter().map(Object::Network);
    let (mut objects, external): (Vec<Object>, Vec<Object>) = files
        .chain(networks)
        .partition(|object| is_labeled_by_hand || is_owned_by(object.labels(), stack.as_str()));
    if args.volumes {
        let object = |volume| Object::Volume { volume, stack: stack.clone(), purge: args.purge };
        objects.extend(members.volumes.removable().into_iter().map(object));
    }
    // Even with --detach: nothing else would remove what stopping tasks still use.
    let left = remove_objects(requests, objects, wait.timeout()).await?;
    unused_binds::remove_volumes(requests, stack, !wait.limit().is_zero()).await?;
    let volumes = members::all_volumes(requests.client).await?;
    let mut kept: Vec<String> = external.iter().map(Object::describe_kept).collect();
    kept.extend(members.volumes.describe_kept(stack, &volumes));
    super::files::print_hints(&kept);
    if left.is_empty() {
        return Ok(());
    }
    let option = if args.volumes { "--volumes " } else { "" };
    bail!(
        "stack {stack} was not removed completely; run \"weft stack rm {option}{stack}\" again later:\n{}",
        left.join("\n")
    )
}

/// Checks whether a stack comes from no file. Its label is then all that says what goes with it.
fn is_labeled_by_hand(stack: &Name, services: &[Service]) -> bool {
    !services.is_empty() && !services.iter().any(|it| is_owned_by(&it.spec.labels, stack.as_str()))
}

/// An object that services use.
enum Object {
    File(SecretOrConfig),
    Network(Network),
    Volume { volume: Volume, stack: Name, purge: bool },
}

impl Object {
    fn kind_and_name(&self) -> (String, &str) {
        match self {
            Object::File(file) => (file.kind.to_string(), file.spec.name.as_str()),
            Object::Network(network) => ("network".to_owned(), network.spec.name.as_str()),
            Object::Volume { volume, .. } => ("volume".to_owned(), &volume.spec.name),
        }
    }

    fn name(&self) -> String {
        let (kind, name) = self.kind_and_name();
        format!("{kind} {name}")
    }

    fn labels(&self) -> &Labels {
        match self {
            Object::File(file) => &file.spec.labels,
            Object::Network(network) => &network.spec.labels,
            Object::Volume { volume, .. } => &volume.spec.labels,
        }
    }

    fn describe_kept(&self) -> String {
        let (kind, name) = self.kind_and_name();
        format!(
            "{kind} {name} is kept, since the stack does not own it: \"weft {kind} rm {name}\" removes it"
        )
    }

    /// Removes the object, and returns notes for the user.
    async fn remove(&self, requests: Requests<'_>) -> Result<Vec<String>, RequestError> {
        match self {
            Object::File(file) => {
                let (kind, id) = (file.kind, file.id.as_str());
                secret_or_config::remove(requests.context, requests.client, kind, id)
                    .await
                    .map(|_| Vec::new())
            }
            Object::Network(network) => {
                requests.remove_network(network.id.as_str()).await.map(|()| Vec::new())
            }
            Object::Volume { volume, stack, purge } => {
                requests.remove_volume(volume, stack, *purge).await
            }
        }
    }
}

/// Removes objects, and returns the remaining ones with the reasons. It retries instead of waiting
/// first, because users who are restricted to a stack cannot see the tasks of removed services.
async fn remove_objects(
    requests: Requests<'_>,
    mut objects: Vec<Object>,
    limit: Duration,
) -> anyhow::Result<Vec<String>> {
    let started = Instant::now();
    loop {
        let mut left = Vec::new();
        let mut reasons = Vec::new();
        let mut stopping = false;
        let request = async |object: Object| {
            let removed = object.remove(requests).await;
            anyhow::Ok((object, removed))
        };
        try_together(objects, request, |(object, removed)| {
            match removed {
                Ok(notes) => {
                    output::text(&format!("remove {}", object.name()))?;
                    notes.iter().for_each(|note| eprintln!("{note}"));
                }
                Err(error) => {
                    reasons.push(format!("{}: {error}", object.name()));
                    stopping |= error.waits_for_task();
                    left.push(object);
                }
            }
            Ok(())
        })
        .await?;
        if !stopping || started.elapsed() >= limit {
            return Ok(reasons);
        }
        objects = left;
        sleep(RETRY_DELAY).await;
    }
}
