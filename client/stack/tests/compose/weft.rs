//! Asks Weft, and takes the values from the specs that it would deploy.

use crate::case::{Answer, Case, HERE, STACK};
use serde_json::json;
use std::collections::BTreeMap;
use std::io;
use std::path::{Component, Path, PathBuf};
use weft_proto::wire;
use weft_stack::{Condition, Project, Selection, Service, Sources};

/// The root of a project's files.
const ROOT: &str = "/srv";

pub(crate) fn ask(case: &Case) -> Answer {
    let environment = |name: &str| match name {
        "HOME" => Some(ROOT.to_owned()),
        _ => case.environment.get(name).map(|value| (*value).to_owned()),
    };
    let read = |path: &Path| {
        let mut clean = PathBuf::new();
        for part in path.components() {
            if part == Component::ParentDir { _ = clean.pop() } else { clean.push(part) }
        }
        let name = clean.strip_prefix(ROOT).ok().and_then(Path::to_str);
        let text = name.and_then(|name| case.files.get(name)).ok_or(io::ErrorKind::NotFound)?;
        Ok(text.clone().into_bytes())
    };
    let sources = Sources { environment: &environment, read: &read };
    let paths = |names: &[&str]| names.iter().map(PathBuf::from).collect::<Vec<_>>();
    let selection = Selection {
        here: &Path::new(ROOT).join(HERE),
        files: &paths(&case.named),
        env_files: &paths(&case.env_files),
        secrets: &weft_stack::SecretVariables::default(),
        stack: case.is_named.then_some(STACK),
        verbatim: false,
        input: &|| Ok(Vec::new()),
    };
    let project = Project::find(selection, sources).map_err(|error| error.to_string())?;
    let stack = project.stack(STACK, &[], sources).map_err(|error| error.to_string())?;
    let mut values = BTreeMap::new();
    for service in &stack.services {
        let own = service_values(service).into_iter();
        values.extend(own.map(|(key, value)| (format!("{} {key}", service.name), value)));
    }
    for wire::NetworkSpec { name, subnet, subnet6, .. } in stack.networks.iter().map(|n| &n.spec) {
        let subnets = [subnet, subnet6].into_iter().filter(|subnet| !subnet.is_empty());
        values.extend(subnets.map(|subnet| (format!("{name} subnet {subnet}"), String::new())));
    }
    Ok(values)
}

fn service_values(service: &Service) -> Vec<(String, String)> {
    let spec = &service.spec;
    let task = spec.task.clone().unwrap();
    let (image, options) = (task.image.unwrap(), task.options.unwrap());
    let log = options.log_driver.unwrap_or_default();
    let replicas = spec.replicated.map(|mode| mode.replicas).filter(|replicas| *replicas != 1);
    let single = [
        ("image", image.reference),
        ("user", task.user),
        ("dir", task.working_dir),
        ("command", json!(task.command).to_string()),
        ("entrypoint", json!(image.entrypoint.unwrap_or_default().words).to_string()),
        ("cap_add", json!(options.cap_add).to_string()),
        ("dns", json!(options.dns.unwrap_or_default().servers).to_string()),
        ("retries", not_zero(task.health.unwrap_or_default().retries.into())),
        ("log", log.name),
        ("shm", not_zero(options.shm_bytes)),
        ("replicas", replicas.map(|replicas| replicas.to_string()).unwrap_or_default()),
    ];
    let single = single.into_iter().filter(|(_, value)| !["", "[]"].contains(&value.as_str()));
    let mut values: Vec<_> = single.map(|(key, value)| (key.to_owned(), value)).collect();
    for (name, value) in task.env.iter().filter_map(|variable| variable.split_once('=')) {
        values.push((format!("env {name}"), value.to_owned()));
    }
    for (key, labels) in [
        ("label", &options.labels),
        ("deploy", &spec.labels),
        ("sysctl", &options.sysctls),
        ("log", &log.options),
    ] {
        let is_added = |key: &str| key.starts_with("com.docker.stack.") || key.starts_with("weft.");
        let own = labels.iter().filter(|label| !is_added(&label.key));
        values.extend(own.map(|label| (format!("{key} {}", label.key), label.value.clone())));
    }
    for dependency in service.after.iter().filter(|after| after.condition != Condition::Started) {
        values.push((format!("awaits {}", dependency.service), String::new()));
    }
    for (mode, ports) in [("ingress", &spec.ports), ("host", &task.host_ports)] {
        for port in ports {
            let protocol = port.protocol().as_str_name().replace("PROTOCOL_", "").to_lowercase();
            let published = not_zero(port.published.into());
            values.push((format!("port {published}:{}/{protocol}", port.target), mode.to_owned()));
        }
    }
    for mount in task.mounts.iter().filter(|mount| mount.kind() != wire::mount::Kind::Tmpfs) {
        let access = if mount.read_only { "ro" } else { "rw" };
        values.push((format!("mount {}", mount.target.trim_end_matches('/')), access.to_owned()));
    }
    for wire::Device { source, target, .. } in options.devices {
        values.push((
            format!("device {}", if target.is_empty() { &source } else { &target }),
            source,
        ));
    }
    for file in task.files.iter().filter(|file| file.kind() == wire::MaterialKind::Secret) {
        let target = file.target.replace("/run/secrets/", "");
        values.push((format!("secret {target}"), file.material_id.clone()));
    }
    values
}

fn not_zero(number: u64) -> String {
    if number == 0 { String::new() } else { number.to_string() }
}
