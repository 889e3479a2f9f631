//! Holds the state of a deployment, and creates and updates its networks, secrets and configs.

use crate::command::stack::deploy::args::DeployArgs;
use crate::command::stack::diff::Cluster;
use crate::command::stack::members;
use crate::command::stack::requests::Requests;
use crate::fetch::Deployed;
use crate::multi_target::try_together;
use crate::{fetch, output};
use anyhow::Context as _;
use std::collections::BTreeSet;
use weft_client::Client;
use weft_deploy::plan::{ended_in_failure, is_repeated};
use weft_proto::object::{SecretOrConfig, Service};
use weft_proto::spec::{SecretOrConfigKind, stack_of};
use weft_stack::{File, Network, Problems, Stack};

/// Maximum number of attempts when a deployment conflicts with concurrent changes.
pub(super) const ATTEMPTS: usize = 20;

impl Cluster {
    pub(super) async fn fetch(client: &Client, stack: &Stack) -> anyhow::Result<Cluster> {
        let mut files: Vec<SecretOrConfig> = Vec::new();
        for kind in [SecretOrConfigKind::Secret, SecretOrConfigKind::Config] {
            if stack.files.iter().any(|file| file.kind == kind) {
                let found = fetch::secrets_or_configs(client, kind, "").await?;
                files.extend(found.into_iter().map(|(file, _)| file));
            }
        }
        let sent = stack.files.iter().filter(|file| file.data.is_some());
        let sent: BTreeSet<_> = sent.map(|file| (file.kind, file.spec.name.as_str())).collect();
        let unsent = files.iter().filter(|it| !sent.contains(&(it.kind, it.spec.name.as_str())));
        let unsent = unsent.map(|file| file.id).collect();
        let listings = members::volume_listings(client).await?;
        let volumes = listings.iter().filter_map(|listing| listing.volume.clone());
        let networks = fetch::networks(client, "").await?;
        let Deployed { services, is_limited, .. } = fetch::deployed(client).await?;
        Ok(Cluster {
            networks,
            volumes: volumes.map(TryInto::try_into).collect::<Result<_, _>>()?,
            listings,
            files,
            unsent,
            services,
            is_limited,
        })
    }
}

/// A deployment in progress.
pub(super) struct Deployment<'a> {
    pub(super) requests: Requests<'a>,
    pub(super) cluster: Cluster,
    pub(super) stack: &'a Stack,
    pub(super) args: &'a DeployArgs,
    /// Whether managers are told to accept other data; see [`super::checks`].
    pub(super) force: bool,
    /// Changes that have been printed.
    pub(super) announced: BTreeSet<String>,
}

