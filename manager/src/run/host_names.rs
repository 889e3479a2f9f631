//! Lists the names and addresses that clients use to reach a manager.

use std::collections::BTreeSet;
use weft_proto::object::Node;

/// Names that only lead to the machine itself.
const LOCAL: [&str; 3] = ["127.0.0.1", "::1", "localhost"];

/// Returns the host name of a node, its addresses, and `others`.
pub(super) fn host_names(node: &Node, others: &[String]) -> BTreeSet<String> {
    let description = &node.description;
    let ipv4 = description.ipv4_nets.iter().map(|net| net.addr().to_string());
    let ipv6 = description.ipv6_addrs.iter().map(ToString::to_string);
    let control = node.manager.map(|manager| manager.addr.ip().to_string());
    LOCAL
        .map(str::to_owned)
        .into_iter()
        .chain([description.hostname.clone(), node.data_addr.to_string()])
        .chain(others.iter().cloned())
        .chain(control)
        .chain(description.external.public.map(|addr| addr.to_string()))
        .chain(ipv4)
        .chain(ipv6)
        .filter(|name| !name.is_empty() && name.is_ascii())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::node;

    #[test]
    fn manager_has_its_host_name_its_addresses_and_configured_names() {
        let mut node = node(1);
        node.description.external.public = Some([203, 0, 113, 7].into());
        let names = host_names(&node, &["swarm.example".to_owned()]);
        for name in ["localhost", "swarm.example", "203.0.113.7", &node.description.hostname] {
            assert!(names.contains(name), "{name}: {names:?}");
        }
        assert!(names.contains(&node.data_addr.to_string()));
    }
}
