//! Generates a task's `/etc/hosts` and `/etc/resolv.conf`. Pure.

use crate::dns::{ResolvConf, host_resolv_conf, task_resolv_conf};
use crate::service_view::derived_ipv6;
use crate::task::gateway::{LONE_ADDRESS, has_gateway};
use std::fmt::Write;
use std::net::{IpAddr, Ipv4Addr};
use weft_desired::Desired;
use weft_proto::TaskId;

/// Loopback address for the host's own name if it has no other, as in Debian.
const OWN_LOOPBACK: Ipv4Addr = Ipv4Addr::new(127, 0, 1, 1);

/// Contents of a task's files below `/etc`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskFiles {
    /// `/etc/hosts`
    pub hosts: String,
    /// `/etc/resolv.conf`
    pub resolv_conf: String,
}

/// Generates the files of a task with this host name from the node's own resolv.conf; `None` if the
/// task is unknown here.
pub fn task_files(
    desired: &Desired,
    task: TaskId,
    hostname: &str,
    node: &ResolvConf,
) -> Option<TaskFiles> {
    let task = desired.tasks.get(&task)?;
    let options = &task.spec.options;
    if options.host_network {
        // The node's own hosts file is used, unless entries must be added.
        let hosts =
            if options.extra_hosts.is_empty() { String::new() } else { hosts_file(hostname, &[]) };
        return Some(TaskFiles {
            hosts,
            resolv_conf: host_resolv_conf(node, &options.dns.servers),
        });
    }
    let attached = task.spec.networks.iter();
    let mut own = Vec::new();
    for attachment in attached.clone() {
        let Some(addr) = task.addresses.get(&attachment.id) else {
            continue;
        };
        own.push(*addr);
        let network = desired.networks.get(&attachment.id);
        let ipv6 = network.and_then(|network| derived_ipv6(desired, network, task.node?, *addr));
        own.extend(ipv6.map(IpAddr::V6));
    }
    if own.is_empty() {
        let behind_gateway = has_gateway(task).then(|| LONE_ADDRESS.addr());
        own.extend(behind_gateway.or(task.ingress_addr).map(IpAddr::V4));
    }
    let mut known = attached.filter_map(|network| desired.networks.get(&network.id));
    let resolves_external = task.spec.networks.is_empty() || known.any(|network| !network.internal);
    Some(TaskFiles {
        hosts: hosts_file(hostname, &own),
        resolv_conf: task_resolv_conf(node, resolves_external),
    })
}

/// Generates a task's `/etc/hosts`: loopback, and its own name at its own addresses, or at a
/// loopback address if it has none. Other names are left to the DNS resolver, because they change
/// during the task's life.
pub fn hosts_file(hostname: &str, own: &[IpAddr]) -> String {
    let mut text = String::from(
        "127.0.0.1\tlocalhost\n\
         ::1\tlocalhost ip6-localhost ip6-loopback\n\
         fe00::0\tip6-localnet\n\
         ff00::0\tip6-mcastprefix\n\
         ff02::1\tip6-allnodes\n\
         ff02::2\tip6-allrouters\n",
    );
    // A label in a template may contain anything, and could inject names or lines into this file.
    if hostname.contains(char::is_whitespace) || hostname.contains('#') {
        return text;
    }
    let own = match own {
        [] => [IpAddr::V4(OWN_LOOPBACK)].as_slice(),
        _ => own,
    };
    for address in own {
        // Writing to a String does not fail.
        let _ = writeln!(text, "{address}\t{hostname}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Cluster;

    #[test]
    fn a_task_finds_itself_and_its_loopback() {
        let own = ["10.0.1.5".parse().unwrap(), "fd00::5".parse().unwrap()];
        let text = hosts_file("web.1", &own);
        assert!(text.starts_with("127.0.0.1\tlocalhost\n::1\tlocalhost "));
        assert!(text.ends_with("10.0.1.5\tweb.1\nfd00::5\tweb.1\n"));
        assert!(hosts_file("web.1", &[]).ends_with("127.0.1.1\tweb.1\n"));
        assert_eq!(hosts_file("a\n192.0.2.1 b", &own), hosts_file("a b", &own));
    }

    #[test]
    fn a_task_on_the_host_network_uses_the_resolvers_of_the_node() {
        let node = ResolvConf {
            nameservers: vec!["192.0.2.1:53".parse().unwrap()],
            search: vec!["example.org".to_owned()],
        };
        let mut cluster = Cluster::of(&[("web.1", 1, &[(1, "10.5.1.2")])]);
        let id = cluster.task("web.1");
        let task = cluster.desired.tasks.get_mut(&id).unwrap();
        task.spec.options.host_network = true;
        let files = task_files(&cluster.desired, id, "host", &node).unwrap();
        assert_eq!(files.hosts, "", "the node's own");
        let expected = "nameserver 192.0.2.1\nsearch example.org\n";
        assert_eq!(files.resolv_conf, expected);
        let task = cluster.desired.tasks.get_mut(&id).unwrap();
        task.spec.options.dns.servers = vec!["192.0.2.9".parse().unwrap()];
        let files = task_files(&cluster.desired, id, "host", &node).unwrap();
        assert!(files.resolv_conf.starts_with("nameserver 192.0.2.9\nsearch"));
    }

    #[test]
    fn only_tasks_with_external_access_get_search_domains() {
        let node = ResolvConf { search: vec!["example.org".to_owned()], ..ResolvConf::default() };
        let mut cluster = Cluster::of(&[("web.1", 1, &[(1, "10.5.1.2")])]);
        let task = cluster.task("web.1");
        let files = task_files(&cluster.desired, task, "host-1", &node).unwrap();
        assert!(files.hosts.ends_with("10.5.1.2\thost-1\n"));
        assert!(files.resolv_conf.contains("search example.org"));
        for network in cluster.desired.networks.values_mut() {
            network.internal = true;
        }
        let files = task_files(&cluster.desired, task, "host-1", &node).unwrap();
        assert!(!files.resolv_conf.contains("example.org"));
    }
}
