//! Creates and removes the veth pairs between the ingress namespace and the tasks' namespaces.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use weft_kernel::netlink::{
    Device, Family, IfName, Link, LinkIndex, Netlink, OperState, Route, RouteFilter, Rule,
    TABLE_MAIN, VethEnd,
};
use weft_kernel::netns::{Netns, NetnsId};
use weft_kernel::sysctl;
use weft_proto::TaskId;
use weft_proto::error_chain::error_chain;

use super::devices::{delete_own_link, wait_for_carrier};
use super::error::MeshError;
use super::mesh::{Mesh, TaskEndpoint};
use super::names::{REPLY_PRIORITY, REPLY_TABLE, port_alias, port_macs, port_name};
use super::routes::derived_ipv6;
use crate::EXT0;
use crate::kernel_settings::has_disabled_ipv6;
use crate::links::{ensure_up, set_only_address};

/// Parameters of a fully configured veth pair. It is not checked again while they stay the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct AttachedVeth {
    task: TaskId,
    addr: Ipv4Addr,
    router: Ipv4Addr,
    ipv6: bool,
    netns: NetnsId,
    mtu: u32,
    link: LinkIndex,
}

/// Veth pairs of this node's tasks.
#[derive(Debug, Default)]
pub(super) struct TaskVeths {
    attached: BTreeMap<u16, AttachedVeth>,
    /// Our ends of the pairs that are up, although their last repair has failed.
    unfinished: BTreeMap<u16, LinkIndex>,
}

/// One change of a veth pair.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    /// Deletes the pair.
    Remove(IfName),
    /// Creates or repairs the pair.
    Attach(u16, TaskEndpoint),
}

impl TaskVeths {
    /// Returns our ends of the pairs that get a route. A failed repair must not cut off a task that
    /// still works.
    pub(super) fn links(&self) -> BTreeMap<u16, LinkIndex> {
        let attached = self.attached.iter();
        let finished = attached.map(|(offset, attached)| (*offset, attached.link));
        finished.chain(self.unfinished.clone()).collect()
    }

    /// Creates, repairs and removes veth pairs. Returns the problems of tasks whose pair is not
    /// finished. If the last call finished all, and they are still `intact`, no links are read.
    pub(super) async fn sync(
        &mut self,
        inner: &Netlink,
        mesh: &Mesh,
        mtu: u32,
        tasks: &BTreeMap<TaskId, Netns>,
        intact: bool,
    ) -> Result<BTreeMap<TaskId, String>, MeshError> {
        let mut problems = BTreeMap::new();
        let whole = |offset: u16, port: &TaskEndpoint| {
            let attached = self.attached.get(&offset);
            let netns = tasks.get(&port.task).and_then(|netns| netns.id().ok());
            attached.is_some_and(|attached| {
                let wanted = AttachedVeth {
                    task: port.task,
                    addr: port.addr,
                    router: mesh.slice.router(),
                    ipv6: mesh.has_ipv6(),
                    mtu,
                    ..*attached
                };
                *attached == wanted && Some(attached.netns) == netns
            })
        };
        let steps = if intact {
            self.plan_changes(&mesh.tasks, whole)?
        } else {
            let mut flushed = Vec::new();
            for (task, netns) in tasks {
                if !is_routed(netns).await {
                    flushed.push(*task);
                }
            }
            plan(&mesh.tasks, &inner.links().await?, |offset, port| {
                whole(offset, port) && !flushed.contains(&port.task)
            })
        };
        self.attached.retain(|offset, _| mesh.tasks.contains_key(offset));
        for step in steps {
            match step {
                Step::Remove(name) => inner.delete_link(&name).await?,
                Step::Attach(offset, port) => {
                    self.attached.remove(&offset);
                    let Some(netns) = tasks.get(&port.task) else {
                        continue;
                    };
                    match attach(inner, netns, mesh, offset, port, mtu).await {
                        Ok(attached) => _ = self.attached.insert(offset, attached),
                        Err(error) => _ = problems.insert(port.task, error_chain(&error)),
                    }
                }
            }
        }
        self.unfinished.clear();
        if !problems.is_empty() {
            let links = inner.links().await?;
            let failed = mesh.tasks.iter().filter(|(_, port)| problems.contains_key(&port.task));
            for (offset, port) in failed {
                let (name, alias) = (port_name(*offset)?, port_alias(port.task)?);
                let works = |link: &&Link| {
                    link.name == name
                        && link.alias.as_deref() == Some(alias.as_str())
                        && link.oper == OperState::Up
                };
                self.unfinished.extend(links.iter().find(works).map(|link| (*offset, link.index)));
            }
        }
        Ok(problems)
    }

    /// Like [`plan`], with the pairs that were attached in place of the kernel's links.
    fn plan_changes(
        &self,
        wanted: &BTreeMap<u16, TaskEndpoint>,
        whole: impl Fn(u16, &TaskEndpoint) -> bool,
    ) -> Result<Vec<Step>, MeshError> {
        let mut steps = Vec::new();
        for (offset, attached) in &self.attached {
            if wanted.get(offset).is_none_or(|port| port.task != attached.task) {
                steps.push(Step::Remove(port_name(*offset)?));
            }
        }
        let missing = wanted.iter().filter(|(offset, port)| !whole(**offset, port));
        steps.extend(missing.map(|(offset, port)| Step::Attach(*offset, *port)));
        Ok(steps)
    }
}

