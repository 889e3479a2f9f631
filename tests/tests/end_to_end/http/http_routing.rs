//! HTTP routing: every node serves the routes in the services' labels.

use anyhow::{Context, ensure};
use std::fs;
use weft_rig::{Host, contract};
use weft_tests::{
    Cluster, HttpResponse, WEBSOCKET_SERVER, WebSocket, Whoami, distinct, http_request,
    self_signed_certificate,
};

const WHOAMI: &str = "exec weft whoami";
/// Terminates TLS itself, with its own certificate, and responds with details of the connection.
const TLS_SERVER: &str = "cd /tmp && openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=inside \
                          -keyout key -out cert 2>/dev/null && \
                          exec openssl s_server -4 -quiet -accept 8443 -key key -cert cert -www";
/// Supports only HTTP/2, and sends trailers as gRPC servers do.
const TRAILER_SERVER: &str = "mkdir /tmp/www && echo hello >/tmp/www/index.html && \
                              exec nghttpd --no-tls --trailer 'grpc-status: 0' -d /tmp/www 8000";

/// Creates a service that runs a script, with these labels, and waits until it is served.
fn create(
    cluster: &Cluster,
    name: &str,
    labels: &[&str],
    options: &[&str],
    script: &str,
) -> anyhow::Result<()> {
    let mut args = vec!["service", "create", "--name", name];
    args.extend(labels.iter().flat_map(|label| ["--label", label]));
    args.extend(options);
    args.extend(["--", "sh", "-c", script]);
    cluster.first_manager().weft_ok(&args)?;
    Ok(())
}

fn fetch(cluster: &Cluster, node: &Host, url: &str) -> anyhow::Result<HttpResponse> {
    http_request(&cluster.client, node, url, &[])
}

/// Sends some requests, and returns the names of the tasks that responded.
fn tasks(cluster: &Cluster, url: &str, options: &[&str]) -> anyhow::Result<Vec<String>> {
    let one = |_| {
        let response = http_request(&cluster.client, cluster.first_manager(), url, options)?;
        Ok(Whoami::parse(&response.text)?.task)
    };
    let all: anyhow::Result<Vec<_>> = (0..40).map(one).collect();
    Ok(distinct(all?))
}

#[test]
fn every_node_serves_the_routes_in_the_labels() -> anyhow::Result<()> {
    let cluster = Cluster::start("routes", 1, 2)?;
    hosts_and_paths(&cluster)?;
    a_route_has_one_owner(&cluster)?;
    redirects(&cluster)?;
    labels_of_interlock(&cluster)?;
    clients_stay_with_their_task(&cluster)?;
    services_share_a_route(&cluster)?;
    a_service_cluster_has_its_own_nodes(&cluster)?;
    let mut socket = websockets(&cluster)?;
    certificates(&cluster)?;
    the_access_log_can_be_turned_off(&cluster)?;

    // The router is a separate process, so its connections survive a restart of the daemon.
    let first_manager = cluster.first_manager();
    first_manager.kill_daemon()?;
    assert_eq!(socket.echo("still there")?, "still there");
    assert_eq!(fetch(&cluster, first_manager, "http://shop.example.com/")?.status, 200);
    first_manager.start_daemon()?;
    first_manager.wait_ready(cluster.timeout())?;
    assert_eq!(socket.echo("and now")?, "and now");

    ports_are_closed_without_routes(&cluster)?;
    cluster.down()
}

