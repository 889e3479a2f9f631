//! A fake engine for tests: serves a few Docker API calls on its own socket. It poses as Podman,
//! because a Docker engine would be reconfigured, and this machine may have a real one.

use crate::TaskLaunch;
use crate::engine::registry::{CredentialHelpers, RegistryConfig};
use crate::engine::{
    DiskSpace, EngineChoice, EngineConfig, EngineRuntime, ImageLaunch, ImageLimits,
};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use weft_proto::TaskId;
use weft_proto::spec::{ContainerOptions, Image};

/// A call, as `GET /containers/x/json`, without the version and the query.
type Calls = Arc<Mutex<Vec<String>>>;
/// The responses to each call, in order. The last one repeats.
type Responses = Arc<Mutex<BTreeMap<String, Vec<(u16, Value)>>>>;
/// The call whose response is held back.
type Held = Option<&'static str>;

/// An engine with one image and no containers, unless configured otherwise.
#[derive(Debug)]
pub(super) struct FakeEngine {
    dir: tempfile::TempDir,
    responses: Responses,
    calls: Calls,
    held: watch::Sender<Held>,
    server: JoinSet<()>,
}

impl FakeEngine {
    /// Creates a stopped engine. Its directory is on a tmpfs, as secrets require.
    pub(super) fn new() -> Self {
        let dir = tempfile::tempdir_in("/dev/shm").unwrap();
        let podman = json!([{ "Name": "Podman Engine", "Version": "4.3.1" }]);
        let version = json!({ "ApiVersion": "1.41", "Components": podman });
        let image = json!({ "Id": "sha256:1", "Config": {} });
        let responses = [
            ("GET /version", version),
            ("GET /images/site:1/json", image),
            ("GET /containers/json", json!([])),
            ("GET /info", json!({ "DockerRootDir": dir.path() })),
        ];
        let responses = responses.map(|(call, response)| (call.to_owned(), vec![(200, response)]));
        Self {
            dir,
            responses: Arc::new(Mutex::new(responses.into())),
            calls: Calls::default(),
            held: watch::Sender::new(None),
            server: JoinSet::new(),
        }
    }

    /// Sets the response to a call. Unknown calls get 404.
    pub(super) fn respond(&self, call: &str, status: u16, response: Value) {
        let mut responses = self.responses.lock();
        let queue = responses.entry(call.to_owned()).or_default();
        queue.pop();
        queue.push((status, response));
    }

    /// Sets the next response to a call, after which the usual one applies again.
    pub(super) fn respond_once(&self, call: &str, status: u16, response: Value) {
        let mut responses = self.responses.lock();
        let queue = responses.entry(call.to_owned()).or_insert_with(|| vec![not_found()]);
        queue.insert(0, (status, response));
    }

    /// Holds the responses to a call back, and releases those that were held so far.
    pub(super) fn hold(&self, call: Held) {
        self.held.send_replace(call);
    }

