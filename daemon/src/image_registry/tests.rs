use super::*;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

const DIGEST_1: &str = "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";
const LIST: &str = r#"{"manifests": [
    {"platform": {"architecture": "arm64", "os": "linux"}},
    {"platform": {"architecture": "amd64", "os": "linux"}},
    {"platform": {"architecture": "unknown", "os": "unknown"}}]}"#;

/// Starts a local registry with one image, which issues tokens to user `me` with the password
/// `right`.
async fn registry() -> (String, JoinSet<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = Arc::new(listener.local_addr().unwrap().to_string());
    let named = addr.to_string();
    let mut server = JoinSet::new();
    server.spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = vec![0; 4096];
            let read = stream.read(&mut request).await.unwrap();
            let request = String::from_utf8_lossy(&request[..read]).to_lowercase();
            let response = answer(&request, &addr);
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    });
    (named, server)
}

fn answer(request: &str, addr: &str) -> String {
    let has = |text: &str| request.contains(text);
    // "me:right"
    let known = has("authorization: basic bwu6cmlnahq=");
    let (status, header, body) = match request.split_whitespace().nth(1).unwrap() {
        "/token?service=s&scope=repository:app:pull" if known => {
            ("200 OK", String::new(), r#"{"token": "t"}"#)
        }
        "/v2/app/manifests/1" if has("authorization: bearer t") => {
            ("200 OK", format!("Docker-Content-Digest: {DIGEST_1}"), LIST)
        }
        "/v2/app/manifests/1" => {
            let realm = format!("realm=\"http://{addr}/token\"");
            let wanted = format!("Bearer {realm},service=\"s\",scope=\"repository:app:pull\"");
            ("401 No", format!("WWW-Authenticate: {wanted}"), "")
        }
        _ => ("403 No", String::new(), ""),
    };
    let length = body.len();
    let header = if header.is_empty() { "X: x" } else { &header };
    format!(
        "HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {length}\r\n{header}\r\n\r\n{body}"
    )
}

#[tokio::test]
async fn a_digest_is_resolved_with_the_clusters_credentials() {
    let (addr, _server) = registry().await;
    let image: ImageRef = format!("{addr}/app:1").parse().unwrap();
    let login = |password: &str| {
        let login = serde_json::json!({ "username": "me", "password": password });
        Data::new(serde_json::to_vec(&login).unwrap())
    };
    let found = find(&image, Some(&login("right"))).await.unwrap();
    assert_eq!(found.digest.as_str(), DIGEST_1);
    assert_eq!(found.processors, ["amd64", "arm64"]);
    let error = find(&image, Some(&login("wrong"))).await.unwrap_err();
    assert!(error.to_string().contains("rejected the credentials"), "{error}");
    assert!(find(&image, None).await.is_err());
}

#[test]
fn a_remote_registry_cannot_redirect_to_this_machine() {
    let leads = |from: &str, to: &str| transport::check_redirect(from, to).is_ok();
    for to in ["localhost:80", "127.0.0.1", "127.1.2.3:80", "[::1]:80"] {
        assert!(!leads("r.example:5000", to), "{to}");
        assert!(leads("localhost:5000", to), "{to}");
    }
    assert!(leads("r.example:5000", "auth.example"));
}

#[test]
fn image_urls_match_dockers() {
    let base_url = |image: &str| base_url(&image.parse().unwrap());
    for (image, expected) in [
        ("nginx:1.27", "https://registry-1.docker.io/v2/library/nginx"),
        ("docker.io/me/app", "https://registry-1.docker.io/v2/me/app"),
        ("r.example:5000/a/b", "https://r.example:5000/v2/a/b"),
        ("localhost:5000/a", "http://localhost:5000/v2/a"),
        ("[::1]:5000/a", "http://[::1]:5000/v2/a"),
    ] {
        assert_eq!(base_url(image), expected);
    }
}
