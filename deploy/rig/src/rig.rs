//! Creates and removes a rig: a private network with hosts.

use std::fs;
use std::net::Ipv4Addr;
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ipnet::Ipv4Net;
use nix::unistd::geteuid;

use crate::error::RigError;
use crate::guest::GuestConfig;
use crate::host::{Host, port};
use crate::layout::Layout;
use crate::netns::Netns;
use crate::process::ProcessId;
use crate::router::Router;
use crate::state::{HostState, RigState};
use crate::{guest, link, mounts, poll, subnet, teardown};
use weft_proto::error_chain::error_chain;

/// Namespace with the bridge that connects all hosts.
pub(crate) const WIRE: &str = "wire";

/// Name of the bridge, there and in each router.
pub(crate) const BRIDGE: &str = "wire";

/// Name of a host's network interface.
pub const HOST_LINK: &str = "eth0";

/// Name of the client host, outside of the cluster.
pub const CLIENT: &str = "client";

/// Counts the rigs of this process, so that their names differ.
static NEXT: AtomicU32 = AtomicU32::new(1);

/// Hosts on a private network. Removed with everything in it when dropped, unless it was made
/// permanent.
#[derive(Debug)]
pub struct Rig {
    inner: Mutex<Inner>,
}

#[derive(Debug)]
struct Inner {
    state: RigState,
    hosts: Vec<Host>,
    /// Removes the rig when dropped.
    owned: bool,
}

impl Rig {
    /// Creates a rig for one test. `name` is part of the name of everything that it creates, and
    /// `weft` is the binary that its hosts run. Stale rigs are removed first.
    ///
    /// # Errors
    /// [`RigError::NotRoot`], [`RigError::BadName`], or something could not be created.
    pub fn new(name: &str, weft: &Path) -> Result<Self, RigError> {
        Self::on_subnet(name, weft, subnet::DEFAULT)
    }

    /// Like [`Rig::new`], but its network has public addresses, and stands for the internet. Like
    /// any rig's, it has no connection to the machine's networks.
    ///
    /// # Errors
    /// As [`Rig::new`].
    pub fn internet(name: &str, weft: &Path) -> Result<Self, RigError> {
        let rig = Self::on_subnet(name, weft, subnet::INTERNET)?;
        // It is the default gateway, where packets for private addresses silently end.
        rig.client()?.sh_ok(&["sysctl", "-qw", "net.ipv4.ip_forward=0"])?;
        Ok(rig)
    }

    fn on_subnet(name: &str, weft: &Path, subnet: Ipv4Net) -> Result<Self, RigError> {
        teardown::sweep()?;
        let count = NEXT.fetch_add(1, Ordering::Relaxed);
        let tag = format!("rig-{}-{}-{count}", checked(name)?, std::process::id());
        let state = RigState {
            layout: Layout::test(&tag),
            creator: ProcessId::current(),
            subnet,
            uplink: false,
            weft: weft.to_owned(),
            hosts: Vec::new(),
        };
        Self::build(state)
    }

    /// Creates the directories and the network of a rig from its state. Leaves nothing behind on
    /// failure.
    ///
    /// # Errors
    /// [`RigError::AlreadyExists`] and as [`Rig::new`].
    pub fn build(state: RigState) -> Result<Self, RigError> {
        if !geteuid().is_root() {
            return Err(RigError::NotRoot { uid: geteuid().as_raw() });
        }
        let run = state.layout.run.clone();
        if state.layout.state_file().exists() {
            return Err(RigError::AlreadyExists { dir: run });
        }
        for dir in [&state.layout.netns_dir(), &state.layout.state] {
            fs::create_dir_all(dir).map_err(|source| RigError::File {
                op: "create",
                path: dir.clone(),
                source,
            })?;
        }
        state.save()?;
        let rig = Self { inner: Mutex::new(Inner { state, hosts: Vec::new(), owned: true }) };
        rig.create_network()?;
        Ok(rig)
    }

    /// Opens a rig of another process. Dropping it does not remove the rig.
    ///
    /// # Errors
    /// [`RigError::NotThere`], [`RigError::State`].
    pub fn open(run: &Path) -> Result<Self, RigError> {
        let state = RigState::load(run)?;
        let host = |h: &HostState| Host::new(h, &state);
        let hosts = state.hosts.iter().map(host).collect();
        Ok(Self { inner: Mutex::new(Inner { state, hosts, owned: false }) })
    }

    /// Lets the rig outlive this process.
    ///
    /// # Errors
    /// [`RigError::File`] if the state cannot be written.
    pub fn keep(&self) -> Result<(), RigError> {
        let mut inner = self.lock();
        inner.state.creator = None;
        inner.state.save()?;
        inner.owned = false;
        Ok(())
    }

