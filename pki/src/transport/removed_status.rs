//! Marks the gRPC status that tells a node that it was removed from the cluster.

use tonic::Status;
use tonic::metadata::AsciiMetadataValue;

/// Metadata key that identifies the status, regardless of its message.
const REMOVED: &str = "weft-removed";

/// Returns the status for a node that was removed from the cluster.
pub fn removed_status(text: impl Into<String>) -> Status {
    let mut status = Status::permission_denied(text);
    let yes = AsciiMetadataValue::from_static("1");
    status.metadata_mut().insert(REMOVED, yes);
    status
}

/// Reports whether a status says that this node was removed. Only to be trusted from an
/// authenticated manager.
pub fn is_removed_status(status: &Status) -> bool {
    status.metadata().contains_key(REMOVED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removed_status_survives_the_wire() {
        let response = removed_status("gone").into_http::<String>();
        let heard = Status::from_header_map(response.headers()).unwrap();
        assert!(is_removed_status(&heard));
        assert!(!is_removed_status(&Status::permission_denied("no")));
    }
}
