//! Finds the chain of another program's firewall that keeps clients from a port.

use std::net::{Ipv4Addr, SocketAddrV4};
use tracing::warn;
use weft_desired::Desired;
use weft_kernel::netlink::Family;
use weft_proto::error_chain::error_chain;
use weft_proto::spec::Protocol;
use weft_proto::trace::{PortQuery, PortTrace};
use weft_worker_network::firewall::{Firewall, Flow};
use weft_worker_network::host_network::HostNetwork;

/// Adds the firewall to the trace of a port, which leads to `task` or to the HTTP router.
pub(super) async fn trace_firewall(
    trace: &mut PortTrace,
    desired: &Desired,
    query: &PortQuery,
    task: Option<SocketAddrV4>,
) {
    let (protocol, port) = (query.protocol, query.port);
    let routed = protocol == Protocol::Tcp
        && !desired.published.contains_key(&(protocol, port))
        && desired.http_ports().is_some_and(|ports| ports.contains(&port));
    let flow = match task {
        Some(task) => Flow::Published(protocol, port, (*task.ip(), task.port())),
        None if routed => Flow::Local(protocol, port),
        None => return,
    };
    match dropped_by(flow).await {
        Ok(chain) => {
            trace.dropped_by = chain;
            if task.is_none() {
                trace.to = vec![(Ipv4Addr::UNSPECIFIED, port).into()];
            }
        }
        Err(error) => warn!(error, "cannot read the firewall"),
    }
}

async fn dropped_by(flow: Flow) -> Result<Option<String>, String> {
    let host = HostNetwork::read().await.map_err(|error| error_chain(&error))?;
    let firewall = Firewall::read().await.map_err(|error| error_chain(&error))?;
    Ok([Family::V4, Family::V6].into_iter().find_map(|family| {
        let access = firewall.access(&host, family, flow);
        let block = access.blocks.iter().find(|block| !block.unsure && !access.limited)?;
        Some(block.to_string())
    }))
}
