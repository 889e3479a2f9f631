//! Finds or pulls the image of a task.

use crate::engine::client::{Engine, EngineError, status};
use crate::engine::image_inspect::inspect_image;
use crate::engine::registry::pull_backoff::Turn;
use crate::engine::registry::{
    ARCHITECTURE_ADVICE, Failure, FailureKind, WRONG_ARCHITECTURE, with_logins,
};
use crate::engine::state::health_check;
use crate::engine::{ImageLaunch, Shared, cluster_images};
use bollard::auth::DockerCredentials;
use bollard::errors::Error;
use bollard::models::{CreateImageInfo, ImageInspect};
use bollard::query_parameters::{CreateImageOptionsBuilder, RemoveImageOptions};
use chrono::{DateTime, Utc};
use futures::StreamExt;
use std::collections::BTreeMap;
use std::env::consts::ARCH;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;
use weft_proto::TaskId;
use weft_proto::login::Credentials;
use weft_proto::spec::{
    Digest, HealthCheck, Image, ImageRef, PullPolicy, image_architecture, runs_images_for,
};

/// Status code for an image that the engine does not have.
const NOT_FOUND: u16 = 404;
/// Longest wait of a task for a pause to end. Its replacement may get a node that has the image,
/// and gets the current logins.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// Interval at which a waiting task looks whether the pull of another one has ended the pause.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Timeout for asking a registry how long to wait.
const RETRY_AFTER_TIMEOUT: Duration = Duration::from_secs(5);

/// The properties of an image that affect its containers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ImageDetails {
    /// The name under which the engine stores it.
    pub(super) name: String,
    /// Paths that it declares as volumes.
    pub(super) volumes: Vec<String>,
    /// The user that it runs as, as in `app` or `1000:1000`.
    pub(super) user: Option<String>,
    /// Its health check.
    pub(super) health: Option<HealthCheck>,
    /// The lowest TCP port that it exposes.
    pub(super) port: Option<u16>,
    /// Its ID.
    pub(super) id: String,
    /// True if it was not on this node before.
    pub(super) pulled: bool,
}

/// Pulls an image as its pull policy requires, and inspects it. `progress` receives status messages
/// for users.
pub(super) async fn ensure(
    shared: &Shared,
    engine: &Engine,
    task: TaskId,
    container: &ImageLaunch,
    progress: impl Fn(String) + Sync,
) -> Result<ImageDetails, EngineError> {
    let image = &container.image;
    let name = image.pinned_name();
    let here = inspect(shared, engine, &name).await?;
    if image.stored.is_some() {
        return match here {
            Some(found) => facts(name, found, false),
            None => pull_from_managers(shared, engine, image, name, &progress).await,
        };
    }
    if here.is_none() {
        match from_cache(shared, engine, task, image, &progress).await {
            Ok(Some(found)) => return Ok(found),
            Ok(None) => {}
            Err(EngineError::Refused(why) | EngineError::WrongArchitecture(why)) => {
                warn!(image = name, why, "the image cache failed; pulling from the registry");
            }
            Err(error) => return Err(error),
        }
    }
    // The node's copy may be another stack's private image, so it counts only if the registry has
    // given it to this service before.
    let known = here.as_ref().and_then(|here| here.id.clone());
    let granted = |id: &String| shared.pulled.was_granted(&name, id, container.service);
    let here = here.filter(|_| !image.confined || known.as_ref().is_some_and(granted));
    let pulls = match image.pull {
        // A pull by digest cannot bring anything new.
        PullPolicy::Always => {
            here.is_none() || (image.digest.is_none() && image.reference.digest().is_none())
        }
        PullPolicy::Missing => here.is_none(),
        PullPolicy::Never => image.confined && here.is_none(),
    };
    if !pulls {
        return match here {
            Some(found) => facts(name, found, false),
            None => Err(EngineError::Refused(format!(
                "image {} is not on this node, and its pull policy is \"never\": load it here, or \
                 run: weft service update --pull missing",
                image.reference
            ))),
        };
    }
    let patience = if here.is_some() { Duration::ZERO } else { WAIT_MAX };
    let pulled = match wait_for_turn(shared, container, patience, &progress).await {
        Ok(turn) => pull_with_logins(shared, engine, container, &turn, &progress).await,
        Err(paused) => Err(paused),
    };
    if let (Err(EngineError::Refused(why) | EngineError::WrongArchitecture(why)), Some(found)) =
        (&pulled, &here)
    {
        warn!(image = name, why, "cannot pull; using the image that this node has");
        return facts(name, found.clone(), false);
    }
    pulled?;
    let found = inspect_image(shared, engine, &name)
        .await
        .map_err(|error| EngineError::of(error, &engine.socket))?;
    let pulled = known != found.id;
    let facts = facts(name.clone(), found, pulled);
    if facts.is_err() && pulled {
        // The image is useless on this node. If removing it fails, it only wastes space.
        drop(engine.docker.remove_image(&name, None::<RemoveImageOptions>, None).await);
    }
    facts
}

