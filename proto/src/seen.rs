//! Binds a change to the version of an object that its caller has seen. The version is sent beside the
//! request, so that one rule serves every kind of change.

use crate::wire;
use prost::Message;
use tonic::metadata::{AsciiMetadataValue, BinaryMetadataValue};
use tonic::{Request, Status};

/// Key in the metadata of a request.
const KEY: &str = "weft-seen-bin";
/// Key in the metadata of the status that refuses it.
const REFUSAL_KEY: &str = "weft-not-as-seen";

/// Says that an object was seen at this version.
pub fn at(object: wire::seen_version::Object, version: impl ToString) -> wire::SeenVersion {
    wire::SeenVersion { object: Some(object), version: version.to_string() }
}

/// Returns the version at which the spec of a service or node last changed.
pub fn spec_version(meta: Option<wire::Meta>, spec_version: u64) -> u64 {
    if spec_version == 0 { meta.unwrap_or_default().version } else { spec_version }
}

/// Finds a volume by its name or ID. Its version says which volume has the name, and whom a restore
/// stops. One that is not listed is empty, since it may still have backups.
pub fn volume(listed: Vec<wire::VolumeListing>, target: &str) -> (wire::VolumeListing, String) {
    let found = listed.into_iter().find(|it| it.source == target || volume_id(it) == target);
    let found = found.unwrap_or_default();
    let version = format!("{} {}", volume_id(&found), found.services.join(" "));
    (found, version)
}

fn volume_id(listing: &wire::VolumeListing) -> &str {
    listing.volume.as_ref().map_or("", |volume| volume.id.as_str())
}

/// Returns the request for a change.
pub fn request<T>(message: T, seen: Option<&wire::SeenVersion>) -> Request<T> {
    let mut request = Request::new(message);
    if let Some(seen) = seen {
        let value = BinaryMetadataValue::from_bytes(&seen.encode_to_vec());
        request.metadata_mut().insert_bin(KEY, value);
    }
    request
}

/// Reads what the caller of a request has seen.
///
/// # Errors
/// It cannot be decoded.
pub fn read<T>(request: &Request<T>) -> Result<Option<wire::SeenVersion>, Status> {
    let Some(value) = request.metadata().get_bin(KEY) else { return Ok(None) };
    let seen = value.to_bytes().ok().and_then(|bytes| wire::SeenVersion::decode(bytes).ok());
    seen.map(Some).ok_or_else(|| Status::invalid_argument(format!("invalid metadata {KEY}")))
}

/// Returns the status that refuses a change because its object has another version.
pub fn refusal(text: String) -> Status {
    let mut status = Status::failed_precondition(text);
    status.metadata_mut().insert(REFUSAL_KEY, AsciiMetadataValue::from_static("1"));
    status
}

/// Checks whether a status is such a [`refusal`].
pub fn is_refusal(status: &Status) -> bool {
    status.metadata().contains_key(REFUSAL_KEY)
}
