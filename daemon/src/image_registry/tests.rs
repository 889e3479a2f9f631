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
    let known = has("authorization: basic bwu6cmlnahq=") || has("&refresh_token=right&service=s");
    let granted = has("authorization: bearer t");
    let (status, header, body) = match request.split_whitespace().nth(1).unwrap() {
        _ if !has("user-agent: weft/") => ("403 No", String::new(), "<html>"),
        "/v2/app/manifests/firewall" => ("403 No", String::new(), "<html>"),
        "/v2/app/manifests/private" => ("403 No", "Content-Type: application/json".to_owned(), ""),
        path if granted && has("/manifests/at-") => {
            let (_, port) = path.split_once("at-").unwrap();
            ("307 Moved", format!("Location: http://127.0.0.1:{port}/mirror"), "")
        }
        "/mirror" => ("302 Moved", format!("Location: /storage/{addr}"), ""),
        path if path == format!("/storage/{addr}") && !granted => ("200 OK", String::new(), LIST),
        "/token?service=s&scope=repository:app:pull" if known => {
            ("200 OK", String::new(), r#"{"token": "t"}"#)
        }
        "/v2/app/manifests/1" if granted => {
            ("200 OK", format!("Docker-Content-Digest: {DIGEST_1}"), LIST)
        }
        "/v2/app/manifests/headless" if granted => ("200 OK", String::new(), LIST),
        "/v2/app/manifests/portal" if granted => ("200 OK", String::new(), "<html>"),
        "/v2/app/manifests/busy" if granted => ("429 No", "Retry-After: 3600".to_owned(), ""),
        "/v2/" if granted => ("200 OK", String::new(), "{}"),
        _ if granted => ("404 No", String::new(), r#"{"errors": [{"code": "MANIFEST_UNKNOWN"}]}"#),
        path if path.starts_with("/v2/") => {
            let realm = format!("realm=\"http://{addr}/token\"");
            let wanted = format!("Bearer {realm},service=\"s\",scope=\"repository:app:pull\"");
            ("401 No", format!("WWW-Authenticate: {wanted}"), "")
        }
        _ => ("403 No", String::new(), r#"{"errors": [{"code": "DENIED"}]}"#),
    };
    let length = body.len();
    let header = if header.is_empty() { "X: x" } else { &header };
    format!(
        "HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {length}\r\n{header}\r\n\r\n{body}"
    )
}

fn login(password: &str) -> Credentials {
    Credentials::basic("me", password)
}

#[tokio::test]
async fn a_digest_is_resolved_with_a_password_or_an_identity_token() {
    let (addr, _server) = registry().await;
    let image: ImageRef = format!("{addr}/app:1").parse().unwrap();
    for right in [login("right"), Credentials::token("right")] {
        let found = find(&image, Some(&right)).await.unwrap();
        assert_eq!(found.digest.as_str(), DIGEST_1);
        assert_eq!(found.processors, ["amd64", "arm64"]);
    }
    for wrong in [Some(login("wrong")), Some(Credentials::token("wrong")), None] {
        assert_eq!(find(&image, wrong.as_ref()).await.unwrap_err().kind, FailureKind::Denied);
    }
}

#[tokio::test]
async fn without_a_header_the_digest_is_the_hash_of_the_manifest() {
    let (addr, _server) = registry().await;
    let find = async |tag: &str| {
        let found =
            find(&format!("{addr}/app:{tag}").parse().unwrap(), Some(&login("right"))).await;
        found.map(|found| found.digest.to_string()).map_err(|failure| failure.kind)
    };
    assert_eq!(
        find("headless").await.unwrap(),
        "sha256:03cdaf4afb0b3e2182128efb11cb2797aa939b3bd5636820c1d5dbdd29360a9f"
    );
    assert_eq!(find("portal").await, Err(FailureKind::Other));
    assert_eq!(find("latset").await, Err(FailureKind::UnknownManifest));
}

#[tokio::test]
async fn the_page_of_a_firewall_is_not_taken_for_a_denial() {
    let (addr, _server) = registry().await;
    for (tag, kind) in [("firewall", FailureKind::Unreachable), ("private", FailureKind::Denied)] {
        let image = format!("{addr}/app:{tag}").parse().unwrap();
        assert_eq!(head(&image, None).await.unwrap_err().kind, kind);
        assert_eq!(find(&image, None).await.unwrap_err().kind, kind);
        assert!(head(&image, Some(&login("right"))).await.unwrap_err().kind.depends_on_login());
    }
}

#[tokio::test]
async fn a_relative_redirect_stays_on_the_server_that_sent_it_without_the_token() {
    let (addr, _server) = registry().await;
    let (mirror, _mirror) = registry().await;
    let (_, port) = mirror.split_once(':').unwrap();
    let image = format!("{addr}/app:at-{port}").parse().unwrap();
    assert_eq!(find(&image, Some(&login("right"))).await.unwrap().processors, ["amd64", "arm64"]);
}

#[tokio::test]
async fn a_password_is_checked_with_the_registry() {
    let (addr, _server) = registry().await;
    let registry = addr.parse().unwrap();
    assert_eq!(verify(&registry, &login("right")).await, Ok(()));
    assert_eq!(verify(&registry, &login("wrong")).await.unwrap_err().kind, FailureKind::Denied);
}

#[tokio::test]
async fn a_registry_tells_how_long_to_wait() {
    let (addr, _server) = registry().await;
    for (tag, seconds) in [("busy", Some(3600)), ("1", None)] {
        let image = format!("{addr}/app:{tag}").parse().unwrap();
        let pause = retry_after(&image, Some(&login("right"))).await;
        assert_eq!(pause, seconds.map(Duration::from_secs));
    }
    let until = |time: &str| {
        let date = |time: &str| format!("Fri, 15 Jan 2027 {time} GMT").parse().unwrap();
        requested_pause(&HeaderMap::from_iter([
            (DATE, date("08:00:00")),
            (RETRY_AFTER, date(time)),
        ]))
    };
    assert_eq!(until("08:02:00"), Some(Duration::from_secs(120)));
    assert_eq!(until("07:00:00"), None);
}

#[test]
fn a_remote_registry_cannot_redirect_to_this_machine() {
    let leads = |from: &str, to: &str| transport::check_redirect(from, to).is_ok();
    for to in ["localhost:80", "127.0.0.1", "127.1.2.3:80", "[::1]:80", "me@localhost"] {
        assert!(!leads("r.example:5000", to), "{to}");
        assert!(leads("localhost:5000", to), "{to}");
    }
    assert!(leads("r.example:5000", "auth.example"));
}

#[test]
fn image_urls_match_dockers() {
    let base_url = |image: &str| {
        let repository = LoginScope::of_image(&image.parse().unwrap());
        Session::new(&repository, None).url(repository.path())
    };
    for (image, expected) in [
        ("nginx:1.27", "https://registry-1.docker.io/v2/library/nginx"),
        ("index.docker.io/nginx", "https://registry-1.docker.io/v2/library/nginx"),
        ("docker.io/me/app", "https://registry-1.docker.io/v2/me/app"),
        ("r.example:5000/a/b", "https://r.example:5000/v2/a/b"),
        ("localhost:5000/a", "http://localhost:5000/v2/a"),
        ("[::1]:5000/a", "http://[::1]:5000/v2/a"),
    ] {
        assert_eq!(base_url(image), expected);
    }
}
