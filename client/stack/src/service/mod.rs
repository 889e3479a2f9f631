//! Reads a service and translates it to Weft's spec.

pub(crate) mod build;
#[cfg(test)]
pub(crate) mod build_tests;
pub(crate) mod command;
pub(crate) mod container;
pub(crate) mod depends_on;
pub(crate) mod deploy;
pub(crate) mod environment;
pub(crate) mod foreign_templates;
pub(crate) mod gaps;
pub(crate) mod gpus;
pub(crate) mod links;
pub(crate) mod mounts;
pub(crate) mod network_attachments;
pub(crate) mod ports;
pub(crate) mod process;
pub(crate) mod unsupported;

use crate::field::{Field, Fields};
use crate::labels::label;
use crate::report::Place;
use crate::restart_default::Dialect;
use crate::scope::Scope;
use crate::service::build::Build;
use crate::service::depends_on::Dependency;
use crate::service::gpus::Devices;
use crate::{labels, secrets_and_configs};
use std::collections::BTreeMap;
use std::time::Duration;
use weft_proto::spec::{CONTAINER_NAME_LABEL, FailureAction, SecretOrConfigKind};
use weft_proto::wire;

/// Label that holds the image as written in the file. Docker compares it on the next deployment.
const IMAGE_LABEL: &str = "com.docker.stack.image";

/// A service of a stack.
#[derive(Clone, Debug, PartialEq)]
pub struct Service {
    /// Name in the file, and host name on the service's networks.
    pub name: String,
    /// Spec, with the name in the cluster. It refers to networks, secrets and configs by name, not
    /// by ID.
    pub spec: wire::ServiceSpec,
    /// How its image is built, if the file says so.
    pub build: Option<Build>,
    /// The profiles that enable it; none if it is always deployed.
    pub profiles: Vec<String>,
    /// Services that must be started first.
    pub after: Vec<Dependency>,
    /// Another service waits for it to complete.
    pub awaited: bool,
    /// If it reserves GPUs as devices: the generic resource that counts them in clusters which
    /// advertise it.
    pub gpus_as_generic: Option<wire::GenericResource>,
    /// The file sets its number of replicas.
    pub states_replicas: bool,
    /// The `gw_priority` and the `priority` of those networks that have one, by their names in the
    /// cluster.
    pub network_priorities: BTreeMap<String, [i64; 2]>,
    /// The `failure_action` that its `update_config` states.
    pub failure_action: Option<FailureAction>,
    /// The `monitor` that its `update_config` states.
    pub monitor: Option<Duration>,
    /// Its `deploy.labels` have a route label.
    pub(crate) states_routes: bool,
    /// The tool that its keys are meant for, if they show that.
    pub(crate) dialect: Option<Dialect>,
    /// Where it is declared.
    pub place: Place,
    /// Its values that refer to unset variables.
    pub(crate) gaps: Vec<gaps::Gap>,
}

impl Service {
    /// Returns the name that it has in the cluster if the file is deployed as `stack`.
    pub fn name_in(&self, stack: &str) -> String {
        crate::object_name::of_service(stack, &self.name)
    }

    /// Returns the options of its containers.
    pub fn options(&self) -> Option<&wire::ContainerOptions> {
        self.spec.task.as_ref()?.options.as_ref()
    }

    /// Reports whether a constraint pins the service to one node.
    pub fn is_pinned(&self) -> bool {
        self.spec
            .task
            .iter()
            .flat_map(|task| &task.constraints)
            .map(String::as_str)
            .any(|text| text.starts_with("node.hostname==") || text.starts_with("node.id=="))
    }
}

/// Returns a label for a `container_name`, since addresses of forward authentication often use it.
fn container_name(
    fields: &mut Fields<'_>,
    own: &str,
    spec: &wire::ServiceSpec,
) -> Option<wire::Label> {
    let name = fields.get("container_name")?.node.text().filter(|name| *name != own)?;
    let is_set = spec.labels.iter().any(|label| label.key == CONTAINER_NAME_LABEL);
    (!is_set).then(|| label(CONTAINER_NAME_LABEL, name))
}

