//! `weft stack deploy`.

use crate::cli_context::CliContext;
use crate::command::registry;
use crate::command::stack::calls::Calls;
use crate::command::stack::files::FileArgs;
use crate::command::stack::plan::Cluster;
use crate::command::stack::rollout::Rollout;
use crate::command::stack::{files, members};
use crate::convergence::wait::WaitArgs;
use crate::{fetch, output};
use anyhow::{Context as _, bail};
use clap::{Args, ValueEnum};
use std::collections::BTreeSet;
use weft_client::{Client, RequestError};
use weft_proto::object::{Node, NodeState};
use weft_proto::spec::{ImageRef, SecretOrConfigKind, stack_of};
use weft_proto::{Name, wire};
use weft_stack::{File, Network, Problems, Stack};

const EXAMPLES: &str = "\
Examples:
  # create stack shop, or change what differs from the file
  weft stack deploy -c compose.yaml shop

  # a second file for production; services that the files no longer have are removed
  weft stack deploy -c compose.yaml -c production.yaml --prune shop

  # what would change
  weft stack deploy -c compose.yaml --dry-run shop

  # also look for newer images under the same names, such as latest
  weft stack deploy -c compose.yaml --resolve-image always shop";

/// Maximum number of attempts when a deployment conflicts with concurrent changes.
const ATTEMPTS: usize = 20;

/// Options of `weft stack deploy`.
#[derive(Debug, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct DeployArgs {
    /// Stack name, used as the prefix of its service and network names
    #[arg(value_name = "STACK")]
    pub(super) stack: Name,
    #[command(flatten)]
    files: FileArgs,
    /// Enable a profile, or * for all profiles (repeatable)
    #[arg(long, value_name = "PROFILE")]
    profile: Vec<String>,
    /// Remove services that are no longer in the files; services of inactive profiles are kept
    #[arg(long)]
    prune: bool,
    /// Show which objects and keys would change without making changes
    #[arg(long)]
    pub(super) dry_run: bool,
    /// When to query the registry to resolve image digests
    #[arg(long, value_enum, value_name = "WHEN", default_value = "changed")]
    pub(super) resolve_image: ResolveImage,
    /// Send your "docker login" credentials for the images' registries to the cluster (see also
    /// "weft registry login")
    #[arg(long)]
    with_registry_auth: bool,
    #[command(flatten)]
    pub(super) wait: WaitArgs,
}

/// When to resolve image digests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum ResolveImage {
    /// For every image, so that services are updated when a tag has moved
    Always,
    /// Only for images that have changed in the files
    Changed,
}

pub(super) async fn run(context: &CliContext, args: DeployArgs) -> anyhow::Result<()> {
    let project = args.files.read(false)?;
    files::print_hints(&project.hints);
    let stack = project.stack(args.stack.as_str(), &args.profile, files::SOURCES)?;
    files::print_hints(&stack.hints);
    if let Some(name) = project.name().filter(|name| *name != stack.name) {
        eprintln!("weft: the file's project name is {name}, but the stack is deployed as {}", stack.name);
    }
    let client = context.connect().await?;
    let mut deployment = Deployment {
        calls: Calls { context, client: &client },
        cluster: Cluster::fetch(&client, &stack).await?,
        stack: &stack,
        args: &args,
        told: BTreeSet::new(),
        several_nodes: several_nodes(&client).await?,
    };
    deployment.check()?;
    for hint in deployment.cluster.volume_hints(&stack) {
        eprintln!("weft: {hint}");
    }
    if args.with_registry_auth && !args.dry_run {
        // Do this first: managers query the registries for the digests of new images.
        registry::share_logins(context, &client, &registries(&stack)).await?;
    }
    let mut attempt = 1;
    let rollout = loop {
        match deployment.change().await {
            // A concurrent deployment or a rolling update changed an object. Compare the rest
            // again.
            Err(error) if attempt < ATTEMPTS && is_overtaken(&error) => {
                attempt += 1;
                deployment.cluster = Cluster::fetch(&client, &stack).await?;
                deployment.check()?;
            }
            changed => break changed?,
        }
    };
    if deployment.told.is_empty() {
        eprintln!("weft: stack {} is up to date", stack.name);
    }
    deployment.converge(rollout).await
}

fn is_overtaken(error: &anyhow::Error) -> bool {
    error.downcast_ref::<RequestError>().is_some_and(RequestError::is_overtaken)
}

/// Returns the registries of all images in a stack.
fn registries(stack: &Stack) -> BTreeSet<String> {
    stack
        .services
        .iter()
        .filter_map(|service| service.spec.task.as_ref())
        .filter_map(|task| task.image.as_ref()?.reference.parse::<ImageRef>().ok())
        .map(|image| image.registry().to_owned())
        .collect()
}

impl Cluster {
    async fn fetch(client: &Client, stack: &Stack) -> anyhow::Result<Cluster> {
        let mut files = Vec::new();
        // Older managers do not list these to users who are restricted to a stack.
        for kind in [SecretOrConfigKind::Secret, SecretOrConfigKind::Config] {
            if stack.files.iter().any(|file| file.kind == kind) {
                let found = fetch::secrets_or_configs(client, kind, "").await?;
                files.extend(found.into_iter().map(|(file, _)| file));
            }
        }
        Ok(Cluster {
            networks: fetch::networks(client, "").await?,
            volumes: members::all_volumes(client).await?,
            files,
            services: fetch::services(client, "").await?,
        })
    }
}

