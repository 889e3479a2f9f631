//! Reads labels, which are a map or a list.

use crate::field::Field;
use weft_proto::spec::{DOCKER_STACK_LABEL, STACK_LABEL};
use weft_proto::wire;

/// Reads pairs of a map or of a list `KEY=VALUE`.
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

/// Puts the name of the stack to the labels of an object. Either label of the file could take the
/// object out of it.
pub(crate) fn of_stack(mut labels: Vec<wire::Label>, stack: &str) -> Vec<wire::Label> {
    labels.retain(|label| label.key != DOCKER_STACK_LABEL && label.key != STACK_LABEL);
    labels.push(label(DOCKER_STACK_LABEL, stack));
    labels
}
