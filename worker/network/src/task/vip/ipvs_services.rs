//! Programs the IPVS services of a task's namespace. All calls block.

use super::marks::Marks;
use super::plan::{InstalledServices, Plan};
use super::task_vips::VipChange;
use super::{IpvsFault, TaskVips, Vips, plan};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use weft_kernel::ipvs::{Change, Ipvs, ServiceKey, Timeouts};
use weft_kernel::netns::Netns;
use weft_kernel::sysctl;

/// Idle timeouts. Five days for TCP, as in connection tracking: the kernel's default of 900 s would
/// drop idle database connections.
const TIMEOUTS: Timeouts = Timeouts {
    tcp: Duration::from_secs(432_000),
    tcp_fin: Duration::from_secs(120),
    udp: Duration::from_secs(300),
};

/// The IPVS services of one namespace.
#[derive(Debug)]
pub(super) struct IpvsServices {
    ipvs: Ipvs,
    /// Services with removed backends that may still have connections.
    draining: BTreeSet<ServiceKey>,
}

impl IpvsServices {
    /// Prepares the namespace. A [`sync`](Self::sync) must follow.
    pub(super) fn open(netns: &Netns) -> Result<Self, IpvsFault> {
        let services = Self { ipvs: Ipvs::open(netns)?, draining: BTreeSet::new() };
        // A UDP flow to a removed backend goes to another one with its next packet.
        sysctl::set(netns, "net/ipv4/vs/expire_nodest_conn", "1")?;
        // Since Linux 6.2, the first service starts a thread that wakes 25 times a second for
        // statistics. Kernels before 5.16 lack the setting.
        if let Err(error) = sysctl::set(netns, "net/ipv4/vs/run_estimation", "0") {
            tracing::debug!(%error, "IPVS keeps estimating rates");
        }
        Ok(services)
    }

    /// Checks whether an address with a subset has more backends in the kernel. Conntrack does not
    /// show whether they have flows.
    pub(super) fn exceeds_subsets(&mut self, vips: &TaskVips) -> bool {
        let marks = Marks::of(vips.shared.keys());
        vips.subsets.iter().any(|(addr, subset)| {
            marks.keys(*addr).flat_map(|key| self.ipvs.backends(key)).any(|found| {
                found.iter().filter(|it| it.weight > 0).count() > subset.backends.len()
            })
        })
    }

    /// Reads all services, and changes those that differ from `vips`.
    pub(super) fn sync(&mut self, vips: &Vips) -> Result<(), IpvsFault> {
        let ipvs = &mut self.ipvs;
        if ipvs.timeouts()? != TIMEOUTS {
            ipvs.apply(&Change::SetTimeouts(TIMEOUTS))?;
        }
        let mut found = InstalledServices::new();
        for service in ipvs.services()? {
            let backends = ipvs.backends(service.key)?;
            found.insert(service.key, (service.scheduler, backends));
        }
        self.apply(plan::plan(&plan::wanted_services(vips), &found))
    }

    /// Applies the `changes` between two states, and deletes the backends that have drained.
    pub(super) fn update(
        &mut self,
        states: [(&TaskVips, &Marks); 2],
        changes: &[VipChange<'_>],
    ) -> Result<(), IpvsFault> {
        let mut draining = BTreeMap::new();
        for key in &self.draining {
            draining.insert(*key, self.ipvs.backends(*key)?);
        }
        self.apply(plan::plan_changes(states, changes, draining))
    }

    /// Returns true while removed backends wait for their connections to end.
    pub(super) fn is_draining(&self) -> bool {
        !self.draining.is_empty()
    }

    fn apply(&mut self, plan: Plan) -> Result<(), IpvsFault> {
        for change in &plan.changes {
            self.ipvs.apply(change)?;
        }
        self.draining = plan.draining;
        Ok(())
    }
}
