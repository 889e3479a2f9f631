//! Lists the settings of the machine's kernel that Weft depends on, and keeps them.
//!
//! `docs/reference/limits.md` has the same table, which the test below prints.

use crate::host_network::MESH_LINK;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};
use tokio::sync::watch;
use tracing::{info, warn};
use weft_kernel::netns::Netns;
use weft_kernel::sysctl;
use weft_proto::time::next_poll;

/// Where the kernel shows its settings.
pub const SYSCTLS: &str = "/proc/sys";

/// Only the machine's first network namespace has this key.
const OF_MACHINE: &str = "net/ipv4/neigh/default/gc_thresh3";
const IPV6_FORWARDING: &str = "net/ipv6/conf/all/forwarding";
/// The kernel announces changes to few of them, so they are polled.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// When a setting is needed. Each includes the earlier ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    /// Always, since all namespaces share it. In a container it belongs to someone else.
    #[default]
    Machine,
    /// Once the node has a routing mesh.
    Mesh,
    /// Once clients reach that by IPv6.
    MeshIpv6,
}

/// A setting of the kernel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Setting {
    /// Path below [`SYSCTLS`].
    key: &'static str,
    /// Its least value.
    pub least: u64,
    /// When it is needed.
    pub need: Need,
    /// What needs it.
    pub purpose: &'static str,
}

impl Setting {
    /// Returns its name for `sysctl`.
    pub fn name(&self) -> String {
        self.key.replace('/', ".")
    }
}

const fn limit(key: &'static str, least: u64, purpose: &'static str) -> Setting {
    Setting { key, least, need: Need::Machine, purpose }
}

const fn switch(key: &'static str, need: Need, purpose: &'static str) -> Setting {
    Setting { key, least: 1, need, purpose }
}

const NEIGHBOURS: &str = "An ARP or NDP entry for each pair of tasks that talk";

/// In seconds: an hour, as in kube-proxy. The default is a minute.
const HALF_CLOSED: Setting = limit(
    "net/netfilter/nf_conntrack_tcp_timeout_close_wait",
    3600,
    "Slow answers to clients that have finished sending",
);

/// Limits are ceilings: apart from 2 MB of buckets, nothing is allocated until it is used.
const SETTINGS: [Setting; 15] = [
    // Clients may arrive on any interface, so it is on for all, as with every container engine. It is
    // never turned off again, since other programs may rely on it by then.
    switch(
        "net/ipv4/ip_forward",
        Need::Mesh,
        "Published ports, and connections of tasks to the outside",
    ),
    switch("net/ipv4/conf/weft0/route_localnet", Need::Mesh, "Published ports at 127.0.0.1"),
    switch(IPV6_FORWARDING, Need::MeshIpv6, "Published ports, on a node with an IPv6 address"),
    // The defaults of a machine with over 4 GB; one with 1 GB has 8,192. The kernel also drops
    // connections whose bucket is too long, so the two rise together.
    limit("net/netfilter/nf_conntrack_buckets", 262_144, "The hash table of tracked connections"),
    limit(
        "net/netfilter/nf_conntrack_max",
        262_144,
        "An entry for each connection of the node, SSH included",
    ),
    HALF_CLOSED,
    // Beyond gc_thresh2 the kernel evicts entries after five seconds, and at gc_thresh3 it drops
    // packets; the defaults are 512 and 1,024.
    limit(OF_MACHINE, 262_144, NEIGHBOURS),
    limit("net/ipv4/neigh/default/gc_thresh2", 131_072, NEIGHBOURS),
    limit("net/ipv6/neigh/default/gc_thresh3", 262_144, NEIGHBOURS),
    limit("net/ipv6/neigh/default/gc_thresh2", 131_072, NEIGHBOURS),
    // The default is 1,000.
    limit(
        "net/core/netdev_max_backlog",
        16_384,
        "A copy of each ARP request for every task of the network",
    ),
    // Without systemd, the default is about 100,000 for each GB.
    limit("fs/file-max", 1_048_576, "The sockets and files of all tasks"),
    // The defaults are 128, and from 8,192 up.
    limit(
        "fs/inotify/max_user_instances",
        8_192,
        "The container engine's process for each container",
    ),
    limit(
        "fs/inotify/max_user_watches",
        65_536,
        "The files that those processes and the tasks watch",
    ),
    // The engine's shim has about a dozen; the default without systemd is 32,768.
    limit("kernel/pid_max", 262_144, "The threads of those processes and of the tasks"),
];

