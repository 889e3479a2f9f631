//! Clients that share no code with the router get along with it: Python's libraries for HTTP/2, gRPC and websockets.

use anyhow::ensure;
use weft_tests::{Cluster, self_signed_certificate};

/// Debian's own, which finds the libraries of its packages.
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
    let founder = cluster.founder();
    let (root, pem) = self_signed_certificate(founder, "example")?;
    founder.weft_ok(&["secret", "create", "example.pem", &pem])?;
    let labels = ROUTES.map(|(name, port, protocol, _)| {
        [
            format!("--label=weft.http.{name}.host={name}.example.com"),
            format!("--label=weft.http.{name}.port={port}"),
            format!("--label=weft.http.{name}.protocol={protocol}"),
            format!("--label=weft.http.{name}.tls=example.pem"),
        ]
    });
    let mut create = vec!["service", "create", "--name", "servers"];
    create.extend(labels.iter().flatten().map(String::as_str));
    create.extend(["--", PYTHON, "-c", SERVERS]);
    founder.weft_ok(&create)?;
    // One of them has the task, and the other one reaches it through the mesh.
    for node in cluster.nodes() {
        for (name, _, _, client) in ROUTES {
            let (addr, host) = (node.addr().to_string(), format!("{name}.example.com"));
            let words = [PYTHON, "-c", client, &addr, &host, &root];
            let ran = cluster.client.sh(&words)?;
            ensure!(ran.success(), "{host} at {}: {}", node.name(), ran.said());
        }
    }
    cluster.down()
}
