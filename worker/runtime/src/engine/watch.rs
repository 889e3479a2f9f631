//! Watches the containers of this node's tasks: lists them first, then follows the engine's events.
//!
//! Level-triggered: an event only indicates which container to inspect. While the engine is
//! unresponsive, all tasks keep their last known state. After two minutes the node no longer counts
//! as having an engine: tasks that are waiting for it fail, and running tasks keep running.

use crate::engine::client::{
    Engine, EngineError, EngineKind, EngineState, connect, read_configuration, status,
};
use crate::engine::container::{NOT_FOUND, inspect, is_response, kill, observe, remove_container};
use crate::engine::container_config::{NODE_LABEL, TASK_LABEL};
use crate::engine::container_files::RunningRecord;
use crate::engine::docker_setup::Setup;
use crate::engine::image_inspect::inspect_image;
use crate::engine::state::{health_check, is_second_run};
use crate::engine::stop_events::{self, STOP_EVENTS};
use crate::engine::task_entry::Entry;
use crate::engine::{Shared, dead_socket_stop, docker_setup};
use crate::log::parse_time;
use crate::{Exit, ExitReason, TaskObservation};
use bollard::errors::Error;
use bollard::models::{ContainerInspectResponse, EventMessageTypeEnum};
use bollard::query_parameters::{EventsOptionsBuilder, ListContainersOptionsBuilder};
use futures::{StreamExt, stream};
use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::time::{Instant, timeout};
use tracing::{info, warn};
use weft_proto::TaskId;
use weft_proto::spec::HealthCheck;

/// Delay before retrying an unresponsive engine. A restart takes about a second.
pub(super) const RETRY: Duration = Duration::from_millis(500);
/// Delay before a node without a usable engine searches for one again.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(10);
/// Time after which an unresponsive engine counts as gone. Much longer than a restart.
const GONE_AFTER: Duration = Duration::from_secs(120);
/// Time after which containers are watched without waiting for the setup of their engine, which usually
/// takes a fraction of it.
const SLOW_SETUP: Duration = Duration::from_secs(1);
/// Interval between pings, needed because a hung engine does not close its connections.
const PING_INTERVAL: Duration = Duration::from_secs(30);
/// Events that change the state of a task; the last two are Podman's: for the end of a container's
/// clean-up, and for `destroy`.
const EVENTS: [&str; 6] = ["start", "die", "oom", "destroy", "cleanup", "remove"];
/// Events that change which volumes exist; the last one is Podman's for `destroy`.
const VOLUME_EVENTS: [&str; 4] = ["create", "destroy", "prune", "remove"];
/// Why a task ended whose container is gone.
pub(super) const REMOVED: &str = "its container was removed";

/// Watches the engine until the future is dropped.
pub(super) async fn follow(shared: Arc<Shared>) {
    // The engine may start after this daemon.
    let mut last_seen = Instant::now();
    loop {
        let pause = match find(&shared, last_seen).await {
            Ok((engine, setup)) => {
                follow_while_responsive(&shared, &engine, setup).await;
                last_seen = Instant::now();
                RETRY
            }
            Err(why) => match verdict(&why, shared.record.exists(), last_seen.elapsed()) {
                Some(why) => {
                    shared.unusable(why);
                    shared.end_lost_tasks();
                    DISCOVERY_INTERVAL
                }
                None => RETRY,
            },
        };
        tokio::time::sleep(pause).await;
    }
}

/// Returns why a node cannot run images; `None` while its engine may only be restarting.
fn verdict(why: &EngineError, had_engine: bool, unresponsive_for: Duration) -> Option<String> {
    let unresponsive = matches!(why, EngineError::Missing | EngineError::Unresponsive { .. });
    match unresponsive && had_engine {
        true if unresponsive_for < GONE_AFTER => None,
        // Omits the exact time, since managers store this text.
        true => {
            Some(format!("{why} (no response for more than {} minutes)", GONE_AFTER.as_secs() / 60))
        }
        false => Some(why.to_string()),
    }
}

