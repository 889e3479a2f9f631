//! Keys of services that do nothing here: silent, with a hint, or refused where ignoring them would
//! take away isolation or leave the service broken.

use crate::field::Fields;

/// Describe or document, or have their effect elsewhere.
const SILENT: &[&str] = &["annotations", "attach", "develop", "domainname", "expose", "links"];

/// Work without, or not as well; with what to do.
const HINTS: &[(&str, &str)] = &[
    ("blkio_config", "disk bandwidth is not limited"),
    ("cgroup", "containers have a cgroup of their own"),
    ("cgroup_parent", "containers have a cgroup of their own"),
    ("cpu_count", "use deploy.resources.limits.cpus"),
    ("cpu_percent", "use deploy.resources.limits.cpus"),
    ("cpu_period", "use deploy.resources.limits.cpus"),
    ("cpu_quota", "use deploy.resources.limits.cpus"),
    ("cpu_rt_period", "use deploy.resources.limits.cpus"),
    ("cpu_rt_runtime", "use deploy.resources.limits.cpus"),
    ("cpu_shares", "use deploy.resources.reservations.cpus"),
    ("cpuset", "use deploy.resources.limits.cpus"),
    ("external_links", "put both services on a network, and use the other one's name"),
    ("ipc", "containers have shared memory of their own"),
    ("mac_address", "the cluster chooses it"),
    ("mem_swappiness", "the node's own value holds"),
    ("memswap_limit", "use deploy.resources.limits.memory"),
    ("oom_kill_disable", "use deploy.resources.limits.memory"),
    ("pid", "containers see their own processes only"),
    ("uts", "use hostname"),
];

/// Cannot be left out; with the remedy.
const REFUSED: &[(&str, &str)] = &[
    ("credential_spec", "nodes run Linux: remove it"),
    ("device_cgroup_rules", "name the devices in devices"),
    ("gpus", "name the devices in devices, e.g. nvidia.com/gpu=0"),
    ("models", "run the model as a service"),
    ("post_start", "put the command into the image's entrypoint"),
    ("pre_stop", "let the program do it when it gets the stop signal"),
    ("provider", "run it as a service with an image"),
    ("use_api_socket", "mount the socket under volumes"),
    ("userns_mode", "set user to run as somebody else than root"),
    ("volumes_from", "declare a volume, and mount it in both services"),
];

/// Container runtimes that are the usual one.
const RUNTIMES: [&str; 4] = ["", "runc", "crun", "io.containerd.runc.v2"];

/// Reads the keys without a use.
pub(crate) fn read(fields: &mut Fields<'_>) {
    fields.skip(SILENT);
    if let Some(field) = fields.get("container_name") {
        // Many files have it in every service.
        field.report.note(
            "container_name has no effect in a stack: containers are called SERVICE.SLOT.ID, and found \
             on networks by the names of their services"
                .to_owned(),
        );
    }
    for (key, remedy) in HINTS {
        if let Some(field) = fields.get(key) {
            field.hint(format!("{key} has no effect in a stack: {remedy}"));
        }
    }
    for (key, remedy) in REFUSED {
        if let Some(field) = fields.get(key) {
            field.refuse(format!("{key} is not supported in a stack: {remedy}"));
        }
    }
    if let Some(field) = fields.get("runtime")
        && !RUNTIMES.contains(&field.text().unwrap_or_default())
    {
        field.refuse(
            "nodes have one container runtime, and this one isolates differently: remove it",
        );
    }
    if let Some(field) = fields.get("isolation")
        && field.text() != Some("default")
    {
        field.refuse("isolation is for Windows: remove it");
    }
    if let Some(field) = fields.get("platform")
        && field.text().is_some_and(|platform| !platform.starts_with("linux"))
    {
        field.refuse("nodes run Linux: expected linux/ARCHITECTURE");
    }
}
