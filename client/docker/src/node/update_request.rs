//! Turns the node spec that a client sends into an update request.

use crate::error::{ApiError, Result};
use crate::node::convert::DockerNode;
use crate::node::spec;
use crate::node::spec::{Availability, NodeSpec};
use weft_proto::wire;

/// Builds a request from the differences. Clients send the whole spec, so omitted values are
/// removed, except for the role and the availability, which a node always has.
pub(super) fn request(
    node: &DockerNode,
    spec: &NodeSpec,
    version: u64,
) -> Result<wire::UpdateNodeRequest> {
    if !spec.name.is_empty() && spec.name != node.hostname() {
        return Err(ApiError::unsupported(format!(
            "invalid Name {:?}: a node's name is its host name, {}",
            spec.name,
            node.hostname()
        )));
    }
    let availability: Availability = spec.availability.parse()?;
    let role = spec::role(&spec.role)?;
    let old = &node.spec;
    let added = spec.labels.iter().filter(|(key, value)| old.labels.get(*key) != Some(*value));
    let removed = old.labels.keys().filter(|key| !spec.labels.contains_key(*key));
    Ok(wire::UpdateNodeRequest {
        target: node.id.clone(),
        availability: Some(wire::Availability::from(availability).into()),
        // Sent only if it changed, since only admins may set a role.
        role: (!spec.role.eq_ignore_ascii_case(&old.role)).then(|| role.into()),
        add_labels: added
            .map(|(key, value)| wire::Label { key: key.clone(), value: value.clone() })
            .collect(),
        remove_labels: removed.cloned().collect(),
        version,
        request_id: String::new(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::loose_json::from_slice;
    use crate::node::convert;

    fn node() -> DockerNode {
        let label = |key: &str| wire::Label { key: key.to_owned(), value: "1".to_owned() };
        let node = wire::Node {
            id: "a1".to_owned(),
            spec: Some(wire::NodeSpec {
                role: wire::NodeRole::Worker.into(),
                availability: wire::Availability::Active.into(),
                labels: vec![label("disk"), label("rack")],
            }),
            description: Some(wire::NodeDescription {
                hostname: "n1".to_owned(),
                ..wire::NodeDescription::default()
            }),
            ..wire::Node::default()
        };
        let response =
            wire::ListNodesResponse { nodes: vec![node], ..wire::ListNodesResponse::default() };
        let mut nodes = convert::nodes(response, &wire::GetCaResponse::default());
        nodes.remove(0)
    }

    fn changes(text: &str) -> Result<wire::UpdateNodeRequest> {
        let spec: NodeSpec = from_slice(text.as_bytes()).unwrap();
        request(&node(), &spec, 7)
    }

    #[test]
    fn a_spec_replaces_the_stored_one_entirely() {
        let change =
            changes(r#"{"Labels":{"disk":"2","zone":"b"},"Role":"worker","Availability":"drain"}"#)
                .unwrap();
        assert_eq!(change.availability(), wire::Availability::Drain);
        assert_eq!(change.role, None);
        let keys: Vec<_> = change.add_labels.iter().map(|label| &*label.key).collect();
        assert_eq!(keys, ["disk", "zone"]);
        assert_eq!(change.remove_labels, ["rack"]);
        assert_eq!(change.version, 7);
    }

    #[test]
    fn every_field_is_read_in_any_case() {
        crate::loose_json::every_field::assert_any_case(std::convert::identity::<NodeSpec>);
    }

    #[test]
    fn an_unchanged_spec_changes_nothing() {
        let spec = serde_json::to_string(&node().spec).unwrap();
        let change = changes(&spec).unwrap();
        assert!(change.add_labels.is_empty() && change.remove_labels.is_empty());
        assert_eq!(change.role, None);
    }

    #[test]
    fn a_role_is_sent_when_it_changes_and_invalid_values_are_rejected() {
        let promoted = changes(r#"{"Role":"manager","Availability":"active"}"#).unwrap();
        assert_eq!(promoted.role(), wire::NodeRole::Manager);
        for (text, words) in [
            (r#"{"Role":"boss","Availability":"active"}"#, "expected worker or manager"),
            (r#"{"Role":"worker"}"#, "expected active, pause or drain"),
            (r#"{"Name":"x","Role":"worker","Availability":"active"}"#, "host name, n1"),
        ] {
            let error = changes(text).unwrap_err();
            assert!(error.message.contains(words), "{error}");
        }
    }
}
