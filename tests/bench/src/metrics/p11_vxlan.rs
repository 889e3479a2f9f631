//! P11: measures an unencrypted network between two nodes, in comparison to a manually configured
//! VXLAN network.

use crate::data_plane::{ManualOverlay, Plan, TestCluster, measure};
use crate::options::Options;
use crate::report::{Goal, Report};
use anyhow::Context;
use tokio::task::block_in_place;

/// MTU of a rig's network in bytes.
const MTU: u32 = 1500;

/// Measures on a cluster of two nodes.
pub(crate) fn run(
    options: &Options,
    cluster: &TestCluster,
    report: &mut Report,
) -> anyhow::Result<()> {
    let clear = ["--opt", "encrypted=false"];
    let ours = block_in_place(|| cluster.path("clear", &clear))?;
    let hosts = cluster.pair()?;
    let manual_overlay = (!options.no_peers)
        .then(|| {
            let plan = Plan {
                name: "vxlan",
                id: "98",
                over: hosts.map(|host| host.addr().into()),
                mtu: MTU,
            };
            block_in_place(|| ManualOverlay::new(&cluster.inner.rig, hosts, plan))
        })
        .transpose()
        .context("set up a manual VXLAN network")?;
    let path = manual_overlay.as_ref().map(ManualOverlay::path);
    let theirs = path.as_ref().map(|path| ("manual VXLAN", path));
    let goal = Goal { first: 0.97, moonshot: 1.0 };
    measure("P11", options, &ours, theirs, goal, report)
}
