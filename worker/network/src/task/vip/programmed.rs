//! Programs the virtual IPs of one namespace over sockets that stay open, and remembers the result.
//! All calls block.
//!
//! Opening a socket takes a thread that enters the namespace, and closing it waits until the kernel
//! has freed what was deleted. Both cost many times as much as a small change.

use super::flows::Called;
use super::ipvs_services::IpvsServices;
use super::marks::Marks;
use super::nftables::Reassigned;
use super::task_vips::SharedDiffs;
use super::{Caller, IpvsFault, TaskVips, Vips, callers, flows, ipvs, nftables, rules};
use crate::error::NetworkError;
use crate::rules::{TableChange, sync_table};
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::sync::Arc;
use weft_kernel::conntrack::ConntrackError;
use weft_kernel::netns::Netns;
use weft_kernel::nft::{Nft, NftError};
use weft_proto::TaskId;
use weft_proto::object::VipBackend;

/// The virtual IPs that a task's namespace has. After an error, they are unknown: drop it.
#[derive(Debug)]
pub(super) struct Programmed {
    task: TaskId,
    netns: Netns,
    vips: TaskVips,
    nft: Nft,
    /// The generation of the namespace's ruleset, unless another program has changed it.
    generation: u32,
    reassigned: Reassigned,
    /// `None` if nftables balances the load.
    services: Option<IpvsServices>,
    /// Their marks, if an update has computed them.
    marks: Option<Arc<Marks>>,
    /// Destinations of flows that may be older than the table, and so missing from its record.
    called_earlier: Called,
    /// True if it gets all backends in place of subsets: once the task has called its own service.
    needs_all: bool,
    /// True if the next update begins with a [`check`](Self::check).
    pub(super) check_due: bool,
}

