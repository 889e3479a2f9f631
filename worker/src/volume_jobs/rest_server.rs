//! Lets restic on one node use a target on the disk of another, by restic's REST protocol.
//!
//! restic connects to a port on its own node's loopback, and each connection is relayed to the node with
//! the disk. That serves only the job's repositories, and only to requests with the job's token.

use crate::volume_jobs::job::{Job, Order, Target};
use crate::volume_jobs::peer_connection::Connection;
use crate::volume_jobs::{JobSetting, peer_connection};
use bytes::Bytes;
use futures::TryStreamExt;
use http::{Method, Request, Response, StatusCode, header};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use std::convert::Infallible;
use std::io;
use std::io::SeekFrom;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::fs;
use tokio::fs::File;
use tokio::io::{AsyncReadExt, AsyncSeekExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio_util::io::ReaderStream;

/// The directories of a repository.
const KINDS: [&str; 5] = ["data", "index", "keys", "locks", "snapshots"];
/// Content type of a list with sizes.
const LIST: &str = "application/vnd.x.restic.rest.v2";
const BUFFER_BYTES: usize = 256 << 10;
/// Maximum number of connections that are relayed at once. restic opens five.
const MAX_CONNECTIONS: usize = 32;

type Body = UnsyncBoxBody<Bytes, io::Error>;

/// Returns the directory of a target on this node. It has the layout of a `dir://` target.
pub(super) fn root(job: &Job, target: &Target) -> PathBuf {
    job.setting.state_dir.join("backups").join(target.name.as_str())
}

/// Relays connections to the node with the target, until it is dropped.
pub(super) struct Forwarder {
    pub(super) addr: SocketAddr,
    accepting: JoinHandle<()>,
}

impl Forwarder {
    pub(super) fn start(job: &Job) -> io::Result<Self> {
        let listener = job.wait(TcpListener::bind((Ipv4Addr::LOCALHOST, 0)))??;
        let (addr, setting, orders) =
            (listener.local_addr()?, Arc::clone(&job.setting), job.orders.clone());
        let accepting = job.handle.spawn(async move {
            let mut open = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                while open.try_join_next().is_some() {}
                let (setting, orders) = (Arc::clone(&setting), orders.clone());
                if open.len() < MAX_CONNECTIONS && stream.set_nodelay(true).is_ok() {
                    open.spawn(
                        async move { connect(&setting, &orders).await.splice(stream).await },
                    );
                }
            }
        });
        Ok(Forwarder { addr, accepting })
    }
}

