//! Handles unsupported service keys. They are ignored, ignored with a hint, or rejected if ignoring
//! them would weaken isolation or break the service.

use crate::field::{Field, Fields};
use crate::service::gpus::NVIDIA;
use crate::yaml::Content;

/// Keys that are only informational, or that are handled elsewhere.
const IGNORED: &[&str] = &[
    "annotations",
    "attach",
    "container_name",
    "develop",
    "expose",
    "external_links",
    "links",
    "pull_refresh_after",
];

/// Keys that the service can run without, each with its hint.
const HINTS: &[(&str, &str)] = &[
    ("cgroup", "each container has its own cgroup"),
    ("cpu_count", "use deploy.resources.limits.cpus"),
    ("cpu_percent", "use deploy.resources.limits.cpus"),
    ("cpu_period", "use deploy.resources.limits.cpus"),
    ("cpu_rt_period", "use deploy.resources.limits.cpus"),
    ("cpu_rt_runtime", "use deploy.resources.limits.cpus"),
    ("cpu_shares", "use deploy.resources.reservations.cpus"),
    ("domainname", "write the fully qualified name in hostname"),
    ("mac_address", "the cluster assigns it"),
    ("mem_swappiness", "the node's setting applies"),
    ("memswap_limit", "a task with a memory limit gets no swap"),
    ("oom_kill_disable", "use deploy.resources.limits.memory"),
    ("uts", "for the node's name, write hostname: \"{{.Node.Hostname}}\""),
];

/// Keys that cannot be ignored safely, each with a suggested fix.
const REJECTED: &[(&str, &str)] = &[
    ("blkio_config", "disk bandwidth cannot be limited, so remove it"),
    ("cgroup_parent", "the limits of that group would not apply, so use deploy.resources.limits"),
    ("cpu_quota", "use deploy.resources.limits.cpus"),
    ("cpuset", "use deploy.resources.limits.cpus"),
    ("credential_spec", "nodes run Linux: remove it"),
    ("device_cgroup_rules", "list the devices under devices"),
    ("models", "run the model as a service"),
    ("post_start", "put the command into the image's entrypoint"),
    ("pre_start", "run it as a service, and wait for it with service_completed_successfully"),
    ("pre_stop", "handle the stop signal in the application instead"),
    ("provider", "run it as a service with an image"),
    ("use_api_socket", "mount the socket under volumes"),
    ("userns_mode", "set user to run as a non-root user"),
    ("volumes_from", "declare a volume, and mount it in both services"),
];

/// Names of the default container runtime.
const RUNTIMES: [&str; 3] = ["runc", "crun", "io.containerd.runc.v2"];

/// Operating systems in `platform`, which may also be only an architecture.
const OTHER_SYSTEMS: [&str; 4] = ["darwin", "freebsd", "wasi", "windows"];

/// Reads the unsupported keys.
pub(crate) fn read(fields: &mut Fields<'_>) {
    fields.skip(IGNORED);
    for (key, remedy) in HINTS {
        if let Some(field) = fields.get(key).filter(asks_for_something) {
            field.hint(format!("{key} has no effect in a stack: {remedy}"));
        }
    }
    for (key, remedy) in REJECTED {
        if let Some(field) = fields.get(key).filter(asks_for_something) {
            field.reject(format!("{key} is not supported in a stack: {remedy}"));
        }
    }
    if let Some(field) = fields.get("runtime")
        && let Some(name) = field.text().filter(|name| !RUNTIMES.contains(name) && *name != NVIDIA)
    {
        field.reject(format!(
            "runtime {name} is not supported, nodes use the default: remove it, if the service may \
             run without its isolation"
        ));
    }
    if let Some(field) = fields.get("isolation")
        && field.text() != Some("default")
    {
        field.reject("isolation is for Windows: remove it");
    }
    if let Some(field) = fields.get("platform")
        && let Some(platform) = field.text()
    {
        if OTHER_SYSTEMS.iter().any(|os| platform.starts_with(os)) {
            field.reject("nodes run Linux: expected linux/ARCHITECTURE");
        } else if fields.get("build").is_none() {
            field.hint("platform applies only to builds: to choose nodes, add a constraint on node.platform.arch");
        }
    }
}

/// Returns false for a value that describes what tasks have anyway.
fn asks_for_something(field: &Field<'_>) -> bool {
    match &field.node.content {
        Content::Null => false,
        Content::List(items) => !items.is_empty(),
        Content::Map(entries) => !entries.is_empty(),
        Content::Text { text, .. } => !matches!(
            (field.name, text.to_ascii_lowercase().as_str()),
            (_, "false")
                | ("cgroup", "private")
                | ("userns_mode", "host")
                | ("cpu_quota", "0" | "-1")
        ),
    }
}
