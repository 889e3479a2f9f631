//! Tests that requests and upgraded connections reach the container engine unchanged.

use super::*;
use std::path::Path;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio_util::sync::CancellationToken;

/// An engine with an old API version. It echoes paths as JSON, and upgraded connections byte by
/// byte.
async fn serve_engine(listener: UnixListener) {
    let echo = axum::Router::new().fallback(|mut request: Request<Body>| async move {
        let path = request.uri().to_string();
        let response = axum::http::Response::builder().header("Api-Version", "1.41");
        let upgrades = request.headers().contains_key("Upgrade");
        let connection = hyper::upgrade::on(&mut request);
        let body = to_bytes(request.into_body(), usize::MAX).await.unwrap();
        if upgrades {
            tokio::spawn(async move {
                let stream = hyper_util::rt::TokioIo::new(connection.await.unwrap());
                let (mut read, mut write) = tokio::io::split(stream);
                tokio::io::copy(&mut read, &mut write).await.unwrap();
                write.shutdown().await.unwrap();
            });
            let response = response.status(101).header("Connection", "Upgrade");
            return response.header("Upgrade", "tcp").body(Body::empty()).unwrap();
        }
        let text = if path.ends_with("/networks") {
            r#"[{"Name":"bridge","Scope":"local"}]"#.to_owned()
        } else {
            format!("{{\"path\":\"{path}\",\"bytes\":{}}}", body.len())
        };
        response.body(Body::from(text)).unwrap()
    });
    axum::serve(listener, echo).await.unwrap();
}

fn engine_in(dir: &Path) -> Engine {
    let socket = dir.join("engine.sock");
    tokio::spawn(serve_engine(UnixListener::bind(&socket).unwrap()));
    Engine::new(move || Some(socket.clone()))
}

#[tokio::test]
async fn container_requests_reach_the_engine_in_a_version_that_it_supports() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = two_nodes().connect_with(engine_in(dir.path()));
    // Build contexts have no size limit.
    let context = "x".repeat(6 << 20);
    for (method, path, body, reached) in [
        ("GET", "/v1.44/containers/json?all=1", "", "/v1.41/containers/json?all=1"),
        ("GET", "/v1.30/images/a/b/json", "", "/v1.30/images/a/b/json"),
        ("GET", "/volumes", "", "/volumes"),
        ("POST", "/v1.44/build?t=a", &context, "/v1.41/build?t=a"),
    ] {
        let response = call(&cluster, method, path, body).await.json();
        assert_eq!(response["path"], reached);
        assert_eq!(response["bytes"], body.len());
    }
    let nodes = call(&cluster, "GET", "/nodes", "").await.json();
    assert_eq!(nodes.as_array().unwrap().len(), 2);
}

#[tokio::test]
async fn an_unreachable_engine_is_named_in_the_error() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("nobody.sock");
    let cluster = two_nodes().connect_with(Engine::new(move || Some(socket.clone())));
    let error = call(&cluster, "GET", "/containers/json", "").await;
    assert_eq!(error.status, StatusCode::SERVICE_UNAVAILABLE);
    assert!(error.text.contains("nobody.sock"), "{}", error.text);
    let info = call(&cluster, "GET", "/info", "").await;
    assert_eq!(info.status, StatusCode::OK, "{}", info.text);
}

#[tokio::test]
async fn a_terminal_is_connected_to_its_container_until_both_sides_hang_up() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = two_nodes().connect_with(engine_in(dir.path()));
    let socket = dir.path().join("docker.sock");
    let listener = UnixListener::bind(&socket).unwrap();
    let stop = CancellationToken::new();
    let server = tokio::spawn(crate::serve(listener, cluster, stop.clone()));
    let mut client = UnixStream::connect(&socket).await.unwrap();
    let request = "POST /v1.44/exec/e1/start HTTP/1.1\r\nHost: docker\r\nConnection: Upgrade\r\n\
                   Upgrade: tcp\r\nContent-Length: 2\r\n\r\n{}";
    client.write_all(request.as_bytes()).await.unwrap();
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(client.read_u8().await.unwrap());
    }
    assert!(head.starts_with(b"HTTP/1.1 101"));
    client.write_all(b"ls -l\n").await.unwrap();
    // `docker run -i` half-closes when its input ends, and waits for the remaining output.
    client.shutdown().await.unwrap();
    let mut output = String::new();
    client.read_to_string(&mut output).await.unwrap();
    assert_eq!(output, "ls -l\n");
    stop.cancel();
    server.await.unwrap().unwrap();
}

#[tokio::test]
async fn engine_networks_are_listed_alongside_cluster_networks() {
    let network = wire::Network {
        id: "w1".to_owned(),
        spec: Some(wire::NetworkSpec { name: "shop".to_owned(), ..wire::NetworkSpec::default() }),
        ..wire::Network::default()
    };
    let found = wire::ListNetworksResponse {
        networks: vec![network],
        ..wire::ListNetworksResponse::default()
    };
    let dir = tempfile::tempdir().unwrap();
    let fake = two_nodes().returns("ListNetworks", &found);
    let cluster = fake.connect_with(engine_in(dir.path()));
    let networks = call(&cluster, "GET", "/v1.44/networks", "").await.json();
    let names: Vec<_> = networks.as_array().unwrap().iter().map(|n| &n["Name"]).collect();
    assert_eq!(names, ["shop", "bridge"]);
    // As docker compose creates one.
    let new = r#"{"Name":"app_default","Driver":""}"#;
    let created = call(&cluster, "POST", "/networks/create", new).await.json();
    assert_eq!(created["bytes"], new.len());

    let missing = tonic::Status::not_found("there is no network");
    let fake = FakeCluster::default().fails("ListNetworks", missing);
    let second = tempfile::tempdir().unwrap();
    let cluster = fake.connect_with(engine_in(second.path()));
    let local = call(&cluster, "GET", "/networks/app_default", "").await;
    assert_eq!(local.json()["path"], "/networks/app_default");
}
