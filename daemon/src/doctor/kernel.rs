//! Checks the kernel features that tasks and networks need.

use crate::node::Paths;
use std::collections::BTreeSet;
use std::fs;
use std::net::Ipv4Addr;
use weft_kernel::ipvs::Ipvs;
use weft_kernel::netlink::{Alias, IfName, Netlink, Vni, VxlanSpec};
use weft_kernel::netns::Netns;
use weft_kernel::nft::{Batch, Family, Table, commit};
use weft_proto::defaults::VXLAN_PORT;
use weft_proto::finding::Finding;
use weft_proto::object::{VipBackend, WireguardKind};
use weft_proto::wire;
use weft_runtime::cgroup::Cgroups;
use weft_worker_network::encryption::{WireguardChoice, probe};

/// Kernel features, detected by probing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Features {
    /// Support for VXLAN devices, or the error.
    pub(super) vxlan: Result<(), String>,
    /// Support for nftables, or the error.
    pub(super) nftables: Result<(), String>,
    /// Load balancer for virtual IPs.
    pub(super) balancer: VipBackend,
    /// WireGuard implementation, or why there is none.
    pub(super) encrypts: Result<WireguardKind, String>,
    /// Cgroup support, or the error.
    pub(super) cgroups: Result<CgroupSupport, String>,
}

/// Cgroup version and controllers of a machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CgroupSupport {
    /// Cgroup version: 1 or 2.
    pub(super) version: u8,
    /// Available controllers.
    pub(super) controllers: BTreeSet<String>,
}

/// Controllers that resource limits need.
const NEEDED: [&str; 3] = ["cpu", "memory", "pids"];

pub(super) fn evaluate(features: &Features) -> Vec<Finding> {
    let mut found = Vec::new();
    found.push(match &features.vxlan {
        Ok(()) => Finding::ok("vxlan", "supported by the kernel"),
        Err(reason) => Finding::problem(
            "vxlan",
            format!(
                "overlay networks cannot reach other nodes: the kernel cannot create VXLAN \
                 devices ({reason})"
            ),
            "modprobe vxlan; a kernel without the module needs CONFIG_VXLAN",
        ),
    });
    found.push(match &features.nftables {
        Ok(()) => Finding::ok("nftables", "supported by the kernel"),
        Err(reason) => Finding::problem(
            "nftables",
            format!("tasks cannot have networks: the kernel rejects nftables rules ({reason})"),
            "modprobe nf_tables; a kernel without the module needs CONFIG_NF_TABLES",
        ),
    });
    let balancer = features.balancer;
    found.push(Finding::ok("balancer", format!("virtual IPs are balanced by {balancer}")));
    found.push(match &features.encrypts {
        Ok(WireguardKind::Kernel) => Finding::ok(
            "encryption",
            "traffic between nodes is encrypted by the kernel's WireGuard",
        ),
        Ok(WireguardKind::Userspace) => Finding::ok(
            "encryption",
            "traffic between nodes is encrypted by a userspace WireGuard process",
        ),
        Err(reason) => Finding::problem(
            "encryption",
            format!("encrypted networks are unavailable on this node: {reason}"),
            "modprobe wireguard, or modprobe tun for the userspace implementation; then restart \
             the daemon",
        ),
    });
    found.push(groups(&features.cgroups));
    found
}

fn groups(groups: &Result<CgroupSupport, String>) -> Finding {
    let groups = match groups {
        Ok(groups) => groups,
        Err(reason) => {
            return Finding::problem("cgroups", format!("tasks cannot run: {reason}"), "");
        }
    };
    let lacks: Vec<&str> =
        NEEDED.into_iter().filter(|name| !groups.controllers.contains(*name)).collect();
    let version = groups.version;
    if lacks.is_empty() {
        let says = format!("cgroup v{version} with {}", NEEDED.join(", "));
        return Finding::ok("cgroups", says);
    }
    Finding::warning(
        "cgroups",
        format!(
            "cgroup v{version} without {}: tasks with such limits cannot start on this node",
            lacks.join(", ")
        ),
        "some kernels need \"cgroup_enable=memory\" on the kernel command line",
    )
}

