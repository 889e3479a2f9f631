//! Lists, creates and removes the volumes of the container engine.

use crate::VolumeStorage;
use crate::engine::Shared;
use crate::engine::client::{Engine, EngineError, EngineState, status};
use crate::engine::container::inspect;
use crate::engine::image_inspect::inspect_image;
use bollard::models::{Volume, VolumeCreateRequest};
use bollard::query_parameters::{
    ListContainersOptionsBuilder, ListVolumesOptions, RemoveVolumeOptions,
};
use std::collections::{BTreeMap, HashMap};
use weft_proto::spec::{Labels, is_kept_by_node};

/// Status code for a volume that does not exist.
const MISSING: u16 = 404;

/// Returns all volumes; `None` while the engine is unresponsive. `had_engine`: see [`remove`].
pub(super) async fn list(
    state: &EngineState,
    had_engine: bool,
) -> Option<BTreeMap<String, VolumeStorage>> {
    let engine = match state {
        EngineState::Unknown => return None,
        EngineState::Unusable(_) => return (!had_engine).then(BTreeMap::new),
        EngineState::Ready(engine, _) => engine,
    };
    let volumes = engine
        .docker
        .list_volumes(None::<ListVolumesOptions>)
        .await
        .ok()?
        .volumes
        .unwrap_or_default();
    Some(volumes.into_iter().map(|volume| (volume.name.clone(), storage(volume))).collect())
}

/// Returns the `VOLUME`s of a container's image.
pub(super) async fn declared(shared: &Shared, container: &str) -> Option<Vec<String>> {
    let state = shared.state.borrow().clone();
    let EngineState::Ready(engine, _) = &state else { return None };
    let image = inspect(engine, container).await.ok()??.image?;
    let config = inspect_image(shared, engine, &image).await.ok()?.config;
    Some(config.and_then(|config| config.volumes).unwrap_or_default())
}

fn storage(volume: Volume) -> VolumeStorage {
    let options: Labels = volume.options.into_iter().collect();
    let flags = options.get("o").map_or("", String::as_str);
    let binds = flags.split(',').any(|flag| matches!(flag, "bind" | "rbind"));
    match options.get("device") {
        _ if !is_kept_by_node(Some(&volume.driver), &options) => VolumeStorage::Shared,
        Some(device) if binds => VolumeStorage::Device(device.into()),
        Some(_) => VolumeStorage::Opaque,
        None => VolumeStorage::Directory(volume.mountpoint.into()),
    }
}

/// Creates a volume unless it exists.
pub(super) async fn create(engine: &Engine, name: &str) -> Result<VolumeStorage, EngineError> {
    let request = VolumeCreateRequest { name: Some(name.to_owned()), ..Default::default() };
    let found = match engine.docker.inspect_volume(name).await {
        Err(error) if status(&error) == Some(MISSING) => engine.docker.create_volume(request).await,
        found => found,
    };
    found.map(storage).map_err(|error| EngineError::of(error, &engine.socket))
}

/// Returns the engine, if the node has one. `had_engine` is true if the node has an engine with
/// volumes, even if that is currently down.
fn present(state: &EngineState, had_engine: bool) -> Result<Option<&Engine>, String> {
    match state {
        EngineState::Unknown => Err("the container engine was not found yet".to_owned()),
        EngineState::Unusable(why) if had_engine => Err(why.clone()),
        EngineState::Unusable(_) => Ok(None),
        EngineState::Ready(engine, _) => Ok(Some(engine)),
    }
}

/// Fails if a container refers to a volume, running or not.
pub(super) async fn check_unused(
    state: &EngineState,
    had_engine: bool,
    name: &str,
) -> Result<(), String> {
    let Some(engine) = present(state, had_engine)? else { return Ok(()) };
    let filters = HashMap::from([("volume", vec![name])]);
    let options = ListContainersOptionsBuilder::default().all(true).filters(&filters).build();
    let listed = engine.docker.list_containers(Some(options)).await;
    match listed.map_err(|error| EngineError::of(error, &engine.socket).to_string())?.pop() {
        Some(user) => Err(format!("container {} uses it", user.id.unwrap_or_default())),
        None => Ok(()),
    }
}

/// Removes a volume. Succeeds if it does not exist.
pub(super) async fn remove(
    state: &EngineState,
    had_engine: bool,
    name: &str,
) -> Result<(), String> {
    let Some(engine) = present(state, had_engine)? else { return Ok(()) };
    let removed = engine.docker.remove_volume(name, None::<RemoveVolumeOptions>);
    match removed.await {
        Err(error) if status(&error) == Some(MISSING) => Ok(()),
        removed => removed.map_err(|error| EngineError::of(error, &engine.socket).to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_stopped_engine_still_has_its_volumes() {
        let off = EngineState::Unusable("no answer".to_owned());
        assert_eq!(remove(&off, true, "db").await, Err("no answer".to_owned()));
        assert_eq!(list(&off, true).await, None);
        assert_eq!(remove(&off, false, "db").await, Ok(()));
    }
}