    /// Its directories and tag.
    pub fn layout(&self) -> Layout {
        self.lock().state.layout.clone()
    }

    /// The subnet of its network.
    pub fn subnet(&self) -> Ipv4Net {
        self.lock().state.subnet
    }

    /// All hosts created so far, including the client.
    pub fn hosts(&self) -> Vec<Host> {
        self.lock().hosts.clone()
    }

    /// Returns the host of that name, and creates it on first use. Hosts get the addresses .11,
    /// .12, ... in the order of their creation.
    ///
    /// # Errors
    /// [`RigError::BadName`], [`RigError::NoAddress`], or something could not be created.
    pub fn host(&self, name: &str) -> Result<Host, RigError> {
        self.host_at(name, self.next(), None, None)
    }

    /// Returns the guest of that name, a host with its own kernel. Creates it and powers it on at
    /// first use.
    ///
    /// # Errors
    /// As [`Rig::host`], and [`RigError::Boot`].
    pub fn guest(&self, name: &str, parts: &GuestConfig) -> Result<Host, RigError> {
        let host = self.host_at(name, self.next(), Some(parts), None)?;
        host.power_on()?;
        Ok(host)
    }

    /// Creates a host with a default route, which a power failure removes. With `behind`, it is on
    /// that router's network, and its address ends in that byte.
    ///
    /// # Errors
    /// As [`Rig::guest`], and [`RigError::Failed`].
    pub fn routed_host(
        &self,
        name: &str,
        guest: Option<&GuestConfig>,
        behind: Option<(&Router, u8)>,
    ) -> Result<Host, RigError> {
        let (router, last) = behind.unzip();
        let host = self.host_at(name, last.or_else(|| self.next()), guest, router)?;
        host.power_on()?;
        host.sh_ok(&["ip", "route", "add", "default", "via", &self.gateway(router).to_string()])?;
        Ok(host)
    }

    /// The default gateway of a router's network, or of the rig's own.
    pub(crate) fn gateway(&self, router: Option<&Router>) -> Ipv4Addr {
        router.map_or_else(|| subnet::address(self.subnet(), subnet::CLIENT), Router::inner_addr)
    }

    /// Last byte of the next host's address.
    fn next(&self) -> Option<u8> {
        let nodes = self.hosts().iter().filter(|host| host.name() != CLIENT).count();
        let last = u8::try_from(nodes).ok().and_then(|n| subnet::FIRST_HOST.checked_add(n));
        last.filter(|&last| last < subnet::CLIENT)
    }

    /// The client host at .200, outside of the cluster.
    ///
    /// # Errors
    /// As [`Rig::host`].
    pub fn client(&self) -> Result<Host, RigError> {
        self.host_at(CLIENT, Some(subnet::CLIENT), None, None)
    }

    /// Cuts the power of a host that is not a guest. Its processes, its mounts, the daemon's run
    /// directory and everything in its network namespace are gone; unlike on a guest, data that was
    /// not synced survives. It stays disconnected until [`Host::heal`].
    ///
    /// # Errors
    /// As [`Host::kill_all`] and [`Rig::host`].
    pub fn cut_power(&self, host: &Host) -> Result<(), RigError> {
        host.cut()?;
        // The daemon goes first, or it would see its tasks fail.
        host.kill_daemon()?;
        host.kill_all()?;
        host.switch()
            .run(|| link::with_links(async |links| links.remove(&port(host.name())).await))??;
        let netns = host.netns().path();
        mounts::unmount_below(netns)
            .and_then(|()| fs::remove_file(netns))
            .and_then(|()| host.clear_run_dir())
            .map_err(|source| RigError::File { op: "reset", path: host.dir(), source })?;
        connect(host)?;
        host.cut()
    }

    /// Connects the machine itself to the rig's network, at .1, so that the user's `curl` reaches
    /// the hosts.
    ///
    /// # Errors
    /// [`RigError::Link`].
    pub fn add_uplink(&self) -> Result<(), RigError> {
        let mut inner = self.lock();
        inner.state.uplink = true;
        inner.state.save()?;
        let uplink = inner.state.layout.uplink();
        let machine = Netns::machine();
        let wire = Netns::at(&inner.state.layout.netns(WIRE));
        plug_in(&wire, &machine, "p-machine", &uplink)?;
        let (addr, bits) =
            (subnet::address(inner.state.subnet, subnet::MACHINE), inner.state.subnet.prefix_len());
        machine.run(|| {
            link::with_links(async |links| {
                links.address(&uplink, addr, bits).await?;
                links.set_up(&uplink, true).await
            })
        })?
    }

