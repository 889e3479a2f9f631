//! Creates the namespace, links and routes of a task's gateway.

use super::plan::{Exit, GATEWAY_MAC, GatewayPlan};
use super::rules::{neighbor_rules, rules};
use crate::error::NetworkError;
use crate::ipv6_relay::{Ipv6Relay, RelayError};
use crate::kernel_settings::{has_disabled_ipv6, keep_half_closed_connections, set_router_sysctls};
use crate::links::{disable_ipv6, ensure_up, ensure_veth, set_only_address, wait_for_carrier};
use crate::netns_paths::NetnsPaths;
use crate::overlay::{alias, disable_bridge_netfilter};
use crate::rules::TableSync;
use ipnet::IpNet;
use nix::errno::Errno;
use std::collections::BTreeSet;
use std::net::IpAddr;
use weft_kernel::netlink::{
    AddressOptions, BadName, BridgeSpec, Device, IfName, Netlink, NetlinkError, Route, RouteFilter,
    TABLE_MAIN, VethEnd,
};
use weft_kernel::netns::Netns;
use weft_proto::TaskId;
use weft_proto::spec::Protocol;

/// `RTPROT_BOOT`, which `ip route` does not print: scripts take the last word for the link.
const UNNAMED_PROTOCOL: u8 = 3;

/// The gateway of a task. Dropping it ends only the relay of IPv6 clients.
#[derive(Debug)]
pub struct Gateway {
    task: TaskId,
    netns: Netns,
    relay: Ipv6Relay,
}

impl Gateway {
    /// Creates or adopts its namespace.
    pub(crate) fn ensure(paths: &NetnsPaths, task: TaskId) -> Result<Self, NetworkError> {
        let netns = Netns::ensure(paths.gateway(task))
            .map_err(|cause| NetworkError::Namespace { of: owner(task), cause })?;
        set_router_sysctls(&netns)
            .and_then(|()| disable_bridge_netfilter(&netns))
            .map_err(|cause| NetworkError::Sysctl { of: owner(task), cause })?;
        Ok(Self { task, netns, relay: Ipv6Relay::default() })
    }

    /// Returns its namespace, in which the routing mesh ends.
    pub(crate) fn netns(&self) -> &Netns {
        &self.netns
    }

    /// Connects a network's `port` to the task's link `eth`, with the gateway between them. Returns
    /// these two.
    pub(in crate::task) async fn connect(
        &self,
        index: usize,
        (network, port): (&Netlink, &VethEnd),
        (inside, eth): (&Netlink, &VethEnd),
    ) -> Result<(Device, Device), NetworkError> {
        let here = Netlink::open(&self.netns).map_err(|cause| self.failed(cause))?;
        let names = self.names(index, eth.mtu)?;
        let connect = async {
            let (port, uplink) = ensure_veth(network, port, &here, &names.uplink).await?;
            plug_in(&uplink, &here.ensure_bridge(&names.bridge).await?).await?;
            Ok((port, connect_task(&here, &names, inside, eth).await?))
        };
        connect.await.map_err(|cause| self.failed(cause))
    }

    /// Installs the rules and routes. The task's links to its networks must be up.
    pub(in crate::task) async fn route(
        &self,
        inside: &Netlink,
        plan: &GatewayPlan,
    ) -> Result<(), NetworkError> {
        TableSync::default()
            .sync(&self.netns, rules(plan))
            .await
            .map_err(|cause| NetworkError::Rules { of: owner(self.task), cause })?;
        // Linux 7.3 lets no rule rewrite a packet in an unprivileged container. All else works there.
        if let Err(cause) = TableSync::default().sync(&self.netns, neighbor_rules(plan)).await
            && cause.errno() != Some(Errno::EPERM)
        {
            return Err(NetworkError::Rules { of: owner(self.task), cause });
        }
        keep_half_closed_connections(&self.netns);
        let here = Netlink::open(&self.netns).map_err(|cause| self.failed(cause))?;
        if plan.is_lone {
            self.connect_lone(&here, inside, plan.ipv4).await?;
        }
        for exit in plan.exits() {
            let names = self.names(exit.index, exit.mtu)?;
            if !wait_for_ports(&here, &names).await.map_err(|cause| self.failed(cause))? {
                return Err(NetworkError::NoCarrier { of: owner(self.task) });
            }
            route_exit(&here, &names, inside, exit, plan).await.map_err(|it| self.failed(it))?;
        }
        Ok(())
    }

    /// Serves the IPv6 clients of these ports, if the task has no IPv6. A failure leaves IPv4 working.
    pub(crate) fn relay(
        &mut self,
        plan: &GatewayPlan,
        ports: &BTreeSet<(Protocol, u16)>,
    ) -> Result<(), RelayError> {
        let Some(target) = plan.relay_target().filter(|_| weft_kernel::sysctl::has_ipv6()) else {
            self.relay = Ipv6Relay::default();
            return Ok(());
        };
        self.relay.sync(&self.netns, target, ports)
    }

