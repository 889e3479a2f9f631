//! Holds the start of a standalone container back until the daemon has connected it to its overlay
//! networks.
//!
//! Between the runtime's `create` and `start` the container has its network namespace, but its
//! program does not run yet. containerd runs both commands in the directory of the bundle.

use crate::engine::client::{Engine, EngineError};
use bollard::query_parameters::ListContainersOptionsBuilder;
use serde_json::Value;
use std::collections::HashMap;
use std::ffi::OsStr;
use std::io::{Read, Write};
use std::net::Ipv4Addr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};
use weft_proto::attachment::{CONTAINER_LABEL, SOCKET_VARIABLE, START_PATH};

/// File in the bundle of a standalone container, with the path of the daemon's Docker socket.
const SOCKET_FILE: &str = "weft-socket";
/// File in which containerd has the runtime record the container's first process.
const PID_FILE: &str = "init.pid";
/// Longer than the daemon waits for the managers and the kernel.
const TIMEOUT: Duration = Duration::from_secs(90);

/// Takes the path of the daemon's socket out of a container's environment, and records it in the
/// bundle. Returns false if the container has none.
pub(super) fn admit(spec: &mut Value, bundle: &Path) -> io::Result<bool> {
    let Some(env) = spec.pointer_mut("/process/env").and_then(Value::as_array_mut) else {
        return Ok(false);
    };
    let socket_in = |entry: &Value| {
        Some(entry.as_str()?.strip_prefix(SOCKET_VARIABLE)?.strip_prefix('=')?.to_owned())
    };
    let Some(socket) = env.iter().find_map(socket_in) else {
        return Ok(false);
    };
    env.retain(|entry| socket_in(entry).is_none());
    fs::write(bundle.join(SOCKET_FILE), socket).map(|()| true)
}

/// Waits until a standalone container is connected; returns at once for that of a task.
///
/// While the daemon or the managers are down, the container starts and is connected later. Docker
/// would not apply its restart policy again after a failed start, such as one during the boot.
pub(super) fn wait_for_networks(bundle: &Path, container: &str) -> io::Result<()> {
    let Ok(socket) = fs::read(bundle.join(SOCKET_FILE)) else {
        return Ok(());
    };
    let pid = fs::read_to_string(bundle.join(PID_FILE))?;
    let request = format!("POST {START_PATH}?container={container}&pid={} HTTP/1.0", pid.trim());
    let response = exchange(Path::new(OsStr::from_bytes(&socket)), &request).unwrap_or_default();
    match outcome(&response).map_err(io::Error::other)? {
        Some(address) => set_own_address(bundle, container, address),
        None => Ok(()),
    }
}

/// Makes the container's host name resolve to its address on the overlay network: many servers
/// listen on that address only, or advertise it. Docker writes the file anew at each start.
fn set_own_address(bundle: &Path, container: &str, address: Ipv4Addr) -> io::Result<()> {
    let spec: Value = serde_json::from_slice(&fs::read(bundle.join("config.json"))?)?;
    let mut mounts = spec["mounts"].as_array().into_iter().flatten();
    let source = mounts.find(|mount| mount["destination"] == "/etc/hosts").map(|m| &m["source"]);
    // A file that the user has mounted is not ours to change.
    let path = source.and_then(Value::as_str).map(Path::new);
    let path = path.filter(|path| path.ends_with(Path::new(container).join("hosts")));
    let (Some(path), Some(hostname)) = (path, spec["hostname"].as_str()) else {
        return Ok(());
    };
    fs::write(path, with_address(&fs::read_to_string(path)?, hostname, address))
}

/// Replaces the address in the first line of a hosts file that has this name.
fn with_address(hosts: &str, hostname: &str, address: Ipv4Addr) -> String {
    let mut address = Some(address);
    let lines = hosts.lines().map(|line| {
        let (old, names) = line.split_once('\t').unwrap_or_default();
        let is_own = old.parse::<Ipv4Addr>().is_ok_and(|old| !old.is_loopback())
            && names.split_whitespace().any(|name| name == hostname);
        match address.take_if(|_| is_own) {
            Some(address) => format!("{address}\t{names}\n"),
            None => format!("{line}\n"),
        }
    });
    lines.collect()
}

fn exchange(socket: &Path, request: &str) -> io::Result<String> {
    let mut daemon = UnixStream::connect(socket)?;
    daemon.set_read_timeout(Some(TIMEOUT))?;
    daemon.write_all(format!("{request}\r\nContent-Length: 0\r\n\r\n").as_bytes())?;
    let mut response = String::new();
    daemon.read_to_string(&mut response)?;
    Ok(response)
}

/// Returns the address for the container's host name, if any, or why it must not start.
fn outcome(response: &str) -> Result<Option<Ipv4Addr>, String> {
    let (head, body) = response.split_once("\r\n\r\n").unwrap_or_default();
    let body: Value = serde_json::from_str(body).unwrap_or_default();
    match head.split(' ').nth(1) {
        Some("200") => Ok(body["address"].as_str().and_then(|address| address.parse().ok())),
        Some("503") | None => Ok(None),
        Some(_) => Err(body["message"].as_str().unwrap_or(head).to_owned()),
    }
}

/// Fails if a standalone container has Weft's runtime: without it, Docker could neither start nor
/// stop that container.
pub(super) async fn check_runtime_unused(engine: &Engine) -> Result<(), EngineError> {
    let filters = HashMap::from([("label", vec![CONTAINER_LABEL])]);
    let options = ListContainersOptionsBuilder::default().all(true).filters(&filters).build();
    let users = engine.docker.list_containers(Some(options)).await.unwrap_or_default();
    match users.into_iter().find_map(|user| user.names?.pop()) {
        None => Ok(()),
        Some(name) => Err(EngineError::NotReady(format!(
            "it is kept, since container {} needs Weft's runtime: recreate that container before \
             you uninstall Weft",
            name.trim_start_matches('/')
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_container_starts_without_the_daemon_and_does_not_see_its_socket() {
        let bundle = tempfile::tempdir().unwrap();
        let socket = format!("{SOCKET_VARIABLE}={}/none.sock", bundle.path().display());
        let mut spec = json!({ "process": { "env": ["A=b", socket] } });
        assert!(admit(&mut spec, bundle.path()).unwrap());
        assert_eq!(spec["process"]["env"], json!(["A=b"]));
        assert!(!admit(&mut spec, bundle.path()).unwrap());
        fs::write(bundle.path().join(PID_FILE), "7").unwrap();
        wait_for_networks(bundle.path(), "c").unwrap();
    }

    #[test]
    fn only_a_decision_of_the_daemon_fails_the_start() {
        let body = r#"{"message":"full","address":"10.0.1.5"}"#;
        let response = |status| format!("HTTP/1.0 {status} X\r\n\r\n{body}");
        assert_eq!(outcome(&response(200)), Ok(Some(Ipv4Addr::new(10, 0, 1, 5))));
        assert_eq!(outcome(&response(400)), Err("full".to_owned()));
        assert_eq!((outcome(&response(503)), outcome("")), (Ok(None), Ok(None)));
    }

    #[test]
    fn the_host_name_gets_the_address_on_the_overlay_network() {
        let hosts = "127.0.0.1\tlocalhost\n172.18.0.2\tdb.example db\n172.19.0.2\tdb\n";
        let address = Ipv4Addr::new(10, 0, 1, 5);
        assert_eq!(with_address(hosts, "db", address), hosts.replace("172.18.0.2", "10.0.1.5"));
        assert_eq!(with_address(hosts, "localhost", address), hosts);
    }
}
