//! Streams a backup of the state.

use crate::membership::recovery::create_backup;
use tonic::Status;
use weft_commands::cluster;
use weft_commands::error::ApiError;
use weft_core::store::View;
use weft_proto::time::Timestamp;
use weft_proto::wire;

/// Bytes per message.
const CHUNK_BYTES: usize = 256 << 10;

/// Encodes a backup of this view and splits it into messages.
pub(in crate::api) async fn parts(
    view: View,
    taken_at: Timestamp,
) -> Result<Vec<Result<wire::BackupPart, Status>>, ApiError> {
    cluster::get(&view)?;
    // A large state takes some tenths of a second to encode.
    let bytes = tokio::task::spawn_blocking(move || {
        let backup = create_backup(&view, taken_at, env!("CARGO_PKG_VERSION"));
        backup.map(|backup| backup.encode()).unwrap_or_default()
    })
    .await
    .map_err(|_| ApiError::Incomplete("state"))?;
    Ok(bytes.chunks(CHUNK_BYTES).map(|part| Ok(wire::BackupPart { data: part.to_vec() })).collect())
}
