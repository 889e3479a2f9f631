//! Finds the mistakes that an engine would only report at the start of a container, or not at all.
//! By then, an update has stopped the task that this one replaces.
//!
//! What cannot be determined is no error: the start will show.

use crate::TaskLaunch;
use crate::engine::image_files::ImageFiles;
use crate::engine::image_pull::ImageDetails;
use crate::engine::info::has_cdi_device;
use crate::engine::{ImageLaunch, missing_bind_sources};
use crate::shim::{DEFAULT_PATH, resolve_account};
use bollard::models::ContainerConfig;
use std::path::{Path, PathBuf};
use weft_proto::spec::{MountSource, is_kept_by_node};

pub(super) const PASSWD: &str = "/etc/passwd";
pub(super) const GROUP: &str = "/etc/group";

/// Checks that the sources of bind mounts and devices exist, and creates those directories that the
/// task asks for. Podman would create any missing source, and Docker none.
pub(super) fn check_node(container: &ImageLaunch) -> Result<(), String> {
    let is_missing = |path: &str| matches!(Path::new(path).try_exists(), Ok(false));
    for device in container.options.devices.iter().map(|device| &device.source) {
        if device.starts_with('/') && is_missing(device) {
            return Err(format!(
                "device {device} does not exist on this node: attach it, or constrain the service \
                 to nodes that have it"
            ));
        }
    }
    for mount in &container.mounts {
        if let MountSource::Volume(volume) = &mount.source
            && is_kept_by_node(volume.driver.as_deref(), &volume.driver_options)
            && let Some(device) = volume.driver_options.get("device")
            && device.starts_with('/')
            && is_missing(device)
        {
            return Err(format!(
                "{device}, the device of the volume at {}, does not exist on this node: create it \
                 there",
                mount.target
            ));
        }
        if let MountSource::Bind(bind) = &mount.source
            && is_missing(&bind.path)
        {
            let path = &bind.path;
            if !bind.create {
                return Err(format!(
                    "mount source {path} does not exist on this node: create it there"
                ));
            }
            missing_bind_sources::create(Path::new(path))?;
        }
    }
    Ok(())
}

/// Checks that the image has the user, groups and command that the service names. `config` is the
/// container's, which includes the defaults of the image.
pub(super) async fn check_image(
    launch: &TaskLaunch,
    container: &ImageLaunch,
    image: &ImageDetails,
    config: &ContainerConfig,
    files: &mut ImageFiles<'_>,
) -> Result<(), String> {
    let mounted = mount_targets(launch, container, image);
    let is_mounted = |path: &Path| mounted.iter().any(|target| path.starts_with(target));
    let accounts = named_accounts(launch, container);
    if !accounts.is_empty()
        && !is_mounted(Path::new(PASSWD))
        && !is_mounted(Path::new(GROUP))
        && let Some(passwd) = files.read(PASSWD).await
        && let Some(group) = files.read(GROUP).await
    {
        for account in accounts {
            resolve_account(&account, &passwd, &group)?;
        }
    }
    let Some((program, candidates)) = program_paths(launch, container, config) else {
        return Ok(());
    };
    // The program may come from a mount, also through a link.
    if candidates.iter().any(|path| is_mounted(path)) || !(mounted.is_empty() || files.sees_links())
    {
        return Ok(());
    }
    // Most programs are in the last directories of `PATH`.
    for path in candidates.iter().rev() {
        if files.has(&path.to_string_lossy()).await != Some(false) {
            return Ok(());
        }
    }
    for path in &candidates {
        for dir in path.ancestors().skip(1) {
            if let Some(target) = files.link_target(&dir.to_string_lossy()).await
                && let Ok(rest) = path.strip_prefix(dir)
                && is_mounted(&Path::new(&target).join(rest))
            {
                return Ok(());
            }
        }
    }
    Err(format!("command {program:?} not found in image {}", container.image.reference))
}

fn mount_targets<'a>(
    launch: &'a TaskLaunch,
    container: &'a ImageLaunch,
    image: &'a ImageDetails,
) -> Vec<&'a Path> {
    let mounts = container.mounts.iter().map(|mount| &mount.target).chain(&image.volumes);
    mounts.map(Path::new).chain(launch.files.iter().map(|file| file.target.as_path())).collect()
}

