//! Finds the ports of tasks to which the cluster sends traffic.

use super::State;
use weft_proto::object::{MovedPort, PortSource, Service, Task, TaskPort};
use weft_proto::spec::{Protocol, ServiceSpec};

impl State {
    /// Returns the first few such ports for a task of `service` with this spec. None is required.
    pub fn task_ports(&self, service: &Service, spec: &ServiceSpec) -> Vec<TaskPort> {
        let routed = if *spec == service.spec {
            self.service_routes(service.id).map(|routes| weft_routes::ports(routes.read()))
        } else {
            self.routes_of(spec).map(|routes| weft_routes::ports(routes.read()))
        };
        let mesh = spec
            .ports
            .iter()
            .filter(|_| service.takes_its_ports())
            .map(|port| (port.protocol, port.target, PortSource::Published(port.published)));
        let host =
            spec.task.host_ports.iter().map(|port| {
                (port.protocol, port.target, PortSource::Published(Some(port.published)))
            });
        // Nodes learn these from the routes, which then only ingress nodes have.
        let mut called = self.called_ports(service.id);
        called.retain(|port| {
            self.has_ingress_nodes() && !routed.iter().flatten().any(|own| own == port)
        });
        let ports: Vec<TaskPort> = routed
            .into_iter()
            .flatten()
            .chain(called)
            .map(|port| (Protocol::Tcp, port, PortSource::Route))
            .chain(mesh)
            .chain(host)
            .map(|(protocol, target, source)| TaskPort {
                protocol,
                target,
                source,
                required: false,
            })
            .collect();
        if ports.len() > TaskPort::MAX { first_ports(&ports) } else { ports }
    }

    /// Returns the one of the `selected` ports of a service that has another number in an outdated
    /// task. The task keeps getting its traffic there until it is replaced.
    pub fn moved_port(
        &self,
        service: &Service,
        task: &Task,
        selected: impl Fn(&TaskPort) -> bool,
    ) -> Option<MovedPort> {
        if task.spec == service.spec.task {
            return None;
        }
        let ports = self.task_ports(service, &service.spec);
        let moved = ports.iter().filter(|port| selected(port)).find_map(|port| {
            let old = port.formerly(&task.ports, &ports)?.target;
            (old != port.target).then_some(MovedPort { old, new: port.target })
        });
        moved.filter(|_| !service.spec.task.keeps_tasks_of(&task.spec))
    }
}

/// Chooses as many ports as a task may have. A range must not push out the port at which clients arrive.
fn first_ports(all: &[TaskPort]) -> Vec<TaskPort> {
    let runs = all.chunk_by(|one, next| {
        one.protocol == next.protocol && one.target.checked_add(1) == Some(next.target)
    });
    let (ranges, single): (Vec<_>, Vec<_>) = runs.partition(|run| run.len() >= TaskPort::MIN_RANGE);
    let (routed, ranges): (Vec<_>, Vec<_>) =
        ranges.into_iter().partition(|run| run.iter().any(|it| it.source == PortSource::Route));
    let mut ports = [routed, single].concat().concat();
    ports.truncate(TaskPort::MAX);
    for range in ranges {
        // What is left of a range must still look like one.
        let room = TaskPort::MAX - ports.len();
        if room >= TaskPort::MIN_RANGE {
            ports.extend(range.iter().take(room));
        }
    }
    ports
}
