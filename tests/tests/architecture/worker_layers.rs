//! Which module of `worker` may import which. `network` stands for the modules of `worker/network`
//! that have no row of their own.

use crate::layers::{ANY, Layer, layer};

const NO_LINUX: &[&str] = &["weft_kernel", "rtnetlink", "nix"];
const NO_CLUSTER: &[&str] = &["tonic", "weft_pki"];
/// For modules that depend on neither the managers nor the task runtime.
const NO_CLUSTER_OR_RUNTIME: &[&str] = &["tonic", "weft_pki", "weft_runtime"];

pub(crate) const WORKER: &[Layer] = &[
    // Composition roots.
    layer("run", ANY, &[]),
    layer("node", ANY, &[]),
    layer("bin", ANY, &[]),
    // Runs in the simulation too, so the machine is handed in.
    layer(
        "assembly",
        &[
            "agent",
            "components",
            "network::dataplane",
            "network::dns",
            "reconciler",
            "storage",
            "task",
        ],
        NO_LINUX,
    ),
    layer("components", &[], NO_LINUX),
    layer("storage", &["db"], NO_LINUX),
    layer("agent", &["observed", "describe", "keys", "stats", "storage", "volumes"], NO_LINUX),
    layer("attachments", &["agent", "network", "network::dataplane"], &[]),
    layer("cluster_images", &["agent"], NO_LINUX),
    layer("describe", &[], NO_CLUSTER),
    layer("log_owners", &[], NO_LINUX),
    layer(
        "reconciler",
        &["observed", "network", "network::dataplane", "network::dns", "task"],
        NO_CLUSTER,
    ),
    // Reconciles everything that connects tasks. The ingress is injected through a trait.
    layer(
        "network::dataplane",
        &[
            "network",
            "network::dns",
            "network::encryption",
            "network::peers",
            "network::drift",
            "network::rules",
        ],
        NO_CLUSTER_OR_RUNTIME,
    ),
    layer("network::drift", &["network::rules"], NO_CLUSTER_OR_RUNTIME),
    layer("network::firewall", &["network::host_network", "network::rules"], NO_CLUSTER_OR_RUNTIME),
    layer("network::host_network", &[], NO_CLUSTER_OR_RUNTIME),
    layer("network::peers", &["network::rules"], NO_CLUSTER_OR_RUNTIME),
    // Its process runs alongside the task supervisors, so it needs the runtime.
    layer(
        "network::encryption",
        &["keys", "network", "network::peers", "network::rules"],
        NO_CLUSTER,
    ),
    layer(
        "network::ingress",
        &[
            "network",
            "network::dataplane",
            "network::drift",
            "network::firewall",
            "network::rules",
            "network::diff",
        ],
        NO_CLUSTER_OR_RUNTIME,
    ),
    // The resolver of a task is part of its network namespace.
    layer(
        "network",
        &["network::dns", "network::host_network", "network::rules", "network::diff"],
        NO_CLUSTER_OR_RUNTIME,
    ),
    layer("network::rules", &["network::diff"], NO_CLUSTER_OR_RUNTIME),
    layer("network::diff", &[], NO_LINUX),
    layer("network::dns", &[], NO_CLUSTER_OR_RUNTIME),
    layer("network::dns_standby", &["network", "network::dns"], NO_CLUSTER),
    layer("task", &[], NO_CLUSTER),
    layer("observed", &[], NO_LINUX),
    layer("volumes", &["task"], NO_CLUSTER),
    // Copies volumes to other nodes and to backup targets, as the managers order.
    layer("volume_jobs", &["agent", "volumes"], &[]),
    layer("db", &[], NO_LINUX),
    layer("keys", &[], NO_LINUX),
    // Inspects what the others have set up, for `weft explain`.
    layer(
        "trace",
        &[
            "agent",
            "keys",
            "network",
            "network::dns",
            "network::encryption",
            "network::firewall",
            "network::host_network",
            "network::ingress",
        ],
        NO_CLUSTER,
    ),
    layer("http_router", &["network", "network::peers"], NO_CLUSTER),
    layer(
        "metrics",
        &["network", "network::encryption", "network::ingress", "network::peers", "reconciler"],
        NO_CLUSTER,
    ),
    layer("stats", &[], NO_CLUSTER),
    layer("health", &["agent", "network::peers"], NO_LINUX),
];
