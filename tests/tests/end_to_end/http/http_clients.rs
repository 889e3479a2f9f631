//! Interoperability of the router with independent clients: Python's libraries for HTTP/2, gRPC and
//! WebSockets.

use anyhow::ensure;
use weft_tests::{Cluster, self_signed_certificate};

/// Debian's Python, which finds the libraries from Debian's packages.
const PYTHON: &str = "/usr/bin/python3";
const SERVERS: &str = include_str!("http_clients/servers.py");
/// Name of each route, with port and protocol of its server, and its client.
const ROUTES: [(&str, u16, &str, &str); 3] = [
    ("web", 8000, "http", include_str!("http_clients/http2.py")),
    ("grpc", 8001, "h2c", include_str!("http_clients/calls.py")),
    ("chat", 8002, "http", include_str!("http_clients/chat.py")),
];

#[test]
fn independent_clients_speak_http2_grpc_and_websockets() -> anyhow::Result<()> {
    let cluster = Cluster::start("clients", 1, 1)?;
    let first_manager = cluster.first_manager();
    let (root, pem) = self_signed_certificate(first_manager, "example")?;
    first_manager.weft_ok(&["secret", "create", "example.pem", &pem])?;
    let labels = ROUTES.map(|(name, port, protocol, _)| {
        [
            format!("--label=weft.http.{name}.host={name}.example.com"),
            format!("--label=weft.http.{name}.port={port}"),
            format!("--label=weft.http.{name}.protocol={protocol}"),
            format!("--label=weft.http.{name}.tls=example.pem"),
            format!("--label=weft.http.{name}.https-only=false"),
        ]
    });
    let mut create = vec!["service", "create", "--name", "servers"];
    create.extend(labels.iter().flatten().map(String::as_str));
    create.extend(["--", PYTHON, "-c", SERVERS]);
    first_manager.weft_ok(&create)?;
    // One node has the task, and the other reaches it through the routing mesh.
    for node in cluster.nodes() {
        for (name, _, _, client) in ROUTES {
            let (addr, host) = (node.addr().to_string(), format!("{name}.example.com"));
            let args = [PYTHON, "-c", client, &addr, &host, &root];
            let ran = cluster.client.sh(&args)?;
            ensure!(ran.success(), "{host} at {}: {}", node.name(), ran.combined());
        }
    }
    cluster.down()
}
