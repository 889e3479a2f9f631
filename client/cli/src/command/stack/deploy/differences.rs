//! Names what a file means under Compose and cannot mean in a cluster, in the deployment that first
//! has it.

use crate::command::stack::deploy::mistakes::hosts;
use crate::fetch::Deployed;
use weft_proto::wire;
use weft_stack::Stack;

/// Returns at most one hint for each kind of difference.
pub(crate) fn hints(deployed: &Deployed, stack: &Stack) -> Vec<String> {
    // Both are about how services find each other.
    if stack.services.len() < 2 {
        return Vec::new();
    }
    let newly = |differs: fn(&wire::ServiceSpec) -> bool| -> Vec<&str> {
        let did = |name: &str| {
            deployed.service(&stack.name, name).is_some_and(|old| differs(&(&old.0.spec).into()))
        };
        stack
            .services
            .iter()
            .filter(|it| differs(&it.spec) && !did(&it.spec.name))
            .map(|it| it.name.as_str())
            .collect()
    };
    let (replicated, with_socket) = (newly(hides_replicas), newly(mounts_engine_socket));
    let replicas = replicated.first().map(|first| {
        format!(
            "{}: a service's name resolves to one virtual IP, not to each replica as under Compose: \
             to list the replicas, resolve tasks.{first}; for sticky sessions, use a route with the \
             label weft.http.sticky",
            replicated.join(", ")
        )
    });
    let socket = with_socket.first().map(|_| {
        format!(
            "{}: Docker's socket lists only the containers of one node, with Swarm's names and \
             labels: a program that looks for container_name or com.docker.compose.* needs its \
             Swarm mode, on a manager",
            with_socket.join(", ")
        )
    });
    replicas.into_iter().chain(socket).collect()
}

/// Checks for replicas that are reached only by the name of their service.
fn hides_replicas(spec: &wire::ServiceSpec) -> bool {
    let labels = spec.labels.iter().map(|it| (it.key.clone(), it.value.clone())).collect();
    spec.replicated.is_some_and(|mode| mode.replicas > 1)
        && spec.endpoint_mode() != wire::EndpointMode::Dnsrr
        && spec.ports.is_empty()
        && hosts(&labels).is_empty()
}

/// A global service, or one with constraints, was written for a cluster.
fn mounts_engine_socket(spec: &wire::ServiceSpec) -> bool {
    let unplaced =
        spec.task.iter().filter(|task| spec.global.is_none() && task.constraints.is_empty());
    unplaced.flat_map(|task| &task.mounts).any(|mount| mount.source.ends_with("/docker.sock"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::stack::diff_tests::stack;

    #[test]
    fn only_services_that_were_written_for_one_machine_get_a_hint() {
        let socket = "volumes: ['/var/run/docker.sock:/var/run/docker.sock']";
        let text = format!(
            "services:\n  proxy: {{image: a, {socket}}}\n  \
             agent: {{image: a, {socket}, deploy: {{mode: global}}}}\n  \
             chat: {{image: a, deploy: {{replicas: 2}}}}\n  \
             web: {{image: a, ports: ['80:80'], deploy: {{replicas: 2}}}}"
        );
        let [replicas, socket] = &hints(&Deployed::default(), &stack(&text))[..] else { panic!() };
        assert!(replicas.starts_with("chat: ") && replicas.contains("tasks.chat"), "{replicas}");
        assert!(socket.starts_with("proxy: Docker's socket"), "{socket}");
    }
}