/// A setting below its least value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Low {
    /// The setting.
    pub setting: Setting,
    /// Its value.
    pub found: u64,
}

/// Reads a numeric setting.
pub(crate) fn read(sysctls: &Path, key: &str) -> Option<u64> {
    fs::read_to_string(sysctls.join(key)).ok()?.trim().parse().ok()
}

/// Tells what is needed from the kernel alone, which does not show whether IPv6 is.
pub fn visible_need(sysctls: &Path) -> Need {
    if sysctls.join("net/ipv4/conf").join(MESH_LINK).exists() { Need::Mesh } else { Need::Machine }
}

/// Lists the settings that are too low. Those of a module that is not loaded do not exist yet.
pub fn low(sysctls: &Path, need: Need) -> Vec<Low> {
    let first = if read(sysctls, OF_MACHINE).is_some() { Need::Machine } else { Need::Mesh };
    // Unlike the other limits, each network namespace has this one for itself.
    let own = (need >= Need::Mesh).then_some(HALF_CLOSED);
    SETTINGS
        .into_iter()
        .filter(|setting| (first..=need).contains(&setting.need) || Some(*setting) == own)
        .filter_map(|setting| Some(Low { setting, found: read(sysctls, setting.key)? }))
        .filter(|low| low.found < low.setting.least)
        .collect()
}

/// Lists the interfaces that do not forward although the machine does. They are not changed, since
/// that may be how an administrator keeps published ports off one network.
pub fn closed_interfaces(sysctls: &Path) -> Vec<String> {
    let links = fs::read_dir(sysctls.join("net/ipv4/conf")).into_iter().flatten().flatten();
    let closed = links.filter(|link| read(&link.path(), "forwarding") == Some(0));
    let mut names: Vec<String> =
        closed.filter_map(|link| link.file_name().into_string().ok()).collect();
    let is_in_use = visible_need(sysctls) == Need::Mesh && !names.iter().any(|name| name == "all");
    names.retain(|name| is_in_use && name != "lo" && name != "default");
    names.sort();
    names
}

fn raise(sysctls: &Path, Low { setting, found }: Low) -> io::Result<()> {
    if setting.key == IPV6_FORWARDING {
        keep_router_advertisements(sysctls)?;
    }
    fs::write(sysctls.join(setting.key), setting.least.to_string())?;
    info!(name = setting.name(), from = found, to = setting.least, "raised a kernel setting");
    Ok(())
}

/// A forwarding host ignores router advertisements unless `accept_ra` is 2, and would lose its default
/// route.
fn keep_router_advertisements(sysctls: &Path) -> io::Result<()> {
    for link in fs::read_dir(sysctls.join("net/ipv6/conf"))? {
        let dir = link?.path();
        if !dir.ends_with("all") && read(&dir, "accept_ra") == Some(1) {
            fs::write(dir.join("accept_ra"), "2")?;
        }
    }
    Ok(())
}

/// Gives one of Weft's namespaces the machine's timeout. It has none before conntrack is loaded.
pub(crate) fn keep_half_closed_connections(netns: &Netns) {
    if let Err(error) = sysctl::set(netns, HALF_CLOSED.key, &HALF_CLOSED.least.to_string()) {
        tracing::debug!(%error, "half-closed connections keep the kernel's timeout");
    }
}

/// Configures a new namespace that routes, which starts with the host's values: enables forwarding, and
/// disables the reverse path filter because replies do not follow the main routing table.
pub(crate) fn set_router_sysctls(netns: &Netns) -> Result<(), sysctl::SysctlError> {
    for (key, value) in [
        ("net/ipv4/ip_forward", "1"),
        ("net/ipv4/conf/all/rp_filter", "0"),
        ("net/ipv4/conf/default/rp_filter", "0"),
        ("net/ipv4/conf/all/accept_redirects", "0"),
        ("net/ipv4/conf/all/send_redirects", "0"),
        ("net/ipv4/conf/default/send_redirects", "0"),
    ] {
        sysctl::set(netns, key, value)?;
    }
    if sysctl::has_ipv6() {
        sysctl::set(netns, "net/ipv6/conf/default/disable_ipv6", "0")?;
        sysctl::set(netns, "net/ipv6/conf/all/forwarding", "1")?;
    }
    Ok(())
}

/// Turns on what the routing mesh needs.
pub(crate) fn enable_forwarding(sysctls: &Path, need: Need) -> io::Result<()> {
    let mut off = low(sysctls, need).into_iter().filter(|low| low.setting.need != Need::Machine);
    off.try_for_each(|low| raise(sysctls, low))
}