fn hosts_and_paths(cluster: &Cluster) -> anyhow::Result<()> {
    let host = "weft.http.host=shop.example.com";
    let port = "weft.http.port=8000";
    create(cluster, "shop", &[host, port], &[], WHOAMI)?;
    // No waiting from here on: the first request must succeed, on every node.
    for node in cluster.nodes() {
        let page = fetch(cluster, node, "http://shop.example.com/x?y=1")?;
        let (text, at) = (&page.text, node.name());
        ensure!(page.status == 200, "{at}: {text}");
        ensure!(text.contains("service: shop"), "{at}: {text}");
        ensure!(text.contains("GET /x?y=1 HTTP/1.1"), "{at}: {text}");
        let client = cluster.client.addr().to_string();
        let seen = page.header("x-forwarded-for");
        ensure!(seen == Some(&client), "{at}: {text}");
        let other = fetch(cluster, node, "http://other.example.com/")?;
        ensure!(other.status == 404, "{at}: {}", other.text);
    }
    let api = [host, port, "weft.http.path=/api", "weft.http.strip-prefix=true"];
    create(cluster, "api", &api, &[], WHOAMI)?;
    for node in cluster.nodes() {
        let page = fetch(cluster, node, "http://shop.example.com/api/v1")?.text;
        let right = page.contains("service: api") && page.contains("GET /v1 HTTP");
        ensure!(right, "{}: {page}", node.name());
        let page = fetch(cluster, node, "http://shop.example.com/apis")?.text;
        ensure!(page.contains("service: shop"), "{}: {page}", node.name());
        // Tasks use the same names.
        let url = format!("http://{}/", node.addr());
        let args = ["curl", "-sS", "-H", "Host: shop.example.com", &url];
        let page = cluster.in_task_ok("api.1", &args)?;
        ensure!(page.contains("service: shop"), "{}: {page}", node.name());
    }
    Ok(())
}

fn a_route_has_one_owner(cluster: &Cluster) -> anyhow::Result<()> {
    let args = "service create --name thief --label weft.http.host=shop.example.com \
                 --label weft.http.port=8000 -- weft whoami";
    let refused = cluster.first_manager().weft(&args.split_whitespace().collect::<Vec<_>>())?;
    let output = refused.combined();
    ensure!(!refused.success(), "{output}");
    ensure!(output.contains("service shop"), "whose route? {output}");
    Ok(())
}

fn redirects(cluster: &Cluster) -> anyhow::Result<()> {
    let labels = [
        "weft.http.old.host=old.example.com",
        "weft.http.old.redirect=301 https://new.example.com",
        "weft.http.new.host=new.example.com",
        "weft.http.new.port=8000",
    ];
    create(cluster, "moved", &labels, &[], WHOAMI)?;
    let response = fetch(cluster, &cluster.workers[1], "http://old.example.com/a?b")?;
    assert_eq!(response.status, 301);
    let to = response.header("location");
    assert_eq!(to, Some("https://new.example.com/a?b"));
    Ok(())
}

fn labels_of_interlock(cluster: &Cluster) -> anyhow::Result<()> {
    let app = [
        "com.docker.lb.hosts=lb.example.com",
        "com.docker.lb.port=8000",
        "com.docker.lb.context_root=/app",
        "com.docker.lb.context_root_rewrite=true",
    ];
    create(cluster, "app", &app, &[], WHOAMI)?;
    let page = fetch(cluster, cluster.first_manager(), "http://lb.example.com/app/x")?;
    ensure!(page.text.contains("GET /x HTTP"), "{}", page.text);
    let vip = [
        "com.docker.lb.hosts=vip.example.com",
        "com.docker.lb.port=8000",
        "com.docker.lb.backend_mode=vip",
    ];
    create(cluster, "vip", &vip, &["--replicas", "2"], WHOAMI)?;
    let answered = tasks(cluster, "http://vip.example.com/", &[])?;
    assert_eq!(answered, ["vip.1", "vip.2"]);
    Ok(())
}

fn clients_stay_with_their_task(cluster: &Cluster) -> anyhow::Result<()> {
    let labels =
        ["weft.http.host=sticky.example.com", "weft.http.port=8000", "weft.http.sticky=true"];
    create(cluster, "sticky", &labels, &["--replicas", "3"], WHOAMI)?;
    let url = "http://sticky.example.com/";
    let strangers = tasks(cluster, url, &[])?;
    ensure!(strangers.len() > 1, "all went to {strangers:?}");
    let first = fetch(cluster, &cluster.workers[0], url)?;
    let cookie =
        first.header("set-cookie").context("no cookie")?.split(';').next().unwrap_or_default();
    let again = tasks(cluster, url, &["-H", &format!("Cookie: {cookie}")])?;
    assert_eq!(again, [Whoami::parse(&first.text)?.task], "on another node");
    Ok(())
}

