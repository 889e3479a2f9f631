//! Defines which module of `manager` may import which.

use crate::layers::{ANY, Layer, layer};

/// Forbidden crates for pure modules, which work on views of the store: no consensus, no network.
const PURE: &[&str] = &["tonic", "openraft", "weft_raft", "sled"];
/// Forbidden crates for modules that may use the network; only `weft-raft` uses the log's engine.
const NO_ENGINE: &[&str] = &["openraft", "sled"];

pub(crate) const MANAGER: &[Layer] = &[
    layer("run", ANY, &[]),
    // The caller of the current request, for the proposers that stamp it into commands.
    layer("auth::request_context", &["store"], PURE),
    // Starts and stops the control loops when leadership changes.
    layer(
        "leader",
        &[
            "membership::recovery_check",
            "orchestrator",
            "scheduler",
            "allocator",
            "secret_or_config",
            "volumes",
            "entropy",
            "consensus",
            "network::keys",
            "network::drain",
            "network::nat",
            "store",
            "consensus::propose",
            "dns_provider",
            "public_dns",
            "public_dns::probe",
            // Only the leader orders certificates for HTTP routes.
            "http_routing::acme",
            "http_routing",
        ],
        &["tonic"],
    ),
    layer(
        "api",
        &[
            "membership::recovery_check",
            "auth::request_context",
            "auth::users",
            "compat",
            "store",
            "consensus::propose",
            "entropy",
            "agents::logs",
            "membership::managers",
            "network::nat",
            "grpc_status",
            "membership::quorum",
            // The format of backups.
            "membership::recovery",
            // Approved nodes are registered like all others.
            "ca",
            "secret_or_config",
            "images::registry_logins",
            "volumes",
            "volumes::jobs",
            // Allocates numbers and addresses for objects that users create.
            "allocator",
            // The nodes that send to a service's tasks.
            "network::drain",
            // Task counts, spec changes and rollbacks of services.
            "orchestrator",
            // The tasks to move when a service is rebalanced.
            "scheduler",
            "agents::trace",
            "agents::access",
            "agents",
            "dns_provider",
            "public_dns",
            "public_dns::probe",
            // When certificates are ordered.
            "http_routing::acme",
            // Validates the routes of a service.
            "http_routing",
            "auth::admission",
            "images::blobs",
            "images::lookup_and_expiry",
            "problems",
            "notifications",
            "network::public_ports",
            // Sends test messages.
            "notifications::sender",
        ],
        NO_ENGINE,
    ),
    layer(
        "agents::dispatcher",
        &[
            "membership::recovery_check",
            "store",
            "consensus::propose",
            "agents::logs",
            "network::keys",
            "agents::sessions",
            "agents::trace",
            "agents::access",
            "images::registry_logins",
            "volumes",
            "volumes::jobs",
            "http_routing",
            "network::attachments",
            "network::node_addresses",
            "network::public_ports",
            "network::nat",
        ],
        NO_ENGINE,
    ),
    // Standalone containers on attachable networks.
    layer("network::attachments", &["store", "allocator", "network::nat"], PURE),
    // Key rotation, and which node receives which key.
    layer("network::keys", &["store"], PURE),
    // The nodes that may still send traffic to stopping tasks.
    layer("network::drain", &["store", "http_routing"], PURE),
    // Plans certificates and orders them from the CA.
    layer("http_routing::acme", &["store", "http_routing"], NO_ENGINE),
    // Reads and changes records, with the HTTP client of `acme`.
    layer("dns_provider", &["store", "http_routing::acme", "http_routing"], NO_ENGINE),
    // Which addresses public names list.
    layer("public_dns", &["store", "dns_provider", "http_routing"], PURE),
    layer("public_dns::probe", &["store", "public_dns", "http_routing"], NO_ENGINE),
    // Which nodes serve the routes of which services.
    layer("http_routing", &["store"], PURE),
    layer(
        "ca",
        &[
            "auth::request_context",
            "store",
            "consensus::propose",
            "entropy",
            "membership::managers",
            "grpc_status",
            "allocator",
            "network::nat",
        ],
        NO_ENGINE,
    ),
    layer(
        "membership::service",
        &[
            "api",
            "ca",
            "store",
            "consensus::propose",
            "grpc_status",
            "membership::quorum",
            "volumes",
            "images::blobs",
        ],
        NO_ENGINE,
    ),
    // Exports the counters and status of the other modules.
    layer(
        "metrics",
        &[
            "problems",
            "api",
            "auth::authz",
            "leader",
            "orchestrator",
            "membership::quorum",
            "agents::sessions",
            "store",
            "volumes::jobs",
        ],
        NO_ENGINE,
    ),
    // Only counts managers.
    layer("membership::recovery_check", &["store"], PURE),
    layer("membership::quorum", &["store"], PURE),
    // Opens and creates logs while no manager runs on them.
    layer(
        "membership::recovery",
        &[
            "auth::request_context",
            "store",
            "consensus",
            "ca",
            "allocator",
            "consensus::vault",
            "network::nat",
            "volumes",
        ],
        NO_ENGINE,
    ),
    // Users and their certificates; the API handles their RPCs.
    layer(
        "auth::users",
        &[
            "auth::request_context",
            "store",
            "compat",
            "consensus::propose",
            "entropy",
            "membership::managers",
            "grpc_status",
            "ca",
        ],
        NO_ENGINE,
    ),
    // Knows callers and RPCs, but not what the RPCs do.
    layer("auth::authz", &["auth::request_context"], NO_ENGINE),
    // Serves other managers; neither `consensus` nor `logs` imports it.
    layer(
        "consensus::peer",
        &[
            "problems",
            "consensus",
            "leader",
            "agents::logs",
            "consensus::propose",
            "agents::trace",
            "agents::access",
            "agents",
        ],
        NO_ENGINE,
    ),
    // The agents' sessions with this manager; other modules send requests to agents through it.
    layer("agents::sessions", &[], PURE),
    // The way to the agent of any node, through whichever manager holds its session.
    layer("agents", &["agents::sessions"], NO_ENGINE),
    layer("agents::logs", &["agents", "agents::sessions", "store"], NO_ENGINE),
    layer("agents::trace", &["agents", "agents::sessions"], NO_ENGINE),
    // Routes streams into tasks to the right agent; does not check permissions.
    layer("agents::access", &["agents", "agents::sessions"], NO_ENGINE),
    // Which requests wait for the upgrade of a node.
    layer("compat", &["store"], PURE),
    layer("membership::managers", &["store"], PURE),
    // External addresses of nodes, and what cannot cross NAT.
    layer("network::nat", &["store"], PURE),
    layer("network::node_addresses", &["store"], PURE),
    layer("network::public_ports", &["store", "http_routing"], PURE),
    // Tracks which versions of secrets and configs are in use.
    layer("secret_or_config", &["store", "images::registry_logins"], PURE),
    // Which secrets an image is pulled with.
    layer("images::registry_logins", &["store"], PURE),
    // What a caller may write.
    layer(
        "auth::admission",
        &["auth::request_context", "store", "images::registry_logins", "images::lookup_and_expiry"],
        PURE,
    ),
    // Which stored image a name means, and who needs it.
    layer("images::lookup_and_expiry", &["store"], PURE),
    // The data of those images, on this disk and on its way to others.
    layer(
        "images::blobs",
        &["store", "consensus::propose", "images::registry_logins", "images::lookup_and_expiry"],
        NO_ENGINE,
    ),
    // Where tasks have their data.
    layer("volumes", &["store"], PURE),
    // Decides about moves, standbys, backups and restores.
    layer(
        "volumes::jobs",
        &[
            "membership::recovery_check",
            "store",
            "volumes",
            "auth::admission",
            "auth::request_context",
        ],
        PURE,
    ),
    // Serves the nodes of those jobs, and advances them on the leader.
    layer(
        "volumes::jobs::service",
        &[
            "store",
            "consensus::propose",
            "entropy",
            "membership::recovery",
            "auth::request_context",
            "volumes::jobs",
        ],
        NO_ENGINE,
    ),
    // Who has been told of problems, and in which words.
    layer("notifications", &["store", "problems", "http_routing::acme"], PURE),
    // Sends them with the HTTP client of `acme`.
    layer(
        "notifications::sender",
        &[
            "notifications",
            "http_routing::acme",
            "problems",
            "store",
            "consensus::propose",
            "entropy",
            "agents",
            "agents::logs",
        ],
        NO_ENGINE,
    ),
    layer("grpc_status", &["allocator", "consensus::propose"], NO_ENGINE),
    // What is wrong.
    layer(
        "problems",
        &[
            "store",
            "public_dns",
            // Whether a rebalance would move a task.
            "scheduler",
            "orchestrator",
            "volumes",
            "volumes::jobs",
            "http_routing::acme",
            "http_routing",
        ],
        PURE,
    ),
    // Asks the routers and the leader, and keeps the file.
    layer(
        "problems::judge",
        &["problems", "store", "consensus::propose", "agents", "agents::trace", "http_routing"],
        NO_ENGINE,
    ),
    layer("entropy", &[], PURE),
    // The keys that encrypt the disk.
    layer("consensus::vault", &[], NO_ENGINE),
    // These three never import each other.
    layer("orchestrator", &["store", "volumes", "auth::admission", "allocator"], PURE),
    layer("scheduler", &["store", "volumes", "network::nat"], PURE),
    layer("allocator", &["store", "volumes"], PURE),
    // Turns the Raft crate into a `Proposer`: log entries in, store changes out.
    layer(
        "consensus",
        &["auth::request_context", "store", "consensus::propose", "entropy", "consensus::vault"],
        NO_ENGINE,
    ),
    // Only the fake in tests uses the request context.
    layer("consensus::propose", &["auth::request_context", "store"], NO_ENGINE),
    layer("store", &[], PURE),
    // These only hold the modules above.
    layer("auth", &[], PURE),
    layer("images", &[], PURE),
    layer("membership", &[], PURE),
    layer("network", &[], PURE),
];
