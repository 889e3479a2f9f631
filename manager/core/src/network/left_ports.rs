//! Finds the published ports that nodes leave to other programs. Pure.

use crate::store::State;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use weft_proto::object::{Node, NodeState, Service, WITHHOLD_PORTS_LABEL, abbreviate_names};
use weft_proto::spec::Protocol;

/// A port of a service that some nodes do not publish.
#[derive(Debug)]
pub struct LeftPort<'a> {
    service: &'a Service,
    port: (Protocol, u16),
    nodes: Vec<&'a Node>,
}

/// Lists the ready nodes that leave any port.
pub(crate) fn leaving_nodes(state: &State) -> Vec<&Node> {
    let leaves = |node: &&Node| {
        !node.description.left_ports.is_empty() && node.status.state == NodeState::Ready
    };
    state.nodes().map(Arc::as_ref).filter(leaves).collect()
}

impl<'a> LeftPort<'a> {
    /// Returns the first such port of a service.
    pub fn find(state: &'a State, service: &'a Service) -> Option<Self> {
        if service.ports.is_empty() {
            return None;
        }
        Self::among(&leaving_nodes(state), service)
    }

    /// The same, for the [`leaving_nodes`].
    pub(crate) fn among(nodes: &[&'a Node], service: &'a Service) -> Option<Self> {
        // What nodes have reported is outdated then.
        if !service.takes_its_ports() || service.takes_ports_over() {
            return None;
        }
        service.ports.iter().find_map(|port| {
            let port = (port.protocol, port.published?);
            let leaves = |node: &&Node| node.description.left_ports.contains(&port);
            let nodes: Vec<_> = nodes.iter().copied().filter(leaves).collect();
            (!nodes.is_empty()).then_some(LeftPort { service, port, nodes })
        })
    }

    /// Says what is wrong, starting with "port".
    pub(crate) fn what(&self) -> String {
        let ((protocol, number), name) = (self.port, &self.service.spec.name);
        let hosts: BTreeSet<&str> =
            self.nodes.iter().map(|node| node.description.hostname.as_str()).collect();
        format!(
            "port {number}/{protocol} of service {name} is in use by another program on {}",
            abbreviate_names(hosts)
        )
    }

    /// Says what to do, starting with "publish".
    pub(crate) fn remedy() -> String {
        format!(
            "publish another port, or stop that program and wait half a minute; to take the port \
             from it, add the label {WITHHOLD_PORTS_LABEL}=true to the service and remove it again"
        )
    }
}

impl fmt::Display for LeftPort<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, which keeps it: {}", self.what(), Self::remedy())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{node, service, state, tcp_port};

    #[test]
    fn a_port_that_a_node_leaves_is_named_with_the_node_unless_it_is_taken_over() {
        let mut leaving = node(3);
        leaving.description.left_ports.insert((Protocol::Tcp, 6379));
        let state = state(vec![node(2).into(), leaving.into()]);
        let found = |service: &Service| LeftPort::find(&state, service).map(|left| left.what());
        let mut redis = service(1, 1);
        redis.ports = vec![tcp_port(8080, 80)];
        assert_eq!(found(&redis), None);

        redis.ports.push(tcp_port(6379, 6379));
        let expected = "port 6379/tcp of service svc1 is in use by another program on n3";
        assert_eq!(found(&redis).as_deref(), Some(expected));

        let mut withheld = redis.spec.clone();
        withheld.labels.insert(WITHHOLD_PORTS_LABEL.to_owned(), "true".to_owned());
        redis.previous = Some(Box::new(withheld));
        assert_eq!(found(&redis), None);
    }
}
