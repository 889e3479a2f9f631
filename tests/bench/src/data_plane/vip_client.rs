//! Sets up a client namespace with virtual IPs for many services, using the worker's own code.

use crate::data_plane::{TempNetns, run};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;
use std::sync::Arc;
use weft_kernel::netns::Netns;
use weft_proto::TaskId;
use weft_proto::object::VipBackend;
use weft_proto::spec::VipScheduler;
use weft_worker_network::node_networks::{ServiceView, TaskNet};
use weft_worker_network::task::vip::{Balancer, Vip, Vips, update_balancers};

/// Virtual IP of the first service; the others follow.
const FIRST: Ipv4Addr = Ipv4Addr::new(10, 201, 0, 1);

/// A client namespace, connected to the namespace in which all tasks listen.
#[derive(Debug)]
pub(crate) struct VipClient {
    space: TempNetns,
    net: TaskNet,
    balancer: Balancer,
    number: u8,
    services: u32,
}

impl VipClient {
    /// Connects to `server`, and programs the virtual IPs. `number` must be unique per server.
    pub(crate) async fn new(
        dir: &Path,
        server: &TempNetns,
        number: u8,
        services: u32,
        backend: VipBackend,
    ) -> anyhow::Result<VipClient> {
        let space = TempNetns::new(dir.join(format!("caller{number}")))?;
        let balancer = Balancer::new(space.netns().clone(), backend);
        let mut caller = VipClient {
            space,
            net: TaskNet {
                id: TaskId::from_entropy(number.into()),
                links: Vec::new(),
                services: ServiceView::default(),
                resolves_external: false,
                dns_servers: Vec::new(),
                standalone: false,
                own_firewall: false,
                gateway: None,
            },
            balancer,
            number,
            services,
        };
        caller.connect_to(server)?;
        caller.see(false);
        caller.balancer.sync(&caller.net).await?;
        Ok(caller)
    }

    fn connect_to(&self, server: &TempNetns) -> anyhow::Result<()> {
        let (here, there) = (self.space.netns(), server.netns());
        let far = format!("caller{}", self.number);
        let at = server.path().display().to_string();
        let pair = ["type", "veth", "peer", "name", &far, "netns", &at];
        run(here, &[&["ip", "link", "add", "eth0"], &pair[..]].concat())?;
        let own = format!("10.200.{}.1/24", self.number);
        run(here, &["ip", "address", "add", &own, "dev", "eth0"])?;
        run(here, &["ip", "link", "set", "eth0", "up"])?;
        for task in self.tasks() {
            let task = format!("{task}/24");
            run(there, &["ip", "address", "add", &task, "dev", &far])?;
        }
        run(there, &["ip", "link", "set", &far, "up"])?;
        run(here, &["ip", "route", "add", "default", "dev", "eth0"])?;
        // Keeps closed connections in the connection table for one second instead of ten, since
        // there are many.
        let forget = "net.netfilter.nf_conntrack_tcp_timeout_close=1";
        run(here, &["sysctl", "-q", "-w", forget])?;
        Ok(())
    }

    /// The tasks of every service.
    pub(crate) fn tasks(&self) -> [Ipv4Addr; 2] {
        [2, 3].map(|last| Ipv4Addr::new(10, 200, self.number, last))
    }

    /// The namespace.
    pub(crate) fn netns(&self) -> &Netns {
        self.space.netns()
    }

    /// The virtual IPs of all services.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = Ipv4Addr> + use<> {
        let first = u32::from(FIRST);
        (first..first + self.services).map(Ipv4Addr::from)
    }

    /// The virtual IP of the service that changes.
    pub(crate) fn middle(&self) -> Ipv4Addr {
        let first = u32::from(FIRST);
        Ipv4Addr::from(first + self.services / 2)
    }

    /// Programs the kernel, as the worker does after every change.
    pub(crate) async fn program(&mut self) -> anyhow::Result<()> {
        update_balancers(vec![(&mut self.balancer, &self.net)]).await;
        anyhow::ensure!(self.balancer.is_synced(), "the kernel refused the change");
        Ok(())
    }

    /// Sets the services that a manager would have assigned, each with two tasks and addresses of
    /// both families. With `less`, one task of the service in the middle is drained.
    pub(crate) fn see(&mut self, less: bool) {
        let derived_ipv6 =
            |addr: &Ipv4Addr| Ipv6Addr::from((0xfd05_u128 << 112) | u128::from(u32::from(*addr)));
        let tasks = self.tasks();
        let backends: Vec<IpAddr> = tasks
            .iter()
            .flat_map(|task| [IpAddr::V4(*task), IpAddr::V6(derived_ipv6(task))])
            .collect();
        let vip = Vip { scheduler: VipScheduler::Rr, backends };
        let mut vips: Vips = self
            .addresses()
            .flat_map(|addr| [IpAddr::V4(addr), IpAddr::V6(derived_ipv6(&addr))])
            .map(|addr| (addr, vip.clone()))
            .collect();
        let changed = less.then(|| self.middle());
        for addr in
            changed.into_iter().flat_map(|addr| [IpAddr::V4(addr), IpAddr::V6(derived_ipv6(&addr))])
        {
            if let Some(vip) = vips.get_mut(&addr) {
                vip.backends.truncate(2);
            }
        }
        self.net.services.vips.shared = Arc::new(vips);
    }
}
