//! Keeps dynamic addresses away from the static ones of a stack. Its services are created one at a
//! time, so a task of the first could take the `ipv4_address` of the second.

use crate::Stack;
use ipnet::Ipv4Net;
use std::net::Ipv4Addr;

/// A range of fewer than 32 addresses would run out sooner than an address collides.
const LONGEST_PREFIX: u8 = 27;

impl Stack {
    /// Gives each network with static addresses an `ip_range` without them, unless it has one.
    pub fn protect_static_addresses(&mut self) {
        let tasks = self.services.iter().flat_map(|service| &service.spec.task);
        let attachments = tasks.flat_map(|task| &task.networks);
        for network in self.networks.iter_mut().filter(|it| it.spec.ip_range.is_empty()) {
            let own = attachments.clone().filter(|it| it.network_id == network.spec.name);
            let addresses: Vec<_> = own.filter_map(|it| it.address.parse().ok()).collect();
            if !addresses.is_empty()
                && let Ok(subnet) = network.spec.subnet.parse()
                && let Some(range) = largest_range_without(subnet, &addresses)
            {
                network.spec.ip_range = range.to_string();
                network.derived_range = true;
            }
        }
    }
}

fn largest_range_without(subnet: Ipv4Net, addresses: &[Ipv4Addr]) -> Option<Ipv4Net> {
    (subnet.prefix_len()..=LONGEST_PREFIX)
        .filter_map(|prefix| subnet.subnets(prefix).ok())
        .flatten()
        .find(|range| !addresses.iter().any(|addr| range.contains(addr)))
}

#[cfg(test)]
mod tests {
    use crate::fixture::stack;

    #[test]
    fn dynamic_addresses_avoid_static_ones_and_an_existing_network_still_fits() {
        for (pool, [a, b], range) in [
            ("10.9.0.0/24", ["10.9.0.2", "10.9.0.3"], "10.9.0.128/25"),
            ("10.9.0.0/24", ["10.9.0.200", ""], "10.9.0.0/25"),
            ("10.9.0.0/24", ["10.9.0.2", "10.9.0.254"], "10.9.0.64/26"),
            ("10.9.0.0/24", ["", ""], ""),
            ("10.9.0.0/28", ["10.9.0.2", ""], ""),
            ("10.9.0.0/24, ip_range: 10.9.0.8/29", ["10.9.0.2", ""], "10.9.0.8/29"),
        ] {
            let mut stack = stack(&format!(
                "services:\n  a: {{image: a, networks: {{default: {{ipv4_address: '{a}'}}}}}}\n  \
                 b: {{image: a, networks: {{default: {{ipv4_address: '{b}'}}}}}}\n\
                 networks: {{default: {{ipam: {{config: [{{subnet: {pool}}}]}}}}}}"
            ))
            .unwrap();
            let mut existing = weft_proto::fixture::network(1);
            existing.spec = stack.networks[0].spec.clone().try_into().unwrap();

            stack.protect_static_addresses();

            assert_eq!(stack.networks[0].spec.ip_range, range, "{pool} {a} {b}");
            assert_eq!(stack.networks[0].differences(&existing), [""; 0]);
        }
    }
}
