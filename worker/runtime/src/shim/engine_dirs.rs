//! Hides the files of container engines from a task: volumes, environment variables, logs, image
//! layers and registry logins of other services.

use super::rootfs::{existing_dirs, make_dir, mask};
use super::setup_error::SetupError;
use std::path::{Path, PathBuf};

/// The engines' default data directories. They are hidden even if they do not exist yet, since an
/// engine may be installed while a task runs.
const DATA: [&str; 3] = ["/var/lib/docker", "/var/lib/containerd", "/var/lib/containers"];

/// Other places with the data or the keys of an engine.
const OTHERS: [&str; 3] = ["/var/snap/docker", "/etc/docker/certs.d", "/etc/containers/certs.d"];

/// The directories to hide.
#[derive(Debug)]
pub(super) struct EngineDirs(Vec<PathBuf>);

impl EngineDirs {
    /// Adds the usual directories to those that the node's engine has `reported`. Must be called in
    /// the host's root, where their symbolic links lead somewhere.
    pub(super) fn find(reported: &[PathBuf]) -> Result<Self, SetupError> {
        let system = DATA.iter().chain(&OTHERS).map(PathBuf::from).chain(reported.iter().cloned());
        existing_dirs(&system.collect::<Vec<_>>()).map(Self)
    }

    /// Masks them in the task's root. A bind mount that asks for one of them still gets it.
    pub(super) fn hide(&self) -> Result<(), SetupError> {
        let future = DATA.iter().map(Path::new).filter(|dir| dir.symlink_metadata().is_err());
        for dir in future {
            make_dir(dir, 0o755)?;
            mask(dir)?;
        }
        self.0.iter().try_for_each(|dir| mask(dir))
    }
}
