//! Runs watchers that follow the state through every manager, and resume after lost connections.

use crate::history::VersionedValue;
use crate::manager_client::{ManagerClient, register};
use anyhow::{Context, bail};
use parking_lot::Mutex;
use prost::Message;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tonic::Streaming;
use weft_history::{Change, ChangeLog, Stream, WatchEvent, WatcherId, check_stream};
use weft_proto::wire;
use weft_proto::wire::object::Kind;
use weft_proto::wire::object_key::Kind as KeyKind;
use weft_proto::wire::watch_event::Kind as Event;
use weft_proto::wire::watch_step::Kind as Step;

/// Delay before a watcher reconnects.
const RECONNECT_DELAY: Duration = Duration::from_millis(50);

/// Events received by one watcher so far.
#[derive(Debug, Default)]
struct RecordedEvents {
    seen: Vec<WatchEvent>,
    contents: Vec<(u32, VersionedValue)>,
    position: u64,
    resumed: u64,
    resyncs: u64,
    /// Violations within this stream alone.
    wrong: Option<String>,
}

/// Running watchers: one per manager, and one that fails over to the next manager.
#[derive(Debug)]
pub struct Watchers {
    base: (u64, BTreeMap<String, String>),
    books: Vec<Arc<Mutex<RecordedEvents>>>,
    tasks: JoinSet<()>,
    stop: CancellationToken,
}

/// Statistics of valid watch streams.
#[derive(Clone, Debug, Default)]
pub struct Watched {
    /// Observed values of registers.
    pub contents: Vec<(u32, VersionedValue)>,
    /// Number of changes received by all of them together.
    pub changes: usize,
    /// Number of resumed streams.
    pub resumed: u64,
    /// Number of resynchronizations: snapshots because the changes were no longer available.
    pub resyncs: u64,
    /// Number of watchers.
    pub watchers: usize,
}

impl Watchers {
    /// Starts the watchers. Must be called in a tokio runtime.
    ///
    /// # Errors
    /// The first manager does not return the initial state.
    pub async fn start(sockets: &[PathBuf]) -> anyhow::Result<Watchers> {
        let nodes: Vec<ManagerClient> =
            sockets.iter().map(|socket| ManagerClient::new(socket)).collect();
        let first = nodes.first().context("no manager")?;
        let base = base(first).await.context("the initial state")?;
        let stop = CancellationToken::new();
        let mut tasks = JoinSet::new();
        let mut books = Vec::new();
        let homes = nodes.iter().map(|node| vec![node.clone()]);
        for homes in homes.chain([nodes.clone()]) {
            let recorded = Arc::new(Mutex::new(RecordedEvents {
                position: base.0,
                ..RecordedEvents::default()
            }));
            books.push(Arc::clone(&recorded));
            let watcher = follow(homes, recorded);
            let stop = stop.clone();
            tasks.spawn(async move {
                stop.run_until_cancelled(watcher).await;
            });
        }
        Ok(Watchers { base, books, tasks, stop })
    }

    /// The smallest revision that all watchers have reached.
    pub fn position(&self) -> u64 {
        let positions = self.books.iter().map(|recorded| recorded.lock().position);
        positions.min().unwrap_or(0)
    }

    /// Stops the watchers and checks their streams.
    ///
    /// # Errors
    /// The first wrong or missing event.
    pub async fn finish(mut self) -> anyhow::Result<Watched> {
        self.stop.cancel();
        while self.tasks.join_next().await.is_some() {}
        let mut watched = Watched { watchers: self.books.len(), ..Watched::default() };
        let mut streams = Vec::new();
        for (number, recorded) in (0..).zip(&self.books) {
            let mut recorded = recorded.lock();
            if let Some(wrong) = recorded.wrong.take() {
                bail!("watcher {number}: {wrong}");
            }
            watched.contents.append(&mut recorded.contents);
            watched.resumed += recorded.resumed;
            watched.resyncs += recorded.resyncs;
            let (watcher, seen) = (WatcherId(number), std::mem::take(&mut recorded.seen));
            streams.push(Stream { watcher, seen });
        }
        watched.changes = check_streams(self.base, &streams)?;
        Ok(watched)
    }
}

