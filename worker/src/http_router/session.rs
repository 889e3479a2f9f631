//! Supervises one router process, from its start or adoption until it exits.

use super::assignments::delta;
use super::problems::Problems;
use super::process::Link;
use super::progress::{DRAIN_TIMEOUT, Progress};
use super::{RouterError, Supervisor, process};
use crate::http_router::control_socket::{Reports, send};
use std::borrow::Cow;
use std::future::pending;
use std::io;
use std::sync::Arc;
use tokio::net::unix::OwnedWriteHalf;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};
use tracing::{info, warn};
use weft_desired::Desired;
use weft_proto::NodeId;
use weft_proto::error_chain::error_chain;
use weft_worker_network::peers::{PeerHealth, eject, prefer_near, without_dead_tasks};

type DesiredReceiver = watch::Receiver<Arc<Desired>>;
type ProgressSender = watch::Sender<Option<Progress>>;

impl Supervisor {
    /// Keeps a process in sync with the desired state until the node has no routes, then stops it.
    ///
    /// # Errors
    /// Fails if the process is lost while the node needs one.
    pub(super) async fn session(&mut self) -> Result<(), RouterError> {
        self.progress.send_if_modified(|progress| {
            let new = progress.is_none();
            progress.get_or_insert_with(|| Progress::begin(Instant::now()));
            new
        });
        let link = match self.process.connect().await {
            Some(link) => self.adopt(link).await?,
            None => {
                let link = self.process.start().await?;
                info!("HTTP router started");
                link
            }
        };
        let (read, write) = link.stream.into_split();
        let mut problems = Problems::new(self.process.dir(), self.report.clone());
        let outcome = tokio::select! {
            told = send_updates(self.me, self.desired.clone(), self.peers.clone(), &self.progress, write) => told,
            ended = listen(Reports::new(read), &self.desired, &self.progress, &mut problems) => Err(ended),
            () = hang(self.progress.subscribe()) => Err(RouterError::Stuck("has not responded for too long")),
        };
        problems.forget();
        let needed = self.desired.borrow().http_ports().is_some();
        let outcome = match outcome {
            // It exits when it has no port to listen on.
            Err(RouterError::Link(error)) if !needed && is_closed(&error) => Ok(()),
            outcome => outcome,
        };
        let outcome = match outcome {
            Ok(()) => {
                // The node no longer waits for it, however long it takes to exit.
                self.progress.send_replace(None);
                info!("this node has no HTTP routes; stopping its router");
                Ok(())
            }
            Err(RouterError::Link(error)) if is_closed(&error) => Err(self.process.ended().await),
            Err(error) => Err(error),
        };
        if let Err(error) = process::end(&link.process).await {
            warn!(%error, "cannot stop the HTTP router");
        }
        outcome
    }

    /// Adopts a process that an earlier daemon started, or replaces it if it is of another version.
    async fn adopt(&mut self, link: Link) -> Result<Link, RouterError> {
        // It may have state that was not saved yet, and certificates, which are never saved. So it
        // keeps its state until a manager sends an update.
        let watched = link.process.try_clone().map_err(RouterError::Link)?;
        let revision = self.loaded.revision;
        self.progress.send_modify(|progress| {
            if let Some(progress) = progress {
                progress.adopt(revision);
            }
        });
        let known = known(self.desired.clone(), &self.loaded);
        let lives = tokio::select! {
            () = known => true,
            _ = watched.ended() => false,
        };
        if !lives {
            return Err(self.process.ended().await);
        }
        if self.process.is_current(&link) {
            info!("adopted the running HTTP router");
            return Ok(link);
        }
        match self.process.start().await {
            Ok(new) => {
                info!("a new version of the HTTP router has taken over");
                Ok(new)
            }
            Err(error) => {
                warn!(
                    reason = error_chain(&error),
                    "the new version of the HTTP router did not start; the previous one keeps \
                     running"
                );
                Ok(link)
            }
        }
    }
}

/// Waits until the desired state differs from the one loaded at startup.
async fn known(mut desired: DesiredReceiver, loaded: &Arc<Desired>) {
    let known = |now: &Arc<Desired>| !Arc::ptr_eq(now, loaded);
    if desired.wait_for(known).await.is_err() {
        pending().await
    }
}

/// Sends the desired state and every change to the process. Returns when there are no routes and
/// the last requests have finished.
async fn send_updates(
    me: NodeId,
    mut desired: DesiredReceiver,
    mut peers: watch::Receiver<PeerHealth>,
    progress: &ProgressSender,
    mut to: OwnedWriteHalf,
) -> Result<(), RouterError> {
    let mut told: Option<Arc<Desired>> = None;
    loop {
        let now = Arc::clone(&desired.borrow_and_update());
        let health = peers.borrow_and_update().clone();
        let changed = |state: Cow<'_, Desired>| match state {
            Cow::Borrowed(_) => None,
            Cow::Owned(state) => Some(Arc::new(state)),
        };
        let now = changed(without_dead_tasks(&now, &health.news.dead_tasks)).unwrap_or(now);
        let now = changed(prefer_near(eject(&now, &health.unresponsive()), me)).unwrap_or(now);
        let step = match &told {
            Some(told) => delta(told, &now),
            None => {
                let mut snapshot = delta(&Desired::default(), &now);
                snapshot.snapshot = true;
                snapshot
            }
        };
        let news = step.snapshot || !step.upserts.is_empty() || !step.removals.is_empty();
        progress.send_modify(|progress| {
            if let Some(progress) = progress {
                progress.record_revision(now.revision, news.then(Instant::now));
            }
        });
        if news {
            send(&mut to, &step).await.map_err(RouterError::Link)?;
        }
        if now.http_ports().is_none() {
            let mut progress = progress.subscribe();
            let settled = |now: &Option<Progress>| now.as_ref().is_none_or(Progress::is_settled);
            // Requests that take longer are aborted, like those to a stopping task.
            drop(timeout(DRAIN_TIMEOUT, progress.wait_for(settled)).await);
            return Ok(());
        }
        told = Some(now);
        // Both channels close when the daemon stops.
        tokio::select! {
            changed = desired.changed() => if changed.is_err() { pending().await },
            changed = peers.changed() => if changed.is_err() { pending().await },
        }
    }
}

/// Handles the reports of the process until it exits.
async fn listen(
    mut reports: Reports,
    desired: &DesiredReceiver,
    progress: &ProgressSender,
    problems: &mut Problems,
) -> RouterError {
    loop {
        match reports.next().await {
            Ok(Some(report)) => {
                problems.update(&report, &desired.borrow());
                progress.send_modify(|progress| {
                    if let Some(progress) = progress {
                        progress.record_report(report.revision, report.drained_revision);
                    }
                });
            }
            Ok(None) => return RouterError::Link(io::ErrorKind::UnexpectedEof.into()),
            Err(error) => return RouterError::Link(error),
        }
    }
}

/// Returns when the process has been unresponsive for too long.
async fn hang(mut progress: watch::Receiver<Option<Progress>>) {
    loop {
        let hangs_at = progress.borrow_and_update().as_ref().and_then(Progress::hangs_at);
        let hangs = async {
            match hangs_at {
                Some(at) => sleep_until(at).await,
                None => pending().await,
            }
        };
        tokio::select! {
            () = hangs => return,
            changed = progress.changed() => if changed.is_err() { return },
        }
    }
}

/// Returns true if the process closed the connection, which it does when it exits.
fn is_closed(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof)
}
