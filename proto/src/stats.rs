//! Defines the periods of `weft stats`, and adds up measurements. They are only displayed, so they
//! stay in their wire form.

use crate::wire::{HttpTraffic, ResourceUsage, RouteStats};
use std::iter::repeat_n;
use std::time::Duration;

/// Time between two points of a history; about one pixel of a small plot of an hour.
pub const STEP: Duration = Duration::from_secs(30);
/// Maximum number of points of a history: one hour.
pub const POINTS: usize = 120;
/// Number of points that count as recent traffic: five minutes, so that a quiet site shows some.
pub const RECENT_POINTS: usize = 10;

impl ResourceUsage {
    /// Adds the use of another task.
    pub fn include(&mut self, other: &ResourceUsage) {
        let sum =
            |a: Option<u64>, b: Option<u64>| a.into_iter().chain(b).reduce(u64::saturating_add);
        self.nano_cpus = sum(self.nano_cpus, other.nano_cpus);
        self.memory_bytes = sum(self.memory_bytes, other.memory_bytes);
        add_history(&mut self.nano_cpus_history, &other.nano_cpus_history, u64::saturating_add);
        add_history(
            &mut self.memory_bytes_history,
            &other.memory_bytes_history,
            u64::saturating_add,
        );
    }
}

impl HttpTraffic {
    /// Returns the traffic of both.
    #[must_use]
    pub fn plus(self, other: HttpTraffic) -> HttpTraffic {
        HttpTraffic {
            requests: self.requests.saturating_add(other.requests),
            errors: self.errors.saturating_add(other.errors),
            duration_us: self.duration_us.saturating_add(other.duration_us),
        }
    }
}

impl RouteStats {
    /// Adds the traffic of another node.
    pub fn include(&mut self, other: &RouteStats) {
        self.recent = Some(self.recent.unwrap_or_default().plus(other.recent.unwrap_or_default()));
        add_history(&mut self.history, &other.history, HttpTraffic::plus);
    }
}

/// Adds two histories, which align at their ends.
fn add_history<T: Copy + Default>(sum: &mut Vec<T>, other: &[T], add: fn(T, T) -> T) {
    let missing = other.len().min(POINTS).saturating_sub(sum.len());
    sum.splice(..0, repeat_n(T::default(), missing));
    for (sum, more) in sum.iter_mut().rev().zip(other.iter().rev()) {
        *sum = add(*sum, *more);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histories_align_at_their_ends_and_unknown_values_add_nothing() {
        let usage = |memory_bytes: Option<u64>, history: &[u64]| ResourceUsage {
            memory_bytes,
            memory_bytes_history: history.to_vec(),
            ..ResourceUsage::default()
        };
        let mut sum = usage(Some(5), &[10]);
        sum.include(&usage(None, &[1, 2, 3]));
        sum.include(&usage(Some(2), &[100, 100]));
        assert_eq!(sum, usage(Some(7), &[1, 102, 113]));
    }
}
