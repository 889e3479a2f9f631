//! Runs the router's control loop: applies updates from the daemon, opens ports, reports status and
//! shuts down.

use crate::accept::Shared;
use crate::access_log::AccessLog;
use crate::control::Daemon;
use crate::draining::Drains;
use crate::hot_restart::Predecessor;
use crate::listeners::Ports;
use crate::metrics::{Metrics, RequestCounts};
use crate::probe::RouteProber;
use crate::process::Clock;
use crate::recorder::ThreadRecorder;
use crate::services::{Changes, Services};
use crate::state::State;
use crate::threads::{Threads, grace};
use crate::{hot_restart, metrics_server};
use std::fs::{DirBuilder, Permissions};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::available_parallelism;
use std::time::{Duration, Instant};
use std::{fs, io};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::{info, warn};
use weft_proto::assignment::Assignments;
use weft_proto::wire;

const CONTROL: &str = "control.sock";
const HANDOVER: &str = "handover.sock";
const METRICS: &str = "metrics.sock";
const ACCESS_LOG: &str = "access.log";

/// Interval between attempts to open a port that is in use.
const PORT_RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between certificate checks, since they expire or become valid over time.
const REVIEW_INTERVAL: Duration = Duration::from_secs(60);
/// Grace period for open connections when the node stops routing. The daemon kills the process
/// after 3 seconds.
const GRACE: Duration = Duration::from_millis(2500);
/// Grace period after a handover. Nothing waits for this process to exit then.
const HANDOVER_GRACE: Duration = Duration::from_secs(300);

