//! Encrypts and decrypts the backup files of clusters with autolock.

use crate::command::cluster::autolock;
use anyhow::Context as _;
use std::path::Path;
use weft_pki::{UnlockKey, locked_backup};
use weft_proto::backup::Backup;
use weft_proto::object::Object;

/// Returns the file for a backup with these `bytes`, and what its owner must know of it.
pub(super) fn seal(backup: &Backup, bytes: Vec<u8>) -> anyhow::Result<(Vec<u8>, &'static str)> {
    let key = backup.snapshot.objects.iter().find_map(|object| {
        let Object::Cluster(cluster) = object else { return None };
        UnlockKey::from_bytes(cluster.unlock_key.as_ref()?.as_ref())
    });
    Ok(match key {
        Some(key) => (
            locked_backup::seal(&key, &bytes)?,
            "The file is encrypted with the current unlock key: keep that as long as the file, also \
             after you rotate it.",
        ),
        None => (
            bytes,
            "The file contains the cluster's private keys, like the disk of a manager: protect it \
             like a root password.",
        ),
    })
}

/// Returns the backup in a file. Only for an encrypted one is the key read, or asked for.
pub(super) fn open(file: Vec<u8>, key_file: Option<&Path>) -> anyhow::Result<Vec<u8>> {
    if !locked_backup::is_locked(&file) {
        return Ok(file);
    }
    let key = autolock::read_key(key_file).and_then(|text| Ok(UnlockKey::parse(&text)?));
    let key =
        key.context("it is encrypted: enter the cluster's unlock key, or give it with --key-file")?;
    Ok(locked_backup::open(&key, &file)?)
}