/// Connects to an engine and sets it up. `last_seen` is when an engine last responded.
async fn find(shared: &Shared, last_seen: Instant) -> Result<(Engine, Setup), EngineError> {
    let waits = last_seen.elapsed() < GONE_AFTER || shared.tasks.any_running();
    let tasks_at = shared.record.socket().filter(|_| waits);
    let socket = shared.config.choice.socket(tasks_at);
    let engine = connect(&socket.ok_or(EngineError::Missing)?).await?;
    let had_engine = shared.record.exists();
    let mut setting_up = Box::pin(set_up(shared, &engine));
    let meanwhile = Box::pin(async {
        tokio::time::sleep(SLOW_SETUP).await;
        follow_while_responsive(shared, &engine, Setup::Pending).await;
    });
    // The setup is never interrupted, since it may be changing the engine's configuration.
    let found = tokio::select! {
        biased;
        found = &mut setting_up => found,
        () = meanwhile, if had_engine => setting_up.await,
    };
    let was_watched = matches!(*shared.state.borrow(), EngineState::Ready(..));
    if was_watched && found.is_err() {
        shared.set_state(EngineState::Unknown);
    }
    found
}

/// Reads the configuration of an engine, and adds what tasks need.
async fn set_up(shared: &Shared, engine: &Engine) -> Result<(Engine, Setup), EngineError> {
    let mut engine = read_configuration(engine).await?;
    shared.data_dirs.note(&engine);
    if let Some(why) = engine.info.unusable() {
        return Err(EngineError::NotReady(why.to_owned()));
    }
    let setup = docker_setup::ensure(&engine, &shared.config.program, &shared.record).await?;
    if engine.kind == EngineKind::Docker && engine.info.runtime.is_none() {
        // The setup has just added it.
        engine = read_configuration(&engine).await?;
    }
    Ok((engine, setup))
}

async fn follow_while_responsive(shared: &Shared, engine: &Engine, setup: Setup) {
    let error = follow_engine(shared, engine, setup).await;
    warn!(%error, "the container engine is not responding: its tasks keep their last known state");
    shared.set_state(EngineState::Unknown);
}

/// Watches an engine until it stops responding.
async fn follow_engine(shared: &Shared, engine: &Engine, setup: Setup) -> Error {
    let label = format!("{NODE_LABEL}={}", shared.config.node);
    let now = (shared.config.now)().duration_since(UNIX_EPOCH).unwrap_or_default();
    let subscribe = |kind, labels: &[&str], actions: &[&str]| {
        let mut filters = HashMap::from([("type", vec![kind]), ("label", labels.to_vec())]);
        // Podman's filter has other names for some of them.
        if engine.kind == EngineKind::Docker {
            filters.insert("event", actions.to_vec());
        }
        filters.retain(|_, values| !values.is_empty());
        // From a time before the listing, so that no event in between is missed.
        let since = now.as_secs().to_string();
        let options = EventsOptionsBuilder::default().since(&since).filters(&filters).build();
        // Ends with an error, since the other subscription may go on.
        engine.docker.events(Some(options)).chain(stream::once(async { Err(closed()) })).boxed()
    };
    let mut events = stream::select(
        subscribe("container", &[&label], &[&EVENTS[..], &STOP_EVENTS[..]].concat()),
        subscribe("volume", &[], &VOLUME_EVENTS),
    );
    if let Err(error) = sync(shared, engine, &label).await {
        return error;
    }
    shared.set_state(EngineState::Ready(engine.clone(), setup));
    // Its volumes can be listed now, and may have changed.
    shared.tasks.notify();
    let _stops = dead_socket_stop::stop_disconnected(shared, engine);
    info!(socket = %engine.socket.display(), kind = ?engine.kind, "container engine ready");
    loop {
        let event = match timeout(PING_INTERVAL, events.next()).await {
            Ok(Some(Ok(event))) => event,
            Ok(Some(Err(error))) => return error,
            Ok(None) => return closed(),
            Err(_) => match engine.docker.ping().await {
                Ok(_) => continue,
                Err(error) => return error,
            },
        };
        let action = event.action.as_deref().unwrap_or_default();
        if event.typ == Some(EventMessageTypeEnum::VOLUME) {
            if VOLUME_EVENTS.contains(&action) {
                shared.tasks.notify();
            }
            continue;
        }
        if STOP_EVENTS.contains(&action) {
            stop_events::note(shared, engine, &event).await;
        }
        // Each health check is an event, too.
        if !EVENTS.contains(&action) {
            continue;
        }
        let Some(container) = event.actor.and_then(|actor| actor.id) else {
            continue;
        };
        if let Err(error) = refresh(shared, engine, &container).await {
            return error;
        }
    }
}

fn closed() -> Error {
    std::io::Error::other("the connection was closed").into()
}