fn services_share_a_route(cluster: &Cluster) -> anyhow::Result<()> {
    for (service, weight) in [("blue", 1), ("green", 1), ("grey", 0)] {
        let labels = [
            "weft.http.host=weight.example.com",
            "weft.http.port=8000",
            &format!("weft.http.weight={weight}"),
        ];
        create(cluster, service, &labels, &[], WHOAMI)?;
    }
    let answered = tasks(cluster, "http://weight.example.com/", &[])?;
    assert_eq!(answered, ["blue.1", "green.1"]);
    for service in ["main", "canary"] {
        let labels = ["com.docker.lb.hosts=canary.example.com", "com.docker.lb.port=8000"];
        create(cluster, service, &labels, &[], WHOAMI)?;
    }
    let answered = tasks(cluster, "http://canary.example.com/", &[])?;
    assert_eq!(answered, ["canary.1", "main.1"]);
    Ok(())
}

fn a_service_cluster_has_its_own_nodes(cluster: &Cluster) -> anyhow::Result<()> {
    let (first_manager, own) = (cluster.first_manager(), &cluster.workers[1]);
    let label =
        |change, label| first_manager.weft_ok(&["node", "update", own.name(), change, label]);
    label("--label-add", "http.cluster=eu")?;
    let labels =
        ["weft.http.host=eu.example.com", "weft.http.port=8000", "weft.http.service-cluster=eu"];
    create(cluster, "eu", &labels, &[], WHOAMI)?;
    let status = |node: &Host, host: &str| {
        let response = fetch(cluster, node, &format!("http://{host}.example.com/"));
        response.map(|response| response.status)
    };
    assert_eq!((status(own, "eu")?, status(own, "shop")?), (200, 404));
    assert_eq!((status(first_manager, "eu")?, status(first_manager, "shop")?), (404, 200));
    label("--label-rm", "http.cluster")?;
    cluster
        .wait("the common routes on the node", || (status(own, "shop").ok()? == 200).then_some(()))
}

/// Serves the labels of a well-known example, and returns an open WebSocket.
fn websockets(cluster: &Cluster) -> anyhow::Result<WebSocket> {
    let labels = [
        "com.docker.lb.hosts=app.dockerdemos.com",
        "com.docker.lb.port=2015",
        "com.docker.lb.websocket_endpoints=/total",
    ];
    let script = format!("exec python3 -c '{WEBSOCKET_SERVER}' 2015");
    create(cluster, "counter", &labels, &["--replicas", "2"], &script)?;
    for node in cluster.nodes() {
        let page = fetch(cluster, node, "http://app.dockerdemos.com/")?;
        ensure!(page.text.ends_with("counter\n"), "{}", page.text);
        let at = (node.addr(), 80).into();
        let open = |path| WebSocket::open(&cluster.client, at, "app.dockerdemos.com", path);
        assert_eq!(open("/total")?.echo("one more")?, "one more");
        ensure!(open("/other").is_err(), "the label names one path");
    }
    let at = (cluster.first_manager().addr(), 80).into();
    WebSocket::open(&cluster.client, at, "app.dockerdemos.com", "/total")
}

