//! Compares two specs of a service, and reports the differences as stack file keys.

use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;
use weft_proto::spec::ServiceSpec;
use weft_proto::spec::secret_variable::reference;

/// Maps spec keys to stack file keys. The first match wins; unlisted keys have the same name in
/// both.
const KEYS: &[(&str, &str)] = &[
    ("labels", "deploy.labels"),
    ("mode.replicated.replicas", "deploy.replicas"),
    ("mode.replicated-job.completions", "deploy.replicas"),
    ("mode", "deploy.mode"),
    ("update", "deploy.update_config"),
    ("rollback", "deploy.rollback_config"),
    ("endpoint_mode", "deploy.endpoint_mode"),
    ("prefer", "deploy.labels.weft.prefer"),
    ("task.image.reference", "image"),
    ("task.image.entrypoint", "entrypoint"),
    ("task.image.pull", "pull_policy"),
    ("task.env", "environment"),
    ("task.limits.nano_cpus", "deploy.resources.limits.cpus"),
    ("task.limits.memory_bytes", "deploy.resources.limits.memory"),
    ("task.options.pids_limit", "deploy.resources.limits.pids"),
    ("task.reservations.nano_cpus", "deploy.resources.reservations.cpus"),
    ("task.reservations.memory_bytes", "deploy.resources.reservations.memory"),
    ("task.reserved_generic", "deploy.resources.reservations.generic_resources"),
    ("task.restart", "deploy.restart_policy"),
    ("task.constraints", "deploy.placement.constraints"),
    ("task.preferences", "deploy.placement.preferences"),
    ("task.max_per_node", "deploy.placement.max_replicas_per_node"),
    ("task.host_ports", "ports (mode: host)"),
    ("task.health", "healthcheck"),
    ("task.mounts", "volumes"),
    ("task.files", "secrets and configs"),
    ("task.stop_grace", "stop_grace_period"),
    ("task.options.shm_bytes", "shm_size"),
    ("task.options.disk_bytes", "storage_opt"),
    ("task.options.open_stdin", "stdin_open"),
    ("task.options.host_pid", "pid"),
    ("task.options.network_owner", "network_mode"),
    ("task.options.host_ipc", "ipc"),
    ("task.options.labels.weft.link", "links"),
    ("task.options.gpus.ids", "gpus.device_ids"),
    ("task.options.groups", "group_add"),
    ("task.options.log_driver", "logging"),
    ("task.options.dns.servers", "dns"),
    ("task.options.dns.search", "dns_search"),
    ("task.options.dns.options", "dns_opt"),
    ("task.options", ""),
    ("task", ""),
];

/// The change of an image whose name stays.
const REBUILT: &str = "image (newer content)";
/// Digits of a digest that are shown, as in `weft image ls`.
const SHORT_DIGEST: usize = 12;

/// Spec keys that follow from others.
const COPIES: [&str; 9] = [
    "update.automatic_order",
    "rollback.automatic_order",
    "labels.com.docker.stack.image",
    "task.image.digest",
    "task.image.processors",
    "task.image.confined",
    "task.image.stored",
    "task.options.granted_node_access",
    "task.template_labels",
];

/// Lists the differences between a service's current and new spec as stack file keys:
/// `deploy.replicas: 2 -> 5`. Values are shown only for numbers and the image, since others may
/// contain passwords.
pub fn changes(old: &ServiceSpec, new: &ServiceSpec) -> Vec<String> {
    let images = old.task.image.as_ref().zip(new.task.image.as_ref());
    let is_rebuilt = images.is_some_and(|(old, new)| {
        old.reference == new.reference && new.digest.is_some() && old.digest != new.digest
    });
    let mut changes = Vec::from_iter(is_rebuilt.then(|| REBUILT.to_owned()));
    for (key, old, new) in
        [("update", old.update, new.update), ("rollback", old.rollback, new.rollback)]
    {
        if old.automatic_order && !new.automatic_order && old.order == new.order {
            changes.push(format!("deploy.{key}_config.order: automatic -> stop-first"));
        }
    }
    let (old, new) = (leaves(old), leaves(new));
    let names = old.keys().chain(new.keys().filter(|key| !old.contains_key(*key)));
    for name in names {
        let (before, after) = (old.get(name), new.get(name));
        if before == after {
            continue;
        }
        let shown =
            |value: Option<&Value>| value.map_or(Some("none".to_owned()), |v| show(name, v));
        changes.push(match (shown(before), shown(after)) {
            (Some(before), Some(after)) => format!("{name}: {before} -> {after}"),
            (None, _) | (_, None) if before.is_none() => format!("{name} (new)"),
            (None, _) | (_, None) if after.is_none() => format!("{name} (removed)"),
            (None, _) | (_, None) => name.clone(),
        });
    }
    changes.sort();
    changes.dedup();
    changes
}

