//! A registry on loopback that an engine pushes to, with the writing part of the OCI distribution API.
//!
//! It has no password, since the engine's program could get one only through the user's own logins.
//! It needs none: it returns no content, and files what arrives under the digest that it computes.

use crate::command::image::archive::{self, Section};
use anyhow::Context;
use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use futures::TryStreamExt;
use http::header::{CONTENT_LENGTH, LOCATION, RANGE};
use http::{Method, StatusCode};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write;
use std::net::Ipv4Addr;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use weft_proto::spec::{Digest, Digester};

const REPOSITORY: &str = "weft-export";
const CONTENT_DIGEST: &str = "Docker-Content-Digest";

/// The blobs that the inbox claims to have, so that the engine skips them.
pub(super) enum Skip {
    AllBut(Digest),
    Only(BTreeSet<Digest>),
}

/// What has arrived.
#[derive(Default)]
pub(super) struct Received {
    /// Layers, configs and manifests.
    pub(super) blobs: BTreeMap<Digest, Section>,
    pub(super) manifests: Vec<Digest>,
    /// The digests of the manifests that were asked for.
    pub(super) asked: BTreeSet<Digest>,
}

/// A running registry. Dropping it closes its port.
pub(super) struct Inbox {
    /// With the address, as an engine names it.
    pub(super) repository: String,
    shared: Arc<Shared>,
    _server: JoinSet<std::io::Result<()>>,
}

struct Shared {
    skip: Skip,
    uploads: Mutex<BTreeMap<String, Upload>>,
    received: Mutex<Received>,
}

struct Upload {
    file: File,
    digester: Digester,
}

impl Inbox {
    pub(super) async fn open(skip: Skip) -> anyhow::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let repository = format!("{}/{REPOSITORY}", listener.local_addr()?);
        let shared =
            Arc::new(Shared { skip, uploads: Mutex::default(), received: Mutex::default() });
        let router = Router::new().fallback(handle).with_state(shared.clone());
        let mut server = JoinSet::new();
        server.spawn(async move { axum::serve(listener, router).await });
        Ok(Inbox { repository, shared, _server: server })
    }

    pub(super) async fn take(&self) -> Received {
        std::mem::take(&mut *self.shared.received.lock().await)
    }
}

async fn handle(State(shared): State<Arc<Shared>>, request: Request) -> Response {
    // Engines repeat a request after an error of the server, with long pauses.
    shared.respond(request).await.unwrap_or_else(|_| StatusCode::FORBIDDEN.into_response())
}

impl Shared {
    async fn respond(&self, request: Request) -> anyhow::Result<Response> {
        let (head, body) = request.into_parts();
        let path: Vec<&str> = head.uri.path().split('/').skip(1).collect();
        let response =
            Response::builder().header("Docker-Distribution-Api-Version", "registry/2.0");
        let response = match (head.method.as_str(), path.as_slice()) {
            ("GET", ["v2", ""]) => response,
            ("HEAD", ["v2", REPOSITORY, "blobs", digest]) => {
                if self.has(&digest.parse::<Digest>()?).await {
                    // The size only ends up in the engine's manifest, which is not stored.
                    response.header(CONTENT_LENGTH, 1).header(CONTENT_DIGEST, *digest)
                } else {
                    response.status(StatusCode::NOT_FOUND)
                }
            }
            ("POST", ["v2", REPOSITORY, "blobs", "uploads", ""]) => {
                let id = format!("{:032x}", rand::random::<u128>());
                let upload = Upload::new()?;
                self.uploads.lock().await.insert(id.clone(), upload);
                response
                    .status(StatusCode::ACCEPTED)
                    .header(LOCATION, format!("/v2/{REPOSITORY}/blobs/uploads/{id}"))
                    .header("Docker-Upload-UUID", id)
            }
            ("PATCH" | "PUT", ["v2", REPOSITORY, "blobs", "uploads", id]) => {
                let mut upload = self.uploads.lock().await.remove(*id).context("no such upload")?;
                upload.append(body).await?;
                if head.method == Method::PUT {
                    let digest = self.keep(upload).await?;
                    response.status(StatusCode::CREATED).header(CONTENT_DIGEST, digest.as_str())
                } else {
                    let last = upload.file.metadata()?.len().saturating_sub(1);
                    self.uploads.lock().await.insert((*id).to_owned(), upload);
                    response
                        .status(StatusCode::ACCEPTED)
                        .header(LOCATION, head.uri.path())
                        .header("Docker-Upload-UUID", *id)
                        .header(RANGE, format!("0-{last}"))
                }
            }
            ("PUT", ["v2", REPOSITORY, "manifests", _]) => {
                let mut upload = Upload::new()?;
                upload.append(body).await?;
                let digest = self.keep(upload).await?;
                self.received.lock().await.manifests.push(digest.clone());
                response.status(StatusCode::CREATED).header(CONTENT_DIGEST, digest.as_str())
            }
            ("GET" | "HEAD", ["v2", REPOSITORY, "manifests", name]) => {
                let digest = name.parse::<Digest>().ok();
                self.received.lock().await.asked.extend(digest);
                response.status(StatusCode::NOT_FOUND)
            }
            _ => response.status(StatusCode::NOT_FOUND),
        };
        Ok(response.body(Body::empty())?)
    }

    async fn has(&self, digest: &Digest) -> bool {
        let is_skipped = match &self.skip {
            Skip::AllBut(wanted) => digest != wanted,
            Skip::Only(skipped) => skipped.contains(digest),
        };
        is_skipped || self.received.lock().await.blobs.contains_key(digest)
    }

    async fn keep(&self, upload: Upload) -> anyhow::Result<Digest> {
        let digest = upload.digester.finish();
        let data = Section::whole(upload.file)?;
        self.received.lock().await.blobs.insert(digest.clone(), data);
        Ok(digest)
    }
}

impl Upload {
    fn new() -> anyhow::Result<Self> {
        Ok(Upload { file: archive::temporary_file()?, digester: Digester::default() })
    }

    async fn append(&mut self, body: Body) -> anyhow::Result<()> {
        let mut chunks = body.into_data_stream();
        while let Some(chunk) = chunks.try_next().await? {
            self.digester.update(&chunk);
            self.file.write_all(&chunk)?;
        }
        Ok(())
    }
}
