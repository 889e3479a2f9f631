//! Configures the Raft node for a log directory.

use crate::consensus::vault::Vault;
use std::path::Path;
use std::sync::Arc;
use weft_proto::ClusterId;
use weft_proto::command::MAX_ENTRY_BYTES;
use weft_raft::{KeyFileError, Member, RaftConfig, Sealing};

/// Returns the configuration of a member whose log is in `dir`. Its content is encrypted with keys
/// from the vault, so that a copy of the directory alone reveals nothing. Creates the keys of a new
/// log. Blocks on disk I/O.
///
/// # Errors
/// The keys of an existing log are missing, locked, damaged or unreadable.
pub fn raft_config(
    me: Member,
    cluster: ClusterId,
    dir: &Path,
    vault: &Arc<Vault>,
) -> Result<RaftConfig, KeyFileError> {
    vault.ready(weft_raft::has_log(dir))?;
    let mut config = RaftConfig::new(me, cluster, dir);
    config.max_command = MAX_ENTRY_BYTES;
    config.sealing = Sealing::with(vault.clone());
    Ok(config)
}
