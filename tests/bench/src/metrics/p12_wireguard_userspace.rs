//! P12: measures an encrypted network between nodes without WireGuard in the kernel, in comparison
//! to a manually configured VXLAN network over Debian's wireguard-go.

use crate::data_plane::{Cipher, ManualOverlay, Plan, TestCluster, Tunnel, measure};
use crate::options::Options;
use crate::report::{Goal, Report};
use anyhow::Context;
use tokio::task::block_in_place;

/// Measures on a cluster of two nodes.
pub(crate) fn run(
    options: &Options,
    cluster: &TestCluster,
    report: &mut Report,
) -> anyhow::Result<()> {
    let goal = Goal { first: 3.0, moonshot: 10.0 };
    encrypted("P12", options, cluster, "wireguard-go", Cipher::Process, goal, report)
}

/// Measures an encrypted network in comparison to a manually configured one over this tunnel.
pub(super) fn encrypted(
    metric: &'static str,
    options: &Options,
    cluster: &TestCluster,
    peer: &str,
    cipher: Cipher,
    goal: Goal,
    report: &mut Report,
) -> anyhow::Result<()> {
    let ours = block_in_place(|| cluster.path("safe", &[]))?;
    let hosts = cluster.pair()?;
    let manual_overlay = (!options.no_peers).then(|| -> anyhow::Result<_> {
        let dir = tempfile::tempdir()?;
        let tunnel = Tunnel::new(dir.path(), hosts, cipher)?;
        let plan = Plan {
            name: "wgvx",
            id: "99",
            over: [1, 2].map(|end| Tunnel::addr(end).into()),
            mtu: Tunnel::MTU,
        };
        Ok((ManualOverlay::new(&cluster.inner.rig, hosts, plan)?, tunnel))
    });
    let manual_overlay = block_in_place(|| manual_overlay.transpose())
        .with_context(|| format!("set up a manual {peer} tunnel"))?;
    let path = manual_overlay.as_ref().map(|(network, _)| network.path());
    let theirs = path.as_ref().map(|path| (peer, path));
    measure(metric, options, &ours, theirs, goal, report)
}