/// As [`changes`], and names the digests of images and the versions of secrets and configs.
pub fn changes_with_versions(old: &ServiceSpec, new: &ServiceSpec) -> Vec<String> {
    let digest = |spec: &ServiceSpec| {
        let digest = spec.task.image.as_ref()?.digest.as_ref()?.as_str();
        Some(digest.split_once(':')?.1.chars().take(SHORT_DIGEST).collect::<String>())
    };
    let mut details = BTreeMap::new();
    if let Some((old, new)) = digest(old).zip(digest(new)) {
        details.insert(REBUILT.to_owned(), format!("image (content): {old} -> {new}"));
    }
    for file in &new.task.files {
        let mut before = old.task.files.iter().filter(|it| {
            it.secret_or_config == file.secret_or_config && it.is_variable() == file.is_variable()
        });
        if let Some(before) = before.find(|it| it.version != file.version) {
            let name =
                format!("{}: {}", key("task.files"), place(&file.target, file.name.as_str()));
            details.insert(
                name.clone(),
                format!("{name} (version {} -> {})", before.version, file.version),
            );
        }
    }
    changes(old, new).into_iter().map(|line| details.remove(&line).unwrap_or(line)).collect()
}

/// Names a mount or a file by its target, and a secret variable, which has none, by its reference.
fn place(target: &str, name: &str) -> String {
    if target.is_empty() { reference(name) } else { target.to_owned() }
}

/// Returns the values of a spec by stack file key.
pub fn leaves(spec: &ServiceSpec) -> BTreeMap<String, Value> {
    let mut leaves = BTreeMap::new();
    // Specs contain nothing that JSON cannot express.
    let value = serde_json::to_value(spec).unwrap_or_default();
    collect("", value, &mut leaves);
    leaves
}

fn collect(path: &str, value: Value, leaves: &mut BTreeMap<String, Value>) {
    let inner = |key: &str| match path {
        "" => key.to_owned(),
        path => format!("{path}.{key}"),
    };
    match value {
        // Duplicates of keys that are already reported.
        _ if COPIES.contains(&path) => {}
        Value::Null => {}
        Value::Object(map) if !map.contains_key("nanos") => {
            for (key, value) in map {
                collect(&inner(&key), value, leaves);
            }
        }
        Value::Array(items) if items.is_empty() => {}
        // Items are keyed by name, so that only the changed ones are reported.
        Value::Array(items) if matches!(path, "task.env" | "task.mounts" | "task.files") => {
            for item in items {
                let (name, value) = match &item {
                    Value::String(pair) => match pair.split_once('=') {
                        Some((name, value)) => (name.to_owned(), Value::from(value)),
                        None => (pair.clone(), Value::Null),
                    },
                    Value::Null
                    | Value::Bool(_)
                    | Value::Number(_)
                    | Value::Array(_)
                    | Value::Object(_) => {
                        let text = |field: &str| item[field].as_str().unwrap_or_default();
                        (place(text("target"), text("name")), item.clone())
                    }
                };
                let separator = if path == "task.files" { ": " } else { "." };
                leaves.insert(format!("{}{separator}{name}", key(path)), value);
            }
        }
        Value::Bool(_)
        | Value::Number(_)
        | Value::String(_)
        | Value::Array(_)
        | Value::Object(_) => {
            leaves.insert(key(path), value);
        }
    }
}

/// Converts a spec key to a stack file key.
pub(crate) fn key(path: &str) -> String {
    for (spec, file) in KEYS {
        let Some(rest) = path.strip_prefix(spec) else {
            continue;
        };
        match rest.strip_prefix('.') {
            Some(rest) if file.is_empty() => return rest.to_owned(),
            Some(_) => return format!("{file}{rest}"),
            None if rest.is_empty() => return (*file).to_owned(),
            // The prefix matched only part of a key.
            None => {}
        }
    }
    path.to_owned()
}

/// Formats a value, unless it could be a secret.
fn show(name: &str, value: &Value) -> Option<String> {
    match value {
        Value::String(text) => (name == "image").then(|| text.clone()),
        Value::Number(number) if name.ends_with(".cpus") => {
            Some((number.as_f64()? / 1e9).to_string())
        }
        Value::Number(number) if name.ends_with(".memory") || name == "shm_size" => {
            let bytes = number.as_u64()?;
            Some(match bytes >> 20 {
                whole if whole << 20 == bytes => format!("{whole}M"),
                _ => bytes.to_string(),
            })
        }
        Value::Number(number) if !name.starts_with("environment") => Some(number.to_string()),
        Value::Bool(flag) => Some(flag.to_string()),
        Value::Object(time) => {
            let part = |key: &str| time.get(key)?.as_u64();
            let nanos = u32::try_from(part("nanos")?).ok()?;
            Some(format!("{:?}", Duration::new(part("secs")?, nanos)))
        }
        Value::Number(_) | Value::Null | Value::Array(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::fixture;

    #[test]
    fn a_changed_secret_variable_is_named_by_its_reference() {
        let (first, second) = (fixture::secret(1, 2), fixture::secret(2, 1));
        let mut old = fixture::service(1, 1).spec;
        old.task.files = vec![
            fixture::variable(&first, 1),
            fixture::variable(&second, 1),
            fixture::file(&first, 1),
        ];
        let mut new = old.clone();
        new.task.files[0].version = 2;
        let expected = "secrets and configs: ${secret:pw1} (version 1 -> 2)";
        assert_eq!(changes_with_versions(&old, &new), [expected]);
    }
}