/// Lists the service's user and groups as `USER[:GROUP]`, unless they are numbers or root.
fn named_accounts(launch: &TaskLaunch, container: &ImageLaunch) -> Vec<String> {
    let is_name = |word: &str| !["", "root"].contains(&word) && word.parse::<u32>().is_err();
    let (user, group) = split_user(launch.user.as_deref().unwrap_or_default());
    let groups = container.options.groups.iter().map(String::as_str).chain([group]);
    let groups = groups.filter(|group| is_name(group)).map(|group| format!("0:{group}"));
    is_name(user).then(|| user.to_owned()).into_iter().chain(groups).collect()
}

fn split_user(user: &str) -> (&str, &str) {
    user.split_once(':').unwrap_or((user, ""))
}

/// Returns the program that the service names, and the paths where it may be. `None` if the image
/// decides what runs, or if a GPU runtime may add programs.
fn program_paths<'a>(
    launch: &'a TaskLaunch,
    container: &'a ImageLaunch,
    config: &ContainerConfig,
) -> Option<(&'a str, Vec<PathBuf>)> {
    let variable = |name: &str| {
        config.env.iter().flatten().find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
    };
    if has_cdi_device(container) || variable("NVIDIA_VISIBLE_DEVICES").is_some() {
        return None;
    }
    let program = match &container.image.entrypoint {
        Some(words) => words.iter().chain(&launch.command).next()?,
        None if config.entrypoint.iter().flatten().any(|word| !word.is_empty()) => return None,
        None => launch.command.first()?,
    };
    if launch.variables.is_used_in(program) {
        return None;
    }
    let dirs = if program.contains('/') { "" } else { variable("PATH").unwrap_or(DEFAULT_PATH) };
    let working_dir = Path::new("/").join(config.working_dir.as_deref().unwrap_or_default());
    Some((program, dirs.split(':').map(|dir| working_dir.join(dir).join(program)).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::fake_engine::launch;
    use crate::fixture::task_id;
    use weft_proto::spec::{BindSource, Device, Mount, VolumeSource};

    #[test]
    fn a_missing_source_or_device_is_found_before_the_start() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("missing").display().to_string();
        let mut container = *launch(task_id(1)).image.unwrap();
        let bind = |create| {
            let bind = BindSource { path: path.clone(), create, ..BindSource::default() };
            vec![Mount { target: "/d".into(), read_only: false, source: MountSource::Bind(bind) }]
        };
        container.mounts = bind(false);
        assert!(check_node(&container).unwrap_err().contains(&format!("mount source {path}")));
        container.mounts = bind(true);
        assert_eq!(check_node(&container), Ok(()));
        assert!(Path::new(&path).is_dir());
        let driver_options = [("device".to_owned(), format!("{path}/below"))].into();
        let volume = VolumeSource { driver_options, ..VolumeSource::default() };
        container.mounts[0].source = MountSource::Volume(volume);
        assert!(check_node(&container).unwrap_err().contains("the device of the volume at /d"));
        let [source, target, permissions] = ["/dev/no-such", "/dev/a", "rwm"].map(str::to_owned);
        container.options.devices = vec![Device { source, target, permissions }];
        assert!(check_node(&container).unwrap_err().contains("device /dev/no-such"));
    }

    #[test]
    fn only_names_have_to_be_in_the_image() {
        let mut launch = launch(task_id(1));
        let mut container = *launch.image.take().unwrap();
        container.options.groups = vec!["44".to_owned(), "audio".to_owned()];
        for (user, expected) in
            [("app:7", &["app", "0:audio"][..]), ("7:staff", &["0:audio", "0:staff"])]
        {
            launch.user = Some(user.to_owned());
            assert_eq!(named_accounts(&launch, &container), expected);
        }
    }

    #[test]
    fn a_command_is_searched_unless_it_is_an_argument_of_the_images_entrypoint() {
        let paths = |command: &str, entrypoint: &[&str]| {
            let mut launch = launch(task_id(1));
            launch.command = vec![command.to_owned()];
            let config = ContainerConfig {
                entrypoint: Some(entrypoint.iter().map(|word| (*word).to_owned()).collect()),
                env: Some(vec!["PATH=/a:/b".to_owned()]),
                working_dir: Some("/app".to_owned()),
                ..ContainerConfig::default()
            };
            program_paths(&launch, launch.image.as_ref().unwrap(), &config).map(|(_, paths)| paths)
        };
        assert_eq!(paths("x", &[]).unwrap(), ["/a/x", "/b/x"].map(PathBuf::from));
        assert_eq!(paths("bin/x", &[]).unwrap(), [PathBuf::from("/app/bin/x")]);
        assert_eq!(paths("/x", &[]).unwrap(), [PathBuf::from("/x")]);
        assert_eq!(paths("--flag", &["/start"]), None);
    }
}