/// Checks every stream against the merged log of all streams. Returns its length.
fn check_streams(
    base: (u64, BTreeMap<String, String>),
    streams: &[Stream],
) -> anyhow::Result<usize> {
    let (revision, state) = base;
    let created = state.into_iter().map(|(key, value)| Change { key, value: Some(value) });
    let mut truth = ChangeLog::new();
    let mut revisions = std::collections::BTreeSet::new();
    drop(truth.enter(revision, created.collect()));
    for stream in streams {
        for seen in &stream.seen {
            let WatchEvent::Changes { revision, changes } = seen else {
                continue;
            };
            revisions.insert(*revision);
            if let Err(other) = truth.enter(*revision, changes.clone()) {
                bail!("revision {revision} was received as {changes:?} and as {other:?}");
            }
        }
    }
    for stream in streams {
        check_stream(stream, &truth)?;
    }
    Ok(revisions.len())
}

/// The initial state and its revision.
async fn base(node: &ManagerClient) -> anyhow::Result<(u64, BTreeMap<String, String>)> {
    let request = wire::WatchRequest::default();
    let mut events = node.control().watch(request).await?.into_inner();
    let mut state = BTreeMap::new();
    while let Some(event) = events.message().await? {
        let Some(Event::Snapshot(portion)) = event.kind else {
            bail!("a watch started without a snapshot: {event:?}");
        };
        state.extend(portion.objects.iter().filter_map(entry));
        if portion.last {
            return Ok((portion.revision, state));
        }
    }
    bail!("a watch ended within its snapshot")
}

/// Follows the changes after the last known revision, on one manager after the other.
async fn follow(nodes: Vec<ManagerClient>, recorded: Arc<Mutex<RecordedEvents>>) {
    for node in nodes.iter().cycle() {
        let after = recorded.lock().position;
        let request = wire::WatchRequest { since_revision: after, ..wire::WatchRequest::default() };
        if let Ok(response) = node.control().watch(request).await {
            {
                let mut recorded = recorded.lock();
                recorded.seen.push(WatchEvent::Began { after });
                recorded.resumed += 1;
            }
            listen(response.into_inner(), &recorded).await;
        }
        tokio::time::sleep(RECONNECT_DELAY).await;
    }
}

/// Records the events of one connection until it breaks.
async fn listen(mut events: Streaming<wire::WatchEvent>, recorded: &Mutex<RecordedEvents>) {
    let mut snapshot = BTreeMap::new();
    while let Ok(Some(event)) = events.message().await {
        let mut recorded = recorded.lock();
        match event.kind {
            Some(Event::Snapshot(portion)) => {
                let contents = portion.objects.iter().filter_map(content);
                recorded.contents.extend(contents);
                snapshot.extend(portion.objects.iter().filter_map(entry));
                if portion.last {
                    let (revision, state) = (portion.revision, std::mem::take(&mut snapshot));
                    recorded.seen.push(WatchEvent::Snapshot { revision, state });
                    recorded.position = revision;
                }
            }
            Some(Event::Change(change)) => recorded.change(&change),
            Some(Event::Progress(progress)) => {
                let revision = progress.revision;
                recorded.seen.push(WatchEvent::Progress { revision });
                recorded.position = revision;
            }
            Some(Event::Resync(_)) => recorded.resyncs += 1,
            None => recorded.wrong = Some("an event of an unknown kind".to_owned()),
        }
    }
}

impl RecordedEvents {
    fn change(&mut self, change: &wire::WatchChange) {
        let (revision, previous, position) = (change.revision, change.previous, self.position);
        if previous > position {
            let gap = format!(
                "revision {revision} follows {previous}, but the last one received was {position}"
            );
            self.wrong.get_or_insert(gap);
        }
        let mut changes = Vec::new();
        for step in &change.steps {
            match &step.kind {
                Some(Step::Put(object)) => {
                    self.contents.extend(content(object));
                    changes.extend(
                        entry(object).map(|(key, value)| Change { key, value: Some(value) }),
                    );
                }
                Some(Step::Deleted(deleted)) => {
                    let key = deleted.key.as_ref().and_then(key_of);
                    changes.extend(key.map(|key| Change { key, value: None }));
                }
                None => self.wrong = Some("a step of an unknown kind".to_owned()),
            }
        }
        self.seen.push(WatchEvent::Changes { revision, changes });
        self.position = revision;
    }
}

