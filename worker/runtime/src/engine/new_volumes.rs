//! Evens out how the engines create volumes: Podman ignores the driver and options of a mount, and
//! Docker leaves an empty volume to root, where the container's user cannot write.

use crate::engine::ImageLaunch;
use crate::engine::client::{Engine, EngineError};
use crate::engine::container_config::{LOCAL, volume_name};
use crate::engine::image_files::ImageFiles;
use crate::engine::preflight::{GROUP, PASSWD};
use crate::shim::resolve_account;
use bollard::models::{ContainerInspectResponse, MountPoint, VolumeCreateRequest};
use bollard::query_parameters::ListContainersOptionsBuilder;
use std::collections::HashMap;
use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::Path;
use weft_proto::spec::{MountSource, VolumeSource};

/// Creates the missing volumes that have a driver, options or labels. For Podman.
pub(super) async fn create_configured(
    engine: &Engine,
    container: &ImageLaunch,
) -> Result<(), EngineError> {
    for mount in &container.mounts {
        let MountSource::Volume(volume) = &mount.source else {
            continue;
        };
        let VolumeSource { driver, driver_options, labels, .. } = volume;
        if driver.is_none() && driver_options.is_empty() && labels.is_empty() {
            continue;
        }
        let name = volume_name(volume, &mount.target, &container.slot);
        let request = VolumeCreateRequest {
            name: Some(name.clone()),
            driver: driver.clone(),
            driver_opts: Some(driver_options.clone().into_iter().collect()),
            labels: Some(labels.clone().into_iter().collect()),
            ..VolumeCreateRequest::default()
        };
        // An existing volume stays as it is. Another task may be creating it.
        if let Err(error) = engine.docker.create_volume(request).await
            && engine.docker.inspect_volume(&name).await.is_err()
        {
            return Err(EngineError::of(error, &engine.socket));
        }
    }
    Ok(())
}

/// Gives the new volumes of a container to its user, unless the image has a directory at their
/// target, whose owner they have then. For Docker.
pub(super) async fn give_to_user(
    engine: &Engine,
    found: &ContainerInspectResponse,
    files: &mut ImageFiles<'_>,
) -> Result<(), String> {
    let user = found.config.as_ref().and_then(|config| config.user.as_deref()).unwrap_or_default();
    if ["", "0", "root"].contains(&user.split(':').next().unwrap_or_default()) {
        return Ok(());
    }
    for mount in found.mounts.iter().flatten() {
        if let MountPoint {
            name: Some(name), source: Some(dir), destination: Some(target), ..
        } = mount
            && mount.rw == Some(true)
            && is_untouched(Path::new(dir))
            && is_plain_and_unused(engine, name).await
            && files.has(target).await == Some(false)
            && let Some(passwd) = files.read(PASSWD).await
            && let Some(group) = files.read(GROUP).await
            // The start reports an unknown user.
            && let Ok((uid, gid)) = resolve_account(user.trim_end_matches(':'), &passwd, &group)
        {
            chown(dir, Some(uid), Some(gid))
                .map_err(|error| format!("volume {name} cannot be given to {user}: {error}"))?;
        }
    }
    Ok(())
}

/// Checks whether a directory is as Docker creates it: empty, and writable by root only.
fn is_untouched(dir: &Path) -> bool {
    fs::metadata(dir)
        .is_ok_and(|found| (found.uid(), found.gid(), found.mode() & 0o7777) == (0, 0, 0o755))
        && fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_none())
}

/// Checks whether a volume is an ordinary directory of the node that no running container has.
async fn is_plain_and_unused(engine: &Engine, name: &str) -> bool {
    let volume = engine.docker.inspect_volume(name).await;
    let filters = HashMap::from([("volume", vec![name])]);
    let running = ListContainersOptionsBuilder::default().filters(&filters).build();
    volume.is_ok_and(|volume| volume.driver == LOCAL && volume.options.is_empty())
        && engine.docker.list_containers(Some(running)).await.is_ok_and(|users| users.is_empty())
}