/// Compares all containers of this node with the task table.
async fn sync(shared: &Shared, engine: &Engine, label: &str) -> Result<(), Error> {
    let filters = HashMap::from([("label", vec![label])]);
    let options = ListContainersOptionsBuilder::default().all(true).filters(&filters).build();
    let mut seen = BTreeSet::new();
    for container in engine.docker.list_containers(Some(options)).await? {
        let Some(id) = container.id else {
            continue;
        };
        let task = container.labels.as_ref().and_then(|labels| labels.get(TASK_LABEL));
        if !task.is_some_and(String::is_empty) {
            refresh(shared, engine, &id).await?;
            seen.insert(id);
        } else if let Err(error) = remove_container(engine, &id).await {
            warn!(%error, container = id, "cannot remove a temporary container");
        }
    }
    // Those that the engine does not list have been removed.
    for task in shared.tasks.ids() {
        if let Ok(entry) = shared.tasks.get(task)
            && !seen.contains(&entry.container)
        {
            refresh(shared, engine, &entry.container).await?;
        }
    }
    Ok(())
}

/// Inspects one container and updates the state of its task.
///
/// # Errors
/// The engine is not responding.
async fn refresh(shared: &Shared, engine: &Engine, container: &str) -> Result<(), Error> {
    let refreshed = match inspect(engine, container).await {
        Ok(Some(found)) => update(shared, engine, found).await,
        Ok(None) => {
            removed(shared, container);
            Ok(())
        }
        Err(error) => Err(error),
    };
    match refreshed {
        Err(error) if is_response(&error) => {
            warn!(%error, container, "cannot update the state of a container");
            Ok(())
        }
        refreshed => refreshed,
    }
}

/// Marks a task as exited when its container was removed externally. A task that was only prepared
/// is prepared again, and one that was held is replaced.
fn removed(shared: &Shared, container: &str) {
    for task in shared.tasks.ids() {
        match shared.tasks.get(task) {
            Ok(entry) if entry.container != container => {}
            Ok(entry) if entry.observation == TaskObservation::Prepared => {
                if shared.holds.stopped_run(task).is_some() {
                    shared.set(task, TaskObservation::Exited(shared.stopped()));
                    continue;
                }
                if let Err(error) = shared.files.remove(task) {
                    warn!(%task, %error, "cannot remove the files of a removed container");
                }
                shared.tasks.remove(task);
            }
            Ok(_) => shared.set(task, TaskObservation::Exited(shared.lost(REMOVED))),
            Err(_) => {}
        }
    }
}

async fn update(
    shared: &Shared,
    engine: &Engine,
    found: ContainerInspectResponse,
) -> Result<(), Error> {
    let Some((task, id)) = task_of(&found) else {
        return Ok(());
    };
    let seen = observe(&found).await;
    let runs = matches!(seen, TaskObservation::Running { .. });
    let held_run =
        shared.holds.stopped_run(task).filter(|run| !runs && started_at(&found) == Some(*run));
    let Ok(entry) = shared.tasks.get(task) else {
        shared.record_running(task, &seen);
        let launch = shared.files.launch(task).map(Arc::new);
        let observation = match launch {
            Some(_) => shared.masked(task, seen),
            // Its exit code was the answer to a stop.
            None if held_run.is_some() => {
                after_reboot(TaskObservation::Prepared, (shared.config.now)())
            }
            None => after_reboot(seen, (shared.config.now)()),
        };
        let entry = Entry {
            container: id,
            launch,
            health: Some(image_health(shared, engine, found.image.as_deref()).await?),
            image_port: None,
            observation,
            outcome: None,
            stopper: None,
        };
        shared.tasks.insert(task, entry);
        return Ok(());
    };
    // An earlier daemon recorded its name only.
    shared.tasks.set_container_id(task, id.clone());
    if is_second_run(&entry.observation, &seen) || (runs && entry.outcome.is_some()) {
        warn!(%task, container = id, "killing the container of a task that has ended");
        shared.tasks.set_running_again(task, seen, shared.stopped());
        return kill(engine, &id, "SIGKILL").await;
    }
    shared.record_running(task, &seen);
    if entry.health.is_none() {
        let health = image_health(shared, engine, found.image.as_deref()).await?;
        shared.tasks.set_health(task, health);
    }
    // Without its files, the container could not start again.
    if let Some(run) = held_run.filter(|_| entry.launch.is_some() && entry.outcome.is_none()) {
        if shared.tasks.set_held(task, run) {
            shared.files.clear_running(task);
        }
        return Ok(());
    }
    match (&entry.observation, seen) {
        // The call that is starting it has newer information.
        (TaskObservation::Starting, TaskObservation::Prepared) => {}
        // Podman resets a container before it restarts it. As prepared, it would be started again.
        (TaskObservation::Running { .. }, TaskObservation::Prepared) => {
            if started_at(&found).is_some() {
                shared.set(task, TaskObservation::Exited(shared.stopped()));
            }
        }
        (_, seen) => shared.set(task, seen),
    }
    Ok(())
}

