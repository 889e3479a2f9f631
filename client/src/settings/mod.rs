//! Describes the spec of a service for people, as named settings. The command line and the console
//! both show these. Pure.
//!
//! Every field is named, so a new one does not compile until it is described. Scripts may read the
//! text of `weft service inspect`, so the wording of a [`Value::text`] stays.

mod container;
mod life_cycle;
mod storage;

use crate::terminal_text::command_line;
use std::collections::BTreeMap;
use weft_proto::NetworkId;
use weft_proto::spec::{
    EndpointMode, HostPort, Image, Labels, Mode, NetworkRef, Port, PullPolicy, Resources,
    ServiceSpec, TaskSpec, VipScheduler,
};
use weft_units::format;

/// Names of networks, by ID.
pub type NetworkNames = BTreeMap<NetworkId, String>;

/// A setting that has a value. Its name is unique among all groups.
#[derive(Debug)]
pub struct Setting {
    /// Heading of the settings that belong together.
    pub group: &'static str,
    /// Its name.
    pub name: &'static str,
    /// One for each entry of a list.
    pub values: Vec<Value>,
}

/// One value of a setting.
#[derive(Debug, Default)]
pub struct Value {
    /// What matters most.
    pub text: String,
    /// The rest, so that no two values look alike; empty if there is none.
    pub details: String,
    /// The object that it names, as in `volumes/db`; empty if there is none.
    pub link: String,
}

impl Value {
    fn with_details(text: String, details: impl IntoIterator<Item = Option<String>>) -> Value {
        Value { text, details: listed(details), link: String::new() }
    }

    /// Returns its text with its details.
    pub fn in_full(&self) -> String {
        listed([Some(self.text.clone()), Some(self.details.clone())])
    }
}