/// Errors of the router process.
#[derive(Debug, thiserror::Error)]
pub enum RouterError {
    /// The directory cannot be used.
    #[error("cannot use {}", path.display())]
    Directory {
        /// The file or directory in question.
        path: PathBuf,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// The process could not be set up, for example for lack of threads.
    #[error("cannot start the HTTP router")]
    Start(#[source] io::Error),
}

/// The state of the control thread, which serves no requests.
#[derive(Debug)]
pub(crate) struct Router {
    dir: PathBuf,
    clock: Clock,
    control: UnixListener,
    daemon: Option<Daemon>,
    reported: wire::RouterReport,
    services: Services,
    /// Route problems as of the last update or periodic check.
    problems: Vec<wire::RouteProblem>,
    shared: Arc<Shared>,
    /// The previous state, kept so that worker threads do not have to free it.
    retired: Option<Arc<State>>,
    requests: Vec<RequestCounts>,
    threads: Threads,
    access_log: AccessLog,
    drains: Drains,
    ports: Ports,
    /// Where the next process requests the listening sockets. `None` until this one has them.
    successors: Option<UnixListener>,
    predecessor: Option<Predecessor>,
    retry: Instant,
    review: Instant,
    _metrics: AbortOnDropHandle<()>,
}

enum Event {
    Connected(UnixStream),
    Updated(Assignments),
    Disconnected,
    HandoverRequested(UnixStream),
    PredecessorExited,
    Tick,
    Stop,
}

impl Router {
    /// Starts the worker threads and listens for the daemon.
    ///
    /// # Errors
    /// `dir` is unusable, or the threads cannot be started.
    pub(crate) fn start(
        dir: &Path,
        clock: Clock,
        max_connections: usize,
    ) -> Result<Self, RouterError> {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(dir)
            .and_then(|()| fs::set_permissions(dir, Permissions::from_mode(0o700)))
            .map_err(|source| RouterError::Directory { path: dir.to_owned(), source })?;
        let shared = Shared::new(max_connections).map_err(io::Error::other);
        let shared = Arc::new(shared.map_err(RouterError::Start)?);
        let access_log =
            AccessLog::start(dir.join(ACCESS_LOG), clock).map_err(RouterError::Start)?;
        let threads = available_parallelism().map_or(1, usize::from);
        let requests = vec![(); threads];
        let requests: Vec<_> = requests.iter().map(|()| RequestCounts::default()).collect();
        let recorders =
            requests.iter().map(|counts| ThreadRecorder::new(access_log.lines(), counts.clone()));
        let metrics = Metrics {
            last_batch: Arc::default(),
            shared: Arc::clone(&shared),
            requests: requests.clone(),
            lost_lines: access_log.lost(),
            started: clock().into(),
        };
        let threads = Threads::start(&shared, recorders.collect()).map_err(RouterError::Start)?;
        let prober = Arc::new(RouteProber::new(threads.loopback()));
        let metrics = metrics_server::serve(listen(dir, METRICS)?, metrics, prober);
        let now = Instant::now();
        Ok(Self {
            dir: dir.to_owned(),
            clock,
            threads,
            control: listen(dir, CONTROL)?,
            daemon: None,
            reported: wire::RouterReport::default(),
            services: Services::default(),
            problems: Vec::new(),
            shared,
            retired: None,
            requests,
            access_log,
            drains: Drains::default(),
            ports: Ports::new(dir),
            successors: None,
            predecessor: None,
            retry: now,
            review: now + REVIEW_INTERVAL,
            _metrics: AbortOnDropHandle::new(tokio::spawn(metrics)),
        })
    }

    pub(crate) async fn serve(mut self, stop: &CancellationToken) -> Result<(), RouterError> {
        let (longest, next) = loop {
            match self.next(stop).await {
                Event::Connected(daemon) => {
                    info!("the daemon connected");
                    self.daemon = Some(Daemon::new(daemon));
                }
                Event::Disconnected => self.daemon = None,
                Event::Updated(update) => {
                    self.update(update).await?;
                    self.report(true);
                    if self.services.ports().is_empty() {
                        info!("this node no longer routes requests");
                        break (GRACE, None);
                    }
                }
                Event::HandoverRequested(mut next) => match self.hand_over(&mut next).await {
                    Ok(()) => break (HANDOVER_GRACE, Some(next)),
                    Err(error) => warn!(%error, "the handover to another HTTP router failed"),
                },
                Event::PredecessorExited => self.predecessor = None,
                Event::Tick => self.retired = None,
                Event::Stop => break (GRACE, None),
            }
            self.run_periodic();
        };
        self.end(grace(longest, stop, GRACE)).await;
        // Closing the socket signals the new process that no requests are in flight here.
        drop(next);
        Ok(())
    }

    async fn next(&mut self, stop: &CancellationToken) -> Event {
        let pause = self.pause();
        let Self { control, daemon, successors, predecessor, shared, .. } = self;
        let update = async {
            match daemon {
                Some(daemon) => daemon.next().await,
                None => std::future::pending().await,
            }
        };
        let handover_request = async {
            match successors {
                Some(successors) => successors.accept().await,
                None => std::future::pending().await,
            }
        };
        let alone = async {
            match predecessor {
                Some(predecessor) => predecessor.exited().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = stop.cancelled() => Event::Stop,
            Ok((daemon, _)) = control.accept() => Event::Connected(daemon),
            update = update => update.map_or(Event::Disconnected, Event::Updated),
            Ok((next, _)) = handover_request => Event::HandoverRequested(next),
            () = alone => Event::PredecessorExited,
            () = shared.tls_failures.changed() => Event::Tick,
            () = sleep(pause) => Event::Tick,
        }
    }

    /// Returns how long the control loop may sleep.
    fn pause(&self) -> Duration {
        let now = Instant::now();
        let until = |at: Instant| at.saturating_duration_since(now);
        let retry = self.ports.incomplete().then(|| until(self.retry));
        let retired = self.retired.as_ref().map(|_| PORT_RETRY_INTERVAL);
        let sooner = [retry, retired, self.drains.next_check()];
        sooner.into_iter().flatten().min().unwrap_or(REVIEW_INTERVAL).min(until(self.review))
    }

    async fn update(&mut self, update: Assignments) -> Result<(), RouterError> {
        let changes = self.services.update(update, (self.clock)());
        self.apply(changes);
        if self.successors.is_some() {
            self.ports.adjust(&self.services.ports(), Vec::new(), &self.threads);
            return Ok(());
        }
        // Requests can be served from now on, so take over the listening sockets.
        let taken = hot_restart::take(&self.dir.join(HANDOVER)).await.unwrap_or_else(|error| {
            warn!(%error, "cannot get the sockets of the previous HTTP router");
            None
        });
        let (inherited, predecessor) = taken.unzip();
        self.ports.adjust(&self.services.ports(), inherited.unwrap_or_default(), &self.threads);
        self.successors = Some(listen(&self.dir, HANDOVER)?);
        if let Some(mut predecessor) = predecessor {
            // An error means that it has already exited.
            let _ = predecessor.confirm_takeover().await;
            info!("took over from the previous HTTP router");
            self.predecessor = Some(predecessor);
        }
        Ok(())
    }

    /// Publishes changes to all threads.
    fn apply(&mut self, changes: Changes) {
        if changes.certificates {
            let certificates = self.services.certificates((self.clock)());
            self.shared.certificates.store(Arc::new(certificates));
        }
        if changes.any || changes.certificates {
            self.find_problems();
        }
        if !changes.any {
            return;
        }
        if let Some(state) = self.services.state() {
            self.retired = Some(self.shared.state.swap(Arc::new(state)));
        }
        self.drains.add(changes.gone, self.services.revision(), Instant::now());
    }

    fn find_problems(&mut self) {
        let certificates = self.shared.certificates.load();
        self.problems = self.services.problems(&certificates, (self.clock)());
    }

    /// Runs the periodic work that is due, and reports any status change to the daemon.
    fn run_periodic(&mut self) {
        let now = Instant::now();
        if self.ports.incomplete() && now >= self.retry {
            self.retry = now + PORT_RETRY_INTERVAL;
            self.ports.adjust(&self.services.ports(), Vec::new(), &self.threads);
        }
        if now >= self.review {
            self.review = now + REVIEW_INTERVAL;
            let changes = self.services.retry_pending((self.clock)());
            self.apply(changes);
            // A certificate can expire without any update.
            self.find_problems();
            let names = self.services.names();
            self.requests.iter().for_each(|counts| counts.retain(&names));
        }
        self.report(false);
    }

    fn report(&mut self, always: bool) {
        let revision = self.services.revision();
        let alone = self.predecessor.is_none();
        let failures = self.shared.tls_failures.problems(&self.shared.state.load());
        let report = wire::RouterReport {
            revision,
            drained_revision: self.drains.drained(revision, alone, Instant::now()),
            ports: self.ports.report(),
            problems: self.problems.iter().cloned().chain(failures).collect(),
        };
        if !always && report == self.reported {
            return;
        }
        let sent = self.daemon.as_ref();
        if sent.is_some_and(|daemon| !daemon.report(report.clone())) {
            warn!("the daemon is not reading reports, disconnecting it");
            self.daemon = None;
        }
        self.reported = report;
    }

    /// Passes the listening sockets to another process, which serves from then on.
    async fn hand_over(&mut self, next: &mut UnixStream) -> io::Result<()> {
        hot_restart::give(next, &self.ports.sockets()).await?;
        // The daemon reaches the new process when it reconnects.
        self.daemon = None;
        Ok(())
    }

    /// Shuts down after the requests in flight, or when `grace` completes. The daemon's connection
    /// is closed last.
    async fn end(self, grace: impl Future<Output = ()>) {
        drop(self.ports);
        self.threads.end(grace).await;
        self.access_log.end();
        if let Some(daemon) = self.daemon {
            daemon.disconnect().await;
        }
    }
}

/// Listens on a root-only socket, atomically replacing that of a previous process.
fn listen(dir: &Path, name: &str) -> Result<UnixListener, RouterError> {
    let path = dir.join(name);
    let new = dir.join(format!("{name}.new"));
    let bind = || {
        match fs::remove_file(&new) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
        let listener = UnixListener::bind(&new)?;
        fs::set_permissions(&new, Permissions::from_mode(0o600))?;
        fs::rename(&new, &path)?;
        Ok(listener)
    };
    bind().map_err(|source| RouterError::Directory { path: path.clone(), source })
}