impl Drop for Forwarder {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

/// Waits for the other node, also while the job has no manager to meet at, or that one restarts.
async fn connect(setting: &JobSetting, orders: &watch::Receiver<Arc<Order>>) -> Connection {
    loop {
        let order = Arc::clone(&orders.borrow());
        match Connection::open(setting, &order).await {
            Ok(connection) => return connection,
            Err(_) => tokio::time::sleep(peer_connection::RETRY_DELAY).await,
        }
    }
}

/// Serves the job's repositories until it ends.
pub(super) fn serve(job: &Job) -> io::Result<()> {
    let root = root(job, job.order().target()?);
    job.wait(async {
        let mut open = JoinSet::new();
        loop {
            let connection = connect(&job.setting, &job.orders).await;
            let (order, root) = (job.order(), root.clone());
            while open.try_join_next().is_some() {}
            let answer = service_fn(move |request| {
                let (order, root) = (Arc::clone(&order), root.clone());
                async move {
                    Ok::<_, Infallible>(
                        answer(&order, &root, request).await.unwrap_or_else(failure),
                    )
                }
            });
            let (near, far) = tokio::io::duplex(BUFFER_BYTES);
            let served = http1::Builder::new().serve_connection(TokioIo::new(near), answer);
            open.spawn(async move { drop(tokio::join!(served, connection.splice(far))) });
        }
    })
}

fn failure(error: io::Error) -> Response<Body> {
    let status = if error.kind() == io::ErrorKind::NotFound {
        StatusCode::NOT_FOUND
    } else if error.kind() == io::ErrorKind::StorageFull {
        StatusCode::INSUFFICIENT_STORAGE
    } else {
        StatusCode::INTERNAL_SERVER_ERROR
    };
    if status != StatusCode::NOT_FOUND {
        tracing::warn!(%error, "cannot serve the backup target on this node");
    }
    let mut response = text(error.to_string());
    *response.status_mut() = status;
    response
}

fn text(text: String) -> Response<Body> {
    Response::new(Full::from(text).map_err(|never| match never {}).boxed_unsync())
}

async fn answer(
    order: &Order,
    root: &Path,
    request: Request<Incoming>,
) -> io::Result<Response<Body>> {
    let (target, path) = (order.target()?, request.uri().path().to_owned());
    let found = target.repositories.iter().find_map(|one| {
        let rest =
            path.strip_prefix(&format!("/{}/{}/", target.access_token.expose(), one.path))?;
        Some((root.join(&one.path), rest))
    });
    let (dir, rest) = found.ok_or(io::ErrorKind::NotFound)?;
    let is_id = |name: &str| name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
    let file = match (request.method(), rest.split_once('/')) {
        (&Method::POST, None) if rest.is_empty() => {
            for kind in KINDS {
                fs::create_dir_all(dir.join(kind)).await?;
            }
            return weft_snapshot::sync(&dir).map(|()| text(String::new()));
        }
        (_, None) if rest == "config" => dir.join(rest),
        (&Method::GET, Some((kind, ""))) if KINDS.contains(&kind) => {
            return list(dir.join(kind)).await;
        }
        (_, Some(("data", id))) if is_id(id) => dir.join("data").join(&id[..2]).join(id),
        (_, Some((kind, id))) if KINDS.contains(&kind) && is_id(id) => dir.join(kind).join(id),
        _ => return Err(io::ErrorKind::NotFound.into()),
    };
    match *request.method() {
        Method::GET | Method::HEAD => read(&file, &request).await,
        Method::POST => write(&file, request.into_body()).await.map(|()| text(String::new())),
        Method::DELETE => fs::remove_file(file).await.map(|()| text(String::new())),
        _ => Err(io::ErrorKind::NotFound.into()),
    }
}

async fn list(dir: PathBuf) -> io::Result<Response<Body>> {
    let (mut pending, mut found) = (vec![dir], Vec::new());
    while let Some(dir) = pending.pop() {
        let mut entries = fs::read_dir(dir).await?;
        while let Some(entry) = entries.next_entry().await? {
            let (name, meta) =
                (entry.file_name().to_string_lossy().into_owned(), entry.metadata().await?);
            if meta.is_dir() {
                pending.push(entry.path());
            } else if !name.contains('.') {
                found.push(serde_json::json!({ "name": name, "size": meta.len() }));
            }
        }
    }
    let mut response = text(serde_json::to_string(&found)?);
    response.headers_mut().insert(header::CONTENT_TYPE, header::HeaderValue::from_static(LIST));
    Ok(response)
}

async fn read(path: &Path, request: &Request<Incoming>) -> io::Result<Response<Body>> {
    let mut file = File::open(path).await?;
    let size = file.metadata().await?.len();
    let range = request.headers().get(header::RANGE).and_then(|range| {
        let (first, last) = range.to_str().ok()?.strip_prefix("bytes=")?.split_once('-')?;
        let end = last.parse().map_or(size, |last: u64| size.min(last.saturating_add(1)));
        Some((first.parse::<u64>().ok()?.min(end), end))
    });
    let (start, end) = range.unwrap_or((0, size));
    file.seek(SeekFrom::Start(start)).await?;
    let chunks = ReaderStream::with_capacity(file.take(end - start), BUFFER_BYTES);
    let response = Response::builder()
        .status(if range.is_some() { StatusCode::PARTIAL_CONTENT } else { StatusCode::OK })
        .header(header::CONTENT_LENGTH, end - start);
    response
        .body(StreamBody::new(chunks.map_ok(Frame::data)).boxed_unsync())
        .map_err(io::Error::other)
}

/// Returns once the file is on disk.
async fn write(path: &Path, mut body: Incoming) -> io::Result<()> {
    let (dir, partial) = (path.parent().unwrap_or(path), path.with_extension("partial"));
    fs::create_dir_all(dir).await?;
    let written = async {
        let mut file = File::create(&partial).await?;
        while let Some(frame) = body.frame().await {
            let data = frame.map_err(io::Error::other)?.into_data().unwrap_or_default();
            weft_snapshot::check_room(dir, data.len() as u64)?;
            file.write_all(&data).await?;
        }
        file.flush().await?;
        file.sync_all().await?;
        fs::rename(&partial, path).await
    };
    if let Err(error) = written.await {
        drop(fs::remove_file(&partial).await);
        return Err(error);
    }
    for dir in dir.ancestors().take(2) {
        File::open(dir).await?.sync_all().await?;
    }
    Ok(())
}
