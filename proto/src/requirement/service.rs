//! Says what services, their tasks and releases need. The manager adds what route labels need, since
//! only it can read them.

use crate::feature::{Feature, Needs};
use crate::object::{
    FOLLOW_TAG_LABEL, RESCHEDULE_DELAY_LABEL, ReleaseStep, STANDBY_LABEL, Service, StackRelease,
    StoredImage, Task, WITHHOLD_PORTS_LABEL,
};
use crate::requirement::task_spec::add_repeated_port;
use crate::requirement::{Part, Requirement, Requirements, Requires, Strength};
use crate::spec::{Labels, ServiceSpec};

impl Requires for Service {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            meta: _,
            id: _,
            spec,
            vips: _,
            ports: _,
            previous,
            update: _,
            run: _,
            stopped,
            routes,
            spec_version: _,
            followed,
            dump_authors,
            defaults,
            docker,
        } = self;
        spec.requires(found);
        // A rollback would bring it back.
        previous.requires(found);
        docker.iter().for_each(|request| request.replaced.requires(found));
        found.add_if(*stopped, Feature::StoppedServices);
        // Routes are labels, which every release keeps. This record prevents their conflicts.
        found.add_if(routes.is_some(), Feature::HttpRouting);
        found.add_if(followed.is_some(), Feature::StoredImages);
        found.add_if(!dump_authors.is_empty(), Feature::DumpAuthors);
        found.add_if(!defaults.is_first(), Feature::ComposeDefaults);
    }
}

impl Requires for ServiceSpec {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            name,
            labels,
            task,
            mode: _,
            update: _,
            rollback: _,
            schedule: _,
            endpoint_mode: _,
            vip_scheduler: _,
            prefer,
            ports,
        } = self;
        task.requires(found);
        found.add_name(name.as_str());
        add_labels(found, labels);
        found.add_if(!prefer.is_none(), Feature::PreferNear);
        let published = ports.iter().filter_map(|port| Some((port.published?, port.protocol)));
        add_repeated_port(found, published);
    }
}

/// Adds the labels that an older manager would store, but not act on.
fn add_labels(found: &mut Requirements, labels: &Labels) {
    found.add_if(labels.contains_key(FOLLOW_TAG_LABEL), Feature::StoredImages);
    found.add_if(labels.contains_key(RESCHEDULE_DELAY_LABEL), Feature::NodeHealth);
    // It would publish the ports despite either of these.
    found.add_if(labels.contains_key(WITHHOLD_PORTS_LABEL), Feature::WithheldPorts);
    if labels.contains_key(STANDBY_LABEL) {
        let label = Part::Label(STANDBY_LABEL.to_owned());
        found.add(Requirement::of(Feature::ComposeOptions).on(Needs::Managers).naming(label));
    }
}

impl Requires for Task {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            meta: _,
            id: _,
            service: _,
            service_name,
            slot: _,
            iteration: _,
            node: _,
            spec,
            status: _,
            desired: _,
            addresses: _,
            ingress_addr: _,
            ports: _,
            gpus: _,
            released: _,
            moving: _,
            replaces,
            network_task,
            data_epoch: _,
            checks_image_volumes: _,
            start_limit: _,
            defaults: _,
            naming: _,
            stack: _,
            standalone,
        } = self;
        // A task may outlive its service.
        spec.requires(found);
        found.add_name(service_name.as_str());
        found.add_if(network_task.is_some(), Feature::SharedNetworks);
        // An older agent would start it at once.
        found.add_if(
            replaces.is_some() && self.is_wanted(),
            Requirement::of(Feature::PreparedTasks).with_strength(Strength::KeepsOut),
        );
        found.add_if(standalone.is_some(), Feature::Attachments);
    }
}

impl Requires for StackRelease {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            meta: _,
            id: _,
            stack: _,
            number: _,
            kind: _,
            restores: _,
            source: _,
            state: _,
            closing: _,
            reason: _,
            started: _,
            canary: _,
            prune: _,
            force: _,
            unselected: _,
            services,
            undo,
        } = self;
        found.add(Feature::Releases);
        services.requires(found);
        undo.requires(found);
    }
}

impl Requires for ReleaseStep {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            goal: _,
            spec,
            before,
            id: _,
            after: _,
            awaited: _,
            keeps_digest: _,
            rolls_back: _,
            monitor: _,
            one_shot: _,
            stopped: _,
            unproven_before: _,
            has_run: _,
            state: _,
            action: _,
            since: _,
            error: _,
            failed_task: _,
            baseline: _,
            requests_fail: _,
            unverified: _,
            shortage: _,
            staged: _,
        } = self;
        // These are copies, which only managers read. What merely waits is refused when the service is
        // written, and must not block a release that copies it from a running one.
        for copied in spec.requirements().into_iter().chain(before.requirements()) {
            found.add_if(copied.strength > Strength::Waits, copied.on(Needs::Managers));
        }
    }
}

impl Requires for StoredImage {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            meta: _,
            id: _,
            name: _,
            stack: _,
            digest: _,
            processors: _,
            blobs: _,
            origin: _,
            replaced: _,
            built: _,
        } = self;
        found.add(Feature::StoredImages);
    }
}