impl Deployment<'_> {
    /// Rejects a stack that the cluster cannot run after a concurrent change.
    pub(super) fn check(&self) -> anyhow::Result<()> {
        let mut problems = self.cluster.problems(self.stack);
        problems.sort();
        if problems.is_empty() { Ok(()) } else { Err(Problems(problems).into()) }
    }

    /// Prints a change once, and returns whether to apply it (false in a dry run).
    pub(super) fn announce(&mut self, verb: &str, kind: &str, name: &str) -> anyhow::Result<bool> {
        let prefix = if self.args.dry_run { "would " } else { "" };
        let text = format!("{prefix}{verb} {kind} {name}");
        if !self.announced.contains(&text) {
            output::text(&text)?;
            self.announced.insert(text);
        }
        Ok(!self.args.dry_run)
    }

    /// Checks whether a service has failed and stays so, unless the deployment runs it again as
    /// `docker compose up` would. Other jobs may be unsafe to repeat.
    pub(super) async fn has_failed(
        &self,
        service: &weft_stack::Service,
        old: &Service,
    ) -> anyhow::Result<bool> {
        if !is_repeated(old, service.awaited) {
            return Ok(false);
        }
        // The counts do not tell a task that is starting from one that has failed.
        let (tasks, _) = fetch::tasks(self.requests.client, old.id.as_str()).await?;
        Ok(ended_in_failure(old, &Vec::from_iter(&tasks)))
    }

    pub(super) async fn networks(&mut self) -> anyhow::Result<()> {
        let stack = self.stack;
        let requests = self.requests;
        let mut missing = Vec::new();
        for wanted in stack.networks.iter().filter(|network| !network.external) {
            let name = &wanted.spec.name;
            if self.cluster.network(name).is_some() {
                self.name_other_owner(wanted);
            } else if self.announce("create", "network", name)? {
                missing.push(wanted);
            }
        }
        // The cluster must not give away a subnet that another network of the stack states.
        let (allocated, stated): (Vec<&Network>, Vec<&Network>) = missing
            .into_iter()
            .partition(|it| it.spec.subnet.is_empty() && it.spec.subnet6.is_empty());
        for networks in [stated, allocated] {
            let create = async |wanted: &Network| {
                let created = requests.create_network(&wanted.spec).await;
                created.with_context(|| format!("{}: cannot create the network", wanted.place))
            };
            try_together(networks, create, Ok).await?;
        }
        if !self.announced.is_empty() && !self.args.dry_run {
            self.cluster.networks = fetch::networks(self.requests.client, "").await?;
        }
        Ok(())
    }

    /// Says so if an existing network will not go with the stack.
    fn name_other_owner(&self, wanted: &Network) {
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
    }

    pub(super) async fn files(&mut self) -> anyhow::Result<()> {
        let mut updated = false;
        // Each gets all of its changes in one update, when its turn comes.
        let services = self.stack.services.iter();
        let mut deferred: Vec<String> = services.map(|service| service.spec.name.clone()).collect();
        deferred.extend(self.stack.unselected().filter(|_| !self.args.service.is_empty()).cloned());
        let mut written = Vec::new();
        let stack = self.stack;
        let requests = self.requests;
        let is_dry_run = self.args.dry_run;
        let sent = stack.files.iter().filter_map(|file| {
            let existing = self.cluster.file(file.kind, file.spec.name.as_str());
            Some(Sent {
                file,
                data: file.data.as_ref()?.bytes(),
                version: existing.map(|existing| existing.current()),
            })
        });
        let sent: Vec<Sent<'_>> = sent.collect();
        let send = async |index: usize| {
            let sent = &sent[index];
            let newest = if is_dry_run {
                sent.preview(requests.client).await?
            } else {
                sent.write(requests, &deferred).await?
            };
            anyhow::Ok((index, newest))
        };
        try_together(0..sent.len(), send, |(index, newest)| {
            let Sent { file, version, .. } = sent[index];
            let kind = file.kind;
            let name = file.spec.name.as_str();
            let is_changed = version.is_none_or(|version| newest > version);
            if is_changed {
                let verb = if version.is_some() { "update" } else { "create" };
                updated |= self.announce(verb, &kind.to_string(), name)?;
            } else if is_dry_run && kind == SecretOrConfigKind::Secret {
                eprintln!("weft: secret {name} cannot be read back, so it was not compared");
            }
            // A dry run also reports the services that use a changed config.
            if !is_dry_run || (is_changed && version.is_some()) {
                written.push((file, newest));
            }
            Ok(())
        })
        .await?;
        if updated {
            // The specs of the services that use them differ now.
            self.cluster = Cluster::fetch(self.requests.client, self.stack).await?;
        }
        // A concurrent deployment may have added its own versions since.
        written.into_iter().for_each(|(file, version)| {
            self.cluster.set_version(file.kind, &file.spec.name, version)
        });
        Ok(())
    }
}

/// A secret or config whose data the stack's files have.
struct Sent<'a> {
    file: &'a File,
    data: &'a [u8],
    /// Its current version, if it exists.
    version: Option<u64>,
}

impl Sent<'_> {
    /// Stores the data, and returns the number of its version.
    async fn write(&self, requests: Requests<'_>, deferred: &[String]) -> anyhow::Result<u64> {
        let place = &self.file.place;
        let kind = self.file.kind;
        if self.version.is_none() {
            let created = requests.create_file(self.file, self.data).await;
            created.with_context(|| format!("{place}: cannot create the {kind}"))?;
            return Ok(1);
        }
        // A no-op if the data is unchanged.
        let updated = requests.update_file(self.file, self.data, deferred).await;
        updated.with_context(|| format!("{place}: cannot update the {kind}"))
    }

    /// Returns the number that its version would have. A secret counts as unchanged.
    async fn preview(&self, client: &Client) -> anyhow::Result<u64> {
        let Some(version) = self.version else {
            return Ok(1);
        };
        let file = self.file;
        if file.kind == SecretOrConfigKind::Secret {
            return Ok(version);
        }
        let found = fetch::secrets_or_configs(client, file.kind, &file.spec.name).await?;
        let same = found.first().is_some_and(|(old, _)| old.data() == file.data.as_ref());
        Ok(if same { version } else { version.saturating_add(1) })
    }
}
