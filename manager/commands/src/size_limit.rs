//! Limits the size of specs.

use crate::error::ApiError;
use prost::Message;
use weft_proto::convert::MAX_SPEC_BYTES;
use weft_proto::object::Node;
use weft_proto::spec::ServiceSpec;
use weft_proto::wire;

/// Rejects a service spec that is too large: every task carries a copy of it in the log.
pub(crate) fn service(spec: &ServiceSpec) -> Result<(), ApiError> {
    let size = spec.encoded_len();
    let remedy = "move long texts to a config (weft config create), which tasks get as a file";
    check("service", spec.name.as_str(), size, remedy)
}

/// Rejects node labels that are too large: every status update of the node carries them in the log.
pub(crate) fn node(node: &Node) -> Result<(), ApiError> {
    let size = wire::NodeSpec::from(&node.spec).encoded_len();
    let name = &node.description.hostname;
    check("node", name, size, "use fewer or shorter labels")
}

fn check(
    kind: &'static str,
    name: &str,
    size: usize,
    remedy: &'static str,
) -> Result<(), ApiError> {
    if size <= MAX_SPEC_BYTES {
        return Ok(());
    }
    Err(ApiError::TooLarge { kind, name: name.to_owned(), size, remedy })
}