fn started_at(found: &ContainerInspectResponse) -> Option<SystemTime> {
    parse_time(found.state.as_ref()?.started_at.as_deref()?)
}

/// Returns the state of a container whose files and process were lost in a reboot. Only a
/// successful exit is known to predate the reboot.
fn after_reboot(seen: TaskObservation, now: SystemTime) -> TaskObservation {
    let at = match &seen {
        TaskObservation::Running { .. } | TaskObservation::Starting => return seen,
        TaskObservation::Exited(exit) if exit.is_success() => return seen,
        TaskObservation::Exited(exit) => exit.at,
        // This is how Podman reports containers that were running.
        TaskObservation::Prepared => now,
    };
    TaskObservation::Exited(Exit { reason: ExitReason::Rebooted, oom_killed: false, at })
}

fn task_of(found: &ContainerInspectResponse) -> Option<(TaskId, String)> {
    let labels = found.config.as_ref()?.labels.as_ref()?;
    let task = labels.get(TASK_LABEL)?.parse().ok()?;
    found.state.as_ref().and(Some((task, found.id.clone()?)))
}

/// Returns the health check of a container's image, since the container's own is disabled.
async fn image_health(
    shared: &Shared,
    engine: &Engine,
    image: Option<&str>,
) -> Result<Option<HealthCheck>, Error> {
    let Some(image) = image else {
        return Ok(None);
    };
    match inspect_image(shared, engine, image).await {
        Ok(found) => Ok(found.config.and_then(|config| health_check(&config.healthcheck?))),
        Err(error) if status(&error) == Some(NOT_FOUND) => Ok(None),
        Err(error) => Err(error),
    }
}

impl Shared {
    /// Records a running container for the next daemon, which may start before the engine does.
    pub(super) fn record_running(&self, task: TaskId, seen: &TaskObservation) {
        if let TaskObservation::Running { pid, started_at } = *seen {
            let record = RunningRecord { pid, started_at };
            if let Err(error) = self.files.set_running(task, record) {
                warn!(%task, %error, "cannot record that the container is running");
            }
        }
    }

    fn unusable(&self, why: String) {
        if !matches!(&*self.state.borrow(), EngineState::Unusable(_)) {
            info!(%why, "this node runs no container images");
        }
        self.set_state(EngineState::Unusable(why));
    }

    /// Marks tasks as lost if their processes exited while no engine was there to report it.
    fn end_lost_tasks(&self) {
        for task in self.tasks.ids() {
            let Ok(entry) = self.tasks.get(task) else {
                continue;
            };
            let netns = entry.launch.and_then(|launch| launch.netns.clone());
            if let TaskObservation::Running { pid, .. } = entry.observation
                && !runs_in(pid, netns.as_deref())
            {
                let why = "it exited while its container engine was down";
                self.set(task, TaskObservation::Exited(self.lost(why)));
            }
        }
    }

    /// The exit of a task whose container somebody else has stopped.
    pub(super) fn stopped(&self) -> Exit {
        Exit { reason: ExitReason::Stopped, oom_killed: false, at: (self.config.now)() }
    }

    /// The exit of a task whose own result is unknown.
    pub(super) fn lost(&self, why: &str) -> Exit {
        Exit {
            reason: ExitReason::Lost(why.to_owned()),
            oom_killed: false,
            at: (self.config.now)(),
        }
    }
}

/// Returns true if a process is running in the given network namespace, which guards against PID
/// reuse.
pub(super) fn runs_in(pid: u32, netns: Option<&Path>) -> bool {
    let inode = |path: &Path| fs::metadata(path).map(|found| found.ino()).ok();
    let own = inode(Path::new(&format!("/proc/{pid}/ns/net")));
    own.is_some() && netns.and_then(inode).is_none_or(|wanted| own == Some(wanted))
}

#[cfg(test)]
#[path = "watch_tests.rs"]
mod tests;
