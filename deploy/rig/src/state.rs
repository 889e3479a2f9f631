//! Stores the state of a rig on disk, so that another process can remove it.

use std::fs;
use std::io::Write;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};

use crate::error::RigError;
use crate::guest::GuestConfig;
use crate::layout::Layout;
use crate::process::ProcessId;

/// The stored state of a rig.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RigState {
    /// Its directories and tag.
    pub layout: Layout,
    /// The process that owns this rig, which is stale after its exit; `None` for a permanent rig.
    pub creator: Option<ProcessId>,
    /// The subnet of the rig's network.
    pub subnet: Ipv4Net,
    /// The machine itself is connected to the rig's network.
    pub uplink: bool,
    /// The binary that the hosts run.
    pub weft: PathBuf,
    /// Its hosts, in the order of their creation.
    pub hosts: Vec<HostState>,
}

/// One host of a rig.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostState {
    /// Its name, also its hostname.
    pub name: String,
    /// Its address on the rig's network, or on its router's.
    pub addr: Ipv4Addr,
    /// Configuration of the virtual machine; `None` for a network namespace.
    #[serde(default)]
    pub guest: Option<GuestConfig>,
    /// Name of the router that it is behind; `None` on the rig's own network.
    #[serde(default)]
    pub router: Option<String>,
}

impl RigState {
    /// Reads the state in `run`.
    ///
    /// # Errors
    /// [`RigError::NotThere`] if there is none, [`RigError::State`] if it is corrupt.
    pub fn load(run: &Path) -> Result<Self, RigError> {
        let path = run.join("rig.json");
        let text =
            fs::read(&path).map_err(|source| RigError::NotThere { dir: run.to_owned(), source })?;
        serde_json::from_slice(&text).map_err(|source| RigError::State { path, source })
    }

    /// Replaces the stored state atomically.
    ///
    /// # Errors
    /// [`RigError::File`] if the directory cannot be written.
    pub fn save(&self) -> Result<(), RigError> {
        let path = self.layout.state_file();
        let fresh = path.with_extension("new");
        let text = serde_json::to_vec_pretty(self)
            .map_err(|source| RigError::State { path: path.clone(), source })?;
        fs::File::create(&fresh)
            .and_then(|mut file| file.write_all(&text))
            .and_then(|()| fs::rename(&fresh, &path))
            .map_err(|source| RigError::File { op: "write", path, source })
    }

    /// Checks whether the owner has exited. A demo has no owner, but a test's demo is stale once
    /// the test has exited.
    pub fn is_stale(&self) -> bool {
        match &self.creator {
            Some(creator) => !creator.is_alive(),
            None => self.layout.test_process().is_some_and(|pid| ProcessId::of(pid).is_none()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_demo_outlives_its_creator_unless_it_belongs_to_a_test() {
        let is_stale = |layout| {
            let state = RigState {
                layout,
                creator: None,
                subnet: crate::subnet::DEFAULT,
                uplink: true,
                weft: PathBuf::new(),
                hosts: Vec::new(),
            };
            state.is_stale()
        };
        assert!(!is_stale(Layout::demo()));
        let of_test = |pid| Layout::test(&format!("rig-up-{pid}-1"));
        assert!(!is_stale(of_test(std::process::id())));
        assert!(is_stale(of_test(i32::MAX.unsigned_abs())));
    }
}
