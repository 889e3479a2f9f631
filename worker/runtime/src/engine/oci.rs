//! Implements `weft oci-runtime`, the OCI runtime that Docker starts for tasks. It puts the
//! container into the network namespace that the daemon created, and then executes `runc`.
//!
//! Docker does not accept the path of a namespace, but it passes the container's full OCI spec to
//! the runtime before anything in the container runs.

use crate::engine::container_files::NETNS;
use serde_json::{Value, json};
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{fs, io};

/// Name of the subcommand.
pub const OCI_RUNTIME: &str = "oci-runtime";

/// The runtime that creates containers, as Docker finds it.
const RUNC: &str = "runc";

/// Files that the daemon mounts into each container. The link to the namespace is next to their
/// sources.
const OWN_FILES: [&str; 2] = ["/etc/resolv.conf", "/etc/hosts"];

/// Runs the subcommand with the arguments of an OCI runtime. Returns only on failure.
pub fn main(args: impl Iterator<Item = OsString>) -> ExitCode {
    let args: Vec<OsString> = args.collect();
    if args.iter().any(|arg| arg == "create")
        && let Some(bundle) = after(&args, "--bundle")
        && let Err(error) = enter(&Path::new(bundle).join("config.json"))
    {
        return fail(&args, &error.to_string());
    }
    // Everything else is left to runc.
    let error = Command::new(RUNC).args(&args).exec();
    fail(&args, &format!("cannot run {RUNC}: {error}"))
}

fn after<'a>(args: &'a [OsString], flag: &str) -> Option<&'a OsString> {
    let at = args.iter().position(|arg| arg == flag)?;
    args.get(at + 1)
}

/// Writes the error to the log file. Docker shows that file to its users, not stderr.
fn fail(args: &[OsString], why: &str) -> ExitCode {
    let line = json!({ "level": "error", "msg": format!("weft: {why}") });
    if let Some(log) = after(args, "--log") {
        // Without the file, Docker only reports that the runtime failed.
        drop(fs::write(log, format!("{line}\n")));
    }
    ExitCode::FAILURE
}

/// Writes the path of the task's network namespace into the container's OCI spec.
fn enter(path: &Path) -> io::Result<()> {
    let mut spec: Value = serde_json::from_slice(&fs::read(path)?)?;
    let netns = netns(&spec, |dir| fs::read_link(dir.join(NETNS)).ok())
        .ok_or_else(|| io::Error::other("this runtime is only for tasks of a cluster"))?;
    if !netns.exists() {
        return Err(io::Error::other(
            "the task's network is gone: the cluster starts another task instead",
        ));
    }
    join(&mut spec, &netns)
        .ok_or_else(|| io::Error::other("the container has the host's network"))?;
    fs::write(path, serde_json::to_vec(&spec)?)
}

/// Finds the namespace of a container by the files that the daemon mounts into it.
fn netns(spec: &Value, link: impl Fn(&Path) -> Option<PathBuf>) -> Option<PathBuf> {
    spec["mounts"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|mount| OWN_FILES.iter().any(|file| mount["destination"] == *file))
        .filter_map(|mount| Path::new(mount["source"].as_str()?).parent())
        .find_map(link)
}

fn join(spec: &mut Value, netns: &Path) -> Option<()> {
    let all = spec["linux"]["namespaces"].as_array_mut()?;
    let network = all.iter_mut().find(|namespace| namespace["type"] == "network")?;
    network["path"] = netns.to_str()?.into();
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec() -> Value {
        json!({
            "mounts": [
                { "destination": "/proc", "source": "proc" },
                { "destination": "/etc/hosts", "source": "/run/weft/containers/t1/hosts" },
            ],
            "linux": { "namespaces": [{ "type": "mount" }, { "type": "network" }] },
        })
    }

    #[test]
    fn a_container_joins_the_namespace_linked_next_to_its_files() {
        let mut spec = spec();
        let link = |dir: &Path| {
            (dir == Path::new("/run/weft/containers/t1")).then(|| PathBuf::from("/run/netns/t1"))
        };
        let found = netns(&spec, link).unwrap();
        join(&mut spec, &found).unwrap();
        assert_eq!(
            spec["linux"]["namespaces"],
            json!([{ "type": "mount" }, { "type": "network", "path": "/run/netns/t1" }])
        );
    }

    #[test]
    fn a_foreign_container_is_rejected_in_the_log_that_docker_shows() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("config.json"), spec().to_string()).unwrap();
        let log = dir.path().join("log.json");
        let args = ["--log", log.to_str().unwrap(), "create", "--bundle"];
        let args = args.into_iter().chain(dir.path().to_str());
        main(args.map(OsString::from));
        let logged = fs::read_to_string(log).unwrap();
        assert!(logged.contains("weft: this runtime is only for tasks of a cluster"), "{logged}");
    }

    #[test]
    fn a_container_with_the_host_network_is_rejected() {
        let mut spec = spec();
        spec["linux"]["namespaces"] = json!([{ "type": "mount" }]);
        assert_eq!(join(&mut spec, Path::new("/run/netns/t1")), None);
    }
}