/// Probes the features in a temporary network namespace. If the daemon is running, uses the
/// backends that it selected.
pub(super) async fn observe(paths: &Paths, info: Option<&wire::InfoResponse>) -> Features {
    let dir = paths.run_dir.join(format!("doctor-{}", std::process::id()));
    let there = paths.run_dir.exists();
    let netns = fs::create_dir_all(&dir)
        .map_err(|error| format!("cannot create {}: {error}", dir.display()))
        .and_then(|()| Netns::create(dir.join("one")).map_err(error_chain));
    let vxlan = match &netns {
        Ok(netns) => vxlan(netns).await,
        Err(reason) => Err(reason.clone()),
    };
    let nftables = netns.as_ref().map_err(Clone::clone).and_then(nftables);
    let chosen = info.and_then(|info| VipBackend::from_name(&info.vip_backend));
    let ipvs = || netns.as_ref().is_ok_and(|netns| Ipvs::probe(netns).is_ok());
    let found = || if ipvs() { VipBackend::Ipvs } else { VipBackend::Nftables };
    let features = Features {
        vxlan,
        nftables,
        balancer: chosen.unwrap_or_else(found),
        encrypts: match info {
            Some(info) => [WireguardKind::Kernel, WireguardKind::Userspace]
                .into_iter()
                .find(|kind| kind.as_str() == info.wireguard)
                .ok_or_else(|| info.why_no_wireguard.clone()),
            None => probe(WireguardChoice::Auto, &dir).await,
        },
        cgroups: cgroups(),
    };
    drop(netns);
    // Leftovers are in the runtime directory, which does not survive a reboot.
    let _ = Netns::delete(dir.join("one"));
    let _ = fs::remove_dir_all(&dir);
    if !there {
        let _ = fs::remove_dir(&paths.run_dir);
    }
    features
}

fn error_chain(error: impl std::error::Error + Send + Sync + 'static) -> String {
    format!("{:#}", anyhow::Error::from(error))
}

async fn vxlan(netns: &Netns) -> Result<(), String> {
    let netlink = Netlink::open(netns).map_err(error_chain)?;
    let spec = VxlanSpec {
        name: IfName::new("vx0").map_err(error_chain)?,
        alias: Alias::new("doctor").map_err(error_chain)?,
        vni: Vni::new(1).map_err(error_chain)?,
        local: Ipv4Addr::LOCALHOST.into(),
        port: VXLAN_PORT,
        mtu: 1450,
        mac: None,
    };
    netlink.ensure_vxlan(&spec, &netlink).await.map(|_| ()).map_err(error_chain)
}

fn nftables(netns: &Netns) -> Result<(), String> {
    let mut batch = Batch::new();
    batch.replace_table(&Table::new(Family::Inet, "weft"));
    netns.run_in(|| commit(None, &batch)).map_err(error_chain)?.map_err(error_chain)
}

fn cgroups() -> Result<CgroupSupport, String> {
    Ok(match Cgroups::detect("weft-doctor").map_err(error_chain)? {
        Cgroups::V1(v1) => CgroupSupport {
            version: 1,
            controllers: NEEDED
                .into_iter()
                .filter(|name| v1.dir(name).is_some())
                .map(str::to_owned)
                .collect(),
        },
        Cgroups::V2(_) => {
            let controllers =
                fs::read_to_string("/sys/fs/cgroup/cgroup.controllers").unwrap_or_default();
            CgroupSupport {
                version: 2,
                controllers: controllers.split_whitespace().map(str::to_owned).collect(),
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::finding::Findings;

    fn healthy() -> Features {
        Features {
            vxlan: Ok(()),
            nftables: Ok(()),
            balancer: VipBackend::Nftables,
            encrypts: Ok(WireguardKind::Userspace),
            cgroups: Ok(CgroupSupport {
                version: 2,
                controllers: NEEDED.map(str::to_owned).into(),
            }),
        }
    }

    fn broken(features: &Features) -> Option<String> {
        let verdict = Findings(evaluate(features));
        verdict.broken().map(|found| found.about.clone())
    }

    #[test]
    fn every_missing_kernel_feature_is_named() {
        assert_eq!(broken(&healthy()), None);
        let no = || Err("operation not supported".to_owned());
        let mut lacks = healthy();
        lacks.vxlan = no();
        assert_eq!(broken(&lacks).as_deref(), Some("vxlan"));
        let mut lacks = healthy();
        lacks.nftables = no();
        assert_eq!(broken(&lacks).as_deref(), Some("nftables"));
        let mut lacks = healthy();
        lacks.encrypts = Err("no tun".to_owned());
        assert_eq!(broken(&lacks).as_deref(), Some("encryption"));
        let mut lacks = healthy();
        lacks.cgroups = Err("none are mounted".to_owned());
        assert_eq!(broken(&lacks).as_deref(), Some("cgroups"));
    }

    #[test]
    fn a_missing_controller_affects_only_its_limits() {
        let mut features = healthy();
        features.cgroups.as_mut().unwrap().controllers.remove("memory");
        let found = evaluate(&features).pop().unwrap();
        assert!(found.says.contains("without memory"), "{found:?}");
        assert_eq!(broken(&features), None);
    }

    #[tokio::test]
    async fn probing_this_machine_succeeds_and_leaves_nothing_behind() {
        let dir = tempfile::tempdir().unwrap();
        let paths = Paths { state_dir: dir.path().to_owned(), run_dir: dir.path().join("run") };
        let features = observe(&paths, None).await;
        assert_eq!(broken(&features), None, "{features:?}");
        assert!(!paths.run_dir.exists());
    }
}