/// Plans the changes. Removals come first, so that the offset of a removed task is free for another
/// one.
fn plan(
    wanted: &BTreeMap<u16, TaskEndpoint>,
    links: &[Link],
    whole: impl Fn(u16, &TaskEndpoint) -> bool,
) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut kept = BTreeMap::new();
    for link in links {
        let offset = link.name.as_str().strip_prefix('t').map(str::parse::<u16>);
        let Some(Ok(offset)) = offset else {
            continue;
        };
        let port = wanted.get(&offset);
        let alias = port.and_then(|port| port_alias(port.task).ok());
        if alias.is_some_and(|alias| link.alias.as_deref() == Some(alias.as_str())) {
            // A veth is only operational if both its ends are up.
            kept.insert(offset, link.oper == OperState::Up);
        } else {
            steps.push(Step::Remove(link.name.clone()));
        }
    }
    for (offset, port) in wanted {
        if kept.get(offset) != Some(&true) || !whole(*offset, port) {
            steps.push(Step::Attach(*offset, *port));
        }
    }
    steps
}

/// Checks for the route of replies, which the kernel deletes together with the address of `ext0`.
async fn is_routed(netns: &Netns) -> bool {
    let Ok(task) = Netlink::open(netns) else { return false };
    let filter = RouteFilter {
        family: Some(Family::V4),
        table: Some(REPLY_TABLE),
        ..RouteFilter::default()
    };
    task.routes(&filter).await.is_ok_and(|routes| !routes.is_empty())
}

async fn attach(
    inner: &Netlink,
    netns: &Netns,
    mesh: &Mesh,
    offset: u16,
    port: TaskEndpoint,
    mtu: u32,
) -> Result<AttachedVeth, MeshError> {
    let id = netns.id().map_err(MeshError::Namespace)?;
    let task = Netlink::open(netns)?;
    let (our_mac, their_mac) = port_macs(mesh.number, offset);
    let end = |name, mac| -> Result<VethEnd, MeshError> {
        let alias = port_alias(port.task)?;
        Ok(VethEnd { name, alias, mtu, mac: Some(mac) })
    };
    let here = end(port_name(offset)?, our_mac)?;
    let there = end(IfName::new(EXT0)?, their_mac)?;
    let (ours, theirs) = ensure_veth(inner, &here, &task, &there).await?;
    let (addr, router) = (IpAddr::V4(port.addr), IpAddr::V4(mesh.slice.router()));
    let any = IpNet::V4(Ipv4Net::default());
    let mut families = vec![(addr, router, any)];
    if mesh.has_ipv6() && !has_disabled_ipv6(netns, EXT0) {
        let any = IpNet::V6(Ipv6Net::default());
        families.push((derived_ipv6(addr), derived_ipv6(router), any));
    }
    let found = theirs.addresses().await?;
    for net in families.iter().map(|(addr, ..)| IpNet::from(*addr)) {
        if found.iter().all(|it| it.net != net) {
            set_only_address(&theirs, net).await?;
        }
    }
    let routes = task.routes(&RouteFilter { foreign: true, ..RouteFilter::default() }).await?;
    ensure_up(&ours).await?;
    ensure_up(&theirs).await?;
    wait_for_carrier(&ours).await?;
    wait_for_carrier(&theirs).await?;
    for (addr, router, any) in families {
        // Static neighbours on both sides, so that nothing depends on ARP replies.
        ours.set_neighbour(addr, their_mac).await?;
        theirs.set_neighbour(router, our_mac).await?;
        // A VPN client routes to its server through the gateway, which must be reachable for that.
        task.replace_route(&Route::to(router.into()).by(&theirs)).await?;
        let outside = Route::to(any).via(router).by(&theirs).onlink();
        // A VPN client replaces or deletes the default route, and must not get it back.
        let has = |table| routes.iter().any(|it| (it.destination, it.table) == (any, table));
        if !has(REPLY_TABLE) && !has(TABLE_MAIN) {
            task.replace_route(&outside).await?;
        }
        // Replies leave through the interface that the request arrived on, even if one of the
        // task's subnets contains the client's address: offices and hypervisors use the same
        // private ranges.
        task.replace_route(&outside.table(REPLY_TABLE)).await?;
        task.add_rule(&reply_rule(addr)).await?;
    }
    // Loose reverse path filtering, so that such callers are not dropped.
    sysctl::set(netns, &format!("net/ipv4/conf/{EXT0}/rp_filter"), "2")?;
    Ok(AttachedVeth {
        task: port.task,
        addr: port.addr,
        router: mesh.slice.router(),
        ipv6: mesh.has_ipv6(),
        netns: id,
        mtu,
        link: ours.index(),
    })
}

/// Returns the policy routing rule that sends packets from this address to the table for replies.
fn reply_rule(addr: IpAddr) -> Rule {
    Rule {
        family: match addr {
            IpAddr::V4(_) => Family::V4,
            IpAddr::V6(_) => Family::V6,
        },
        priority: REPLY_PRIORITY,
        mark: None,
        source: Some(IpNet::from(addr)),
        table: REPLY_TABLE,
    }
}

async fn ensure_veth(
    inner: &Netlink,
    here: &VethEnd,
    task: &Netlink,
    there: &VethEnd,
) -> Result<(Device, Device), MeshError> {
    match inner.ensure_veth(here, task, there).await {
        Err(error) if error.is_conflict() => {
            // One end is left over from an earlier pair whose other namespace was recreated.
            delete_own_link(inner, &here.name).await?;
            delete_own_link(task, &there.name).await?;
            Ok(inner.ensure_veth(here, task, there).await?)
        }
        attached => Ok(attached?),
    }
}
