//! Chooses the backends that a replica has for its own service until it calls it. Pure.
//!
//! If every replica had all others, the work for a service would grow with the square of its size,
//! although few services call themselves. A replica takes those that follow it in the ring of
//! addresses. So each backend is in equally many subsets, and a change concerns only these.

use super::Vip;
use crate::rules::lb_table::TABLE_SIZES;
use std::net::IpAddr;
use weft_proto::spec::VipScheduler;

/// Backends in a subset: one for each slot of the smallest table.
const SIZE: usize = TABLE_SIZES[0] as usize;

impl Vip {
    /// Returns the subset for the replica at this address, in its family; `None` if it would save
    /// nothing. The backends must be sorted.
    pub(crate) fn subset_for(&self, replica: IpAddr) -> Option<Vip> {
        let (v4, v6) = self.backends.split_at(self.backends.partition_point(IpAddr::is_ipv4));
        let ring = if replica.is_ipv4() { v4 } else { v6 };
        // With source hashing, a caller has one backend, which must not change with its first call.
        if ring.len() <= SIZE || self.scheduler == VipScheduler::Sh {
            return None;
        }
        let (lower, higher) = ring.split_at(ring.partition_point(|backend| *backend < replica));
        let mut backends: Vec<_> = higher.iter().chain(lower).take(SIZE).copied().collect();
        backends.sort_unstable();
        Some(Vip { scheduler: self.scheduler, backends })
    }
}