/// Raises what is too low, again whenever another program lowers it or a module is loaded. Tells
/// `forwarding_off` whether that fails for the routing mesh.
pub async fn keep(
    sysctls: &Path,
    need: watch::Receiver<Need>,
    forwarding_off: watch::Sender<bool>,
) {
    let mut logged = Vec::new();
    loop {
        let mut failed = Vec::new();
        for low in low(sysctls, *need.borrow()) {
            let Err(error) = raise(sysctls, low) else { continue };
            if !logged.contains(&low) {
                warn!(name = low.setting.name(), %error, "cannot raise a kernel setting");
            }
            failed.push(low);
        }
        forwarding_off.send_replace(failed.iter().any(|low| low.setting.need != Need::Machine));
        logged = failed;
        next_poll(CHECK_EVERY).await;
    }
}

/// Checks whether a task has turned IPv6 off on one of its links, as VPN images recommend. The kernel
/// has then removed the link's IPv6 addresses, and refuses new ones.
pub(crate) fn has_disabled_ipv6(netns: &Netns, link: &str) -> bool {
    sysctl::get(netns, &format!("net/ipv6/conf/{link}/disable_ipv6")).is_ok_and(|it| it != "0")
}

#[cfg(test)]
mod tests {
    use super::*;
    use tempfile::TempDir;
    use tokio::time::sleep;

    const FORWARDING: &str = "net/ipv4/ip_forward";
    const CONNTRACK: &str = "net/netfilter/nf_conntrack_max";
    const INOTIFY: &str = "fs/inotify/max_user_instances";

    fn set(dir: &TempDir, key: &str, value: u64) {
        let path = dir.path().join(key);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, format!("{value}\n")).unwrap();
    }

    /// Starts to keep these settings.
    fn kept(need: Need, settings: &[(&str, u64)]) -> TempDir {
        let dir = tempfile::tempdir().unwrap();
        settings.iter().for_each(|(key, value)| set(&dir, key, *value));
        let (path, need) = (dir.path().to_owned(), watch::channel(need).1);
        tokio::spawn(async move { keep(&path, need, watch::Sender::default()).await });
        dir
    }

    async fn after_a_check<const N: usize>(dir: &TempDir, keys: [&str; N]) -> [u64; N] {
        sleep(CHECK_EVERY * 2).await;
        keys.map(|key| read(dir.path(), key).unwrap())
    }

    #[tokio::test(start_paused = true)]
    async fn limits_are_raised_whenever_they_are_low_and_higher_ones_stay() {
        let pids = "kernel/pid_max";
        let dir = kept(Need::Machine, &[(OF_MACHINE, 1024), (pids, 4_194_304), (FORWARDING, 0)]);
        let found = after_a_check(&dir, [OF_MACHINE, pids, FORWARDING]).await;
        assert_eq!(found, [262_144, 4_194_304, 0]);
        // The module is loaded, and `sysctl --system` runs.
        set(&dir, CONNTRACK, 8_192);
        set(&dir, OF_MACHINE, 1_024);
        assert_eq!(after_a_check(&dir, [CONNTRACK, OF_MACHINE]).await, [262_144; 2]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_daemon_in_a_container_keeps_only_its_own_forwarding() {
        let dir = kept(Need::Mesh, &[(INOTIFY, 128), (FORWARDING, 0), (IPV6_FORWARDING, 0)]);
        assert_eq!(after_a_check(&dir, [INOTIFY, FORWARDING, IPV6_FORWARDING]).await, [128, 1, 0]);
    }

    #[tokio::test(start_paused = true)]
    async fn links_go_on_accepting_router_advertisements() {
        let [on, off] = ["net/ipv6/conf/eth0/accept_ra", "net/ipv6/conf/eth1/accept_ra"];
        let dir = kept(Need::MeshIpv6, &[(IPV6_FORWARDING, 0), (on, 1), (off, 0)]);
        assert_eq!(after_a_check(&dir, [IPV6_FORWARDING, on, off]).await, [1, 2, 0]);
    }

    #[test]
    fn the_manual_lists_every_setting() {
        let row = |it: &Setting| format!("| `{}` | {} | {} |\n", it.name(), it.least, it.purpose);
        let table: String = SETTINGS.iter().map(row).collect();
        assert!(include_str!("../../../docs/reference/limits.md").contains(&table), "{table}");
    }
}
