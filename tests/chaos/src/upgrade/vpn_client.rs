//! Checks a task that the old program has given an IPv6 route around its tunnel, if it had one.

use anyhow::{Context, ensure};
use std::net::{SocketAddr, TcpListener};
use weft_tests::{Cluster, get_from};

pub(super) const SERVICE: &str = "vpn";

/// Its published port, on every node.
const PORT: u16 = 8001;

/// A service with `NET_ADMIN` on a network without IPv6, and a host outside that it calls.
#[derive(Debug)]
pub(super) struct VpnClient<'a> {
    cluster: &'a Cluster,
    /// Listens in both families. The kernel completes connections that nobody accepts.
    outside: TcpListener,
}

impl<'a> VpnClient<'a> {
    /// Starts the task, and makes sure that it has the leak.
    pub(super) fn create(cluster: &'a Cluster) -> anyhow::Result<Self> {
        cluster.command("network create --ipv6=false tunnel", "")?;
        let options = format!("--network tunnel --cap-add NET_ADMIN --publish {PORT}:8000");
        cluster
            .command(&format!("service create --name {SERVICE} {options} -- weft whoami"), "")?;
        cluster.wait_for_responses(cluster.nodes(), PORT)?;
        let outside = cluster.client.netns().run(|| TcpListener::bind("[::]:0"))??;
        let client = VpnClient { cluster, outside };
        client.call_by_ipv6().context("the old program gives the task no IPv6")?;
        Ok(client)
    }

    /// Returns an address of its published port.
    pub(super) fn target(&self) -> SocketAddr {
        (self.cluster.first_manager().addr(), PORT).into()
    }

    /// Checks that the task has lost its way out by IPv6, and nothing else.
    pub(super) fn check_upgraded(&self) -> anyhow::Result<()> {
        let cluster = self.cluster;
        ensure!(self.call_by_ipv6().is_err(), "{SERVICE} still reaches the outside by IPv6");
        self.call(&format!("TCP4:{}", cluster.client.addr()))?;
        for node in cluster.nodes() {
            get_from(&cluster.client, &format!("http://[{}]:{PORT}/", node.addr6()))?;
        }
        Ok(())
    }

    fn call_by_ipv6(&self) -> anyhow::Result<()> {
        self.call(&format!("TCP6:[{}]", self.cluster.client.addr6()))
    }

    /// Connects from the task to the host outside, which `host` names for socat.
    fn call(&self, host: &str) -> anyhow::Result<()> {
        let to = format!("{host}:{},connect-timeout=20", self.outside.local_addr()?.port());
        self.cluster.in_task_ok(&format!("{SERVICE}.1"), &["socat", "-u", "/dev/null", &to])?;
        Ok(())
    }
}
