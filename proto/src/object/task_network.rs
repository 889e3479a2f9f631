//! Tells where a task finds its own node and its own service. Nodes act on it, and managers explain
//! it.

use crate::addr::IngressSlice;
use crate::object::Task;
use crate::spec::HostAddress;
use crate::task_state::{DesiredState, TaskState};
use std::net::{IpAddr, Ipv4Addr};

impl Task {
    /// Whether it should run, and has not been ready yet.
    pub fn is_starting(&self) -> bool {
        self.desired == DesiredState::Running && self.status.state < TaskState::Running
    }

    /// Returns the address of an entry of its `/etc/hosts`. `node` is the first slice of its node.
    pub fn host_address(&self, addr: HostAddress, node: Option<IngressSlice>) -> Option<IpAddr> {
        match addr {
            HostAddress::Ip(addr) => Some(addr),
            HostAddress::Gateway if self.spec.options.host_network => {
                Some(Ipv4Addr::LOCALHOST.into())
            }
            HostAddress::Gateway => Some(node?.host().into()),
        }
    }

    /// Whether the health check in its spec mentions its own service: by name, by one of these
    /// virtual IPs or by an alias, with or without a network's name after it.
    pub fn checks_own_service(&self, vips: impl IntoIterator<Item = IpAddr>) -> bool {
        let Some(check) = self.spec.health.as_ref().filter(|_| !self.spec.has_loopback_check())
        else {
            return false;
        };
        let aliases = self.spec.networks.iter().flat_map(|network| &network.aliases);
        let names = aliases.map(ToString::to_string).chain([self.service_name.to_string()]);
        let names: Vec<_> = names.chain(vips.into_iter().map(|vip| vip.to_string())).collect();
        check.command.iter().any(|word| mentions(word, &names))
    }
}

/// Whether a command has one of these names where a host can stand: as a word, or in a URL.
fn mentions(command: &str, names: &[String]) -> bool {
    let text = command.replace("/dev/tcp/", " ").replace("//", " ").to_ascii_lowercase();
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"_-./".contains(c));
    let mut hosts = words.filter_map(|word| word.split('/').next());
    hosts.any(|host| {
        let host = host.strip_prefix("tasks.").unwrap_or(host);
        let unqualified = host.rsplit_once('.').map_or(host, |(name, _)| name);
        let is = |name: &String| [host, unqualified].iter().any(|it| name.eq_ignore_ascii_case(it));
        names.iter().any(is)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_mentions_its_service_only_where_a_host_can_stand() {
        let names = ["shop_db", "db", "10.0.1.4"].map(str::to_owned);
        for command in [
            "pg_isready -h db",
            "curl -f http://ann:pw@Shop_DB:80/up",
            "mysqladmin --host=db.backend ping",
            "wget tasks.db/",
            "echo > /dev/tcp/10.0.1.4/80",
        ] {
            assert!(mentions(command, &names), "{command}");
        }
        for command in ["curl http://localhost/db", "db-cli ping", "/usr/bin/db", "nc 10.0.1.44 80"]
        {
            assert!(!mentions(command, &names), "{command}");
        }
    }
}
