//! Reads environment variables, which no other module does.

use std::ffi::OsString;
use std::path::PathBuf;

/// Directory of the user's contexts: `$WEFT_CONFIG`, or `weft` in the XDG config directory.
pub(crate) fn config_dir() -> Option<PathBuf> {
    let set = |name| variable(name).filter(|value| !value.is_empty());
    let home = || Some(PathBuf::from(set("HOME")?).join(".config"));
    let conventional = || set("XDG_CONFIG_HOME").map(PathBuf::from).or_else(home);
    set("WEFT_CONFIG").map(PathBuf::from).or_else(|| Some(conventional()?.join("weft")))
}

/// Returns the files in which Docker and Podman store the user's registry credentials.
pub(crate) fn credential_files() -> Vec<PathBuf> {
    let set = |name| variable(name).filter(|value| !value.is_empty());
    let dir = |name| set(name).map(PathBuf::from);
    let docker = dir("DOCKER_CONFIG").or_else(|| Some(dir("HOME")?.join(".docker")));
    let podman = dir("REGISTRY_AUTH_FILE")
        .or_else(|| Some(dir("XDG_RUNTIME_DIR")?.join("containers/auth.json")));
    docker.map(|dir| dir.join("config.json")).into_iter().chain(podman).collect()
}

/// Directory for temporary files of gigabytes. `/tmp` is often in memory.
pub(crate) fn large_temp_dir() -> PathBuf {
    let on_disk = || Some(PathBuf::from("/var/tmp")).filter(|dir| dir.is_dir());
    let chosen = variable("TMPDIR").filter(|dir| !dir.is_empty()).map(PathBuf::from);
    chosen.or_else(on_disk).unwrap_or_else(std::env::temp_dir)
}

/// Reads an environment variable, for `--env NAME`; `None` if it is not UTF-8.
#[expect(clippy::disallowed_methods, reason = "the one place where the environment is read")]
pub fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

/// Socket of the service manager that started this process, if one did; see sd_notify(3).
pub fn notify_socket() -> Option<OsString> {
    std::env::var_os("NOTIFY_SOCKET")
}
