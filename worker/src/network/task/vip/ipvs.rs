//! Load balances virtual IPs with IPVS: an nftables rule marks packets to a virtual IP, and the
//! IPVS service of that mark rewrites their destination to a backend.

use super::marks::Traffic;
use super::nftables::redirect_to_resolver;
use super::plan::InstalledServices;
use super::{
    ALL_VIPS, Vips, destination, marks, per_family, plan, redirect_unserved, reject_unserved,
    same_family, table, to_vip,
};
use crate::network::node_networks::TaskLink;
use crate::network::rules::{Contents, Ruleset};
use ipnet::IpNet;
use std::net::IpAddr;
use std::time::Duration;
use weft_kernel::ipvs::{Change, Ipvs, IpvsError, Timeouts};
use weft_kernel::netlink::{
    BadName, IfName, Netlink, NetlinkError, Route, RouteFilter, RouteKind, TABLE_LOCAL,
};
use weft_kernel::netns::Netns;
use weft_kernel::nft::{Chain, ChainType, Expr, Field, Hook, Set, Target, Value};
use weft_kernel::sysctl;
use weft_kernel::sysctl::SysctlError;

/// Idle timeouts. Five days for TCP, as in connection tracking: the kernel's default of 900 s would
/// drop idle database connections.
const TIMEOUTS: Timeouts = Timeouts {
    tcp: Duration::from_secs(432_000),
    tcp_fin: Duration::from_secs(120),
    udp: Duration::from_secs(300),
};

/// Chain priority before destination NAT, so that the original destination is marked.
const MARKING: i32 = -150;

/// Protocol numbers of ICMP and ICMPv6.
const ICMP: [u8; 2] = [1, 58];

