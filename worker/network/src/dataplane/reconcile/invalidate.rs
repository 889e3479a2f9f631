//! Marks applied configuration as stale, so that the next round compares it with the kernel again.

use super::DataPlane;
use crate::dataplane::handles::{OverlayHandle, TaskNetHandle};
use crate::dataplane::ingress::IngressPlane;
use crate::drift::ManagedNetns;
use crate::node_networks::TaskNet;
use crate::overlay;
use std::collections::{BTreeMap, BTreeSet};
use weft_kernel::monitor::KernelObject;
use weft_kernel::netlink::{PROTOCOL_OURS, TABLE_LOCAL};
use weft_kernel::netns::Netns;
use weft_proto::{NetworkId, TaskId};

/// A task that nothing has touched is read at one in this many periodic checks, since a change by
/// another program during a round is taken for the daemon's own.
const CHECKS_PER_READ: usize = 10;

impl<I: IngressPlane> DataPlane<I> {
    /// Marks everything as stale, except for the tasks that no other program has touched: reading
    /// them would be most of the work of an idle node.
    pub(super) fn begin_periodic_check(&mut self) {
        self.settled = None;
        self.overlays.values_mut().for_each(|overlay| overlay.applied = None);
        self.checks += 1;
        let mut touched = self.drift.take_touched();
        // The kernel does not report that a namespace was unmounted.
        touched.retain(|netns, _| match netns {
            ManagedNetns::Network(id) => Netns::exists(self.paths.network(*id)),
            ManagedNetns::Task(id) => Netns::exists(self.paths.task(*id)),
            ManagedNetns::Host | ManagedNetns::Ingress | ManagedNetns::Encryption => false,
        });
        for (id, task) in &mut self.tasks {
            let turn = self.checks + id.as_str().bytes().map(usize::from).sum::<usize>();
            let is_quiet = task.applied.as_ref().is_some_and(|net| is_untouched(net, &touched));
            if is_quiet && !turn.is_multiple_of(CHECKS_PER_READ) {
                task.balancer.request_check();
            } else {
                task.applied = None;
            }
        }
        self.ingress.invalidate();
        self.encryption.invalidate();
    }

    /// Marks the owners of deleted objects as stale.
    pub(super) fn invalidate(&mut self, missing: &BTreeMap<ManagedNetns, BTreeSet<KernelObject>>) {
        for (netns, things) in missing {
            let needed = |thing| needs(&self.overlays, &self.tasks, &self.ingress, *netns, thing);
            if !things.iter().any(needed) {
                continue;
            }
            self.settled = None;
            match netns {
                ManagedNetns::Network(id) => {
                    if let Some(overlay) = self.overlays.get_mut(id) {
                        overlay.applied = None;
                    }
                    // A new bridge has no ports, so every task must be connected to it again.
                    let bridge = KernelObject::Link(overlay::BRIDGE.to_owned());
                    let all = things.contains(&KernelObject::Unknown) || things.contains(&bridge);
                    // One end of each veth pair belongs to a task. Only that task is affected:
                    // every task that exits deletes a link, and hundreds may share the network.
                    let concerned = |net: &TaskNet| {
                        let port = overlay::port_name(net.id);
                        let on = net.links.iter().any(|link| link.network == *id);
                        let is_its_port = |thing: &KernelObject| {
                            matches!((thing, &port), (KernelObject::Link(name), Ok(port))
                                if port.as_str() == name)
                        };
                        on && (all || things.iter().any(is_its_port))
                    };
                    self.tasks
                        .values_mut()
                        .for_each(|task| _ = task.applied.take_if(|net| concerned(net)));
                }
                ManagedNetns::Task(id) => {
                    if let Some(task) = self.tasks.get_mut(id) {
                        task.applied = None;
                    }
                    // Each task has a link to the routing mesh.
                    let may_be_link = |thing| {
                        matches!(
                            thing,
                            &KernelObject::Link(_)
                                | &KernelObject::Address(..)
                                | &KernelObject::Unknown
                        )
                    };
                    if things.iter().any(may_be_link) {
                        self.ingress.invalidate();
                    }
                }
                ManagedNetns::Host | ManagedNetns::Ingress | ManagedNetns::Encryption => {
                    // The mesh's packets may go through the tunnel.
                    self.ingress.invalidate();
                    self.encryption.invalidate();
                }
            }
        }
    }

