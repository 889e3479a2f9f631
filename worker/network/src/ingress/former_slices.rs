//! Keeps the host's routes to the slices of removed nodes for a moment. Pure.
//!
//! The connections to their tasks are [reset](crate::lost_tasks) in the ingress namespace, which a client's
//! segment reaches only by those routes.

use crate::lost_tasks::RESET_WITHIN;
use ipnet::Ipv4Net;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;

/// The slices of the last round, and those that have gone.
#[derive(Debug, Default)]
pub(super) struct FormerSlices {
    last: BTreeSet<Ipv4Net>,
    gone_at: BTreeMap<Ipv4Net, Instant>,
}

impl FormerSlices {
    /// Takes in the `present` slices, and returns those that have gone just now or a moment ago.
    pub(super) fn update(&mut self, present: &BTreeSet<Ipv4Net>, now: Instant) -> Vec<Ipv4Net> {
        if self.last != *present {
            self.gone_at.extend(self.last.difference(present).map(|slice| (*slice, now)));
            self.last.clone_from(present);
        }
        self.gone_at.retain(|_, at| now < *at + RESET_WITHIN);
        self.gone_at.keys().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slice_stays_for_as_long_as_a_reset_may_take() {
        let [kept, removed] = ["10.0.1.0/24", "10.0.2.0/24"].map(|net| net.parse().unwrap());
        let (mut former, now) = (FormerSlices::default(), Instant::now());
        assert_eq!(former.update(&[kept, removed].into(), now), []);
        assert_eq!(former.update(&[kept].into(), now), [removed]);
        assert_eq!(former.update(&[kept].into(), now + RESET_WITHIN / 2), [removed]);
        assert_eq!(former.update(&[kept].into(), now + RESET_WITHIN), []);
    }
}
