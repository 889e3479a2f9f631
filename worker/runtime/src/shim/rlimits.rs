//! Sets the resource limits (rlimits) of a task's processes.

use super::setup_error::{SetupError, step};
use crate::launch_options::OPEN_FILES;
use crate::{LaunchOptions, Ulimit};
use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit, setrlimit};
use std::fs;

/// Resources by the names that Docker uses.
const RESOURCES: [(&str, Resource); 16] = [
    ("as", Resource::RLIMIT_AS),
    ("core", Resource::RLIMIT_CORE),
    ("cpu", Resource::RLIMIT_CPU),
    ("data", Resource::RLIMIT_DATA),
    ("fsize", Resource::RLIMIT_FSIZE),
    ("locks", Resource::RLIMIT_LOCKS),
    ("memlock", Resource::RLIMIT_MEMLOCK),
    ("msgqueue", Resource::RLIMIT_MSGQUEUE),
    ("nice", Resource::RLIMIT_NICE),
    ("nofile", Resource::RLIMIT_NOFILE),
    ("nproc", Resource::RLIMIT_NPROC),
    ("rss", Resource::RLIMIT_RSS),
    ("rtprio", Resource::RLIMIT_RTPRIO),
    ("rttime", Resource::RLIMIT_RTTIME),
    ("sigpending", Resource::RLIMIT_SIGPENDING),
    ("stack", Resource::RLIMIT_STACK),
];

/// Replaces the daemon's limits with defaults for a task, and then applies the configured ones.
pub(super) fn set(options: &LaunchOptions) -> Result<(), SetupError> {
    let failed = "cannot set resource limits";
    let (_, daemon) = getrlimit(Resource::RLIMIT_NOFILE).map_err(step(failed))?;
    let (soft, hard) = OPEN_FILES;
    // Raising the hard limit needs `CAP_SYS_RESOURCE`, which a container may lack.
    setrlimit(Resource::RLIMIT_NOFILE, soft, hard)
        .or_else(|_| setrlimit(Resource::RLIMIT_NOFILE, soft.min(daemon), hard.min(daemon)))
        .map_err(step(failed))?;
    // A core dump would fill the task's memory.
    let (_, hard) = getrlimit(Resource::RLIMIT_CORE).map_err(step(failed))?;
    setrlimit(Resource::RLIMIT_CORE, 0, hard).map_err(step(failed))?;
    for (name, limit) in &options.ulimits {
        let (_, resource) = RESOURCES
            .iter()
            .find(|(known, _)| known == name)
            .ok_or_else(|| SetupError::NoSuchLimit(name.clone()))?;
        let Ulimit { soft, hard } = limit;
        let max = unlimited(*resource);
        setrlimit(*resource, soft.unwrap_or(max), hard.unwrap_or(max))
            .map_err(step(format!("cannot set the limit {name}")))?;
    }
    Ok(())
}

/// Returns the value for "unlimited". For open files the kernel has a limit of its own.
fn unlimited(resource: Resource) -> u64 {
    let max = || fs::read_to_string("/proc/sys/fs/nr_open").ok()?.trim().parse().ok();
    if resource == Resource::RLIMIT_NOFILE { max().unwrap_or(RLIM_INFINITY) } else { RLIM_INFINITY }
}
