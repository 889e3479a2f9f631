use super::*;
use base64::Engine as _;
use futures::{StreamExt, stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const MANIFEST: &[u8] = br#"{"schemaVersion":2,"manifests":[]}"#;

/// Has these bytes under every digest.
#[derive(Debug)]
struct Managers(&'static [u8]);

#[async_trait]
impl ClusterImages for Managers {
    async fn read(&self, _: &Digest, offset: u64) -> Result<BlobData, String> {
        let rest = Bytes::from_static(&self.0[usize::try_from(offset).unwrap()..]);
        Ok(BlobData { size: self.0.len() as u64, chunks: stream::iter([Ok(rest)]).boxed() })
    }

    async fn cache(&self, _: TaskId, _: &(dyn Fn() + Sync)) -> Result<bool, String> {
        Ok(false)
    }

    fn with_shared_connections(self: Arc<Self>) -> Arc<dyn ClusterImages> {
        self
    }
}

async fn registry(content: &'static [u8]) -> LoopbackRegistry {
    LoopbackRegistry::start(Arc::new(Managers(content)), Digest::of(MANIFEST)).await.unwrap()
}

async fn send(registry: &LoopbackRegistry, request: &[u8]) -> String {
    let mut stream = TcpStream::connect(registry.addr).await.unwrap();
    stream.write_all(request).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

async fn get(registry: &LoopbackRegistry, path: &str, password: &str, header: &str) -> String {
    let login = base64::engine::general_purpose::STANDARD.encode(format!("weft:{password}"));
    let request = format!(
        "GET /v2/{path} HTTP/1.1\r\nConnection: close\r\nAuthorization: Basic {login}\r\n{header}\r\n"
    );
    send(registry, request.as_bytes()).await
}

#[tokio::test]
async fn nothing_is_served_without_the_password() {
    let (registry, other) = (registry(MANIFEST).await, registry(MANIFEST).await);
    let blob = format!("app/blobs/{}", Digest::of(MANIFEST));
    for path in ["", "app/manifests/1", &blob] {
        assert!(get(&registry, path, &registry.password, "").await.starts_with("HTTP/1.1 200"));
        assert!(get(&registry, path, &other.password, "").await.starts_with("HTTP/1.1 401"));
        let anonymous = format!("GET /v2/{path} HTTP/1.1\r\nConnection: close\r\n\r\n");
        assert!(send(&registry, anonymous.as_bytes()).await.starts_with("HTTP/1.1 401"));
    }
}

#[tokio::test]
async fn a_manifest_with_another_digest_is_withheld() {
    let registry = registry(br#"{"schemaVersion":2}"#).await;
    let response = get(&registry, "app/manifests/1", &registry.password, "").await;
    assert!(response.starts_with("HTTP/1.1 404"), "{response}");
    assert!(registry.failure().unwrap().contains("damaged"));
}

#[tokio::test]
async fn an_engine_can_resume_a_blob() {
    let registry = registry(b"0123456789").await;
    let path = format!("app/blobs/{}", Digest::of(b""));
    let response = get(&registry, &path, &registry.password, "Range: bytes=7-\r\n").await;
    assert!(
        response.starts_with("HTTP/1.1 206") && response.ends_with("\r\n\r\n789"),
        "{response}"
    );
    assert!(response.contains("content-range: bytes 7-9/10"), "{response}");
}

#[tokio::test]
async fn a_tls_handshake_gets_the_response_that_makes_docker_use_http() {
    let response = send(&registry(MANIFEST).await, &[0x16, 3, 1, 0, 5, 1, 0, 0, 1, 3]).await;
    assert!(response.starts_with("HTTP/1.1 400"), "{response}");
}
