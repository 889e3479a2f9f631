//! Tells where a task finds its own node. Nodes act on it, and managers explain it.

use crate::addr::IngressSlice;
use crate::object::Task;
use crate::spec::HostAddress;
use std::net::{IpAddr, Ipv4Addr};

impl Task {
    /// Returns the address of an entry of its `/etc/hosts`; `None` until it has a node.
    pub fn host_address(&self, addr: HostAddress) -> Option<IpAddr> {
        match addr {
            HostAddress::Ip(addr) => Some(addr),
            HostAddress::Gateway if self.spec.options.host_network => {
                Some(Ipv4Addr::LOCALHOST.into())
            }
            HostAddress::Gateway => Some(IngressSlice::around(self.ingress_addr?).host().into()),
        }
    }
}
