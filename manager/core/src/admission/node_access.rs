//! Keeps the users of a stack from the programs on nodes, unless an admin allows it.

use crate::admission::refusal::Reach;
use crate::admission::team::Team;
use weft_proto::spec::{HOST_GATEWAY, NODE_ACCESS_LABEL, NodeAccess, ServiceSpec, TaskSpec};

/// Returns the access of a task that the users of the stack could not give it.
pub(super) fn beyond(team: &Team<'_>, task: &TaskSpec) -> Option<Reach> {
    let requested = task.options.requested_node_access();
    let (what, setting, allowance) = match requested {
        NodeAccess::None => return None,
        NodeAccess::Own => ("access to the ports of its node", HOST_GATEWAY, HOST_GATEWAY),
        NodeAccess::All => ("access to the ports of all nodes", NODE_ACCESS_LABEL, "node-access"),
    };
    (requested > team.state.node_access_of_stack(team.stack.as_str()))
        .then(|| Reach::unless_allowed(what.to_owned(), &format!("remove {setting}"), allowance))
}

/// Records how much of the requested access outlasts the stack's allowance: what a user without a
/// limit added, until a `limited` one changes the tasks. What the caller sent does not count.
pub(super) fn grant(spec: &mut ServiceSpec, old: Option<&ServiceSpec>, limited: bool) {
    let requested = spec.task.options.requested_node_access();
    let options = old.map(|old| &old.task.options);
    let held = options.map(|old| old.granted_node_access).unwrap_or_default();
    let before = options.map(|old| old.requested_node_access()).unwrap_or_default();
    let keeps_tasks = |old: &ServiceSpec| {
        let mut task = TaskSpec::clone(&spec.task);
        (task.force_update, task.options.granted_node_access) = (old.task.force_update, held);
        task == *old.task
    };
    let granted = match limited {
        true if old.is_some_and(keeps_tasks) => held,
        true => NodeAccess::None,
        false if requested > before => requested,
        false => held.min(requested),
    };
    if spec.task.options.granted_node_access != granted {
        spec.task.options.granted_node_access = granted;
    }
}