    /// Gives the task a link that leads only to the gateway.
    async fn connect_lone(
        &self,
        here: &Netlink,
        inside: &Netlink,
        exit: Exit,
    ) -> Result<(), NetworkError> {
        let names = self.names(exit.index, exit.mtu)?;
        let end =
            VethEnd { name: names.eth.clone(), mac: Some(exit.mac), ..names.downlink.clone() };
        let failed = |cause| self.failed(cause);
        let eth = connect_task(here, &names, inside, &end).await.map_err(failed)?;
        if !eth.observe().await.map_err(failed)?.up {
            disable_ipv6(&eth)
                .map_err(|cause| NetworkError::Sysctl { of: owner(self.task), cause })?;
        }
        if eth.addresses().await.map_err(failed)?.iter().all(|it| it.net != exit.task) {
            eth.add_address(exit.task, AddressOptions::default()).await.map_err(failed)?;
        }
        ensure_up(&eth).await.map_err(failed)?;
        if !wait_for_carrier(&eth).await.map_err(failed)? {
            return Err(NetworkError::NoCarrier { of: owner(self.task) });
        }
        Ok(())
    }

    fn names(&self, index: usize, mtu: u32) -> Result<Links, NetworkError> {
        Links::of(self.task, index, mtu)
            .map_err(|cause| NetworkError::Name { of: owner(self.task), cause })
    }

    fn failed(&self, cause: NetlinkError) -> NetworkError {
        NetworkError::Link { of: owner(self.task), cause: Box::new(cause) }
    }
}

fn owner(task: TaskId) -> String {
    format!("the gateway of task {task}")
}

/// The links that belong to one link of the task.
struct Links {
    /// That link.
    eth: IfName,
    bridge: BridgeSpec,
    /// The bridge's port to the task.
    downlink: VethEnd,
    /// Its port to the network.
    uplink: VethEnd,
}

impl Links {
    fn of(task: TaskId, index: usize, mtu: u32) -> Result<Self, BadName> {
        let alias = alias::port(task)?;
        let name = |prefix| IfName::new(format!("{prefix}{index}"));
        let end = |name| VethEnd { name, alias: alias.clone(), mtu, mac: None };
        Ok(Self {
            eth: name("eth")?,
            bridge: BridgeSpec { name: name("br")?, alias: alias.clone(), mtu },
            downlink: end(name("task")?),
            uplink: end(name("net")?),
        })
    }
}

/// Connects the bridge to the task's link, and returns that.
async fn connect_task(
    here: &Netlink,
    names: &Links,
    inside: &Netlink,
    eth: &VethEnd,
) -> Result<Device, NetlinkError> {
    let (downlink, eth) = ensure_veth(here, &names.downlink, inside, eth).await?;
    plug_in(&downlink, &here.ensure_bridge(&names.bridge).await?).await?;
    Ok(eth)
}

async fn plug_in(port: &Device, bridge: &Device) -> Result<(), NetlinkError> {
    if port.observe().await?.master != Some(bridge.index()) {
        port.set_master(bridge).await?;
    }
    ensure_up(port).await
}

/// Waits until the bridge's ports carry packets; false after the timeout. A bridge that came up before
/// them would send nothing for up to a second.
async fn wait_for_ports(here: &Netlink, names: &Links) -> Result<bool, NetlinkError> {
    for port in [&names.downlink.name, &names.uplink.name] {
        if here.link(port).await?.is_some() && !wait_for_carrier(&here.device(port).await?).await? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Makes the gateway the task's router in one family.
async fn route_exit(
    here: &Netlink,
    names: &Links,
    inside: &Netlink,
    exit: Exit,
    plan: &GatewayPlan,
) -> Result<(), NetlinkError> {
    let bridge = here.device(&names.bridge.name).await?;
    if bridge.observe().await?.mac != Some(GATEWAY_MAC) {
        bridge.set_mac(GATEWAY_MAC).await?;
    }
    ensure_up(&bridge).await?;
    let (task, router) = (exit.task.addr(), exit.router());
    if task.is_ipv6() && has_disabled_ipv6(inside.netns(), names.eth.as_str()) {
        return Ok(());
    }
    // Without the subnet: the gateway must not look for outside clients on the bridge.
    set_only_address(&bridge, router.into()).await?;
    bridge.set_neighbour(task, exit.mac).await?;
    let eth = inside.device(&names.eth).await?;
    let to_task = Route::to(task.into()).by(&bridge);
    // A VPN client replaces or deletes the default route, and must never get it back. So the task gets
    // it once for each address, and the route to that address records this.
    let routes = here.routes(&RouteFilter::default()).await?;
    if routes.iter().all(|it| it.destination != to_task.destination) {
        let anywhere = IpNet::new_assert(task, 0);
        let outside = Route::to(anywhere).via(router).by(&eth);
        inside.replace_route(&Route { protocol: UNNAMED_PROTOCOL, ..outside }).await?;
        here.replace_route(&to_task).await?;
    }
    if task.is_ipv4() {
        route_mesh(&eth, router, plan).await?;
    }
    Ok(())
}

/// Routes the present addresses of the routing mesh through the gateway, and no former ones. Under
/// Compose, a proxy is a neighbor, and so replies to it stay out of a tunnel.
async fn route_mesh(eth: &Device, router: IpAddr, plan: &GatewayPlan) -> Result<(), NetlinkError> {
    let inside = eth.netlink();
    let wanted: BTreeSet<IpNet> = plan.mesh.iter().copied().map(IpNet::V4).collect();
    for slices in &wanted {
        inside.replace_route(&Route::to(*slices).via(router).by(eth).onlink()).await?;
    }
    // Neither the default route nor those that the task has added count as ours.
    let ours = RouteFilter { table: Some(TABLE_MAIN), ..RouteFilter::default() };
    for route in inside.routes(&ours).await? {
        if route.gateway == Some(router) && !wanted.contains(&route.destination) {
            inside.delete_route(&route).await?;
        }
    }
    Ok(())
}