type Group = Vec<(&'static str, Vec<Value>)>;

/// Lists all settings that have a value.
pub fn settings(spec: &ServiceSpec, network_names: &NetworkNames) -> Vec<Setting> {
    let ServiceSpec {
        name: _,
        labels,
        task,
        mode,
        update,
        rollback,
        schedule,
        endpoint_mode,
        vip_scheduler,
        prefer,
        ports,
    } = spec;
    let TaskSpec {
        // It follows from the image.
        runtime: _,
        image,
        command,
        env,
        working_dir,
        user,
        hostname,
        limits,
        reservations,
        // A schedule limits its attempts.
        restart: _,
        constraints,
        preferences,
        max_per_node,
        reserved_generic,
        host_ports,
        proxy_protocol,
        health,
        files,
        mounts,
        options,
        // Copies of the service's labels.
        template_labels: _,
        networks,
        stop_signal,
        stop_grace,
        // It only counts restarts.
        force_update: _,
    } = &**task;

    let (variables, files): (Vec<_>, Vec<_>) = files.iter().partition(|file| file.is_variable());
    let mut program = image.as_ref().map(self::image).unwrap_or_default();
    program.extend([
        ("Command", many([command_line(command)])),
        ("Environment", many(env)),
        ("Secret variables", variables.into_iter().map(storage::variable).collect()),
        ("Working directory", many(working_dir)),
        ("User", many(user)),
    ]);
    let storage = vec![
        ("Mounts", mounts.iter().map(storage::mount).collect()),
        ("Files", files.into_iter().map(storage::file).collect()),
    ];
    let network = vec![
        ("Networks", networks.iter().map(|it| network(it, network_names)).collect()),
        ("Published ports", many(ports.iter().map(port))),
        ("Host ports", many(host_ports.iter().map(host_port))),
        ("PROXY protocol", many(proxy_protocol.iter().map(|port| format!("{port}/tcp")))),
        ("Endpoint mode", many([endpoint(*endpoint_mode, *vip_scheduler)])),
        ("Prefer", many((!prefer.is_none()).then_some(prefer))),
        ("Hostname", many(hostname)),
    ];
    let mut placement = many(preferences);
    placement.extend(many(max_per_node.map(|count| format!("at most {count} per node"))));
    placement.extend(many(reserved_generic.iter().map(|(name, count)| format!("{name}={count}"))));
    let resources = vec![
        ("Mode", many([self::mode(*mode)])),
        ("Limits", resources(*limits)),
        ("Reservations", resources(*reservations)),
        ("Constraints", many(constraints)),
        ("Placement", placement),
    ];
    let life_cycle = vec![
        ("Schedule", many(schedule)),
        ("Health check", health.as_ref().map(life_cycle::health_check).unwrap_or_default()),
        ("Restart", vec![life_cycle::restart(&spec.restart_policy(task))]),
        ("Stop", many([life_cycle::stop(stop_signal.as_deref(), *stop_grace)])),
        ("Update", many([life_cycle::update(update)])),
        ("Rollback", many([life_cycle::update(rollback)])),
    ];
    let labels = vec![
        ("Service labels", many(pairs(labels))),
        ("Container labels", many(pairs(&options.labels))),
    ];
    let groups = [
        ("Program", program),
        ("Storage", storage),
        ("Network", network),
        ("Resources and placement", resources),
        ("Life cycle", life_cycle),
        ("Container", container::options(options)),
        ("Labels", labels),
    ];
    let mut all = Vec::new();
    for (group, settings) in groups {
        all.extend(settings.into_iter().map(|(name, values)| Setting { group, name, values }));
    }
    all.retain(|setting| !setting.values.is_empty());
    all
}

fn image(image: &Image) -> Group {
    // The managers fill in the last three.
    let Image { reference, digest, entrypoint, pull, processors: _, confined: _, stored: _ } =
        image;
    let pull = match pull {
        PullPolicy::Always => "always",
        PullPolicy::Never => "never",
        PullPolicy::Missing => "",
    };
    let entrypoint = entrypoint.as_deref().map(|words| match words {
        [] => "none".to_owned(),
        words => command_line(words),
    });
    vec![
        ("Image", many([reference])),
        ("Digest", many(digest)),
        ("Pull", many([pull])),
        ("Entrypoint", many(entrypoint)),
    ]
}

fn network(network: &NetworkRef, names: &NetworkNames) -> Value {
    let NetworkRef { id, aliases, address } = network;
    let name = names.get(id).cloned().unwrap_or_else(|| id.to_string());
    let details = [named("aliases", aliases), named("address", address)];
    Value { link: format!("networks/{id}"), ..Value::with_details(name, details) }
}

fn port(port: &Port) -> String {
    let Port { protocol, target, published, address } = port;
    let published = published.map_or("any".to_owned(), |number| number.to_string());
    listed([Some(format!("{published}->{target}/{protocol}")), named("only on", address)])
}

fn host_port(&HostPort { protocol, target, published, address }: &HostPort) -> String {
    port(&Port { protocol, target, published: Some(published), address })
}

fn endpoint(mode: EndpointMode, scheduler: VipScheduler) -> String {
    match mode {
        EndpointMode::Vip if scheduler == VipScheduler::Rr => "vip".to_owned(),
        EndpointMode::Vip => format!("vip, {scheduler}"),
        EndpointMode::Dnsrr => "dnsrr".to_owned(),
    }
}

fn mode(mode: Mode) -> String {
    match mode {
        Mode::Replicated { replicas } => format!("replicated, replicas {replicas}"),
        Mode::ReplicatedJob { completions, max_concurrent } => listed([
            Some(format!("job, completions {completions}")),
            (max_concurrent > 0).then(|| format!("{max_concurrent} at a time")),
        ]),
        Mode::GlobalJob => "global job".to_owned(),
        Mode::Global => "global".to_owned(),
    }
}

fn resources(Resources { nano_cpus, memory_bytes }: Resources) -> Vec<Value> {
    let cpus = (nano_cpus > 0).then(|| format!("{} CPU", format::cpus(nano_cpus)));
    let memory = (memory_bytes > 0).then(|| format!("{} memory", format::bytes(memory_bytes)));
    many(cpus.into_iter().chain(memory))
}

/// Makes values of the texts that are not empty.
fn many(texts: impl IntoIterator<Item: ToString>) -> Vec<Value> {
    let given = texts.into_iter().map(|text| text.to_string()).filter(|text| !text.is_empty());
    given.map(|text| Value { text, ..Value::default() }).collect()
}

/// Joins the parts that are given.
fn listed(parts: impl IntoIterator<Item = Option<String>>) -> String {
    parts.into_iter().flatten().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(", ")
}

fn flag(name: &str, is_on: bool) -> Option<String> {
    is_on.then(|| name.to_owned())
}

/// Formats a name with its values, if there are any: `cap-add CAP_CHOWN,CAP_KILL`.
fn named(name: &str, values: impl IntoIterator<Item: ToString>) -> Option<String> {
    let values: Vec<String> = values.into_iter().map(|value| value.to_string()).collect();
    (!values.is_empty()).then(|| format!("{name} {}", values.join(",")))
}

fn size(bytes: u64) -> Option<String> {
    (bytes > 0).then(|| format::bytes(bytes))
}

fn pairs(labels: &Labels) -> impl Iterator<Item = String> {
    labels.iter().map(|(key, value)| format!("{key}={value}"))
}
