//! Reads the routes of services in stack files, as if all files were deployed to the cluster.

use crate::command::stack::files::ANY_STACK;
use crate::fetch;
use std::collections::{BTreeMap, BTreeSet};
use weft_client::Client;
use weft_proto::spec::{CONTAINER_NAME_LABEL, Labels};
use weft_proto::wire;
use weft_routes::shared::{Directory, Peer, defined_middlewares, name_in_stack, resolve};
use weft_routes::{Context, Owner, PLACEHOLDER_PORT, Reading};

/// A service in a file or in the cluster.
#[derive(Debug)]
pub(super) struct Member {
    name: String,
    owner: Owner,
    labels: Labels,
    /// Names of its networks.
    networks: Vec<String>,
    /// Its aliases, and its name in its stack.
    aliases: BTreeSet<String>,
    ports: Vec<u16>,
}

impl Member {
    /// Describes a service of the stack in a `file`, whose real name is not known.
    pub(super) fn in_file(file: &str, service: &weft_stack::Service, ports: Vec<u16>) -> Self {
        let networks = service.spec.task.iter().flat_map(|task| &task.networks);
        let network = |on: &wire::NetworkAttachment| {
            let own = name_in_stack(&on.network_id, Some(ANY_STACK));
            own.map_or_else(|| on.network_id.clone(), |name| format!("{file}_{name}"))
        };
        let labels =
            service.spec.labels.iter().map(|label| (label.key.clone(), label.value.clone()));
        let aliases = networks.clone().flat_map(|on| &on.aliases).chain([&service.name]);
        Member {
            name: format!("{file}_{}", service.name),
            owner: Owner { stack: Some(file.to_owned()), confined: false },
            labels: labels.collect(),
            networks: networks.map(network).collect(),
            aliases: aliases.cloned().collect(),
            ports: if ports.is_empty() { vec![PLACEHOLDER_PORT] } else { ports },
        }
    }

    fn peer(&self) -> Peer<'_> {
        Peer {
            id: &self.name,
            name: &self.name,
            owner: self.owner.clone(),
            labels: &self.labels,
            networks: self.networks.iter().map(String::as_str).collect(),
        }
    }

    fn has_name(&self, name: &str) -> bool {
        let others = self.aliases.iter().chain(self.labels.get(CONTAINER_NAME_LABEL));
        others.chain([&self.name]).any(|own| own.eq_ignore_ascii_case(name))
    }
}

/// What the labels in the files can refer to. The default is a cluster without anything.
#[derive(Debug, Default)]
pub(super) struct Planned {
    pub(super) in_files: Vec<Member>,
    deployed: Vec<Member>,
    cluster: Context,
    middlewares: Labels,
}

impl Planned {
    /// Fetches what a cluster has.
    pub(super) async fn in_cluster(client: &Client) -> anyhow::Result<Self> {
        let (services, contexts) = fetch::services_and_routes(client, "").await?;
        let networks = fetch::networks(client, "").await?;
        let names: BTreeMap<_, _> = networks.iter().map(|one| (one.id, &one.spec.name)).collect();
        let mut deployed = Vec::new();
        for (service, _) in services {
            let (owner, on) = (contexts.owner(&service), &service.spec.task.networks);
            let aliases = on.iter().flat_map(|on| &on.aliases).map(|alias| alias.as_str());
            let short = name_in_stack(service.spec.name.as_str(), owner.stack.as_deref());
            deployed.push(Member {
                name: service.spec.name.to_string(),
                aliases: aliases.chain(short).map(str::to_owned).collect(),
                networks: on.iter().filter_map(|on| Some(names.get(&on.id)?.to_string())).collect(),
                labels: service.spec.labels.clone(),
                ports: Vec::new(),
                owner,
            });
        }
        let option =
            |(key, value): (&String, &String)| (key.replacen("@file", "", 1), value.clone());
        let middlewares = contexts.cluster.middlewares.iter().map(option).collect();
        Ok(Planned { in_files: Vec::new(), deployed, cluster: contexts.cluster, middlewares })
    }

    /// Reads the routes of a service in the files.
    pub(super) fn read(&self, service: &Member) -> Reading {
        let found = resolve(&service.peer(), self);
        let context = Context {
            ports: service.ports.clone(),
            owner: service.owner.clone(),
            middlewares: found.middlewares,
            services: found.services,
            needs_traefik_enable: true,
            ..self.cluster.clone()
        };
        let mut reading = weft_routes::read(&service.labels, &context);
        reading.problems.splice(..0, found.problems);
        reading
    }

    /// Finds services in the files, or else in the cluster, which may run older versions of them.
    fn find(&self, wanted: impl Fn(&Member) -> bool) -> Vec<Peer<'_>> {
        let all = if self.in_files.iter().any(&wanted) { &self.in_files } else { &self.deployed };
        all.iter().filter(|member| wanted(member)).map(Member::peer).collect()
    }
}

impl Directory for Planned {
    fn cluster_middlewares(&self) -> &Labels {
        &self.middlewares
    }

    fn definers(&self, middleware: &str) -> Vec<Peer<'_>> {
        self.find(|member| defined_middlewares(&member.labels).contains(middleware))
    }

    fn services_named(&self, name: &str) -> Vec<Peer<'_>> {
        self.find(|member| member.has_name(name))
    }
}
