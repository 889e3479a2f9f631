//! Publishes ports in host mode: on this node only, for one of its own tasks.
//!
//! The rules treat them as mesh ports with at most one backend, so the client's address is
//! preserved and clients on the node itself reach them too. They take precedence over a port
//! published on every node. The store rejects publishing a port in both modes, except for services
//! rolled back to an earlier spec.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddrV4};

use weft_kernel::netns::Netns;
use weft_proto::TaskId;
use weft_proto::object::Task;
use weft_proto::spec::{HostPort, Protocol, RestartCondition};
use weft_proto::task_state::{DesiredState, TaskState};

use weft_desired::Desired;

use super::mesh::Mesh;
use super::port_conflicts::port_in_use;

/// Tasks whose host ports are free. Each task is checked once, before it starts.
#[derive(Debug, Default)]
pub(super) struct HostPorts {
    free: BTreeSet<TaskId>,
}

impl HostPorts {
    /// Returns the tasks whose host ports are already in use by another program. The ports of the
    /// HTTP `router` are not: a published port takes precedence over it.
    pub(super) fn conflicts(
        &mut self,
        desired: &Desired,
        active: &BTreeSet<TaskId>,
        host: &Netns,
        own: &[IpAddr],
        router: &BTreeSet<u16>,
    ) -> BTreeMap<TaskId, String> {
        self.free.retain(|task| active.contains(task));
        let mut problems = BTreeMap::new();
        for task in active.iter().filter_map(|id| desired.tasks.get(id)) {
            if task.spec.host_ports.is_empty() || self.free.contains(&task.id) {
                continue;
            }
            // A running task has its ports already; an earlier daemon checked.
            let checked = task.status.state >= TaskState::Starting;
            let taken = task.spec.host_ports.iter().find(|port| {
                !checked
                    && !is_of_router(port, router)
                    && port_in_use(host, own, (port.protocol, port.published), port.address)
            });
            match taken {
                Some(port) => {
                    let (published, protocol) = (port.published, port.protocol);
                    let problem = format!(
                        "port {published}/{protocol} of this node is in use by another program: \
                         stop that, or publish another port"
                    );
                    problems.insert(task.id, problem);
                }
                None => _ = self.free.insert(task.id),
            }
        }
        problems
    }
}

fn is_of_router(port: &HostPort, router: &BTreeSet<u16>) -> bool {
    port.protocol == Protocol::Tcp && router.contains(&port.published)
}

impl Mesh {
    /// Refuses connections to those ports of the HTTP `router` that a task is about to get, so that
    /// the router does not answer in the place of a proxy that is restarting.
    pub(super) fn reserve_router_ports(&mut self, desired: &Desired, router: &BTreeSet<u16>) {
        let tasks = desired.tasks.values().filter(|task| runs_or_restarts(task));
        let ports = tasks.flat_map(|task| &task.spec.host_ports);
        for port in ports.filter(|port| port.address.is_none() && is_of_router(port, router)) {
            self.ports.entry((port.protocol, port.published)).or_default();
        }
    }

    /// Publishes the host ports of this node's own tasks, except those in `without`. A task that is
    /// not ready keeps its port, and connections to it are refused immediately.
    pub(super) fn publish_host_ports(
        &mut self,
        desired: &Desired,
        active: &BTreeSet<TaskId>,
        without: &BTreeMap<TaskId, String>,
    ) {
        let mut own: Vec<&Task> = active
            .iter()
            .filter(|id| !without.contains_key(id))
            .filter_map(|id| desired.tasks.get(id))
            .collect();
        // If two tasks have the same port, which should not happen, the one that is ready wins.
        own.sort_by_key(|task| takes_connections(task));
        for task in own {
            for port in &task.spec.host_ports {
                let addr = task.ingress_addr.filter(|_| takes_connections(task));
                let backend = addr.map(|addr| SocketAddrV4::new(addr, port.target));
                let key = (port.protocol, port.published);
                self.ports.insert(key, backend.into_iter().collect());
                let same =
                    task.spec.host_ports.iter().filter(|one| (one.protocol, one.published) == key);
                match same.map(|one| one.address).collect() {
                    Some(nets) => _ = self.restricted.insert(key, nets),
                    None => _ = self.restricted.remove(&key),
                }
            }
        }
    }
}

/// A task that has exited stays desired until its replacement is created.
fn runs_or_restarts(task: &Task) -> bool {
    let restarts = match task.spec.restart.condition {
        RestartCondition::None => false,
        RestartCondition::OnFailure => task.status.state != TaskState::Complete,
        RestartCondition::Any => true,
    };
    task.is_wanted() || task.desired == DesiredState::Running && restarts
}

