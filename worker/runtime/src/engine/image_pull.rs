//! Finds or pulls the image of a task.

use crate::engine::ImageLaunch;
use crate::engine::client::{Engine, EngineError, status};
use crate::engine::state::health_check;
use bollard::auth::DockerCredentials;
use bollard::errors::Error;
use bollard::models::{CreateImageInfo, ImageInspect};
use bollard::query_parameters::{CreateImageOptionsBuilder, RemoveImageOptions};
use futures::StreamExt;
use std::collections::BTreeMap;
use std::env::consts::ARCH;
use weft_proto::object::Data;
use weft_proto::spec::{
    Digest, HealthCheck, Image, ImageRef, PullPolicy, WRONG_ARCHITECTURE, image_architecture,
    runs_images_for,
};

/// Status code for an image that the engine does not have.
const NOT_FOUND: u16 = 404;

/// The properties of an image that affect its containers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ImageDetails {
    /// The name under which the engine stores it.
    pub(super) name: String,
    /// Paths that it declares as volumes.
    pub(super) volumes: Vec<String>,
    /// Its health check.
    pub(super) health: Option<HealthCheck>,
    /// Its ID.
    pub(super) id: String,
    /// True if it was not on this node before.
    pub(super) pulled: bool,
}

/// Pulls an image as its pull policy requires, and inspects it. `progress` receives status messages
/// for users.
pub(super) async fn ensure(
    engine: &Engine,
    container: &ImageLaunch,
    progress: impl Fn(String),
) -> Result<ImageDetails, EngineError> {
    let image = &container.image;
    let name = image.pinned_name();
    let here = match engine.docker.inspect_image(&name).await {
        Ok(found) => Some(found),
        Err(error) if status(&error) == Some(NOT_FOUND) => None,
        Err(error) => return Err(EngineError::of(error, &engine.socket)),
    };
    let pulls = match image.pull {
        PullPolicy::Always => true,
        PullPolicy::Missing => here.is_none(),
        PullPolicy::Never => false,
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
    if let Err(error) =
        pull(engine, &name, credentials(&image.reference, container.login.as_ref()), &progress)
            .await
    {
        return Err(match EngineError::of(error, &engine.socket) {
            EngineError::Refused(why) => explain(image, container.login.is_some(), &why),
            EngineError::DiskFull(why) => {
                EngineError::DiskFull(format!("image {}: {why}", image.reference))
            }
            error @ (EngineError::Missing
            | EngineError::NotReady(_)
            | EngineError::Unresponsive { .. }) => error,
        });
    }
    let found = engine
        .docker
        .inspect_image(&name)
        .await
        .map_err(|error| EngineError::of(error, &engine.socket))?;
    let known = here.and_then(|here| here.id);
    let pulled = known != found.id;
    let facts = facts(name.clone(), found, pulled);
    if facts.is_err() && pulled {
        // The image is useless on this node. If removing it fails, it only wastes space.
        drop(engine.docker.remove_image(&name, None::<RemoveImageOptions>, None).await);
    }
    facts
}

/// Queries an image's registry for its digest and architectures.
pub(super) async fn query_registry(
    engine: &Engine,
    image: &ImageRef,
    login: Option<&Data>,
) -> Result<(Digest, Vec<String>), String> {
    let login = credentials(image, login);
    let found = engine
        .docker
        .inspect_registry_image(image.as_str(), login)
        .await
        .map_err(|error| error.to_string())?;
    let digest =
        found.descriptor.digest.unwrap_or_default().parse().map_err(|error| format!("{error}"))?;
    let processors = found
        .platforms
        .into_iter()
        .filter(|platform| platform.os.as_deref() == Some("linux"))
        .filter_map(|platform| platform.architecture);
    Ok((digest, processors.collect()))
}

/// Returns the registry credentials for the engine; `None` if they are missing or invalid.
pub(super) fn credentials(image: &ImageRef, login: Option<&Data>) -> Option<DockerCredentials> {
    let login: DockerCredentials = serde_json::from_slice(login?.bytes()).ok()?;
    Some(DockerCredentials { serveraddress: Some(image.registry().to_owned()), ..login })
}

async fn pull(
    engine: &Engine,
    name: &str,
    login: Option<DockerCredentials>,
    progress: &impl Fn(String),
) -> Result<(), Error> {
    progress(format!("pulling {name}"));
    let options = CreateImageOptionsBuilder::default().from_image(name).build();
    let mut steps = Box::pin(engine.docker.create_image(Some(options), None, login));
    let mut layers = Layers::default();
    while let Some(step) = steps.next().await {
        if let Some(percent) = layers.add(&step?) {
            progress(format!("pulling {name}: {percent} %"));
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

/// Explains a failed pull and suggests a fix.
fn explain(image: &Image, has_login: bool, why: &str) -> EngineError {
    let (name, registry) = (&image.reference, image.reference.registry());
    let lower = why.to_lowercase();
    let mentions = |words: &[&str]| words.iter().any(|word| lower.contains(word));
    let login = format!("weft registry login {registry}");
    let meaning = if mentions(&[
        "no matching manifest",
        "no match for platform",
        "no image found in",
    ]) {
        format!(
            "image {name} {WRONG_ARCHITECTURE}, {}: {ARCHITECTURE_ADVICE}",
            image_architecture(ARCH)
        )
    } else if mentions(&["toomanyrequests", "rate limit"]) {
        format!("registry {registry} is rate limiting pulls of {name}: run \"{login}\"")
    } else if mentions(&["unauthorized", "no basic auth", "authentication required"]) {
        if has_login {
            format!(
                "registry {registry} refuses the cluster's login for image {name}: renew it with \
                 \"{login}\""
            )
        } else {
            format!("registry {registry} requires a login for image {name}: run \"{login}\"")
        }
    } else if mentions(&[
        "denied",
        "not found",
        "manifest unknown",
        "does not exist",
        "name unknown",
    ]) {
        // Docker Hub also reports "denied" for images that do not exist.
        format!(
            "there is no image {name} on this node or in registry {registry}: check its name; push \
             it if it was only built on another node; if it is private, run \"{login}\""
        )
    } else if mentions(&["timeout", "refused", "no such host", "unreachable", "deadline exceeded"])
    {
        format!("registry {registry} cannot be reached for image {name}")
    } else {
        format!("image {name} cannot be pulled")
    };
    EngineError::Refused(format!("{meaning} ({why})"))
}

/// Advice for an image that does not support the node's architecture.
const ARCHITECTURE_ADVICE: &str = "the service only runs on nodes with another architecture; once there is an image for this \
     one too, run: weft service update --force";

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
        return Err(EngineError::Refused(format!(
            "image {name} {WRONG_ARCHITECTURE}, {own}, but for {made_for}: {ARCHITECTURE_ADVICE}"
        )));
    }
    let config = found.config.unwrap_or_default();
    let mut volumes = config.volumes.unwrap_or_default();
    volumes.sort();
    Ok(ImageDetails {
        name,
        volumes,
        health: config.healthcheck.as_ref().and_then(health_check),
        id: found.id.unwrap_or_default(),
        pulled,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use bollard::models::ProgressDetail;

    fn image(reference: &str) -> Image {
        Image::of(reference.parse().unwrap())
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
    fn a_failed_pull_is_explained_with_advice() {
        for (why, words) in [
            ("manifest for a:1 not found: manifest unknown", "check its name"),
            ("Get https://r/v2/: unauthorized: authentication required", "weft registry login"),
            ("no matching manifest for linux/arm64/v8", "not made for this node"),
            ("dial tcp: i/o timeout", "docker.io cannot be reached"),
            ("something else", "image a:1 cannot be pulled (something else)"),
        ] {
            let text = explain(&image("a:1"), false, why).to_string();
            assert!(text.contains(words) && text.contains(why), "{text}");
        }
        let text = explain(&image("a:1"), true, "unauthorized").to_string();
        assert!(text.contains("refuses the cluster's login"), "{text}");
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