/// A deployment in progress.
pub(super) struct Deployment<'a> {
    pub(super) calls: Calls<'a>,
    pub(super) cluster: Cluster,
    pub(super) stack: &'a Stack,
    pub(super) args: &'a DeployArgs,
    /// Changes that have been printed.
    told: BTreeSet<String>,
    /// Tasks can run on more than one node.
    pub(super) several_nodes: bool,
}

impl Deployment<'_> {
    /// Rejects a stack that the cluster cannot run, before anything is changed.
    fn check(&self) -> anyhow::Result<()> {
        let mut problems = self.cluster.problems(self.stack);
        if self.several_nodes {
            problems.extend(self.stack.local_paths.iter().cloned());
        }
        problems.sort();
        match problems.is_empty() {
            true => Ok(()),
            false => Err(Problems(problems).into()),
        }
    }

    /// Applies all changes.
    async fn change(&mut self) -> anyhow::Result<Rollout> {
        self.networks().await?;
        self.files().await?;
        if self.args.prune {
            // Prune first: new services may need the same ports.
            self.prune().await?;
        }
        self.services().await
    }

    /// Prints a change once, and returns whether to apply it (false in a dry run).
    pub(super) fn announce(&mut self, verb: &str, kind: &str, name: &str) -> anyhow::Result<bool> {
        let prefix = if self.args.dry_run { "would " } else { "" };
        let text = format!("{prefix}{verb} {kind} {name}");
        if !self.told.contains(&text) {
            output::text(&text)?;
            self.told.insert(text);
        }
        Ok(!self.args.dry_run)
    }

    async fn networks(&mut self) -> anyhow::Result<()> {
        let stack = self.stack;
        for wanted in stack.networks.iter().filter(|network| !network.external) {
            let name = &wanted.spec.name;
            if self.cluster.network(name).is_some() {
                self.compare_network(wanted);
            } else if self.announce("create", "network", name)? {
                self.calls
                    .create_network(&wanted.spec)
                    .await
                    .with_context(|| format!("{}: cannot create the network", wanted.place))?;
            }
        }
        if !self.told.is_empty() && !self.args.dry_run {
            self.cluster.networks = fetch::networks(self.calls.client, "").await?;
        }
        Ok(())
    }

    /// Warns if the existing network differs from the one in the file.
    fn compare_network(&self, wanted: &Network) {
        let (place, name) = (&wanted.place, &wanted.spec.name);
        let Some(existing) = self.cluster.network(name) else {
            return;
        };
        let owner = stack_of(&existing.spec.labels);
        if owner != Some(self.stack.name.as_str()) {
            let owner = owner.map_or("no stack".to_owned(), |owner| format!("stack {owner}"));
            eprintln!(
                "weft: {place}: network {name} belongs to {owner}, and is used as it is: declare \
                 it with external: true"
            );
        }
        let differences = wanted.differences(existing);
        if !differences.is_empty() {
            eprintln!(
                "weft: {place}: network {name} exists with another {}, and networks cannot be \
                 changed: remove the stack to re-create it",
                differences.join(", ")
            );
        }
    }

    async fn files(&mut self) -> anyhow::Result<()> {
        let mut updated = false;
        for file in &self.stack.files {
            let Some(data) = &file.data else { continue };
            let (kind, name) = (file.kind, file.spec.name.as_str());
            let existing = self.cluster.file(kind, name);
            let template = existing.map(|existing| existing.spec.template);
            let version = existing.map(|existing| existing.current());
            if template.is_some_and(|template| template != file.spec.template) {
                bail!(
                    "{}: {kind} {name} exists with another template_driver, which cannot be \
                     changed: use a different name",
                    file.place
                );
            }
            let Some(version) = version else {
                if self.announce("create", &kind.to_string(), name)? {
                    self.calls
                        .create_file(file, data.bytes())
                        .await
                        .with_context(|| format!("{}: cannot create the {kind}", file.place))?;
                    updated = true;
                }
                continue;
            };
            if self.args.dry_run {
                // Only a manager can compare a secret.
                if kind == SecretOrConfigKind::Config && self.config_differs(file).await? {
                    self.announce("update", "config", name)?;
                    // Also report the services that use it.
                    self.cluster.renew(kind, name);
                }
                continue;
            }
            // A no-op if the data is unchanged.
            let newest = self
                .calls
                .update_file(file, data.bytes())
                .await
                .with_context(|| format!("{}: cannot update the {kind}", file.place))?;
            if newest > version {
                self.announce("update", &kind.to_string(), name)?;
                updated = true;
            }
        }
        if updated {
            // Services that use them have changed, too.
            self.cluster = Cluster::fetch(self.calls.client, self.stack).await?;
        }
        Ok(())
    }

    async fn config_differs(&self, file: &File) -> anyhow::Result<bool> {
        let found =
            fetch::secrets_or_configs(self.calls.client, file.kind, &file.spec.name).await?;
        let same = found.first().is_some_and(|(old, _)| old.data() == file.data.as_ref());
        Ok(!same)
    }
}

/// Checks whether tasks can run on more than one node.
async fn several_nodes(client: &Client) -> anyhow::Result<bool> {
    let request = wire::ListNodesRequest { read: client.read_options() };
    let listed = match client.control().list_nodes(request).await.map_err(RequestError::from) {
        Ok(listed) => listed.into_inner().nodes,
        Err(error) if error.is_transient() => return Err(error.into()),
        // Users who are restricted to a stack cannot list nodes.
        Err(_) => return Ok(true),
    };
    let nodes: Result<Vec<_>, _> = listed.into_iter().map(Node::try_from).collect();
    let up = nodes?.into_iter().filter(|node| node.status.state != NodeState::Down);
    Ok(up.count() > 1)
}
