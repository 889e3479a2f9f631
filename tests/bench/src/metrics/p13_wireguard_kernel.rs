//! P13: measures an encrypted network between nodes with WireGuard in the kernel, in comparison to
//! a manually configured VXLAN network over a tunnel of the same kernel.

use crate::data_plane::{Cipher, TestCluster};
use crate::guest;
use crate::metrics::p12_wireguard_userspace::encrypted;
use crate::options::Options;
use crate::report::{Goal, Report};

/// Measures in a guest, or directly if this process already runs in one.
pub(crate) fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    if options.inside {
        let cluster = TestCluster::start(options, 1, 1)?;
        let goal = Goal { first: 0.95, moonshot: 1.0 };
        let peer = "manual WireGuard";
        return encrypted("P13", options, &cluster, peer, Cipher::Kernel, goal, report);
    }
    guest::run("p13", options, options.time() * 4 * u32::try_from(options.rounds)?, report)
}