async fn inspect(
    shared: &Shared,
    engine: &Engine,
    name: &str,
) -> Result<Option<ImageInspect>, EngineError> {
    match inspect_image(shared, engine, name).await {
        Ok(found) => Ok(Some(found)),
        Err(error) if status(&error) == Some(NOT_FOUND) => Ok(None),
        Err(error) => Err(EngineError::of(error, &engine.socket)),
    }
}

/// Gets a registry's image through the managers; `None` if they do not cache it.
async fn from_cache(
    shared: &Shared,
    engine: &Engine,
    task: TaskId,
    image: &Image,
    progress: &(impl Fn(String) + Sync),
) -> Result<Option<ImageDetails>, EngineError> {
    let managers = shared.images.cluster.borrow().clone().filter(|_| !image.confined);
    let Some((managers, name)) = managers.zip(image.cluster_name()) else {
        return Ok(None);
    };
    if let Some(found) = inspect(shared, engine, &name).await? {
        return facts(name, found, false).map(Some);
    }
    let waiting = || progress(format!("waiting for the managers to pull {}", image.reference));
    if image.pull == PullPolicy::Never
        || !managers.cache(task, &waiting).await.map_err(EngineError::Refused)?
    {
        return Ok(None);
    }
    pull_from_managers(shared, engine, image, name, progress).await.map(Some)
}

async fn pull_from_managers(
    shared: &Shared,
    engine: &Engine,
    image: &Image,
    name: String,
    progress: &(impl Fn(String) + Sync),
) -> Result<ImageDetails, EngineError> {
    let reference = &image.reference;
    progress(format!("pulling {reference} from the managers"));
    let _turn = shared.pull_turns.take(&name).await;
    if let Some(found) = inspect(shared, engine, &name).await? {
        return facts(name, found, false);
    }
    let managers = shared.images.cluster.borrow().clone().ok_or_else(|| {
        EngineError::Refused(format!("cannot pull image {reference} while this node is locked"))
    })?;
    let downloading =
        |percent| progress(format!("pulling {reference} from the managers: {percent} %"));
    cluster_images::pull(engine, managers, image, &name, &downloading).await?;
    let found = inspect_image(shared, engine, &name).await;
    facts(name, found.map_err(|error| EngineError::of(error, &engine.socket))?, true)
}

