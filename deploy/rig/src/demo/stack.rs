//! Defines the nodes and services of the demo.

use crate::contract::ServiceOrder;

/// Nodes, in the order of their creation; the first three are managers.
pub(crate) const NODES: [(&str, &str); 5] =
    [("n1", "manager"), ("n2", "manager"), ("n3", "manager"), ("n4", "worker"), ("n5", "worker")];

/// The overlay network all services join.
pub(crate) const NETWORK: &str = "demo";

/// Published port of nginx.
pub(crate) const WEB: u16 = 8080;

/// Published port of `weft whoami`.
pub(crate) const WHOAMI: u16 = 8000;

/// Programs that the demo needs besides `weft`, with their Debian packages.
pub(crate) const PROGRAMS: [(&str, &str); 2] =
    [("nginx", "nginx-light"), ("redis-server", "redis-server")];

/// Services of the demo. Tasks see the machine's files but write to their own copy, so Debian's
/// stock configuration serves all three replicas of nginx.
pub(crate) fn services() -> Vec<ServiceOrder> {
    let args = |line: &[&str]| line.iter().map(|&word| word.to_owned()).collect::<Vec<_>>();
    vec![
        ServiceOrder {
            name: "web",
            replicas: 3,
            network: NETWORK,
            publish: Some("8080:80"),
            command: args(&["nginx", "-g", "daemon off;"]),
        },
        ServiceOrder {
            name: "redis",
            replicas: 1,
            network: NETWORK,
            publish: None,
            // Reached by name from other tasks, hence no protected mode; keeps nothing on disk.
            command: args(&["redis-server", "--save", "", "--protected-mode", "no"]),
        },
        ServiceOrder {
            name: "whoami",
            replicas: 5,
            network: NETWORK,
            publish: Some("8000:8000"),
            command: args(&["weft", "whoami"]),
        },
    ]
}
