//! Streams the cluster's state to a page: a full snapshot, then changes, for as long as the page is
//! open.
//!
//! The manager's watch signals changes and provides the events. The lists are then read again,
//! since only they have the managers' status messages, and diffed against what the page has.
//! Refreshing takes at most a fifth of the time, however busy the cluster is.

use crate::cluster::Cluster;
use crate::diff::{Changes, changes};
use crate::error::ApiError;
use crate::event::{Event, KINDS, News};
use crate::json;
use crate::lists::Lists;
use crate::overview::{Managers, Overview};
use crate::problem::Problem;
use crate::row::{NetworkRow, NodeRow, ServiceRow, TaskRow};
use crate::state::{Console, User};
use crate::stream::Transport;
use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::response::Response;
use axum::routing::get;
use futures::SinkExt;
use futures::channel::mpsc;
use serde::Serialize;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, sleep_until, timeout};
use tonic::{Status, Streaming};
use weft_client::Control;
use weft_proto::time::Clock;
use weft_proto::wire;

/// Number of queued messages. A slow page receives fewer, larger messages.
const QUEUE: usize = 2;
/// Minimum interval between two refreshes: users cannot read faster.
const MIN_INTERVAL: Duration = Duration::from_millis(200);
/// Interval for polling what the watch does not report: unreachable managers, and problems.
/// It also serves as the page's heartbeat.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How long a manager may take to answer a poll, and to send all lists, before another one is tried.
const POLL_TIMEOUT: Duration = Duration::from_secs(6);
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// Delay before reconnecting after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How far back the events of a new page go.
const EVENT_HISTORY: Duration = Duration::from_secs(15 * 60);

pub(crate) fn routes() -> Router<Console> {
    Router::new().route("/api/live", get(live))
}

async fn live(State(console): State<Console>, user: User, transport: Transport) -> Response {
    let (page, lines) = mpsc::channel(QUEUE);
    let feed = Feed {
        cluster: user.cluster.clone(),
        clock: console.clock(),
        page,
        shown: None,
        snapshot_revision: 0,
        news: News::new(),
    };
    tokio::spawn(async move {
        tokio::select! {
            () = feed.run() => {}
            () = user.session_ended() => {}
        }
    });
    transport.send(lines)
}

/// A message to the page. Absent fields are unchanged.
#[derive(Debug, Default, Serialize)]
struct Message<'a> {
    /// Time of this machine, in milliseconds of Unix time.
    at: i64,
    /// Marks a full snapshot, which replaces all that the page has.
    #[serde(skip_serializing_if = "Option::is_none")]
    me: Option<Me<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    revision: Option<u64>,
    /// Name of the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    managers: Option<&'a Managers>,
    #[serde(skip_serializing_if = "Option::is_none")]
    problems: Option<&'a [Problem]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    nodes: Option<Changes<NodeRow>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    services: Option<Changes<ServiceRow>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tasks: Option<Changes<TaskRow>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    networks: Option<Changes<NetworkRow>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    events: Vec<Event>,
    /// Kinds of objects that have changed. The page fetches what it shows of them again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    changed: Vec<&'static str>,
    /// Why the cluster is unavailable.
    #[serde(skip_serializing_if = "Option::is_none")]
    trouble: Option<&'a str>,
}

/// The signed-in user and their permissions. Managers still check every call.
#[derive(Debug, Serialize)]
struct Me<'a> {
    name: &'a str,
    /// `viewer`, `operator` or `admin`; empty for a role that this program does not know.
    role: &'static str,
    stack: &'a str,
}

impl<'a> Me<'a> {
    fn new(cluster: &'a Cluster, lists: &'a Lists) -> Self {
        Me {
            name: cluster.user(),
            role: match lists.services.role() {
                wire::UserRole::Viewer => "viewer",
                wire::UserRole::Operator => "operator",
                wire::UserRole::Admin => "admin",
                wire::UserRole::Unspecified => "",
            },
            stack: &lists.services.stack,
        }
    }
}

/// Why streaming stopped.
enum Interrupted {
    PageClosed,
    Cluster(ApiError),
}

impl<E: Into<ApiError>> From<E> for Interrupted {
    fn from(error: E) -> Self {
        Interrupted::Cluster(error.into())
    }
}

/// The stream of one page.
struct Feed {
    cluster: Cluster,
    clock: Arc<dyn Clock>,
    page: mpsc::Sender<Bytes>,
    /// What the page has; `None` before the first snapshot.
    shown: Option<Overview>,
    /// Revision of the last snapshot, after which the page has fetched everything anew.
    snapshot_revision: u64,
    news: News,
}