    /// Starts listening.
    pub(super) fn start(&mut self) {
        let _ = std::fs::remove_file(self.socket());
        let listener = UnixListener::bind(self.socket()).unwrap();
        let (responses, calls) = (Arc::clone(&self.responses), Arc::clone(&self.calls));
        let held = self.held.subscribe();
        self.server.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let (responses, calls) = (Arc::clone(&responses), Arc::clone(&calls));
                connections.spawn(serve(stream, responses, calls, held.clone()));
            }
        });
    }

    /// Calls so far.
    pub(super) fn calls(&self) -> Vec<String> {
        self.calls.lock().clone()
    }

    pub(super) fn socket(&self) -> PathBuf {
        self.dir.path().join("engine.sock")
    }

    /// The file that records that this node had an engine.
    pub(super) fn record(&self) -> PathBuf {
        self.dir.path().join("record.json")
    }

    /// Directory with the files of the tasks.
    pub(super) fn files(&self) -> PathBuf {
        self.dir.path().join("files")
    }

    /// The file that records which images were pulled for tasks.
    pub(super) fn images(&self) -> PathBuf {
        self.dir.path().join("images.json")
    }

    /// Sets the free space on its disk, in bytes.
    pub(super) fn set_free(&self, bytes: u64) {
        std::fs::write(self.dir.path().join("free"), bytes.to_string()).unwrap();
    }

    /// Opens the runtime of a node that uses this engine.
    pub(super) fn runtime(&self) -> EngineRuntime {
        let config = EngineConfig {
            choice: EngineChoice::Socket(self.socket()),
            api_socket: self.dir.path().join("docker.sock"),
            files_dir: self.files(),
            record: self.record(),
            images: self.images(),
            node: "n1".to_owned(),
            program: "/usr/bin/weft".into(),
            image_limits: ImageLimits::default(),
            registries: RegistryConfig {
                helpers: CredentialHelpers::default(),
                retry_after: |_, _| Box::pin(async { Some(Duration::from_secs(3600)) }),
            },
            disk_space: |dir| {
                let free = std::fs::read_to_string(dir.join("free")).ok()?.parse().ok()?;
                Some(DiskSpace { used: 0, free })
            },
            now: || UNIX_EPOCH + Duration::from_secs(1_800_000_000),
        };
        EngineRuntime::open(config).unwrap()
    }
}

fn not_found() -> (u16, Value) {
    (404, json!({ "message": "no such thing" }))
}

/// Responds to one call and closes the connection. The event stream stays empty.
async fn serve(
    mut stream: UnixStream,
    responses: Responses,
    calls: Calls,
    mut held: watch::Receiver<Held>,
) {
    let mut request = Vec::new();
    while !request.windows(4).any(|end| end == b"\r\n\r\n") {
        let mut chunk = [0; 4096];
        match stream.read(&mut chunk).await {
            Ok(0) | Err(_) => return,
            Ok(read) => request.extend_from_slice(&chunk[..read]),
        }
    }
    let request = String::from_utf8_lossy(&request);
    let mut words = request.split_whitespace();
    let (method, path) = (words.next().unwrap(), words.next().unwrap());
    let path = path.split('?').next().unwrap();
    let path = match path.strip_prefix("/v1.") {
        Some(rest) => &rest[rest.find('/').unwrap()..],
        None => path,
    };
    let call = format!("{method} {path}");
    let response = responses.lock().get_mut(&call).map(|queue| match queue.as_slice() {
        [last] => last.clone(),
        _ => queue.remove(0),
    });
    calls.lock().push(call.clone());
    if held.wait_for(|held| *held != Some(call.as_str())).await.is_err() {
        return;
    }
    if call == "GET /events" {
        let head = "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n";
        let _ = stream.write_all(head.as_bytes()).await;
        return std::future::pending().await;
    }
    let (status, body) = response.unwrap_or_else(not_found);
    let body = if status == 204 { String::new() } else { body.to_string() };
    let text = format!(
        "HTTP/1.1 {status} X\r\nContent-Type: application/json\r\nContent-Length: {}\r\nConnection: \
         close\r\n\r\n{body}",
        body.len()
    );
    let _ = stream.write_all(text.as_bytes()).await;
    // Closing a socket with unread data would reset the connection.
    let _ = stream.shutdown().await;
    while stream.read(&mut [0; 4096]).await.is_ok_and(|read| read > 0) {}
}

/// A task of the image that the engine has.
pub(super) fn launch(task: TaskId) -> TaskLaunch {
    let container = ImageLaunch {
        name: "web.1.id".to_owned(),
        image: Image::of("site:1".parse().unwrap()),
        working_dir: None,
        stop_signal: None,
        stop_grace: Duration::ZERO,
        mounts: Vec::new(),
        slot: "web.1".to_owned(),
        options: ContainerOptions::default(),
        logins: Vec::new(),
        data_check: None,
        nested_volumes: Default::default(),
        service: None,
        labels: BTreeMap::new(),
    };
    let mut launch = TaskLaunch::new(task, Vec::new());
    launch.image = Some(Box::new(container));
    launch
}
