//! Fills in what the files of a stack leave to a deployment.

use crate::command::stack::kept_labels::KeptLabels;
use weft_proto::spec::KeptLabel;
use weft_stack::{Stack, UnreadRouteLabels};

/// Applies the defaults that no label turns off. Returns hints.
pub(super) fn apply(
    stack: &mut Stack,
    kept: KeptLabels<'_>,
) -> Result<Vec<String>, UnreadRouteLabels> {
    stack.protect_static_addresses();
    stack.let_one_shots_complete(|service| !kept.applies(KeptLabel::DefaultRestart, service));
    stack.allow_slow_starts();
    stack.copy_route_labels(|service| !kept.applies(KeptLabel::RoutesFromLabels, service))
}
