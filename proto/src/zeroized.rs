//! Zeroizes keys and tokens in messages on drop, and redacts them in `Debug`.

use crate::wire;
use std::fmt;
use zeroize::Zeroize;

impl Drop for wire::Cluster {
    fn drop(&mut self) {
        self.root_key_pem.zeroize();
        self.worker_token.zeroize();
        self.manager_token.zeroize();
        self.unlock_key.zeroize();
    }
}

impl Drop for wire::RootRotation {
    fn drop(&mut self) {
        self.key_pem.zeroize();
    }
}

impl fmt::Debug for wire::Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster")
            .field("meta", &self.meta)
            .field("id", &self.id)
            .field("settings", &self.settings)
            .field("rotation", &self.rotation)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for wire::RootRotation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RootRotation")
            .field("stage", &self.stage)
            .field("started_ms", &self.started_ms)
            .finish_non_exhaustive()
    }
}

/// Disabling the derived `Debug` of its message also disabled this one.
impl fmt::Debug for wire::root_rotation::Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str_name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_message_of_the_cluster_shows_its_keys_or_tokens() {
        let mut cluster = wire::Cluster::default();
        let secret = || "hunter2".to_owned();
        cluster.root_key_pem = secret();
        cluster.worker_token = secret();
        cluster.manager_token = secret();
        cluster.unlock_key = vec![104; 32];
        let mut rotation = wire::RootRotation::default();
        rotation.key_pem = secret();
        cluster.rotation = Some(rotation);
        let shown = format!("{cluster:?}");
        assert!(shown.contains("RootRotation"), "{shown}");
        assert!(!shown.contains("hunter2") && !shown.contains("104"), "{shown}");
    }
}