    /// Waits until `check` returns a value; the error quotes every daemon's log.
    ///
    /// # Errors
    /// [`RigError::TimedOut`].
    pub fn wait_for<T>(
        &self,
        what: &str,
        timeout: Duration,
        check: impl FnMut() -> Option<T>,
    ) -> Result<T, RigError> {
        poll::with_backoff(timeout, check).ok_or_else(|| RigError::TimedOut {
            what: what.to_owned(),
            timeout,
            logs: self.log_tails(),
        })
    }

    /// The ends of all daemons' logs.
    pub fn log_tails(&self) -> String {
        let hosts = self.hosts();
        hosts
            .iter()
            .filter(|host| !host.log().is_empty())
            .map(Host::log_tail)
            .collect::<Vec<_>>()
            .join("\n")
    }

    /// Removes the rig with everything in it and checks that nothing is left.
    ///
    /// # Errors
    /// [`RigError::Leftovers`] names what could not be removed.
    pub fn down(self) -> Result<(), RigError> {
        self.remove()
    }

    fn remove(&self) -> Result<(), RigError> {
        let mut inner = self.lock();
        inner.owned = false;
        let hosts = inner.hosts.clone();
        teardown::remove(&inner.state, || {
            for host in &hosts {
                host.slot().reap();
            }
        })
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn create_network(&self) -> Result<(), RigError> {
        let wire = Netns::create(&self.layout().netns(WIRE))?;
        wire.run(|| link::with_links(async |links| links.add_bridge(BRIDGE).await))?
    }

    fn host_at(
        &self,
        name: &str,
        last: Option<u8>,
        guest: Option<&GuestConfig>,
        router: Option<&Router>,
    ) -> Result<Host, RigError> {
        let mut inner = self.lock();
        if let Some(host) = inner.hosts.iter().find(|host| host.name() == name) {
            return Ok(host.clone());
        }
        let subnet = router.map_or(inner.state.subnet, Router::subnet);
        let no_address = || RigError::NoAddress { subnet, host: name.to_owned() };
        let addr = subnet::address(subnet, last.ok_or_else(no_address)?);
        let layout = inner.state.layout.clone();
        let state = HostState {
            name: checked(name)?.to_owned(),
            addr,
            guest: guest.cloned(),
            router: router.map(|router| router.host().name().to_owned()),
        };
        let host = Host::new(&state, &inner.state);
        inner.state.hosts.push(state);
        inner.state.save()?;

        let dir = layout.host_dir(name);
        fs::create_dir_all(&dir).map_err(|source| RigError::File {
            op: "create",
            path: dir,
            source,
        })?;
        connect(&host)?;
        inner.hosts.push(host.clone());
        Ok(host)
    }
}

impl Drop for Rig {
    fn drop(&mut self) {
        if !self.lock().owned {
            return;
        }
        if std::thread::panicking() {
            eprintln!("{}", self.log_tails());
        }
        if let Err(error) = self.remove() {
            eprintln!("{}", error_chain(&error));
        }
    }
}

/// Creates the network namespace of a host, and connects it to the bridge.
fn connect(host: &Host) -> Result<(), RigError> {
    let netns = Netns::create(host.netns().path())?;
    plug_in(host.switch(), &netns, &port(host.name()), HOST_LINK)?;
    if host.guest_config().is_some() {
        return guest::wire(&netns);
    }
    // Locally administered, and the same after a power cut: other hosts have cached it.
    let [a, b, c, d] = host.addr().octets();
    netns.run(|| {
        link::with_links(async |links| {
            links.set_mac(HOST_LINK, [2, 0, a, b, c, d]).await?;
            links.address(HOST_LINK, host.addr(), host.bits()).await?;
            links.set_up(HOST_LINK, true).await
        })
    })?
}

/// Creates the veth pair between the bridge and `host`.
fn plug_in(wire: &Netns, host: &Netns, port: &str, host_link: &str) -> Result<(), RigError> {
    let host_ns = host.open()?;
    wire.run(|| {
        link::with_links(async |links| {
            links.add_veth(port, host_link, host_ns.as_fd()).await?;
            links.plug(port, BRIDGE).await
        })
    })?
}

/// Validates a name, which is used for links (15 bytes with our prefix), directories and cgroups.
fn checked(name: &str) -> Result<&str, RigError> {
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let fits = (1..=12).contains(&name.len()) && name.chars().all(plain) && name != WIRE;
    fits.then_some(name).ok_or_else(|| RigError::BadName { name: name.to_owned() })
}
