//! Defines a sequence of updates, scalings and drains during which no request may fail.

/// A server that starts to listen after half a second: connections that are routed to it too early
/// are refused.
pub const SLOW_TO_LISTEN: [&str; 3] = ["sh", "-c", "sleep 0.5; exec weft whoami"];

/// Commands that change a service `target` with three tasks, in a cluster with a node `n4` to
/// drain. They run in order and may be repeated. Update settings persist for later updates, so none
/// may stop two tasks first at the same time.
pub const ROLLING_UPDATE_STEPS: [&[&str]; 8] = [
    &[
        "service",
        "update",
        "target",
        "--force",
        "--update-order",
        "start-first",
        "--update-monitor",
        "1s",
    ],
    &["service", "scale", "target=5"],
    &["service", "update", "target", "--force", "--update-order", "stop-first"],
    &["node", "update", "--availability", "drain", "n4"],
    &["service", "scale", "target=2"],
    &["node", "update", "--availability", "active", "n4"],
    &[
        "service",
        "update",
        "target",
        "--force",
        "--update-parallelism",
        "2",
        "--update-order",
        "start-first",
    ],
    &["service", "scale", "target=3"],
];
