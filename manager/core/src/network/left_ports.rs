//! Finds the published ports that nodes leave to other programs. Pure.

use crate::store::State;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use weft_proto::object::{Node, NodeState, Service, WITHHOLD_PORTS_LABEL, abbreviate_names};
use weft_proto::spec::Protocol;

/// The ports of a service that some nodes do not publish.
#[derive(Debug)]
pub struct LeftPorts<'a> {
    service: &'a Service,
    ports: BTreeSet<(Protocol, u16)>,
    nodes: Vec<&'a Node>,
}

/// Lists the ready nodes that leave any port.
pub(crate) fn leaving_nodes(state: &State) -> Vec<&Node> {
    let leaves = |node: &&Node| {
        !node.description.left_ports.is_empty() && node.status.state == NodeState::Ready
    };
    state.nodes().map(Arc::as_ref).filter(leaves).collect()
}

impl<'a> LeftPorts<'a> {
    /// Returns those of a service, if there are any.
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
        let mut left = LeftPorts { service, ports: BTreeSet::new(), nodes: Vec::new() };
        for port in service.ports.iter().filter_map(|it| Some((it.protocol, it.published?))) {
            for node in nodes.iter().filter(|node| node.description.left_ports.contains(&port)) {
                left.ports.insert(port);
                left.nodes.push(node);
            }
        }
        (!left.ports.is_empty()).then_some(left)
    }

    /// Says what is wrong, starting with "port".
    pub(crate) fn what(&self) -> String {
        let name = &self.service.spec.name;
        let ports: Vec<String> =
            self.ports.iter().map(|(protocol, number)| format!("{number}/{protocol}")).collect();
        let (noun, verb) = if ports.len() == 1 { ("port", "is") } else { ("ports", "are") };
        let hosts: BTreeSet<&str> =
            self.nodes.iter().map(|node| node.description.hostname.as_str()).collect();
        format!(
            "{noun} {} of service {name} {verb} in use by another program on {}",
            abbreviate_names(ports.iter().map(String::as_str)),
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

impl fmt::Display for LeftPorts<'_> {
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
        leaving.description.left_ports = [(Protocol::Tcp, 6379), (Protocol::Tcp, 6380)].into();
        let state = state(vec![node(2).into(), leaving.into()]);
        let found = |service: &Service| LeftPorts::find(&state, service).map(|left| left.what());
        let mut redis = service(1, 1);
        redis.ports = vec![tcp_port(8080, 80)];
        assert_eq!(found(&redis), None);

        redis.ports.push(tcp_port(6379, 6379));
        let expected = "port 6379/tcp of service svc1 is in use by another program on n3";
        assert_eq!(found(&redis).as_deref(), Some(expected));

        redis.ports.push(tcp_port(6380, 6380));
        assert!(
            found(&redis).unwrap().starts_with("ports 6379/tcp and 6380/tcp of service svc1 are")
        );

        let mut withheld = redis.spec.clone();
        withheld.labels.insert(WITHHOLD_PORTS_LABEL.to_owned(), "true".to_owned());
        redis.previous = Some(Box::new(withheld));
        assert_eq!(found(&redis), None);
    }
}