fn certificates(cluster: &Cluster) -> anyhow::Result<()> {
    let first_manager = cluster.first_manager();
    let (old, old_pem) = self_signed_certificate(first_manager, "old")?;
    first_manager.weft_ok(&["secret", "create", "example.pem", &old_pem])?;
    let labels =
        ["weft.http.host=safe.example.com", "weft.http.port=8000", "weft.http.tls=example.pem"];
    create(cluster, "safe", &labels, &[], WHOAMI)?;
    let trusting = |root: &str, node: &Host, url: &str| {
        http_request(&cluster.client, node, url, &["--cacert", root])
    };
    let url = "https://safe.example.com/";
    for node in cluster.nodes() {
        let page = trusting(&old, node, url)?;
        ensure!(page.text.starts_with("HTTP/2 200"), "{}", page.text);
        let plain = fetch(cluster, node, "http://safe.example.com/")?;
        assert_eq!((plain.status, plain.header("location")), (308, Some(url)));
    }

    // One HTTP/2 server behind another, with the trailers that gRPC needs.
    let labels = [
        "weft.http.host=grpc.example.com",
        "weft.http.port=8000",
        "weft.http.protocol=grpc",
        "weft.http.tls=example.pem",
    ];
    create(cluster, "grpc", &labels, &[], TRAILER_SERVER)?;
    let url_grpc = format!("https://{}/", cluster.workers[0].addr());
    let args = ["nghttp", "-nv", &url_grpc, "-H:authority: grpc.example.com"];
    let frames = cluster.client.sh(&args)?.stdout;
    ensure!(frames.contains("grpc-status: 0"), "no trailer: {frames}");

    // A server with a certificate of its own.
    let labels =
        ["weft.http.host=inside.example.com", "weft.http.port=8443", "weft.http.passthrough=true"];
    create(cluster, "inside", &labels, &[], TLS_SERVER)?;
    let url_inside = "https://inside.example.com/";
    let page = http_request(&cluster.client, &cluster.workers[1], url_inside, &["-k"])?;
    ensure!(page.text.contains("s_server"), "{}", page.text);
    let foreign = trusting(&old, first_manager, url_inside);
    ensure!(foreign.is_err(), "not with the certificate of the cluster");

    // Replacing the certificate needs no service update, and no connection fails.
    let (new, new_pem) = self_signed_certificate(first_manager, "new")?;
    first_manager.weft_ok(&["secret", "update", "example.pem", &new_pem])?;
    for node in cluster.nodes() {
        cluster.wait("the new certificate", || trusting(&new, node, url).ok())?;
        ensure!(trusting(&old, node, url).is_err(), "{}", node.name());
    }
    Ok(())
}

fn the_access_log_can_be_turned_off(cluster: &Cluster) -> anyhow::Result<()> {
    let (first_manager, node) = (cluster.first_manager(), &cluster.workers[0]);
    for logged in ["false", "true"] {
        first_manager.weft_ok(&["cluster", "update", "--http-access-log", logged])?;
        let info = first_manager.weft_ok(&["cluster", "info"])?;
        assert_eq!(info.contains("HTTP access log"), logged == "false");
        // Returns once all routers have this change, and so also the previous one.
        let host = format!("weft.http.host={logged}.example.com");
        first_manager.weft_ok(&["service", "update", "sticky", "--label-add", &host])?;
        let response = fetch(cluster, node, &format!("http://{logged}.example.com/"))?;
        assert_eq!(response.status, 200);
    }
    let log = cluster.wait("the last request in the log", || {
        let log = fs::read_to_string(node.run_dir().join("http-router/access.log")).ok()?;
        log.contains("true.example.com").then_some(log)
    })?;
    ensure!(!log.contains("false.example.com"), "{log}");
    Ok(())
}

fn ports_are_closed_without_routes(cluster: &Cluster) -> anyhow::Result<()> {
    let first_manager = cluster.first_manager();
    first_manager.weft_ok(&["service", "rm", "counter"])?;
    cluster.wait("the route of a removed service to be gone", || {
        let response = fetch(cluster, first_manager, "http://app.dockerdemos.com/").ok()?;
        (response.status == 404).then_some(())
    })?;
    let services = first_manager.weft_json(&["service", "ls", "--format", "json"])?;
    let names: Vec<&str> =
        contract::rows(&services).iter().filter_map(|service| service["name"].as_str()).collect();
    first_manager.weft_ok(&[&["service", "rm"], names.as_slice()].concat())?;
    for node in cluster.nodes() {
        cluster.wait("closed ports", || {
            let listening = node.sh(&["ss", "-Hltn", "sport = :80 or sport = :443"]).ok()?;
            listening.stdout.trim().is_empty().then_some(())
        })?;
    }
    Ok(())
}