/// Error while configuring IPVS in a namespace.
#[derive(Debug, thiserror::Error)]
pub enum IpvsFault {
    /// An IPVS request failed.
    #[error(transparent)]
    Balancer(#[from] IpvsError),
    /// A sysctl cannot be set.
    #[error(transparent)]
    Setting(#[from] SysctlError),
    /// A route cannot be set.
    #[error(transparent)]
    Route(#[from] NetlinkError),
    /// The name of the loopback is invalid.
    #[error(transparent)]
    Name(#[from] BadName),
    /// The blocking thread panicked or was cancelled.
    #[error("the IPVS thread panicked or was cancelled")]
    Lost(#[source] tokio::task::JoinError),
}

/// Builds the rules that mark packets to served addresses and reject packets to the others.
pub(super) fn rules(vips: &Vips) -> Ruleset {
    let mut rules = Ruleset::new(table());
    let mut marking = Vec::new();
    let mut echo = Vec::new();
    for v6 in [false, true] {
        let address = destination(v6);
        for traffic in Traffic::ALL {
            let name = per_family(mark_map(traffic), v6);
            rules.set(Set::map(name.clone(), [address], [Field::Mark]), []);
            let mark = Expr::write_from_map(Target::Mark, [address], name);
            // Datagrams last, since their mark replaces that of streams.
            marking.push(match traffic {
                Traffic::Streams => vec![mark],
                Traffic::Datagrams => vec![Expr::udp(), mark],
            });
        }
        rules.set(Set::new(per_family(SERVED, v6), [address]), []);
        // IPVS does not handle ICMP; a local address answers itself.
        let icmp = Value::Byte(ICMP[usize::from(v6)]);
        echo.push(vec![
            Expr::in_set([address], per_family(SERVED, v6)),
            Expr::is(Field::L4Protocol, icmp),
            Expr::accept(),
        ]);
    }
    let at = Chain::base("mark", ChainType::Filter, Hook::Output, MARKING);
    rules.chain(at, marking);
    let unserved = redirect_unserved(|v6| {
        let served = per_family(SERVED, v6);
        vec![to_vip(v6), Expr::not_in_set([destination(v6)], served)]
    });
    redirect_to_resolver(&mut rules, unserved.collect());
    reject_unserved(&mut rules, echo);
    rules.fill(contents(vips));
    rules
}

/// Addresses that have backends.
const SERVED: &str = "served";

/// The map from addresses to the marks of their connections.
pub(super) const STREAMS: &str = "streams";

fn mark_map(traffic: Traffic) -> &'static str {
    match traffic {
        Traffic::Streams => STREAMS,
        Traffic::Datagrams => "datagrams",
    }
}

fn contents(vips: &Vips) -> Contents {
    let mut contents = Contents::new();
    let keys = marks::keys(vips.keys());
    for (addr, vip) in vips {
        let v6 = addr.is_ipv6();
        let key = || vec![Value::from(*addr)];
        let mut put = |set: &str, data: Vec<Value>| {
            contents.entry(per_family(set, v6)).or_default().insert(key(), data);
        };
        put(ALL_VIPS, Vec::new());
        if same_family(*addr, &vip.backends).next().is_none() {
            continue;
        }
        put(SERVED, Vec::new());
        for traffic in Traffic::ALL {
            if let Some(service) = keys.get(&(*addr, traffic)) {
                put(mark_map(traffic), vec![Value::Number(service.mark)]);
            }
        }
    }
    contents
}

/// Synchronizes the IPVS services of a namespace with `vips`. Returns true if removed backends are
/// still draining: then call again.
///
/// # Errors
/// Fails if the kernel rejects a change. Earlier changes stay.
pub(in crate::network::task) async fn sync_services(
    netns: &Netns,
    vips: &Vips,
) -> Result<bool, IpvsFault> {
    let (netns, wanted) = (netns.clone(), plan::wanted_services(vips));
    let work = move || {
        let mut ipvs = Ipvs::open(&netns)?;
        // A UDP flow to a removed backend goes to another one with its next packet.
        sysctl::set(&netns, "net/ipv4/vs/expire_nodest_conn", "1")?;
        if ipvs.timeouts()? != TIMEOUTS {
            ipvs.apply(&Change::SetTimeouts(TIMEOUTS))?;
        }
        let mut found = InstalledServices::new();
        for service in ipvs.services()? {
            let backends = ipvs.backends(service.key)?;
            found.insert(service.key, (service.scheduler, backends));
        }
        let plan = plan::plan(&wanted, &found);
        for change in &plan.changes {
            ipvs.apply(change)?;
        }
        Ok(plan.draining)
    };
    tokio::task::spawn_blocking(work).await.map_err(IpvsFault::Lost)?
}

/// Synchronizes local routes for the virtual IPs. Without them, a connection that is balanced to
/// the calling task itself would leave its namespace. The routes carry the MTU of the network:
/// otherwise the loopback's would be learned, and large datagrams lost.
///
/// # Errors
/// Fails if the kernel rejects the request.
pub(in crate::network::task) async fn sync_local_routes(
    inside: &Netlink,
    vips: &Vips,
    links: &[TaskLink],
) -> Result<(), IpvsFault> {
    let filter = RouteFilter { table: Some(TABLE_LOCAL), ..RouteFilter::default() };
    let found = inside.routes(&filter).await?;
    if vips.is_empty() && found.is_empty() {
        return Ok(());
    }
    let loopback = inside.device(&IfName::new("lo")?).await?;
    let wanted: Vec<Route> = vips
        .keys()
        .filter_map(|vip| {
            let (own, mtu) = links
                .iter()
                .flat_map(|link| link.addresses.iter().map(|net| (net, link.mtu)))
                .find(|(net, _)| net.contains(vip))?;
            Some(local_route(*vip, own.addr(), mtu).by(&loopback))
        })
        .collect();
    let same = |one: &Route, other: &Route| {
        let of = |route: &Route| (route.destination, route.source, route.mtu, route.link);
        of(one) == of(other)
    };
    for route in &wanted {
        if !found.iter().any(|found| same(found, route)) {
            inside.replace_route(route).await?;
        }
    }
    let wanted_to =
        |route: &Route| wanted.iter().any(|wanted| wanted.destination == route.destination);
    for route in found.iter().filter(|route| !wanted_to(route)) {
        inside.delete_route(route).await?;
    }
    Ok(())
}

fn local_route(vip: IpAddr, source: IpAddr, mtu: u32) -> Route {
    Route::to(IpNet::from(vip)).kind(RouteKind::Local).table(TABLE_LOCAL).source(source).mtu(mtu)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::task::vip::Vip;

    #[test]
    fn an_address_without_backends_is_known_and_not_marked() {
        let vip: IpAddr = "fd00::64".parse().unwrap();
        let found = contents(&Vips::from([(vip, Vip::default())]));
        assert_eq!(found.keys().collect::<Vec<_>>(), ["vips6"]);
    }

    #[test]
    fn a_changed_backend_changes_no_rule() {
        let vip =
            |last: u8| Vip { backends: vec![IpAddr::from([10, 5, 0, last])], ..Vip::default() };
        let at = |last: u8| Vips::from([(IpAddr::from([10, 5, 0, 100]), vip(last))]);
        assert!(rules(&at(3)).diff(&contents(&at(2))).steps().is_empty());
    }
}
