//! Evaluates the keys of placement preferences on a node, and describes constraints.

use std::borrow::Cow;
use weft_proto::object::Node;
use weft_proto::spec::Constraint;

const LABEL: &str = "node.labels.";

/// Returns the node's value of a key; empty for a label that it does not have.
pub(super) fn value<'a>(node: &'a Node, key: &str) -> Cow<'a, str> {
    match key {
        "node.id" => Cow::Owned(node.id.to_string()),
        "node.hostname" => Cow::Borrowed(&node.description.hostname),
        "node.role" => Cow::Owned(node.spec.role.to_string()),
        "node.platform.os" => Cow::Borrowed(&node.description.os),
        "node.platform.arch" => Cow::Borrowed(&node.description.arch),
        key => label(key)
            .and_then(|label| node.spec.labels.get(label))
            .map_or(Cow::Borrowed(""), |value| Cow::Borrowed(value)),
    }
}

/// Describes nodes that do not meet the constraint: `without label disk=ssd`.
pub(super) fn describe(constraint: &Constraint) -> String {
    let Some(label) = label(&constraint.key) else {
        return format!("not matching {constraint}");
    };
    let with = if constraint.equal { "without" } else { "with" };
    match constraint.values.as_slice() {
        [value] => format!("{with} label {label}={value}"),
        values => format!("{with} label {label} in ({})", values.join(", ")),
    }
}

fn label(key: &str) -> Option<&str> {
    key.strip_prefix(LABEL)
}
