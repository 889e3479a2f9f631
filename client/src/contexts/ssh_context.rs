//! Defines contexts that reach their cluster over SSH.

use crate::ssh::{Destination, Login};
use serde::{Deserialize, Serialize};

/// The machines of a cluster. Commands use the first one that is a manager.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SshContext {
    /// The machines, in the order in which they are tried.
    pub destinations: Vec<Destination>,
    /// ID of the cluster, if known. A machine that has moved to another one is skipped.
    #[serde(default)]
    pub cluster: Option<String>,
}

impl SshContext {
    /// Returns a login for each machine.
    pub fn logins(&self) -> Vec<Login> {
        self.destinations.iter().cloned().map(Login::new).collect()
    }
}
