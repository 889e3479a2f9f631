//! Says what the spec of a task needs of the managers, and of its node.

use crate::feature::{Feature, Needs};
use crate::object::Node;
use crate::requirement::{Part, Requirement, Requirements, Requires, is_plain_name};
use crate::spec::{ContainerOptions, HealthCheck, Image, NODE_IP, NetworkRef, Protocol, TaskSpec};
use crate::template::{Template, TemplateContext};
use std::collections::BTreeSet;

impl Node {
    /// Returns a feature that tasks with this spec need on their node, and that its release lacks.
    pub fn lacks(&self, spec: &TaskSpec) -> Option<Feature> {
        let known = &self.description.features;
        // The scheduler asks this for every node and task.
        if known.len() == Feature::ALL.len() {
            return None;
        }
        spec.requirements()
            .into_iter()
            .filter(|requirement| requirement.needs != Needs::Managers)
            .map(|requirement| requirement.feature)
            .find(|feature| !known.contains(feature))
    }
}

impl Requires for TaskSpec {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            runtime: _,
            image,
            command: _,
            env: _,
            working_dir: _,
            user: _,
            hostname,
            limits: _,
            reservations: _,
            restart: _,
            constraints,
            preferences: _,
            max_per_node: _,
            reserved_generic,
            host_ports,
            proxy_protocol: _,
            health,
            files: _,
            mounts,
            options,
            template_labels: _,
            networks,
            stop_signal: _,
            stop_grace: _,
            force_update: _,
        } = self;
        found.add_if(!mounts.is_empty(), Feature::TaskOptions);
        found.add_if(!reserved_generic.keys().all(|it| is_plain_name(it)), Feature::TaskOptions);
        image.requires(found);
        options.requires(found);
        health.requires(found);
        networks.requires(found);
        found.add_if(self.needs_file_trees(), Feature::FileTrees);
        // A host name with placeholders is a template, which all releases know.
        if let Some(hostname) = hostname.as_ref().filter(|it| !it.as_str().contains("{{")) {
            found.add_name(hostname.as_str());
        }
        for constraint in constraints.iter().filter(|it| it.key == NODE_IP) {
            let part = Part::Constraint(constraint.clone());
            found.add(Requirement::of(Feature::AddressConstraints).naming(part));
        }
        for (place, text) in self.templates() {
            if Template::is_program(text, TemplateContext::Spec) {
                found.add(compose_option(format!("the template in the {place}")));
            }
        }
        add_repeated_port(found, host_ports.iter().map(|port| (port.published, port.protocol)));
    }
}

impl Requires for Image {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            reference: _,
            digest: _,
            entrypoint: _,
            pull: _,
            processors: _,
            confined,
            stored,
        } = self;
        found.add(Feature::TaskOptions);
        // An older node would run an image that it has pulled with the login of somebody else.
        found.add_if(
            *confined,
            Requirement::of(Feature::StrictAccess).on(Needs::ManagersAndItsNodes),
        );
        found.add_if(stored.is_some(), Feature::StoredImages);
    }
}

impl Requires for ContainerOptions {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            init: _,
            tty: _,
            open_stdin: _,
            attached: _,
            host_pid,
            host_ipc,
            read_only: _,
            groups: _,
            cap_add: _,
            cap_drop: _,
            security_opt: _,
            privileged: _,
            ulimits: _,
            sysctls: _,
            pids_limit: _,
            shm_bytes: _,
            devices: _,
            gpus,
            oom_score_adj: _,
            extra_hosts: _,
            granted_node_access: _,
            dns: _,
            log_driver: _,
            labels: _,
            disk_bytes: _,
            host_network: _,
            network_owner: _,
            shares_network: _,
        } = self;
        found.add_if(!self.is_default(), Feature::TaskOptions);
        if *host_pid || *host_ipc {
            found.add(compose_option("the PID or IPC namespace of the node".to_owned()));
        }
        found.add_if(gpus.is_some(), Feature::Gpus);
        found.add_if(self.is_in_shared_network(), Feature::SharedNetworks);
        found.add_if(!self.requested_node_access().is_none(), Feature::NodeAccess);
    }
}

impl Requires for HealthCheck {
    fn requires(&self, _: &mut Requirements) {
        let Self {
            command: _,
            interval: _,
            timeout: _,
            retries: _,
            start_period: _,
            start_interval: _,
        } = self;
    }
}

impl Requires for NetworkRef {
    fn requires(&self, found: &mut Requirements) {
        let Self { id: _, aliases, address: _ } = self;
        for alias in aliases {
            found.add_name(alias.as_str());
        }
    }
}

/// Adds a port that is published on several addresses.
pub(super) fn add_repeated_port(
    found: &mut Requirements,
    mut ports: impl Iterator<Item = (u16, Protocol)>,
) {
    let mut seen = BTreeSet::new();
    if let Some((port, _)) = ports.find(|port| !seen.insert(*port)) {
        found.add(compose_option(format!("port {port} on several addresses")));
    }
}

pub(super) fn compose_option(what: String) -> Requirement {
    Requirement::of(Feature::ComposeOptions).naming(Part::Described(what))
}
