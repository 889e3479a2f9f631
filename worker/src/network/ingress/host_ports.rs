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
use weft_proto::task_state::{DesiredState, TaskState};

use crate::desired::Desired;

use super::mesh::Mesh;
use super::port_conflicts::port_in_use;

/// Tasks whose host ports are free. Each task is checked once, before it starts.
#[derive(Debug, Default)]
pub(super) struct HostPorts {
    free: BTreeSet<TaskId>,
}

impl HostPorts {
    /// Returns the tasks whose host ports are already in use by another program.
    pub(super) fn conflicts(
        &mut self,
        desired: &Desired,
        active: &BTreeSet<TaskId>,
        host: &Netns,
        own: &[IpAddr],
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
                !checked && port_in_use(host, own, (port.protocol, port.published), port.address)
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

impl Mesh {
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

fn takes_connections(task: &Task) -> bool {
    task.status.state == TaskState::Running && task.desired == DesiredState::Running
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{desired, node_id, task, task_id};
    use std::net::{Ipv4Addr, TcpListener};
    use weft_proto::assignment::PeerRecord;
    use weft_proto::spec::{HostPort, Protocol};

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
    fn a_listener_of_the_host_is_found_before_the_task_starts() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let taken = listener.local_addr().unwrap().port();
        let host = Netns::current().unwrap();
        let active = [task_id(1)].into();
        let mut ports = HostPorts::default();
        let desired = |state| desired(1, [with_port(1, state, taken)]);
        let problems = ports.conflicts(&desired(TaskState::Preparing), &active, &host, &[]);
        let problem = &problems[&task_id(1)];
        assert!(problem.contains(&format!("port {taken}/tcp")), "{problem}");
        let problems = ports.conflicts(&desired(TaskState::Running), &active, &host, &[]);
        assert_eq!(problems, BTreeMap::new(), "what runs has its port");

        drop(listener);
        let mut ports = HostPorts::default();
        let problems = ports.conflicts(&desired(TaskState::Preparing), &active, &host, &[]);
        assert_eq!(problems, BTreeMap::new());
    }
}
