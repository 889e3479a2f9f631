//! Defines which module of `manager` may import which.

use crate::layers::{ANY, Layer, layer};

/// Forbidden crates for pure modules, which work on views of the store: no consensus, no network.
const PURE: &[&str] = &["tonic", "openraft", "weft_raft", "sled"];
/// Forbidden crates for modules that may use the network; only `weft-raft` uses the log's engine.
const NO_ENGINE: &[&str] = &["openraft", "sled"];

pub(crate) const MANAGER: &[Layer] = &[
    layer("run", ANY, &[]),
    // The caller of the current request, for the proposers that stamp it into commands.
    layer("request_context", &["store"], PURE),
    // Starts and stops the control loops when leadership changes.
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
            "nat",
            "store",
            "propose",
            // Only the leader orders certificates for HTTP routes.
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
            "compat",
            "store",
            "propose",
            "entropy",
            "logs",
            "managers",
            "nat",
            "status",
            "quorum",
            // The format of backups.
            "recovery",
            // Approved nodes are registered like all others.
            "ca",
            "secret_or_config",
            "registry_logins",
            "volumes",
            "volume_jobs",
            // Allocates numbers and addresses for objects that users create.
            "allocator",
            // The nodes that send to a service's tasks.
            "drain",
            // Task counts, spec changes and rollbacks of services.
            "orchestrator",
            // The tasks to move when a service is rebalanced.
            "scheduler",
            "trace",
            "access",
            "agents",
            // When certificates are ordered, and what a DNS provider needs.
            "acme",
            // Validates the routes of a service.
            "http_routing",
            "admission",
            "blobs",
            "stored_images",
            "notifications",
            // Sends test messages.
            "notifier",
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
            "registry_logins",
            "volumes",
            "volume_jobs",
            "http_routing",
            "attachments",
            "nat",
        ],
        NO_ENGINE,
    ),
    // Standalone containers on attachable networks.
    layer("attachments", &["store", "allocator", "nat"], PURE),
    // Key rotation, and which node receives which key.
    layer("keys", &["store"], PURE),
    // The nodes that may still send traffic to stopping tasks.
    layer("drain", &["store", "http_routing"], PURE),
    // Plans certificates and orders them from the CA.
    layer("acme", &["store", "http_routing"], NO_ENGINE),
    // Which nodes serve the routes of which services.
    layer("http_routing", &["store"], PURE),
    layer(
        "ca",
        &[
            "request_context",
            "store",
            "propose",
            "entropy",
            "managers",
            "status",
            "allocator",
            "nat",
        ],
        NO_ENGINE,
    ),
    layer(
        "membership_service",
        &["api", "ca", "store", "propose", "status", "quorum", "volumes", "blobs"],
        NO_ENGINE,
    ),
    // Exports the counters and status of the other modules.
    layer(
        "metrics",
        &["api", "authz", "leader", "orchestrator", "quorum", "sessions", "store", "volume_jobs"],
        NO_ENGINE,
    ),
    // Only counts managers.
    layer("quorum", &["store"], PURE),
    // Opens and creates logs while no manager runs on them.
    layer(
        "recovery",
        &["request_context", "store", "consensus", "ca", "allocator", "vault", "nat", "volumes"],
        NO_ENGINE,
    ),
    // Users and their certificates; the API handles their RPCs.
    layer(
        "users",
        &["request_context", "store", "compat", "propose", "entropy", "managers", "status", "ca"],
        NO_ENGINE,
    ),
    // Knows callers and RPCs, but not what the RPCs do.
    layer("authz", &["request_context"], NO_ENGINE),
    // Serves other managers; neither `consensus` nor `logs` imports it.
    layer(
        "peer",
        &["consensus", "leader", "logs", "propose", "trace", "access", "agents"],
        NO_ENGINE,
    ),
    // The agents' sessions with this manager; other modules send requests to agents through it.
    layer("sessions", &[], PURE),
    // The way to the agent of any node, through whichever manager holds its session.
    layer("agents", &["sessions"], NO_ENGINE),
    layer("logs", &["agents", "sessions", "store"], NO_ENGINE),
    layer("trace", &["agents", "sessions"], NO_ENGINE),
    // Routes streams into tasks to the right agent; does not check permissions.
    layer("access", &["agents", "sessions"], NO_ENGINE),
    // Which requests wait for the upgrade of a node.
    layer("compat", &["store"], PURE),
    layer("managers", &["store"], PURE),
    // External addresses of nodes, and what cannot cross NAT.
    layer("nat", &["store"], PURE),
    // Tracks which versions of secrets and configs are in use.
    layer("secret_or_config", &["store", "registry_logins"], PURE),
    // Which secrets an image is pulled with.
    layer("registry_logins", &["store"], PURE),
    // What a caller may write.
    layer("admission", &["request_context", "store", "registry_logins", "stored_images"], PURE),
    // Which stored image a name means, and who needs it.
    layer("stored_images", &["store"], PURE),
    // The data of those images, on this disk and on its way to others.
    layer("blobs", &["store", "propose", "registry_logins", "stored_images"], NO_ENGINE),
    // Where tasks have their data.
    layer("volumes", &["store"], PURE),
    // Decides about moves, standbys, backups and restores.
    layer("volume_jobs", &["store", "volumes", "admission", "request_context"], PURE),
    // Serves the nodes of those jobs, and advances them on the leader.
    layer(
        "volume_job_service",
        &["store", "propose", "entropy", "recovery", "request_context", "volume_jobs"],
        NO_ENGINE,
    ),
    // What is wrong, who has been told, and in which words.
    layer("notifications", &["store", "orchestrator", "volume_jobs", "acme", "http_routing"], PURE),
    // Sends them with the HTTP client of `acme`.
    layer(
        "notifier",
        &["notifications", "acme", "store", "propose", "entropy", "agents"],
        NO_ENGINE,
    ),
    layer("status", &["allocator", "propose"], NO_ENGINE),
    layer("entropy", &[], PURE),
    // The keys that encrypt the disk.
    layer("vault", &[], NO_ENGINE),
    // These three never import each other.
    layer("orchestrator", &["store", "volumes", "admission"], PURE),
    layer("scheduler", &["store", "volumes", "nat"], PURE),
    layer("allocator", &["store"], PURE),
    // Turns the Raft crate into a `Proposer`: log entries in, store changes out.
    layer("consensus", &["request_context", "store", "propose", "entropy", "vault"], NO_ENGINE),
    // Only the fake in tests uses the request context.
    layer("propose", &["request_context", "store"], NO_ENGINE),
    layer("store", &[], PURE),
];