/// Waits until earlier failures no longer keep this node from pulling a task's image.
async fn wait_for_turn(
    shared: &Shared,
    container: &ImageLaunch,
    patience: Duration,
    progress: &impl Fn(String),
) -> Result<Turn, EngineError> {
    let (deadline, mut reported) = (Instant::now() + patience, None);
    loop {
        let now = Instant::now();
        let pause = match shared.pauses.lock().take_turn(&container.image, &container.logins, now) {
            Ok(turn) => return Ok(turn),
            Err(pause) => pause,
        };
        let end = DateTime::<Utc>::from((shared.config.now)() + (pause.until - now));
        let (end, why) = (end.format("%H:%M:%S UTC").to_string(), pause.why);
        if now >= deadline {
            let why = format!("{why}; this node does not try again before {end}");
            return Err(refused(pause.kind, why));
        }
        if reported.replace(pause.until) != Some(pause.until) {
            progress(format!("waiting until {end} to pull again: {why}"));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Pulls a task's image, and records the outcome for the next pulls.
async fn pull_with_logins(
    shared: &Shared,
    engine: &Engine,
    container: &ImageLaunch,
    turn: &Turn,
    progress: &impl Fn(String),
) -> Result<(), EngineError> {
    let (image, name) = (&container.image.reference, &container.image.pinned_name());
    let config = &shared.config.registries;
    let downloading = |percent| {
        // Other tasks need not wait until the download has finished.
        shared.pauses.lock().succeeded(turn);
        progress(format!("pulling {name}: {percent} %"));
    };
    let downloading = &downloading;
    progress(format!("pulling {name}"));
    let request = |login| async move {
        match pull(engine, name, credentials(image, login), downloading).await {
            Ok(()) => Ok(Ok(())),
            Err(error) => failure(engine, image, error).map_or_else(|error| Ok(Err(error)), Err),
        }
    };
    let refusal = match with_logins(image, &container.logins, &config.helpers, request).await {
        Ok(Ok(())) => {
            shared.pauses.lock().succeeded(turn);
            return Ok(());
        }
        Ok(Err(error)) => return Err(error),
        Err(refusal) => refusal,
    };
    shared.pauses.lock().failed(turn, &refusal, None, Instant::now());
    if matches!(refusal.kind, FailureKind::RateLimited | FailureKind::Unavailable) {
        let asked = (config.retry_after)(image.clone(), refusal.credentials.clone());
        let asked = timeout(RETRY_AFTER_TIMEOUT, asked).await.ok().flatten();
        shared.pauses.lock().failed(turn, &refusal, asked, Instant::now());
    }
    Err(refused(refusal.kind, refusal.message))
}

fn refused(kind: FailureKind, why: String) -> EngineError {
    if kind == FailureKind::Architecture {
        EngineError::WrongArchitecture(why)
    } else {
        EngineError::Refused(why)
    }
}

/// Tells a failure of the registry from an error of the engine itself.
fn failure(engine: &Engine, image: &ImageRef, error: Error) -> Result<Failure, EngineError> {
    // The engine responds to a pull only after the registry has.
    if matches!(error, Error::RequestTimeoutError) {
        return Ok(Failure { kind: FailureKind::Unreachable, why: "timeout".to_owned() });
    }
    let error = EngineError::of(error, &engine.socket);
    if let EngineError::Refused(why) = error {
        return Ok(Failure::of_image(image, why));
    }
    if let EngineError::DiskFull(why) = error {
        return Err(EngineError::DiskFull(format!("image {image}: {why}")));
    }
    Err(error)
}

/// Queries an image's registry for its digest and architectures.
pub(super) async fn query_registry(
    engine: &Engine,
    image: &ImageRef,
    login: Option<Credentials>,
) -> Result<(Digest, Vec<String>), Failure> {
    let other = |why: String| Failure { kind: FailureKind::Other, why };
    let found = engine
        .docker
        .inspect_registry_image(image.as_str(), credentials(image, login))
        .await
        .map_err(|error| {
            failure(engine, image, error).unwrap_or_else(|error| other(error.to_string()))
        })?;
    let digest = found
        .descriptor
        .digest
        .unwrap_or_default()
        .parse()
        .map_err(|error| other(format!("{error}")))?;
    let processors = found
        .platforms
        .into_iter()
        .filter(|platform| platform.os.as_deref() == Some("linux"))
        .filter_map(|platform| platform.architecture);
    Ok((digest, processors.collect()))
}

fn credentials(image: &ImageRef, login: Option<Credentials>) -> Option<DockerCredentials> {
    let login = login?;
    Some(DockerCredentials {
        username: login.username,
        password: login.password,
        auth: login.auth,
        email: None,
        serveraddress: Some(image.registry().to_owned()),
        identitytoken: login.identity_token,
        registrytoken: login.registry_token,
    })
}

pub(super) async fn pull(
    engine: &Engine,
    name: &str,
    login: Option<DockerCredentials>,
    downloading: &impl Fn(i64),
) -> Result<(), Error> {
    let options = CreateImageOptionsBuilder::default().from_image(name).build();
    let mut steps = Box::pin(engine.docker.create_image(Some(options), None, login));
    let mut layers = Layers::default();
    while let Some(step) = steps.next().await {
        if let Some(percent) = layers.add(&step?) {
            downloading(percent);
        }
    }
    Ok(())
}

/// Progress of a pull, by layer.
#[derive(Debug, Default)]
struct Layers {
    bytes: BTreeMap<String, (i64, i64)>,
    reported: i64,
}

impl Layers {
    /// Records a step. Returns the percentage of all bytes when it has grown by 5 or more.
    fn add(&mut self, step: &CreateImageInfo) -> Option<i64> {
        let detail = step.progress_detail.as_ref()?;
        let (current, total) = (detail.current?, detail.total.filter(|total| *total > 0)?);
        // Extraction restarts the count at 0.
        if step.status.as_deref() != Some("Downloading") {
            return None;
        }
        self.bytes.insert(step.id.clone()?, (current, total));
        let sum = |of: fn(&(i64, i64)) -> i64| self.bytes.values().map(of).sum::<i64>();
        let percent = sum(|layer| layer.0).saturating_mul(100) / sum(|layer| layer.1).max(1);
        let grown = percent >= self.reported + 5;
        if grown {
            self.reported = percent;
        }
        grown.then_some(percent)
    }
}

/// Returns true if the kernel emulates other architectures.
fn emulates() -> bool {
    std::fs::read_dir("/proc/sys/fs/binfmt_misc")
        .into_iter()
        .flatten()
        .flatten()
        .any(|handler| handler.file_name().to_string_lossy().starts_with("qemu-"))
}

fn facts(name: String, found: ImageInspect, pulled: bool) -> Result<ImageDetails, EngineError> {
    let made_for = found.architecture.unwrap_or_default();
    if !made_for.is_empty() && !runs_images_for(ARCH, &made_for) && !emulates() {
        let own = image_architecture(ARCH);
        return Err(EngineError::WrongArchitecture(format!(
            "image {name} {WRONG_ARCHITECTURE}, {own}, but for {made_for}: {ARCHITECTURE_ADVICE}"
        )));
    }
    let config = found.config.unwrap_or_default();
    let mut volumes = config.volumes.unwrap_or_default();
    volumes.sort();
    Ok(ImageDetails {
        name,
        volumes,
        user: config.user,
        health: config.healthcheck.as_ref().and_then(health_check),
        port: lowest_tcp_port(&config.exposed_ports.unwrap_or_default()),
        id: found.id.unwrap_or_default(),
        pulled,
    })
}

/// Finds the port among those of `EXPOSE`, such as `80/tcp`, that Traefik would send requests to.
fn lowest_tcp_port(exposed: &[String]) -> Option<u16> {
    let numbers = exposed.iter().map(|port| port.strip_suffix("/tcp").unwrap_or(port));
    numbers.filter_map(|number| number.parse().ok()).filter(|port| *port > 0).min()
}

#[cfg(test)]
mod tests {
    use super::*;
    use bollard::models::ProgressDetail;

    #[test]
    fn the_port_of_an_image_is_its_lowest_for_tcp() {
        let exposed = ["53/udp", "9000/tcp", "10000/tcp", "9091"].map(str::to_owned);
        assert_eq!(lowest_tcp_port(&exposed), Some(9000));
        assert_eq!(lowest_tcp_port(&exposed[..1]), None);
    }

    #[test]
    fn progress_counts_the_bytes_of_all_layers() {
        let step = |id: &str, status: &str, current| CreateImageInfo {
            id: Some(id.to_owned()),
            status: Some(status.to_owned()),
            progress_detail: Some(ProgressDetail { current: Some(current), total: Some(100) }),
            ..CreateImageInfo::default()
        };
        let mut layers = Layers::default();
        assert_eq!(layers.add(&step("a", "Downloading", 10)), Some(10));
        assert_eq!(layers.add(&step("a", "Downloading", 12)), None);
        assert_eq!(layers.add(&step("a", "Extracting", 0)), None);
        assert_eq!(layers.add(&step("a", "Downloading", 100)), Some(100));
        assert_eq!(layers.add(&step("b", "Downloading", 0)), None, "it never falls");
    }

    #[test]
    fn an_image_for_another_architecture_is_rejected_before_it_starts() {
        let made_for = |processor: &str| {
            let found = ImageInspect {
                architecture: Some(processor.to_owned()),
                ..ImageInspect::default()
            };
            facts("a:1".to_owned(), found, false)
        };
        assert!(made_for(image_architecture(ARCH)).is_ok() && made_for("").is_ok());
        if !emulates() {
            let error = made_for("s390x").unwrap_err().to_string();
            assert!(error.contains(WRONG_ARCHITECTURE) && error.contains("for s390x"), "{error}");
        }
    }
}
