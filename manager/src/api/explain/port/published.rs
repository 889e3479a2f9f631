//! Finds the service that publishes a port.

use crate::api::explain::backends::{Backend, backends};
use crate::api::explain::resolve::ResolvedTarget;
use ipnet::IpNet;
use std::net::IpAddr;
use std::sync::Arc;
use weft_core::store::{Claim, State};
use weft_proto::object::{Node, ObjectKey, Service};
use weft_proto::trace::PortQuery;

/// Describes a published port.
#[derive(Clone, Debug)]
pub(super) struct Published {
    pub(super) service: Arc<Service>,
    /// Container port: where the tasks listen.
    pub(super) target: u16,
    /// Network whose addresses the port is limited to; `None` for all addresses.
    pub(super) address: Option<IpNet>,
    /// True for mode `host`: only the nodes of its tasks serve the port, each for its own task.
    pub(super) host_mode: bool,
}

impl Published {
    /// Finds the service behind a port of this node; `None` if it is not published. A task on the
    /// node itself takes precedence over another service that has the port on the routing mesh,
    /// which can happen after a rollback.
    pub(super) fn of(state: &State, node: &Node, query: &PortQuery) -> Option<Published> {
        let here = |service: &Service| {
            let mut tasks = state.tasks_of_service(service.id);
            tasks.any(|task| task.node == Some(node.id) && !task.status.state.is_terminal())
        };
        let host_mode = state.services().filter(|it| it.takes_its_ports()).filter_map(|service| {
            let wanted = (query.protocol, query.port);
            let port = service
                .spec
                .task
                .host_ports
                .iter()
                .find(|port| (port.protocol, port.published) == wanted)?;
            Some(Published {
                service: Arc::clone(service),
                target: port.target,
                address: port.address,
                host_mode: true,
            })
        });
        // Several services may publish it, on different nodes.
        let host_mode = host_mode.max_by_key(|port| here(&port.service));
        let own = host_mode.as_ref().is_some_and(|port| here(&port.service));
        Published::by_mesh(state, query).filter(|_| !own).or(host_mode)
    }

    /// Finds the service that publishes the port on the routing mesh.
    fn by_mesh(state: &State, query: &PortQuery) -> Option<Published> {
        let claim = Claim::PublishedPort(query.protocol, query.port);
        let Some(ObjectKey::Service(id)) = state.holder(&claim) else {
            return None;
        };
        let service = state.service(id).filter(|service| service.takes_its_ports())?;
        let wanted = (query.protocol, Some(query.port));
        let port = service.ports.iter().find(|port| (port.protocol, port.published) == wanted)?;
        Some(Published {
            service: Arc::clone(service),
            target: port.target,
            address: port.address,
            host_mode: false,
        })
    }

    /// Lists the tasks that this node may forward clients to.
    pub(super) fn backends(&self, state: &State, node: &Node) -> Vec<Backend> {
        let service = ResolvedTarget::Service(Arc::clone(&self.service));
        let mut backends = backends(state, &service, Some(node.id), |task| {
            task.ingress_addr.map(IpAddr::V4).into_iter().collect()
        });
        backends.retain(|one| !self.host_mode || one.task.node == Some(node.id));
        backends
    }
}
