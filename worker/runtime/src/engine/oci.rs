//! Implements `weft oci-runtime`, the OCI runtime that Docker starts for tasks. It refuses a start
//! that does not come from the daemon, puts the container into the network namespace that the
//! daemon created, and then executes `runc`.
//!
//! Docker does not accept the path of a namespace, but it passes the container's full OCI spec to
//! the runtime before anything in the container runs.
//!
//! Standalone containers on overlay networks have this runtime too: see [`standalone`].

use crate::engine::container_files::{FILE, GUARD_TARGET, NETNS, PERMIT};
use crate::engine::standalone;
use crate::launch_options::OPEN_FILES;
use nix::sys::resource::{Resource, getrlimit};
use serde_json::{Value, json};
use std::ffi::OsString;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{fs, io};

/// Name of the subcommand.
pub const OCI_RUNTIME: &str = "oci-runtime";

/// The runtime that creates containers, as Docker finds it.
const RUNC: &str = "runc";

/// Marks the refusal of a start by hand. The engine records nothing of it but this program's output.
pub(super) const REFUSAL_CODE: &str = "[manual-start]";
const REFUSAL: &str = "only the cluster starts the container of a task: stop and start it through Weft's \
                       Docker socket, or use \"weft service restart\" [manual-start]";

/// Runs the subcommand with the arguments of an OCI runtime. Returns only on failure.
pub fn main(args: impl Iterator<Item = OsString>) -> ExitCode {
    let args: Vec<OsString> = args.collect();
    if args.iter().any(|arg| arg == "create")
        && let Some(bundle) = after(&args, "--bundle")
        && let Err(error) = enter(&Path::new(bundle).join("config.json"))
    {
        return fail(&args, &error.to_string());
    }
    if let Some(container) = after(&args, "start")
        && let Err(error) =
            standalone::wait_for_networks(Path::new("."), &container.to_string_lossy())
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

/// Admits a container, and writes the path of its task's network namespace into its OCI spec.
fn enter(path: &Path) -> io::Result<()> {
    let mut spec: Value = serde_json::from_slice(&fs::read(path)?)?;
    // A task could have the same environment.
    if task_dir(&spec).is_none() && standalone::admit(&mut spec, path.parent().unwrap_or(path))? {
        return fs::write(path, serde_json::to_vec(&spec)?);
    }
    let dir = admit(&mut spec)?;
    allow_executable_files(&mut spec, &dir);
    raise_open_files(&mut spec, getrlimit(Resource::RLIMIT_NOFILE)?);
    // A task on the host's network has no link.
    if let Ok(netns) = fs::read_link(dir.join(NETNS)) {
        if !netns.exists() {
            return Err(io::Error::other(
                "the task's network is gone: the cluster starts another task instead",
            ));
        }
        join(&mut spec, &netns)
            .ok_or_else(|| io::Error::other("the container has the host's network"))?;
    }
    fs::write(path, serde_json::to_vec(&spec)?)
}

/// Takes the container's permit to start, and returns the directory of its task.
fn admit(spec: &mut Value) -> io::Result<PathBuf> {
    let dir = task_dir(spec)
        .ok_or_else(|| io::Error::other("this runtime is only for tasks of a cluster"))?;
    if let Some(mounts) = spec["mounts"].as_array_mut() {
        mounts.retain(|mount| mount["destination"] != GUARD_TARGET);
    }
    fs::remove_file(dir.join(PERMIT)).map_err(|_| io::Error::other(REFUSAL))?;
    Ok(dir)
}

/// Lets a container execute those of its secrets and configs whose mode allows it. Their file system
/// has `noexec`, which Docker 25 and later pass on to the mounts.
fn allow_executable_files(spec: &mut Value, dir: &Path) {
    let prefix = dir.join(FILE).to_string_lossy().into_owned();
    for mount in spec["mounts"].as_array_mut().into_iter().flatten() {
        let source = mount["source"].as_str().filter(|source| source.starts_with(&prefix));
        let file = source.and_then(|source| fs::metadata(source).ok());
        if file.is_some_and(|file| file.permissions().mode() & 0o111 != 0)
            && let Some(options) = mount["options"].as_array_mut()
        {
            options.extend(["ro", "nosuid", "nodev", "exec"].map(Value::from));
        }
    }
}

/// Gives a container at least the open files of a task without an image, unless its service or the
/// engine's `default-ulimits` has set a limit. Since Docker 29, it would inherit 1,024.
fn raise_open_files(spec: &mut Value, (soft, hard): (u64, u64)) {
    let mut limits = spec["process"]["rlimits"].as_array().cloned().unwrap_or_default();
    let least = OPEN_FILES.0.min(hard);
    if soft < least && limits.iter().all(|limit| limit["type"] != "RLIMIT_NOFILE") {
        limits.push(json!({ "type": "RLIMIT_NOFILE", "soft": least, "hard": hard }));
        spec["process"]["rlimits"] = limits.into();
    }
}

/// Returns the directory of the container's task; `None` if it is not that of a task.
fn task_dir(spec: &Value) -> Option<PathBuf> {
    let mount =
        spec["mounts"].as_array()?.iter().find(|mount| mount["destination"] == GUARD_TARGET)?;
    Some(Path::new(mount["source"].as_str()?).parent()?.to_owned())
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

    /// Creates a container for the task in `dir`, and returns its final spec.
    fn create(dir: &Path) -> Result<Value, String> {
        let (mut spec, config) = (spec(), dir.join("config.json"));
        spec["mounts"][1] = json!({ "destination": GUARD_TARGET, "source": dir.join("file") });
        fs::write(&config, spec.to_string()).unwrap();
        enter(&config).map_err(|error| error.to_string())?;
        Ok(serde_json::from_slice(&fs::read(config).unwrap()).unwrap())
    }

    #[test]
    fn only_an_inherited_limit_of_open_files_is_raised() {
        let soft = |mut spec: Value, inherited| {
            raise_open_files(&mut spec, (inherited, 524_288));
            spec["process"]["rlimits"].as_array().and_then(|all| all.last()?["soft"].as_u64())
        };
        assert_eq!(soft(json!({}), 1024), Some(65_536));
        assert_eq!(soft(json!({}), 524_288), None);
        let own = json!({ "process": { "rlimits": [{ "type": "RLIMIT_NOFILE", "soft": 100 }] } });
        assert_eq!(soft(own, 1024), Some(100));
    }

    #[test]
    fn a_container_joins_the_namespace_linked_next_to_its_files() {
        let dir = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("/dev/null", dir.path().join(NETNS)).unwrap();
        fs::write(dir.path().join(PERMIT), "").unwrap();
        assert_eq!(
            create(dir.path()).unwrap()["linux"]["namespaces"],
            json!([{ "type": "mount" }, { "type": "network", "path": "/dev/null" }])
        );
    }

    #[test]
    fn only_files_with_an_executable_mode_can_be_executed() {
        let dir = tempfile::tempdir().unwrap();
        let mounts = [("file.0", 0o555), ("file.1", 0o444)].map(|(name, mode)| {
            let path = dir.path().join(name);
            fs::write(&path, "").unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            json!({ "source": path, "options": ["rbind"] })
        });
        let mut spec = json!({ "mounts": mounts });
        allow_executable_files(&mut spec, dir.path());
        assert_eq!(spec["mounts"][0]["options"], json!(["rbind", "ro", "nosuid", "nodev", "exec"]));
        assert_eq!(spec["mounts"][1]["options"], json!(["rbind"]));
    }

    #[test]
    fn a_container_starts_once_for_each_permit() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(create(dir.path()).unwrap_err(), REFUSAL);
        fs::write(dir.path().join(PERMIT), "").unwrap();
        let admitted = create(dir.path()).unwrap();
        assert_eq!(admitted["mounts"], json!([spec()["mounts"][0]]));
        assert_eq!(create(dir.path()).unwrap_err(), REFUSAL);
    }

    #[test]
    fn a_foreign_container_is_rejected_in_the_log_that_docker_shows() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("config.json"), spec().to_string()).unwrap();
        let log = dir.path().join("log.json");
        let args = ["--log", log.to_str().unwrap(), "create", "--bundle"];
        let args = args.into_iter().chain(dir.path().to_str());
        assert_eq!(main(args.map(OsString::from)), ExitCode::FAILURE);
        let logged = fs::read_to_string(log).unwrap();
        assert!(logged.contains("weft: this runtime is only for tasks of a cluster"), "{logged}");
    }

    #[test]
    fn a_task_cannot_pass_for_a_standalone_container() {
        let dir = tempfile::tempdir().unwrap();
        let (mut spec, config) = (spec(), dir.path().join("config.json"));
        spec["process"] = json!({ "env": ["WEFT_ATTACH_SOCKET=/run/weft/docker.sock"] });
        fs::write(&config, spec.to_string()).unwrap();
        enter(&config).unwrap();
        spec["mounts"][1] = json!({ "destination": GUARD_TARGET, "source": config });
        fs::write(&config, spec.to_string()).unwrap();
        assert_eq!(enter(&config).unwrap_err().to_string(), REFUSAL);
        assert!(REFUSAL.ends_with(REFUSAL_CODE));
    }

    #[test]
    fn a_container_with_the_host_network_is_rejected() {
        let mut spec = spec();
        spec["linux"]["namespaces"] = json!([{ "type": "mount" }]);
        assert_eq!(join(&mut spec, Path::new("/run/netns/t1")), None);
    }
}
