//! Finds tasks that could not start again, because their node has another name by now.

use crate::orchestrator::outdated_hostname;
use crate::problems::Problem;
use crate::problems::problem::{object, stack};
use crate::store::State;
use weft_proto::object::Service;
use weft_proto::problem::ObjectKind;

pub(super) fn problem(state: &State, service: &Service) -> Option<Problem> {
    let (host, constraint) = state.tasks_of_service(service.id).find_map(|task| {
        let constraint = outdated_hostname(state, task).filter(|_| task.is_wanted())?;
        Some((&state.node(task.node?)?.description.hostname, constraint))
    })?;
    let name = &service.spec.name;
    let title = format!("Service {name} could not start again on its renamed node {host}");
    let problem =
        Problem::new("renamed-node", object(ObjectKind::Service, service.id, name), &title)
            .warning()
            .because([format!("Its data is on {host}, which no longer meets {constraint}.")])
            .remedy(
                "Change the constraint, which restarts no task.",
                &format!(
                    "weft service update {name} --constraint-rm '{constraint}' --constraint-add \
                 node.hostname==NAME"
                ),
            )
            .of_stacks(stack(&service.spec.labels));
    Some(problem)
}
