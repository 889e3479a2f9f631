//! Probes the sites behind published ports, for releases.
//!
//! The node of a task does that, at the address to which the published port leads. So it needs no
//! router, and reaches that task however the port is published, and whoever has the port on the node.

use weft_desired::Desired;
use weft_probes::{Port, Prober, thin};
use weft_proto::{TaskId, wire};

/// Starts the probes of a query, and returns the outcomes of the earlier ones.
pub(super) fn sample(
    prober: &Prober,
    query: &wire::SampleQuery,
    desired: &Desired,
) -> Vec<wire::RequestSample> {
    prober.start(query.port_probes.iter().filter_map(|it| Some((it.clone(), port(it, desired)?))));
    thin(query.services.iter().map(|service| prober.samples(service)))
}

/// Finds where a probe goes. The address comes from this node's own record of the task, so no label
/// and no query can aim a probe at the node or at another service.
fn port(probe: &wire::Probe, desired: &Desired) -> Option<Port> {
    let task = desired.tasks.get(&probe.task_id.parse::<TaskId>().ok()?)?;
    let target = u16::try_from(probe.port).ok()?;
    // The address of a task that has ended may belong to another by now.
    let is_own = task.is_wanted()
        && task.service_name.as_str() == probe.service
        && !task.spec.options.host_network;
    let addr = task.ingress_addr.filter(|_| is_own)?;
    Some(Port { task: task.id, addr: (addr, target).into() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{desired, task, task_id};
    use weft_proto::object::Task;
    use weft_proto::task_state::TaskState;

    fn aim(change: impl FnOnce(&mut Task, &mut wire::Probe)) -> Option<String> {
        let mut own = Task { ingress_addr: Some([10, 255, 1, 10].into()), ..task(1) };
        let mut probe = wire::Probe {
            service: "web".to_owned(),
            url: "http://other.test:81/".to_owned(),
            task_id: task_id(1).to_string(),
            port: 80,
            ..Default::default()
        };
        change(&mut own, &mut probe);
        port(&probe, &desired(1, [own])).map(|it| it.addr.to_string())
    }

    #[test]
    fn a_probe_goes_only_to_a_live_task_of_its_service_on_this_node() {
        assert_eq!(aim(|_, _| {}).as_deref(), Some("10.255.1.10:80"));
        assert_eq!(aim(|_, probe| probe.task_id = task_id(2).to_string()), None);
        assert_eq!(aim(|_, probe| probe.service = "db".to_owned()), None);
        assert_eq!(aim(|task, _| task.status.state = TaskState::Failed), None);
        assert_eq!(aim(|task, _| task.spec.options.host_network = true), None);
    }
}
