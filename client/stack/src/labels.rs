//! Reads labels, which are a map or a list.

use crate::field::Field;
use weft_proto::spec::{DOCKER_STACK_LABEL, STACK_LABEL};
use weft_proto::wire;

/// Reads a map or a list of `KEY=VALUE` entries.
pub(crate) fn read(field: Field<'_>) -> Vec<wire::Label> {
    field
        .pairs(&['='])
        .into_iter()
        .map(|pair| label(pair.name, pair.value.unwrap_or_default()))
        .collect()
}

pub(crate) fn label(key: &str, value: &str) -> wire::Label {
    wire::Label { key: key.to_owned(), value: value.to_owned() }
}

/// Adds the stack's name to an object's labels. Both stack labels are overridden, so that a file
/// cannot move the object to another stack.
pub(crate) fn of_stack(mut labels: Vec<wire::Label>, stack: &str) -> Vec<wire::Label> {
    labels.retain(|label| label.key != DOCKER_STACK_LABEL && label.key != STACK_LABEL);
    labels.push(label(DOCKER_STACK_LABEL, stack));
    labels
}