fn takes_connections(task: &Task) -> bool {
    task.status.state == TaskState::Running && task.desired == DesiredState::Running
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{Ipv4Addr, TcpListener};
    use weft_desired::fixture::{desired, node_id, task, task_id};
    use weft_proto::assignment::PeerRecord;

    fn with_port(n: u32, state: TaskState, published: u16) -> Task {
        let mut task = task(n);
        task.status.state = state;
        task.ingress_addr = Some(Ipv4Addr::new(10, 255, 1, 10 + u8::try_from(n).unwrap()));
        task.spec.host_ports =
            vec![HostPort { protocol: Protocol::Tcp, target: 80, published, address: None }];
        task
    }

    fn mesh(tasks: Vec<Task>, without: &[u32]) -> BTreeMap<(Protocol, u16), Vec<SocketAddrV4>> {
        let active = tasks.iter().map(|task| task.id).collect();
        let mut desired = desired(1, tasks);
        let peer = PeerRecord::at(
            node_id(),
            "host".to_owned(),
            1.try_into().unwrap(),
            IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)),
        );
        desired.peers.insert(peer.node, peer);
        let without = without.iter().map(|n| (task_id(*n), String::new())).collect();
        let (mut mesh, _) = Mesh::of(&desired, node_id(), &[], &active).unwrap();
        mesh.reserve_router_ports(&desired, &[443].into());
        mesh.publish_host_ports(&desired, &active, &without);
        mesh.ports
    }

    #[test]
    fn a_host_port_gets_its_backend_once_the_task_runs() {
        let to = "10.255.1.11:80".parse().unwrap();
        let running = mesh(vec![with_port(1, TaskState::Running, 8080)], &[]);
        assert_eq!(running, [((Protocol::Tcp, 8080), vec![to])].into());
        let starting = mesh(vec![with_port(1, TaskState::Starting, 8080)], &[]);
        assert_eq!(starting, [((Protocol::Tcp, 8080), vec![])].into());
        let mut leaving = with_port(1, TaskState::Running, 8080);
        leaving.desired = DesiredState::Shutdown;
        assert_eq!(mesh(vec![leaving], &[]), starting, "new callers are refused");
    }

    #[test]
    fn a_port_that_another_program_has_is_left_to_it() {
        let tasks =
            vec![with_port(1, TaskState::Running, 8080), with_port(2, TaskState::Running, 9090)];
        let ports = mesh(tasks, &[2]);
        assert_eq!(ports.into_keys().collect::<Vec<_>>(), [(Protocol::Tcp, 8080)]);
    }

    #[test]
    fn the_router_does_not_answer_for_a_proxy_that_is_restarting() {
        let waiting = |port| mesh(vec![with_port(1, TaskState::Assigned, port)], &[1]);
        assert_eq!(waiting(443), [((Protocol::Tcp, 443), vec![])].into());
        assert_eq!(waiting(8443), [].into());
        let mut failed = with_port(1, TaskState::Failed, 443);
        assert_eq!(mesh(vec![failed.clone()], &[1]), waiting(443));
        failed.desired = DesiredState::Shutdown;
        assert_eq!(mesh(vec![failed], &[1]), [].into(), "it was replaced");
    }

    #[test]
    fn a_task_gets_a_port_on_which_only_the_router_listens() {
        let router = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = router.local_addr().unwrap().port();
        let desired = desired(1, [with_port(1, TaskState::Preparing, port)]);
        let (active, host) = ([task_id(1)].into(), Netns::current().unwrap());
        let problems =
            HostPorts::default().conflicts(&desired, &active, &host, &[], &[port].into());
        assert_eq!(problems, BTreeMap::new());
    }

    #[test]
    fn a_listener_of_the_host_is_found_before_the_task_starts() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let taken = listener.local_addr().unwrap().port();
        let host = Netns::current().unwrap();
        let active = [task_id(1)].into();
        let mut ports = HostPorts::default();
        let desired = |state| desired(1, [with_port(1, state, taken)]);
        let problems =
            ports.conflicts(&desired(TaskState::Preparing), &active, &host, &[], &[].into());
        let problem = &problems[&task_id(1)];
        assert!(problem.contains(&format!("port {taken}/tcp")), "{problem}");
        let problems =
            ports.conflicts(&desired(TaskState::Running), &active, &host, &[], &[].into());
        assert_eq!(problems, BTreeMap::new(), "what runs has its port");

        drop(listener);
        let mut ports = HostPorts::default();
        let problems =
            ports.conflicts(&desired(TaskState::Preparing), &active, &host, &[], &[].into());
        assert_eq!(problems, BTreeMap::new());
    }
}