    /// Ends a round for the drift monitor.
    pub(super) fn monitor_drift(&mut self, desired_changed: bool) {
        let managed = self.managed_namespaces();
        self.drift.end(managed, desired_changed, |netns, object| {
            needs(&self.overlays, &self.tasks, &self.ingress, netns, object)
        });
    }

    /// Lists the network namespaces that exist now.
    fn managed_namespaces(&self) -> BTreeMap<ManagedNetns, Netns> {
        let overlays = self
            .overlays
            .iter()
            .map(|(id, held)| (ManagedNetns::Network(*id), held.joined.netlink.netns().clone()));
        let tasks =
            self.tasks.iter().map(|(id, held)| (ManagedNetns::Task(*id), held.netns.clone()));
        let ingress = self.ingress.netns().map(|netns| (ManagedNetns::Ingress, netns));
        let tunnel = self.encryption.netns().map(|netns| (ManagedNetns::Encryption, netns));
        let host = (ManagedNetns::Host, self.host.netns().clone());
        [Some(host), ingress, tunnel].into_iter().flatten().chain(overlays).chain(tasks).collect()
    }
}

/// Returns true if a task's namespace and its ports on the networks are known to be untouched.
fn is_untouched(net: &TaskNet, touched: &BTreeMap<ManagedNetns, BTreeSet<KernelObject>>) -> bool {
    let Ok(port) = overlay::port_name(net.id) else {
        return false;
    };
    touched.get(&ManagedNetns::Task(net.id)).is_some_and(BTreeSet::is_empty)
        && net.links.iter().all(|link| {
            let used = BTreeSet::from([
                KernelObject::Link(overlay::BRIDGE.to_owned()),
                KernelObject::Link(port.as_str().to_owned()),
                KernelObject::Forwarding(link.port.mac),
                KernelObject::Unknown,
            ]);
            touched
                .get(&ManagedNetns::Network(link.network))
                .is_some_and(|it| it.is_disjoint(&used))
        })
}

/// Returns false if an object is certainly not part of the configuration applied last.
fn needs(
    overlays: &BTreeMap<NetworkId, OverlayHandle>,
    tasks: &BTreeMap<TaskId, TaskNetHandle>,
    ingress: &impl IngressPlane,
    netns: ManagedNetns,
    object: &KernelObject,
) -> bool {
    match (netns, object) {
        (ManagedNetns::Network(id), _) => {
            let applied = overlays.get(&id).and_then(OverlayHandle::exactly);
            applied.is_none_or(|applied| overlay::needs(applied, object))
        }
        // With IPVS, each virtual IP has a local route.
        (ManagedNetns::Task(id), KernelObject::Route(TABLE_LOCAL, to, PROTOCOL_OURS)) => {
            let applied = tasks.get(&id).and_then(|task| task.applied.as_ref());
            applied.is_none_or(|net| net.services.vips.shared.contains_key(&to.addr()))
        }
        (ManagedNetns::Host | ManagedNetns::Ingress, _) => ingress.needs(netns, object),
        (ManagedNetns::Task(_) | ManagedNetns::Encryption, _) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Cluster, data_addr, network, node};
    use crate::node_networks::{LocalNode, node_networks};
    use crate::service_view::ViewCache;

    #[test]
    fn a_task_is_read_only_if_it_or_its_port_was_touched_or_is_not_monitored() {
        let cluster = Cluster::of(&[("web.1", 1, &[(1, "10.5.1.3")])]);
        let (desired, id) = (&cluster.desired, cluster.task("web.1"));
        let tunnel = Err(String::new());
        let here = LocalNode { node: node(1), data_addr: data_addr(1), mtu: 1450, port: 1, tunnel };
        let cache = &mut ViewCache::default();
        let wanted = node_networks(&here, &desired.tasks, &desired.networks, desired, cache);
        let net = wanted.tasks[&id].as_ref().unwrap();
        let is_read = |inside: Option<&str>, outside: &str| {
            let link = |name: &str| KernelObject::Link(name.to_owned());
            let touched = BTreeMap::from([
                (ManagedNetns::Network(network(1)), BTreeSet::from([link(outside)])),
                (ManagedNetns::Task(id), inside.into_iter().map(link).collect()),
            ]);
            !is_untouched(net, &touched)
        };
        assert!(!is_read(None, "other"));
        assert!(is_read(Some("eth0"), "other") && is_read(None, overlay::BRIDGE));
        assert!(is_read(None, overlay::port_name(id).unwrap().as_str()));
        assert!(!is_untouched(net, &BTreeMap::new()));
    }
}
