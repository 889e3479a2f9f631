//! Converts backup targets and their repositories.

use crate::convert::{ConvertError, field, try_from_wire};
use crate::object::{BackupRecord, BackupRepository, BackupTarget, Credentials};
use crate::time::Timestamp;
use crate::wire;

/// The variables of restic's backends start with these. Others, such as `RESTIC_PASSWORD_COMMAND`,
/// would change what restic does.
const PREFIXES: [&str; 12] = [
    "AWS_",
    "AZURE_",
    "B2_",
    "GOOGLE_",
    "OS_",
    "ST_",
    "RCLONE_",
    "RESTIC_REST_",
    "SSL_CERT_",
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "NO_PROXY",
];

/// Reads the credentials of a backup target.
///
/// # Errors
/// A variable is not one of a backend.
pub fn read_credentials(wire: Vec<wire::Label>) -> Result<Credentials, ConvertError> {
    let read = field::list("credentials", wire, |wire::Label { key, value }| {
        let is_name = key.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        if is_name && PREFIXES.iter().any(|prefix| key.starts_with(prefix)) && !value.contains('\0')
        {
            return Ok((key, value.into()));
        }
        // The name is not repeated: it may be a secret that was pasted without one.
        Err(ConvertError::new(format!(
            "is not a variable of a backend of restic: its name must start with one of {}",
            PREFIXES.join(", ")
        )))
    })?;
    Ok(read.into_iter().collect())
}

/// Converts the credentials of a backup target to their wire form.
pub fn wire_credentials(credentials: &Credentials) -> Vec<wire::Label> {
    credentials
        .iter()
        .map(|(key, value)| wire::Label { key: key.clone(), value: value.expose().to_owned() })
        .collect()
}

impl From<&BackupTarget> for wire::BackupTarget {
    fn from(target: &BackupTarget) -> Self {
        wire::BackupTarget {
            meta: Some(target.meta.into()),
            id: target.id.to_string(),
            name: target.name.to_string(),
            location: target.location.to_string(),
            credentials: wire_credentials(&target.credentials),
            recovery_key: target.recovery_key.expose().to_owned(),
            paused: target.paused,
        }
    }
}

pub(super) fn read(wire: wire::BackupTarget) -> Result<BackupTarget, ConvertError> {
    Ok(BackupTarget {
        meta: wire.meta.unwrap_or_default().into(),
        id: field::parse("id", &wire.id)?,
        name: field::parse("name", &wire.name)?,
        location: field::parse("location", &wire.location)?,
        credentials: read_credentials(wire.credentials)?,
        recovery_key: wire.recovery_key.into(),
        paused: wire.paused,
    })
}

try_from_wire!(BackupTarget => BackupTarget, read, "backup_target");

impl From<&BackupRepository> for wire::BackupRepository {
    fn from(repository: &BackupRepository) -> Self {
        wire::BackupRepository {
            meta: Some(repository.meta.into()),
            id: repository.id.to_string(),
            target_id: repository.target.to_string(),
            volume: repository.volume.clone().unwrap_or_default(),
            stack: repository.stack.clone().unwrap_or_default(),
            backups: repository.backups.iter().map(Into::into).collect(),
        }
    }
}

pub(super) fn read_repository(
    wire: wire::BackupRepository,
) -> Result<BackupRepository, ConvertError> {
    Ok(BackupRepository {
        meta: wire.meta.unwrap_or_default().into(),
        id: field::parse("id", &wire.id)?,
        target: field::parse("target_id", &wire.target_id)?,
        volume: field::optional("volume", &wire.volume, field::parse)?,
        stack: field::optional("stack", &wire.stack, field::parse)?,
        backups: wire.backups.into_iter().map(Into::into).collect(),
    })
}

impl From<&BackupRecord> for wire::BackupRecord {
    fn from(backup: &BackupRecord) -> Self {
        wire::BackupRecord {
            snapshot: backup.snapshot.clone(),
            at_ms: backup.at.as_millis(),
            bytes: backup.bytes,
            dump: backup.dump,
        }
    }
}

impl From<wire::BackupRecord> for BackupRecord {
    fn from(wire: wire::BackupRecord) -> Self {
        BackupRecord {
            snapshot: wire.snapshot,
            at: Timestamp::from_millis(wire.at_ms),
            bytes: wire.bytes,
            dump: wire.dump,
        }
    }
}
