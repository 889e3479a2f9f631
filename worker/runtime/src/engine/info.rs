//! Describes what an engine is and how it is configured, and refuses the options that it would
//! ignore. Pure.

use crate::engine::client::EngineKind;
use crate::engine::{ImageLaunch, RUNTIME};
use bollard::models::{SystemInfo, SystemVersion};
use std::path::PathBuf;
use weft_proto::spec::MountSource;

/// The major and minor number of a release.
type Release = (u32, u32);

/// Directory below which Ubuntu's snaps keep their data.
const SNAP_DATA: &str = "/var/snap";

/// What an engine reports about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct EngineInfo {
    pub(super) kind: EngineKind,
    /// Its version, as in `20.10.24+dfsg1`.
    pub(super) version: String,
    /// Its data directory for containers and volumes.
    pub(super) root: Option<PathBuf>,
    /// Log driver of containers that name none. Podman may not report it.
    pub(super) log_driver: String,
    /// Program that Docker starts as Weft's OCI runtime.
    pub(super) runtime: Option<PathBuf>,
    /// True if containers get a runtime other than runc by default, such as NVIDIA's.
    pub(super) custom_runtime: bool,
    /// True if Docker looks for CDI devices.
    pub(super) cdi: bool,
    /// True if it confines containers with SELinux.
    pub(super) selinux: bool,
}

/// An option that older engines ignore without an error, and the first releases that know it.
struct Requirement {
    option: &'static str,
    used: fn(&ImageLaunch) -> bool,
    docker: Release,
    podman: Release,
}

/// Podman's command line had these earlier than its Docker API.
const REQUIREMENTS: [Requirement; 2] = [
    Requirement { option: "volume-subpath", used: has_subpath, docker: (26, 0), podman: (6, 0) },
    Requirement {
        option: "a GPU or a device with a CDI name",
        used: has_cdi_device,
        docker: (25, 0),
        podman: (5, 4),
    },
];

fn has_subpath(container: &ImageLaunch) -> bool {
    container.mounts.iter().any(
        |mount| matches!(&mount.source, MountSource::Volume(volume) if volume.subpath.is_some()),
    )
}

pub(super) fn has_cdi_device(container: &ImageLaunch) -> bool {
    container.options.devices.iter().any(|device| !device.source.starts_with('/'))
}

impl EngineInfo {
    /// Describes an engine whose configuration is not known.
    pub(super) fn of(version: &SystemVersion) -> Self {
        let mut components = version.components.iter().flatten();
        let (kind, version) = match components.find(|part| part.name.starts_with("Podman")) {
            Some(podman) => (EngineKind::Podman, podman.version.clone()),
            None => (EngineKind::Docker, version.version.clone().unwrap_or_default()),
        };
        Self::new(kind, version, &SystemInfo::default())
    }

    pub(super) fn with_configuration(&self, info: &SystemInfo) -> Self {
        Self::new(self.kind, self.version.clone(), info)
    }

    fn new(kind: EngineKind, version: String, info: &SystemInfo) -> Self {
        let runtime = info.runtimes.as_ref().and_then(|known| known.get(RUNTIME)?.path.as_ref());
        Self {
            kind,
            version,
            root: info.docker_root_dir.as_ref().map(PathBuf::from),
            log_driver: info.logging_driver.clone().unwrap_or_default(),
            runtime: runtime.map(PathBuf::from),
            custom_runtime: info
                .default_runtime
                .as_ref()
                .is_some_and(|name| !name.contains("runc")),
            cdi: info.cdi_spec_dirs.as_ref().is_some_and(|dirs| !dirs.is_empty()),
            selinux: info.security_options.iter().flatten().any(|name| name.contains("selinux")),
        }
    }