impl Feed {
    /// Streams to the page until it is closed, reconnecting as needed.
    async fn run(mut self) {
        loop {
            let error = match self.follow().await {
                Ok(never) => match never {},
                Err(Interrupted::PageClosed) => return,
                Err(Interrupted::Cluster(error)) => error,
            };
            self.cluster.disconnect().await;
            self.news.tracker.interrupted();
            let message = Message { trouble: Some(&error.message), ..Message::default() };
            if self.send(message).await.is_err() {
                return;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Streams from one connection until it breaks.
    async fn follow(&mut self) -> Result<Infallible, Interrupted> {
        let control = self.cluster.control().await?;
        let mut lists = within(READ_TIMEOUT, Lists::read(control.clone(), 0, None)).await?;
        // Start over with a full snapshot.
        self.shown = None;
        self.show(&lists).await?;
        let mut changes = within(READ_TIMEOUT, self.watch(control.clone())).await?;
        let mut next = Instant::now();
        let mut poll = interval(POLL_INTERVAL);
        poll.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // The lists have just been read.
        poll.reset();
        loop {
            let revision = self.news.tracker.confirmed_revision();
            let is_behind =
                revision.is_some_and(|it| it > lists.revision() || self.news.has_missed);
            // After missed changes, the events wait for the snapshot that follows.
            let is_due = is_behind || (self.news.has_events() && !self.news.has_missed);
            tokio::select! {
                message = changes.message() => self.take(message?)?,
                () = sleep_until(next), if is_due => {
                    let started = Instant::now();
                    if is_behind {
                        lists = self.read_again(control.clone(), lists).await?;
                    }
                    self.show(&lists).await?;
                    next = Instant::now() + MIN_INTERVAL.max(started.elapsed() * 4);
                }
                _ = poll.tick() => {
                    within(POLL_TIMEOUT, lists.refresh(control.clone())).await?;
                    self.show(&lists).await?;
                    // In a large cluster, that may have taken the whole interval.
                    poll.reset();
                }
            }
        }
    }

    /// Processes a message of the watch. An error makes it resume on a new connection.
    fn take(&mut self, message: Option<wire::WatchEvent>) -> Result<(), Status> {
        let message =
            message.ok_or_else(|| Status::unavailable("the manager closed the stream"))?;
        let followed = self.news.follow(message, self.clock.timestamp());
        followed.map_err(|gap| Status::unavailable(gap.to_string()))
    }

    /// Reads the lists at the revision of the watch. After missed changes, the page starts over.
    async fn read_again(&mut self, control: Control, lists: Lists) -> Result<Lists, Status> {
        if std::mem::take(&mut self.news.has_missed) {
            self.shown = None;
        }
        within(READ_TIMEOUT, Lists::read(control, self.news.tracker.revision(), Some(lists))).await
    }

    /// Resumes the watch where the last connection ended. The first watch starts in the recent
    /// past.
    async fn watch(&self, mut control: Control) -> Result<Streaming<wire::WatchEvent>, Status> {
        let request = wire::WatchRequest {
            since_revision: self.news.tracker.revision(),
            since_ms: self.clock.timestamp().before(EVENT_HISTORY).as_millis(),
            kinds: KINDS.map(i32::from).to_vec(),
            ..wire::WatchRequest::default()
        };
        Ok(control.watch(request).await?.into_inner())
    }

    /// Sends the changes since the last message.
    async fn show(&mut self, lists: &Lists) -> Result<(), Interrupted> {
        let new = Overview::new(lists, self.clock.timestamp());
        let old = self.shown.take();
        let is_first = old.is_none();
        if is_first {
            self.snapshot_revision = lists.revision();
        }
        let has = |same: fn(&Overview, &Overview) -> bool| {
            old.as_ref().is_some_and(|old| same(old, &new))
        };
        let same_managers = has(|old, new| old.managers == new.managers);
        let same_problems = has(|old, new| old.problems == new.problems);
        let (nodes, services, tasks, networks) = match &old {
            Some(old) => (&*old.nodes, &*old.services, &*old.tasks, &*old.networks),
            None => Default::default(),
        };
        let cluster = self.cluster.clone();
        let message = Message {
            me: is_first.then(|| Me::new(&cluster, lists)),
            revision: Some(lists.revision()),
            cluster: lists.problems.as_ref().ok().map(|listed| listed.cluster_name.as_str()),
            managers: (!same_managers).then_some(&new.managers),
            problems: (!same_problems).then_some(&new.problems),
            nodes: changes(nodes, &new.nodes),
            services: changes(services, &new.services),
            tasks: changes(tasks, &new.tasks),
            networks: changes(networks, &new.networks),
            events: self.news.take_events(),
            changed: self.news.take_changed(self.snapshot_revision),
            ..Message::default()
        };
        self.send(message).await?;
        self.shown = Some(new);
        Ok(())
    }

    async fn send(&mut self, message: Message<'_>) -> Result<(), Interrupted> {
        let at = self.clock.timestamp().as_millis();
        let line = json::line(&Message { at, ..message });
        self.page.send(line).await.map_err(|_| Interrupted::PageClosed)
    }
}

/// A manager that is frozen or cut off leaves its connections open.
async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    timeout(limit, call).await.map_err(|_| Status::unavailable("the manager is not responding"))?
}