/// Reason why changes could not be applied on their own.
#[derive(Debug, thiserror::Error)]
pub(super) enum UpdateError {
    #[error(transparent)]
    Rules(#[from] NftError),
    #[error(transparent)]
    Services(#[from] IpvsFault),
    #[error(transparent)]
    Flows(#[from] ConntrackError),
    #[error("virtual IPs that stay get other firewall marks")]
    Marks,
    #[error("another program has changed nftables")]
    Generation,
}

/// A virtual IP that needs a local route from now on (true), or no longer (false).
pub(super) type RouteChange = (IpAddr, bool);

impl Programmed {
    /// Compares the namespace with `vips`, and changes what differs. The table is not read if the
    /// kernel shows that it is still as it was `known`.
    pub(super) fn sync(
        known: Option<Self>,
        (task, netns): (TaskId, Netns),
        backend: VipBackend,
        mut vips: TaskVips,
    ) -> Result<Self, NetworkError> {
        let of = || format!("task {task}");
        let failed = |cause| NetworkError::Rules { of: of(), cause };
        let drop_stale = |vips: &TaskVips| {
            flows::drop_stale(&netns, vips, backend)
                .map_err(|cause| NetworkError::Flows { of: of(), cause })
        };
        let mut needs_all = known.as_ref().is_some_and(|known| known.needs_all);
        let (mut nft, before, mut reassigned) = match known {
            Some(known) => (known.nft, Some((known.vips, known.generation)), known.reassigned),
            None => (Nft::open_in(netns.as_fd()).map_err(failed)?, None, Reassigned::default()),
        };
        let balancer = |cause| NetworkError::Balancer { of: of(), cause: Box::new(cause) };
        let mut services = (backend == VipBackend::Ipvs)
            .then(|| IpvsServices::open(&netns))
            .transpose()
            .map_err(balancer)?;
        let partial = vips.partial();
        if !needs_all && !partial.is_empty() {
            // The record may be missing, or younger than a flow, which must keep its backend.
            needs_all = Called::read(&mut nft).is_ok_and(|called| called.has_any(&partial))
                || services.as_mut().is_some_and(|it| it.exceeds_subsets(&vips))
                || drop_stale(&TaskVips { subsets: Vips::new(), ..vips.clone() })?
                    .has_any(&partial);
        }
        if needs_all {
            vips.subsets.clear();
        }
        // Services first, so that the first marked packet already reaches a backend.
        if let Some(services) = &mut services {
            services.sync(&vips.all()).map_err(balancer)?;
        }
        let intact_at = before
            .filter(|(before, _)| before.is_same(&vips) && before.subsets == vips.subsets)
            .map(|(_, generation)| generation);
        let mut generation = nft.generation().map_err(failed)?;
        if intact_at != Some(generation) {
            reassigned = Reassigned::default();
            let mut wanted = rules(backend, &vips.all(), Caller::of(task));
            wanted.fill(callers::contents(vips.callers.iter()));
            if sync_table(&mut nft, &wanted, None).map_err(failed)? != TableChange::None {
                generation = generation.wrapping_add(1);
            }
        }
        // An earlier daemon may have left anything there.
        let called_earlier = drop_stale(&vips)?;
        Ok(Self {
            task,
            netns,
            vips,
            nft,
            generation,
            reassigned,
            services,
            marks: None,
            called_earlier,
            needs_all,
            check_due: false,
        })
    }

    /// Fails if another program has changed nftables. Repairs IPVS, whose changes leave no trace.
    fn check(&mut self) -> Result<(), UpdateError> {
        if self.nft.generation()? != self.generation {
            return Err(UpdateError::Generation);
        }
        if let Some(services) = &mut self.services {
            services.sync(&self.vips.all())?;
        }
        Ok(())
    }

    /// Returns true if the task may have called one of these addresses.
    fn has_called(&mut self, addresses: &[IpAddr]) -> Result<bool, NftError> {
        Ok(!addresses.is_empty()
            && (self.called_earlier.has_any(addresses)
                || Called::read(&mut self.nft)?.has_any(addresses)))
    }

    /// Returns true if an [`update`](Self::update) to `vips` may have something to do.
    pub(super) fn is_behind(&self, vips: &TaskVips) -> bool {
        !self.vips.is_same(vips) || self.is_draining() || self.check_due
    }

    /// Returns true if removed backends wait for their connections to end.
    pub(super) fn is_draining(&self) -> bool {
        self.services.as_ref().is_some_and(IpvsServices::is_draining)
    }

    /// Applies what differs in `vips`, without reading what stays. Leaves the routes to the caller.
    pub(super) fn update(
        &mut self,
        mut vips: TaskVips,
        diffs: &mut SharedDiffs,
    ) -> Result<Vec<RouteChange>, UpdateError> {
        let checks = std::mem::take(&mut self.check_due);
        if checks {
            self.check()?;
        }
        if !self.needs_all && (checks || vips.subsets != self.vips.subsets) {
            self.needs_all = self.has_called(&vips.partial())?;
        }
        if self.needs_all {
            vips.subsets.clear();
        }
        let before = std::mem::replace(&mut self.vips, vips);
        let diff = diffs.between(&before, &self.vips);
        let changes = diff.changes(&before, &self.vips);
        let (backend, batch) = match &mut self.services {
            None => {
                let caller = Caller::of(self.task);
                (
                    VipBackend::Nftables,
                    nftables::transaction(&changes, caller, &mut self.reassigned),
                )
            }
            Some(services) => {
                let marks = diff.marks(self.marks.take()).ok_or(UpdateError::Marks)?;
                self.marks = Some(Arc::clone(&marks[1]));
                services.update([(&before, &marks[0]), (&self.vips, &marks[1])], &changes)?;
                (VipBackend::Ipvs, ipvs::transaction(&changes, marks))
            }
        };
        let callers = (before.callers != self.vips.callers)
            .then(|| callers::transaction(&before.callers, &self.vips.callers));
        for batch in callers.iter().chain([&batch]).filter(|batch| !batch.is_empty()) {
            self.nft.commit(batch)?;
            self.generation = self.generation.wrapping_add(1);
        }
        let stale = changes.iter().filter(|change| flows::may_be_stale(change, backend));
        let stale: Vec<_> = stale.map(|change| change.addr).collect();
        let routed = changes.iter().filter(|change| {
            backend == VipBackend::Ipvs && change.before.is_some() != change.now.is_some()
        });
        let routes = routed.map(|change| (change.addr, change.now.is_some())).collect();
        if self.has_called(&stale)? {
            self.called_earlier = flows::drop_stale(&self.netns, &self.vips, backend)?;
        }
        Ok(routes)
    }
}
