//! Serves one image on loopback, with the read-only part of the OCI distribution API. It stores
//! nothing. A password keeps the other users of the machine out.

use crate::engine::cluster_images::ClusterImages;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use http::header::{
    ACCEPT_RANGES, AUTHORIZATION, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, RANGE,
    WWW_AUTHENTICATE,
};
use http::response::Builder;
use http::{Method, Request, Response, StatusCode};
use http_body_util::StreamBody;
use hyper::body::Frame;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use weft_proto::oci::{MAX_MANIFEST_BYTES, Manifest};
use weft_proto::spec::Digest;

/// The user name that goes with the password.
pub(super) const USER: &str = "weft";
/// Maximum number of open connections. An engine needs a few.
const MAX_CONNECTIONS: usize = 256;

type Body = StreamBody<BoxStream<'static, Result<Frame<Bytes>, String>>>;

/// A running registry. Dropping it closes all connections.
#[derive(Debug)]
pub(super) struct LoopbackRegistry {
    pub(super) addr: SocketAddr,
    pub(super) password: String,
    served: Arc<Served>,
    _server: JoinSet<()>,
}

#[derive(Debug)]
struct Served {
    source: Arc<dyn ClusterImages>,
    /// What every tag means.
    image: Digest,
    /// Digest of the valid `Authorization` header, so that a comparison's time reveals nothing.
    authorization: Digest,
    /// Why the managers last failed to provide something.
    failure: Mutex<Option<String>>,
}

impl LoopbackRegistry {
    pub(super) async fn start(source: Arc<dyn ClusterImages>, image: Digest) -> io::Result<Self> {
        let password = format!("{:032x}", rand::random::<u128>());
        let header = format!("Basic {}", STANDARD.encode(format!("{USER}:{password}")));
        let authorization = Digest::of(header.as_bytes());
        let served = Arc::new(Served { source, image, authorization, failure: Mutex::default() });
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let (addr, mut server) = (listener.local_addr()?, JoinSet::new());
        server.spawn(accept(listener, served.clone()));
        Ok(LoopbackRegistry { addr, password, served, _server: server })
    }

    /// Returns why the managers last failed to provide something.
    pub(super) fn failure(&self) -> Option<String> {
        self.served.failure.lock().clone()
    }
}

async fn accept(listener: TcpListener, served: Arc<Served>) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        while connections.try_join_next().is_some() {}
        if connections.len() >= MAX_CONNECTIONS {
            continue;
        }
        // Headers and a small body are two writes.
        drop(stream.set_nodelay(true));
        let served = served.clone();
        let service = service_fn(move |request| served.clone().respond(request.map(drop)));
        // Engines try TLS first, and take the status 400 for that as the sign to use plain HTTP.
        connections.spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    }
}

impl Served {
    async fn respond(self: Arc<Self>, request: Request<()>) -> http::Result<Response<Body>> {
        let response =
            Response::builder().header("Docker-Distribution-Api-Version", "registry/2.0");
        let sent = request.headers().get(AUTHORIZATION);
        if sent.is_none_or(|sent| Digest::of(sent.as_bytes()) != self.authorization) {
            let response = response.header(WWW_AUTHENTICATE, "Basic realm=\"weft\"");
            return empty(response, StatusCode::UNAUTHORIZED);
        }
        if ![Method::GET, Method::HEAD].contains(request.method()) {
            return empty(response, StatusCode::METHOD_NOT_ALLOWED);
        }
        let mut path = request.uri().path().rsplit('/');
        let (name, kind) = (path.next().unwrap_or_default(), path.next());
        let found = match (kind, name.parse::<Digest>()) {
            (Some("v2"), _) if name.is_empty() => return empty(response, StatusCode::OK),
            (Some("manifests"), digest) => {
                self.manifest(response, digest.as_ref().unwrap_or(&self.image)).await
            }
            (Some("blobs"), Ok(digest)) => self.blob(response, &digest, offset(&request)).await,
            _ => return empty(response, StatusCode::NOT_FOUND),
        };
        found.unwrap_or_else(|why| {
            self.failure.lock().replace(why);
            empty(Response::builder(), StatusCode::NOT_FOUND)
        })
    }

    async fn manifest(
        &self,
        response: Builder,
        digest: &Digest,
    ) -> Result<http::Result<Response<Body>>, String> {
        let blob = self.source.read(digest, 0).await?;
        let invalid = || format!("{digest} is damaged, or no manifest");
        if blob.size > MAX_MANIFEST_BYTES as u64 {
            return Err(invalid());
        }
        let bytes: Vec<u8> = blob.chunks.map_ok(Vec::from).try_concat().await?;
        let manifest = serde_json::from_slice::<Manifest>(&bytes).ok();
        let manifest = manifest.filter(|_| Digest::of(&bytes) == *digest).ok_or_else(invalid)?;
        Ok(response
            .header(CONTENT_TYPE, manifest.media_type())
            .header(CONTENT_LENGTH, bytes.len())
            .header("Docker-Content-Digest", digest.as_str())
            .body(body(stream::iter([Ok(bytes.into())]).boxed())))
    }

    async fn blob(
        self: &Arc<Self>,
        response: Builder,
        digest: &Digest,
        offset: Option<u64>,
    ) -> Result<http::Result<Response<Body>>, String> {
        let blob = self.source.read(digest, offset.unwrap_or(0)).await?;
        let response = match offset {
            Some(offset) if offset >= blob.size => {
                return Ok(empty(response, StatusCode::RANGE_NOT_SATISFIABLE));
            }
            Some(offset) => response
                .status(StatusCode::PARTIAL_CONTENT)
                .header(CONTENT_RANGE, format!("bytes {offset}-{}/{}", blob.size - 1, blob.size)),
            None => response,
        };
        let served = self.clone();
        let chunks = blob.chunks.inspect_err(move |why| *served.failure.lock() = Some(why.clone()));
        Ok(response
            .header(CONTENT_TYPE, "application/octet-stream")
            .header(CONTENT_LENGTH, blob.size - offset.unwrap_or(0))
            .header(ACCEPT_RANGES, "bytes")
            .header("Docker-Content-Digest", digest.as_str())
            .body(body(chunks.boxed())))
    }
}

/// Reads the only kind of range that engines resume with. Others get the whole blob, as HTTP allows.
fn offset(request: &Request<()>) -> Option<u64> {
    let range = request.headers().get(RANGE)?.to_str().ok()?;
    range.strip_prefix("bytes=")?.strip_suffix('-')?.parse().ok()
}

fn body(chunks: BoxStream<'static, Result<Bytes, String>>) -> Body {
    StreamBody::new(chunks.map_ok(Frame::data).boxed())
}

fn empty(response: Builder, status: StatusCode) -> http::Result<Response<Body>> {
    response.status(status).header(CONTENT_LENGTH, 0).body(body(stream::empty().boxed()))
}
