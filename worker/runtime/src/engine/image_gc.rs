//! Garbage-collects unused images, as Kubernetes does: those unused for a long time, and the least
//! recently used ones when the disk is nearly full.
//!
//! An image is kept while a task uses it, while a service may need it for a rollback or restart,
//! and if it was not pulled for a task.

use crate::engine::client::{Engine, status};
use crate::engine::image_inspect::inspect_image;
use crate::engine::pulled_images::Images;
use crate::engine::{Shared, client};
use bollard::errors::Error;
use bollard::query_parameters::RemoveImageOptions;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tracing::{debug, info, warn};

/// Interval between collections, as in Kubernetes.
const GC_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// Minimum unused time before an image is evicted for space. A service that is restarting needs its
/// image again right away.
const MIN_AGE: Duration = Duration::from_secs(10 * 60);
/// Status codes: no such image; a container is using it.
const NOT_FOUND: u16 = 404;
const CONFLICT: u16 = 409;

/// The policy for removing unused images.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ImageLimits {
    /// Maximum time since a task last used the image; zero means no limit.
    pub max_age: Duration,
    /// Disk usage in percent at which eviction starts; 100 disables it.
    pub high: u8,
    /// Disk usage in percent at which eviction stops.
    pub low: u8,
}

impl Default for ImageLimits {
    /// One week, since rollbacks rarely come later, and the thresholds of Kubernetes.
    fn default() -> Self {
        Self { max_age: Duration::from_secs(7 * 24 * 60 * 60), high: 85, low: 80 }
    }
}

/// The disk pressure, which decides whether images are evicted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pressure {
    /// Disk usage is below the high threshold.
    None,
    /// Evict until disk usage is below the low threshold.
    High,
    /// A task is waiting for space: evict all unused images.
    Full,
}

impl Pressure {
    /// Reevaluates the pressure after some images may have been removed.
    fn update(self, used: Option<u8>, limits: ImageLimits) -> Self {
        match (self, used) {
            (Pressure::Full, _) => Pressure::Full,
            (Pressure::None, Some(used)) if used >= limits.high && limits.high < 100 => {
                Pressure::High
            }
            (Pressure::High, Some(used)) if used > limits.low => Pressure::High,
            (Pressure::None | Pressure::High, _) => Pressure::None,
        }
    }
}

/// Chooses the next image to remove: the least recently used one, if a limit requires it.
fn next(images: &Images, now: SystemTime, limits: ImageLimits, pressure: Pressure) -> Option<&str> {
    let (name, image) = images.iter().min_by_key(|(_, image)| image.used_at)?;
    let age = now.duration_since(image.used_at).unwrap_or_default();
    let old = limits.max_age > Duration::ZERO && age >= limits.max_age;
    let makes_room = pressure != Pressure::None && age >= MIN_AGE;
    (old || makes_room).then_some(name)
}

/// Removes unused images periodically, until the future is dropped.
pub(super) async fn collect_periodically(shared: Arc<Shared>) {
    shared.pulled.exclude_downtime((shared.config.now)());
    loop {
        let engine = client::wait_until_responsive(&shared.state).await;
        shared.collect_images(&engine, Pressure::None).await;
        tokio::time::sleep(GC_INTERVAL).await;
    }
}

impl Shared {
    /// Removes all unused images for a task that is waiting for space. Returns how many were
    /// removed.
    pub(super) async fn evict_unused_images(&self, engine: &Engine) -> usize {
        self.collect_images(engine, Pressure::Full).await
    }

    async fn collect_images(&self, engine: &Engine, mut pressure: Pressure) -> usize {
        let _turn = self.collecting.lock().await;
        let (now, limits) = ((self.config.now)(), self.config.image_limits);
        let launches = self.tasks.launches();
        let in_use = launches
            .iter()
            .filter_map(|launch| Some(launch.image.as_ref()?.image.engine_names()))
            .flatten()
            .collect::<BTreeSet<_>>();
        let mut unused = self.pulled.unused(&in_use, now);
        pressure = pressure.update(self.used_disk(engine), limits);
        if next(&unused, now, limits, pressure).is_none() {
            return 0;
        }
        let Some(needed) = self.images.needed(unused.keys().cloned().collect()).await else {
            debug!(
                "skipping image garbage collection: no manager reported which images services \
                 still need"
            );
            return 0;
        };
        unused.retain(|name, _| !needed.contains(name));
        let mut removed = 0;
        while let Some(name) = next(&unused, now, limits, pressure).map(str::to_owned) {
            let Some(image) = unused.remove(&name) else {
                break;
            };
            if !self.pulled.take(&name, &image, now) {
                continue;
            }
            let age = now.duration_since(image.used_at).unwrap_or_default();
            let unused_hours = age.as_secs() / 3600;
            match remove(self, engine, &name, &image.id).await {
                Ok(()) => {
                    let disk = self.used_disk(engine);
                    info!(image = name, unused_hours, disk_percent = disk, "old image removed");
                    pressure = pressure.update(disk, limits);
                    removed += 1;
                }
                // Another client has pulled or removed it.
                Err(error) if status(&error) == Some(NOT_FOUND) => {}
                Err(error) => {
                    if status(&error) != Some(CONFLICT) {
                        warn!(image = name, %error, "cannot remove an old image");
                    }
                    self.pulled.restore(name, image, now);
                }
            }
        }
        removed
    }