/// Value of a register; `None` for other objects.
fn content(object: &wire::Object) -> Option<(u32, VersionedValue)> {
    match object.kind.as_ref()? {
        Kind::Service(service) => register(service),
        Kind::Cluster(_)
        | Kind::Node(_)
        | Kind::Network(_)
        | Kind::Task(_)
        | Kind::Secret(_)
        | Kind::Config(_)
        | Kind::KeyRing(_)
        | Kind::User(_)
        | Kind::JoinToken(_)
        | Kind::Image(_)
        | Kind::BackupTarget(_)
        | Kind::BackupRepository(_)
        | Kind::Release(_)
        | Kind::VolumeJob(_)
        | Kind::Volume(_) => None,
    }
}

/// Key of an object, and a text that identifies its content.
fn entry(object: &wire::Object) -> Option<(String, String)> {
    let (key, version) = match object.kind.as_ref()? {
        Kind::Cluster(cluster) => ("cluster".to_owned(), cluster.meta.as_ref()?.version),
        Kind::Node(node) => (format!("node/{}", node.id), node.meta.as_ref()?.version),
        Kind::Network(network) => {
            (format!("network/{}", network.id), network.meta.as_ref()?.version)
        }
        Kind::Service(service) => {
            (format!("service/{}", service.id), service.meta.as_ref()?.version)
        }
        Kind::Task(task) => (format!("task/{}", task.id), task.meta.as_ref()?.version),
        Kind::User(user) => (format!("user/{}", user.id), user.meta.as_ref()?.version),
        Kind::JoinToken(token) => {
            (format!("join-token/{}", token.id), token.meta.as_ref()?.version)
        }
        Kind::Secret(secret) => (format!("secret/{}", secret.id), secret.meta.as_ref()?.version),
        Kind::Config(config) => (format!("config/{}", config.id), config.meta.as_ref()?.version),
        Kind::KeyRing(ring) => ("keys".to_owned(), ring.meta.as_ref()?.version),
        Kind::Image(image) => (format!("image/{}", image.id), image.meta.as_ref()?.version),
        Kind::BackupTarget(target) => {
            (format!("target/{}", target.id), target.meta.as_ref()?.version)
        }
        Kind::BackupRepository(repository) => {
            (format!("repository/{}", repository.id), repository.meta.as_ref()?.version)
        }
        Kind::VolumeJob(job) => (format!("job/{}", job.id), job.meta.as_ref()?.version),
        Kind::Release(it) => (format!("release/{}", it.id), it.meta.as_ref()?.version),
        Kind::Volume(volume) => (format!("volume/{}", volume.id), volume.meta.as_ref()?.version),
    };
    let mut hasher = DefaultHasher::new();
    hasher.write(&object.encode_to_vec());
    Some((key, format!("{version}:{:x}", hasher.finish())))
}

fn key_of(key: &wire::ObjectKey) -> Option<String> {
    Some(match key.kind.as_ref()? {
        KeyKind::Cluster(_) => "cluster".to_owned(),
        KeyKind::Node(id) => format!("node/{id}"),
        KeyKind::Network(id) => format!("network/{id}"),
        KeyKind::Service(id) => format!("service/{id}"),
        KeyKind::Task(id) => format!("task/{id}"),
        KeyKind::User(id) => format!("user/{id}"),
        KeyKind::JoinToken(id) => format!("join-token/{id}"),
        KeyKind::Secret(id) => format!("secret/{id}"),
        KeyKind::Config(id) => format!("config/{id}"),
        KeyKind::KeyRing(_) => "keys".to_owned(),
        KeyKind::Image(id) => format!("image/{id}"),
        KeyKind::BackupTarget(id) => format!("target/{id}"),
        KeyKind::BackupRepository(id) => format!("repository/{id}"),
        KeyKind::VolumeJob(id) => format!("job/{id}"),
        KeyKind::Release(id) => format!("release/{id}"),
        KeyKind::Volume(id) => format!("volume/{id}"),
    })
}
