//! Which module of `manager` may import which.

use crate::layers::{ANY, Layer, layer};

/// Decides in pure code on views of the store: no consensus, no network.
const PURE: &[&str] = &["tonic", "openraft", "weft_raft", "sled"];
/// May use the network, but leaves the log's engine to the Raft crate.
const NO_ENGINE: &[&str] = &["openraft", "sled"];

pub(crate) const MANAGER: &[Layer] = &[
    layer("run", ANY, &[]),
    // The caller of the current request, for the proposers that stamp it into commands.
    layer("request_context", &["store"], PURE),
    // Leadership is what starts and stops the loops.
    layer(
        "leader",
        &[
            "orchestrator",
            "scheduler",
            "allocator",
            "secret_or_config",
            "volumes",
            "entropy",
            "consensus",
            "keys",
            "drain",
            "store",
            "propose",
            // Certificates of HTTP routes are ordered by one manager.
            "acme",
            "http_routing",
        ],
        &["tonic"],
    ),
    layer(
        "api",
        &[
            "request_context",
            "users",
            "store",
            "propose",
            "entropy",
            "logs",
            "managers",
            "status",
            "quorum",
            // The format of backups.
            "recovery",
            // Approved nodes are registered like all others.
            "ca",
            "secret_or_config",
            "volumes",
            // Pure choices of numbers and addresses for what is made by hand.
            "allocator",
            // The nodes that send to a service's tasks.
            "drain",
            // Task counts, spec changes and rollbacks of services.
            "orchestrator",
            // The tasks to move when a service is rebalanced.
            "scheduler",
            "trace",
            "access",
            // What is wrong with the routes of a service.
            "http_routing",
        ],
        NO_ENGINE,
    ),
    layer(
        "dispatcher",
        &[
            "store",
            "propose",
            "logs",
            "keys",
            "sessions",
            "trace",
            "access",
            "volumes",
            "http_routing",
        ],
        NO_ENGINE,
    ),
    // Which keys there are and who is told which.
    layer("keys", &["store"], PURE),
    // Who may still send to tasks that are to end.
    layer("drain", &["store", "http_routing"], PURE),
    // Decides on certificates, and speaks with who issues them.
    layer("acme", &["store", "http_routing"], NO_ENGINE),
    // Which nodes serve the routes of which services.
    layer("http_routing", &["store"], PURE),
    layer(
        "ca",
        &["request_context", "store", "propose", "entropy", "managers", "status", "allocator"],
        NO_ENGINE,
    ),
    layer(
        "membership_service",
        &["api", "ca", "store", "propose", "status", "quorum", "volumes"],
        NO_ENGINE,
    ),
    // Reads what the others count and know, for whoever watches the cluster.
    layer(
        "metrics",
        &["api", "authz", "leader", "orchestrator", "quorum", "sessions", "store"],
        NO_ENGINE,
    ),
    // Counts managers, nothing else.
    layer("quorum", &["store"], PURE),
    // Opens and creates logs while no manager runs on them.
    layer(
        "recovery",
        &["request_context", "store", "consensus", "ca", "allocator", "vault"],
        NO_ENGINE,
    ),
    // Users and their certificates; the API handles their RPCs.
    layer(
        "users",
        &["request_context", "store", "propose", "entropy", "managers", "status", "ca"],
        NO_ENGINE,
    ),
    // Knows callers and RPCs, but not what the RPCs do.
    layer("authz", &["request_context"], NO_ENGINE),
    // Serves other managers; neither consensus nor the logs know it.
    layer("peer", &["consensus", "leader", "logs", "propose", "trace", "access"], NO_ENGINE),
    // Agents' sessions with this manager; whoever has a question for an agent sends it there.
    layer("sessions", &[], PURE),
    layer("logs", &["sessions", "store"], NO_ENGINE),
    // Goes through the same managers as logs.
    layer("trace", &["logs", "sessions"], NO_ENGINE),
    // Streams into tasks; knows which agent, and not who may.
    layer("access", &["sessions"], NO_ENGINE),
    layer("managers", &["store"], PURE),
    // Who uses which version of a secret or config.
    layer("secret_or_config", &["store"], PURE),
    // Where tasks have their data.
    layer("volumes", &["store"], PURE),
    layer("status", &["allocator", "propose"], NO_ENGINE),
    layer("entropy", &[], PURE),
    // The keys that encrypt the disk.
    layer("vault", &[], NO_ENGINE),
    // Never each other.
    layer("orchestrator", &["store", "volumes"], PURE),
    layer("scheduler", &["store", "volumes"], PURE),
    layer("allocator", &["store"], PURE),
    // Turns the Raft crate into a `Proposer`: log entries in, store changes out.
    layer("consensus", &["request_context", "store", "propose", "entropy", "vault"], NO_ENGINE),
    // The request context only for the fake in tests.
    layer("propose", &["request_context", "store"], NO_ENGINE),
    layer("store", &[], PURE),
];