    /// Returns the usage of the engine's disk in percent, if it can be determined.
    fn used_disk(&self, engine: &Engine) -> Option<u8> {
        Some(self.disk_space(engine)?.used_percent())
    }
}

/// Removes a tag, and the image itself if that was its last one.
async fn remove(shared: &Shared, engine: &Engine, name: &str, id: &str) -> Result<(), Error> {
    let found = inspect_image(shared, engine, name).await?;
    if found.id.as_deref() != Some(id) {
        return Err(Error::DockerResponseServerError {
            status_code: NOT_FOUND,
            message: "the name now refers to another image".to_owned(),
        });
    }
    let options = None::<RemoveImageOptions>;
    engine.docker.remove_image(name, options, None).await?;
    shared.incomplete_images.lock().remove(id);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::ImageAnswer;
    use crate::engine::fake_engine::FakeEngine;
    use crate::engine::pulled_images::Pulled;
    use serde_json::json;
    use std::time::UNIX_EPOCH;

    const LIMITS: ImageLimits =
        ImageLimits { max_age: Duration::from_secs(7 * 24 * 60 * 60), high: 85, low: 80 };

    fn hour(n: u64) -> SystemTime {
        UNIX_EPOCH + Duration::from_secs(n * 60 * 60)
    }

    fn images(used: &[(&str, u64)]) -> Images {
        let image = |used| Pulled { id: String::new(), used_at: hour(used), granted: Vec::new() };
        used.iter().map(|(name, used)| ((*name).to_owned(), image(*used))).collect()
    }

    #[test]
    fn an_image_is_removed_when_it_is_old_or_the_disk_is_nearly_full() {
        let images = images(&[("new", 200), ("old", 100)]);
        let next = |now, pressure| super::next(&images, hour(now), LIMITS, pressure);
        assert_eq!(next(201, Pressure::None), None);
        assert_eq!(next(100 + 7 * 24, Pressure::None), Some("old"));
        assert_eq!(next(201, Pressure::High), Some("old"), "the older one first");
        assert_eq!(next(100, Pressure::Full), None, "a task had it just now");
        let never = ImageLimits { max_age: Duration::ZERO, ..LIMITS };
        let kept = super::next(&images, hour(10_000), never, Pressure::None);
        assert_eq!(kept, None);
    }

    #[tokio::test(start_paused = true)]
    async fn an_image_is_kept_while_a_manager_reports_that_a_service_needs_it() {
        let mut engine = FakeEngine::new();
        let pulled = images(&[("old:1", 0), ("web:1", 0)]);
        std::fs::write(engine.images(), serde_json::to_vec(&pulled).unwrap()).unwrap();
        engine.respond("GET /images/old:1/json", 200, json!({ "Id": "" }));
        engine.respond("DELETE /images/old:1", 200, json!([]));
        engine.start();
        let runtime = engine.runtime();
        let link = runtime.image_link();
        let mut questions = link.question.subscribe();
        let question = questions.wait_for(|question| question.number > 0).await.unwrap().clone();
        assert_eq!(question.images, pulled.into_keys().collect());
        link.answer.send_replace(ImageAnswer {
            number: question.number,
            needed: ["web:1".to_owned()].into(),
        });
        let removals = || {
            engine.calls().into_iter().filter(|call| call.starts_with("DELETE")).collect::<Vec<_>>()
        };
        while removals() != ["DELETE /images/old:1"] {
            assert_eq!(removals(), [""; 0]);
            tokio::task::yield_now().await;
        }
    }

    #[test]
    fn images_are_evicted_from_the_high_threshold_down_to_the_low_one() {
        let update = |pressure: Pressure, used| pressure.update(Some(used), LIMITS);
        assert_eq!(update(Pressure::None, 84), Pressure::None);
        assert_eq!(update(Pressure::None, 85), Pressure::High);
        assert_eq!(update(Pressure::High, 81), Pressure::High);
        assert_eq!(update(Pressure::High, 80), Pressure::None);
        assert_eq!(update(Pressure::Full, 10), Pressure::Full);
        let off = ImageLimits { high: 100, ..LIMITS };
        assert_eq!(Pressure::None.update(Some(100), off), Pressure::None);
        assert_eq!(Pressure::None.update(None, LIMITS), Pressure::None);
    }
}