    /// Returns why this engine cannot run any task.
    pub(super) fn unusable(&self) -> Option<&'static str> {
        self.root.as_ref().is_some_and(|root| root.starts_with(SNAP_DATA)).then_some(
            "Docker is installed as a snap, which cannot start Weft's OCI runtime or read the \
             files of tasks: replace it with the package docker.io or docker-ce",
        )
    }

    /// Returns the name by which to ask for a kernel parameter. Docker 27 refuses those of `eth`
    /// interfaces, which it believes to be its own, unless they are spelled with slashes.
    pub(super) fn sysctl_name(&self, name: String) -> String {
        let is_of_link = name.starts_with("net.")
            && name.split('.').nth(3).is_some_and(|link| link.starts_with("eth"));
        let is_refused = self.kind == EngineKind::Docker && release(&self.version) >= Some((27, 0));
        if is_of_link && is_refused { name.replace('.', "/") } else { name }
    }

    /// Refuses a container with an option that this engine would ignore.
    pub(super) fn check(&self, container: &ImageLaunch) -> Result<(), String> {
        let Self { kind, version, .. } = self;
        for requirement in REQUIREMENTS.iter().filter(|known| (known.used)(container)) {
            let (major, minor) = match kind {
                EngineKind::Docker => requirement.docker,
                EngineKind::Podman => requirement.podman,
            };
            // A development build has no number.
            if release(version).is_some_and(|found| found < (major, minor)) {
                return Err(format!(
                    "{} needs {kind:?} {major}.{minor} or later, and this node has {version}: \
                     upgrade {kind:?}, or remove the option",
                    requirement.option
                ));
            }
        }
        if *kind == EngineKind::Docker && has_cdi_device(container) && !self.cdi {
            return Err("a GPU or a device with a CDI name needs \"features\": {\"cdi\": true} \
                        in daemon.json on this node: add it, and restart Docker"
                .to_owned());
        }
        Ok(())
    }
}

fn release(version: &str) -> Option<Release> {
    let mut numbers = version.trim_start_matches('v').split(|c: char| !c.is_ascii_digit());
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

#[cfg(test)]
impl EngineInfo {
    /// An engine with its default configuration.
    pub(super) fn fixture(kind: EngineKind, version: &str) -> Self {
        let log_driver = if kind == EngineKind::Docker { "json-file" } else { "" };
        Self {
            kind,
            version: version.to_owned(),
            log_driver: log_driver.to_owned(),
            ..Self::of(&SystemVersion::default())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::fake_engine::launch;
    use crate::fixture::task_id;
    use EngineKind::{Docker, Podman};
    use weft_proto::spec::{Device, Mount, VolumeSource};

    #[test]
    fn an_option_that_the_engine_would_ignore_is_refused_with_the_version_needed() {
        let plain = *launch(task_id(1)).image.unwrap();
        let (mut subpath, mut cdi) = (plain.clone(), plain.clone());
        let volume = VolumeSource { subpath: Some("sub".to_owned()), ..VolumeSource::default() };
        let source = MountSource::Volume(volume);
        subpath.mounts = vec![Mount { target: "/d".to_owned(), read_only: false, source }];
        let [source, target, permissions] = ["nvidia.com/gpu=all", "", ""].map(str::to_owned);
        cdi.options.devices = vec![Device { source, target, permissions }];
        for (container, kind, version, refusal) in [
            (&plain, Docker, "20.10.24+dfsg1", None),
            (&subpath, Docker, "20.10.24+dfsg1", Some("volume-subpath needs Docker 26.0")),
            (&subpath, Docker, "26.1.5", None),
            (&subpath, Docker, "dev", None),
            (&subpath, Podman, "5.8.2", Some("volume-subpath needs Podman 6.0")),
            (&cdi, Docker, "24.0.9", Some("CDI name needs Docker 25.0")),
            (&cdi, Docker, "27.0.1", Some("\"cdi\": true")),
            (&cdi, Podman, "4.3.1", Some("CDI name needs Podman 5.4")),
            (&cdi, Podman, "5.10.0", None),
        ] {
            match (EngineInfo::fixture(kind, version).check(container), refusal) {
                (Ok(()), None) => {}
                (Err(why), Some(words)) if why.contains(words) => {}
                (found, _) => panic!("{kind:?} {version}: {found:?}"),
            }
        }
    }

    #[test]
    fn docker_from_the_snap_is_not_usable() {
        let at = |root: &str| {
            let info = SystemInfo { docker_root_dir: Some(root.into()), ..SystemInfo::default() };
            EngineInfo::of(&SystemVersion::default()).with_configuration(&info).unusable()
        };
        assert!(at("/var/snap/docker/common/var-lib-docker").unwrap().contains("docker.io"));
        assert_eq!(at("/var/lib/docker"), None);
    }
}
