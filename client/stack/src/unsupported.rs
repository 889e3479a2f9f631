//! Handles unsupported service keys. They are ignored, ignored with a hint, or rejected if ignoring
//! them would weaken isolation or break the service.

use crate::field::Fields;

/// Keys that are only informational, or that are handled elsewhere.
const IGNORED: &[&str] = &["annotations", "attach", "develop", "domainname", "expose", "links"];

/// Keys that the service can run without, each with its hint.
const HINTS: &[(&str, &str)] = &[
    ("blkio_config", "disk bandwidth is not limited"),
    ("cgroup", "each container has its own cgroup"),
    ("cgroup_parent", "each container has its own cgroup"),
    ("cpu_count", "use deploy.resources.limits.cpus"),
    ("cpu_percent", "use deploy.resources.limits.cpus"),
    ("cpu_period", "use deploy.resources.limits.cpus"),
    ("cpu_quota", "use deploy.resources.limits.cpus"),
    ("cpu_rt_period", "use deploy.resources.limits.cpus"),
    ("cpu_rt_runtime", "use deploy.resources.limits.cpus"),
    ("cpu_shares", "use deploy.resources.reservations.cpus"),
    ("cpuset", "use deploy.resources.limits.cpus"),
    ("external_links", "attach both services to a network, and connect by service name"),
    ("ipc", "each container has its own shared memory"),
    ("mac_address", "the cluster assigns it"),
    ("mem_swappiness", "the node's setting applies"),
    ("memswap_limit", "use deploy.resources.limits.memory"),
    ("oom_kill_disable", "use deploy.resources.limits.memory"),
    ("pid", "each container has its own PID namespace"),
    ("uts", "use hostname"),
];

/// Keys that cannot be ignored safely, each with a suggested fix.
const REJECTED: &[(&str, &str)] = &[
    ("credential_spec", "nodes run Linux: remove it"),
    ("device_cgroup_rules", "list the devices under devices"),
    ("gpus", "list the devices under devices, e.g. nvidia.com/gpu=0"),
    ("models", "run the model as a service"),
    ("post_start", "put the command into the image's entrypoint"),
    ("pre_stop", "handle the stop signal in the application instead"),
    ("provider", "run it as a service with an image"),
    ("use_api_socket", "mount the socket under volumes"),
    ("userns_mode", "set user to run as a non-root user"),
    ("volumes_from", "declare a volume, and mount it in both services"),
];

/// Names of the default container runtime.
const RUNTIMES: [&str; 4] = ["", "runc", "crun", "io.containerd.runc.v2"];

/// Reads the unsupported keys.
pub(crate) fn read(fields: &mut Fields<'_>) {
    fields.skip(IGNORED);
    if let Some(field) = fields.get("container_name") {
        // Report it once, since many files set it in every service.
        field.report.note(
            "container_name has no effect in a stack: containers are named SERVICE.SLOT.ID, and \
             are reached on networks by their service name"
                .to_owned(),
        );
    }
    for (key, remedy) in HINTS {
        if let Some(field) = fields.get(key) {
            field.hint(format!("{key} has no effect in a stack: {remedy}"));
        }
    }
    for (key, remedy) in REJECTED {
        if let Some(field) = fields.get(key) {
            field.reject(format!("{key} is not supported in a stack: {remedy}"));
        }
    }
    if let Some(field) = fields.get("runtime")
        && !RUNTIMES.contains(&field.text().unwrap_or_default())
    {
        field.reject(
            "nodes use only the default container runtime, and this one isolates differently: \
             remove it",
        );
    }
    if let Some(field) = fields.get("isolation")
        && field.text() != Some("default")
    {
        field.reject("isolation is for Windows: remove it");
    }
    if let Some(field) = fields.get("platform")
        && field.text().is_some_and(|platform| !platform.starts_with("linux"))
    {
        field.reject("nodes run Linux: expected linux/ARCHITECTURE");
    }
}