/// Reads a service; `None` if its profiles are inactive or it has no image.
pub(crate) fn read(entry: Field<'_>, scope: &Scope<'_>) -> Option<Service> {
    let mut fields = entry.fields();
    let profiles = fields.get("profiles").map(Field::texts).unwrap_or_default();
    let wanted = |profile: &String| scope.profiles.iter().any(|p| p == profile || p == "*");
    // As in Compose, `profiles: ["${P:-}"]` is active without the variable.
    let wanted = |profile: &String| profile.is_empty() || wanted(profile);
    if !profiles.is_empty() && !profiles.iter().any(wanted) {
        return None;
    }
    let name = crate::object_name::of_service(scope.stack, entry.name);
    let build = build::read(&mut fields, scope);
    let built = build.as_ref().map(|_| build::image_name(&name));
    let image = image(entry, &mut fields, built.as_deref());
    let mut task = process::read(&mut fields, scope);
    task.runtime = wire::Runtime::Container.into();
    let pull = fields.get("pull_policy").and_then(pull_policy);
    task.image = Some(wire::Image {
        reference: image.unwrap_or_default().to_owned(),
        entrypoint: fields
            .get("entrypoint")
            .map(|field| wire::Words { words: process::words(field) }),
        pull: pull.unwrap_or_default().into(),
        ..wire::Image::default()
    });
    task.options = Some(container::read(&mut fields, scope));
    if let Some(field) = fields.get("volumes") {
        task.mounts = mounts::read(field, &scope.volumes);
    }
    if let Some(field) = fields.get("tmpfs") {
        let mut tmpfs = mounts::read_tmpfs(field);
        tmpfs.retain(|mount| !task.mounts.contains(mount));
        task.mounts.extend(tmpfs);
    }
    for (key, kind, declared) in [
        ("secrets", SecretOrConfigKind::Secret, &scope.secrets),
        ("configs", SecretOrConfigKind::Config, &scope.configs),
    ] {
        let references =
            fields.get(key).map(|f| secrets_and_configs::references(f, kind, declared));
        task.files.extend(references.unwrap_or_default());
    }
    let mut spec = wire::ServiceSpec { name, task: Some(task), ..wire::ServiceSpec::default() };
    let mut devices = Devices::read(&mut fields);
    let dialect = Dialect::of(&mut fields);
    let stated = deploy::read(&mut fields, &mut spec, &mut devices);
    labels::check_misplaced(fields.get("labels").unwrap_or(entry), &spec);
    let task = spec.task.get_or_insert_default();
    devices.read_runtime(&mut fields, &task.env);
    task.reserved_generic.extend(devices.generic);
    task.options.get_or_insert_default().gpus = devices.gpus;
    let network_priorities = network_attachments::read(&mut fields, entry.name, scope, &mut spec);
    publish(&mut fields, &mut spec);
    spec.labels = labels::of_stack(std::mem::take(&mut spec.labels), scope.stack);
    spec.labels.push(label(IMAGE_LABEL, image.unwrap_or_default()));
    spec.labels.extend(container_name(&mut fields, entry.name, &spec));
    let after = fields.get("depends_on").map(|field| depends_on::read(field, scope));
    let awaited = scope.awaited.contains(entry.name);
    if awaited {
        depends_on::make_job(entry, &mut spec);
    }
    unsupported::read(&mut fields);
    fields.finish();
    image?;
    Some(Service {
        name: entry.name.to_owned(),
        states_routes: spec.labels.iter().any(|label| weft_routes::is_route_label(&label.key)),
        spec,
        build,
        profiles: if profiles.iter().any(String::is_empty) { Vec::new() } else { profiles },
        after: after.unwrap_or_default(),
        awaited,
        states_replicas: stated.replicas,
        network_priorities,
        failure_action: stated.failure_action,
        monitor: stated.monitor,
        dialect,
        gpus_as_generic: devices.gpus_as_generic,
        place: entry.node.place.clone(),
        gaps: Vec::new(),
    })
}

/// Reads the name of the image. `built` is the one that it gets if it is only built.
fn image<'a: 'n, 'n>(
    entry: Field<'a>,
    fields: &mut Fields<'a>,
    built: Option<&'n str>,
) -> Option<&'n str> {
    let Some(image) = fields.get("image") else {
        if built.is_none() {
            entry.reject(format!(
                "service {} has no image: add image: NAME, or build: .",
                entry.name
            ));
        }
        return built;
    };
    let text = image.text()?.trim();
    if text.is_empty() {
        image.reject(format!("service {} has an empty image: specify one", entry.name));
    }
    Some(text)
}

fn pull_policy(field: Field<'_>) -> Option<wire::PullPolicy> {
    field.parse(|text| match text {
        "always" | "daily" | "weekly" | "refresh" => Ok(wire::PullPolicy::Always),
        "missing" | "if_not_present" | "build" => Ok(wire::PullPolicy::Missing),
        "never" => Ok(wire::PullPolicy::Never),
        text if text.starts_with("every_") => Ok(wire::PullPolicy::Always),
        _ => Err("expected always, missing, never or build"),
    })
}

fn publish(fields: &mut Fields<'_>, spec: &mut wire::ServiceSpec) {
    let Some(field) = fields.get("ports") else {
        return;
    };
    let task = spec.task.get_or_insert_default();
    if task.options.as_ref().is_some_and(|o| o.host_network) {
        if ports::restricts_address(field) {
            field.reject(
                "on the host network, a port cannot be restricted to an address: have the program \
                 listen on that address and remove ports, or leave the host network",
            );
        }
        // As in Compose.
        field.hint(
            "the service uses the host network, where all of its ports are reachable, so this is \
             ignored",
        );
        return;
    }
    if fields.get("network_mode").is_some_and(|mode| mode.node.text() == Some("none")) {
        field.hint("the service has no network, so this is ignored");
        return;
    }
    let dnsrr = spec.endpoint_mode == i32::from(wire::EndpointMode::Dnsrr);
    for published in ports::read(field, &spec.name) {
        if published.host {
            task.host_ports.push(published.port)
        } else {
            spec.ports.push(published.port)
        }
    }
    if dnsrr && !spec.ports.is_empty() {
        field.reject(
            "a service with endpoint_mode dnsrr has no virtual IP for ingress ports: publish them \
             with mode: host, or remove endpoint_mode",
        );
    }
}
