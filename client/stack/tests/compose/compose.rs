//! Asks the real Docker Compose.

use crate::case::{Answer, Case, HERE, STACK};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

pub(crate) fn version(program: &Path) -> String {
    let output = Command::new(program).arg("version").output().unwrap();
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

pub(crate) fn ask(program: &Path, case: &Case) -> Answer {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    fs::create_dir(root.join(HERE)).unwrap();
    for (path, text) in &case.files {
        fs::create_dir_all(root.join(path).parent().unwrap()).unwrap();
        fs::write(root.join(path), text).unwrap();
    }
    let mut command = Command::new(program);
    command.current_dir(root.join(HERE)).env_clear().env("HOME", root).envs(&case.environment);
    command.args(case.named.iter().flat_map(|path| ["-f", path]));
    command.args(case.env_files.iter().flat_map(|path| ["--env-file", path]));
    command.args(case.is_named.then_some(["-p", STACK]).into_iter().flatten());
    let output = command.args(["config", "--format", "json"]).output().unwrap();
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned());
    }
    // Compose doubles dollar signs, so that its output can be read again.
    let json = String::from_utf8(output.stdout).unwrap().replace("$$", "$");
    let project: Value =
        serde_json::from_str(&json.replace(root.to_str().unwrap(), "/srv")).unwrap();
    let mut values = BTreeMap::new();
    for (name, service) in entries(&project["services"]) {
        let own = service_values(service).into_iter();
        values.extend(own.map(|(key, value)| (format!("{name} {key}"), value)));
    }
    for (name, network) in entries(&project["networks"]) {
        let subnets = items(&network["ipam"]["config"]).map(|config| text(&config["subnet"]));
        values.extend(
            subnets.map(|subnet| (format!("{STACK}_{name} subnet {subnet}"), String::new())),
        );
    }
    Ok(values)
}

fn service_values(service: &Value) -> Vec<(String, String)> {
    let mut values = Vec::new();
    let at = |pointer: &str| service.pointer(pointer).unwrap_or(&Value::Null);
    for (key, pointer) in [
        ("image", "/image"),
        ("user", "/user"),
        ("dir", "/working_dir"),
        ("command", "/command"),
        ("entrypoint", "/entrypoint"),
        ("cap_add", "/cap_add"),
        ("dns", "/dns"),
        ("retries", "/healthcheck/retries"),
        ("log", "/logging/driver"),
        ("shm", "/shm_size"),
    ] {
        let value = Some(text(at(pointer))).filter(|text| !["", "[]"].contains(&text.as_str()));
        values.extend(value.map(|value| (key.to_owned(), value)));
    }
    if at("/logging").is_object() && at("/logging/driver").is_null() {
        // Weft names the default driver.
        values.push(("log".to_owned(), "json-file".to_owned()));
    }
    let replicas = at("/deploy/replicas").as_u64().filter(|replicas| *replicas != 1);
    values.extend(replicas.map(|replicas| ("replicas".to_owned(), replicas.to_string())));
    for (key, pointer) in [
        ("env", "/environment"),
        ("label", "/labels"),
        ("deploy", "/deploy/labels"),
        ("sysctl", "/sysctls"),
        ("log", "/logging/options"),
    ] {
        let set = entries(at(pointer)).filter(|(_, value)| !value.is_null());
        values.extend(set.map(|(name, value)| (format!("{key} {name}"), text(value))));
    }
    for (name, dependency) in entries(at("/depends_on")) {
        let is_started = dependency["condition"] == "service_started";
        values.extend((!is_started).then(|| (format!("awaits {name}"), String::new())));
    }
    for port in items(at("/ports")) {
        let [published, target, protocol] =
            ["published", "target", "protocol"].map(|key| text(&port[key]));
        values.push((format!("port {published}:{target}/{protocol}"), text(&port["mode"])));
    }
    for mount in items(at("/volumes")).filter(|mount| mount["type"] != "tmpfs") {
        let access = if mount["read_only"] == true { "ro" } else { "rw" };
        let target = text(&mount["target"]);
        values.push((format!("mount {}", target.trim_end_matches('/')), access.to_owned()));
    }
    for device in items(at("/devices")) {
        values.push((format!("device {}", text(&device["target"])), text(&device["source"])));
    }
    for secret in items(at("/secrets")) {
        let target = text(&secret["target"]).replace("/run/secrets/", "");
        values.push((format!("secret {target}"), format!("{STACK}_{}", text(&secret["source"]))));
    }
    values
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn text(value: &Value) -> String {
    match value.as_str() {
        Some(text) => text.to_owned(),
        None if value.is_null() => String::new(),
        None => value.to_string(),
    }
}
