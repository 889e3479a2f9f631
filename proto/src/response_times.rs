//! Adds up the responses of a service, and chooses the paths that are worth keeping. Routers, nodes,
//! managers and clients all choose by these rules.

use crate::wire::{PathStats, ResponseTimes};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

/// Number of slow paths that are kept of a service, and of failing ones.
pub const KEPT_PATHS: usize = 16;
/// Number of each that all services share in a stored step or a report.
const SHARED_PATHS: usize = 320;

/// Drops paths until the services fit into one step or report. Each keeps its worst of both kinds.
pub fn share_paths<K>(services: &mut BTreeMap<K, ResponseTimes>) {
    let count = (SHARED_PATHS / services.len().max(1)).clamp(1, KEPT_PATHS);
    services.values_mut().for_each(|times| times.keep_worst(count));
}

impl PathStats {
    fn p95(&self) -> Option<Duration> {
        self.latencies.as_ref()?.percentile(95)
    }

    fn include(&mut self, other: &PathStats) {
        if let Some(latencies) = &other.latencies {
            self.latencies.get_or_insert_default().include(latencies);
        }
        self.duration_us = self.duration_us.saturating_add(other.duration_us);
        self.errors = self.errors.saturating_add(other.errors);
        if other.errors > 0 {
            self.error_status = other.error_status;
        }
    }
}

impl ResponseTimes {
    /// Adds the responses of another thread, node or step. The paths are then in the order of names.
    pub fn include(&mut self, other: &ResponseTimes) {
        if let Some(latencies) = &other.latencies {
            self.latencies.get_or_insert_default().include(latencies);
        }
        self.errors = self.errors.saturating_add(other.errors);
        self.has_more_paths |= other.has_more_paths;
        let mut paths: BTreeMap<String, PathStats> =
            mem::take(&mut self.paths).into_iter().map(|it| (it.path.clone(), it)).collect();
        for more in &other.paths {
            let new = || PathStats { path: more.path.clone(), ..PathStats::default() };
            paths.entry(more.path.clone()).or_insert_with(new).include(more);
        }
        self.paths = paths.into_values().collect();
    }

    /// Returns up to `count` paths, that with the highest 95th percentile first. Half of the places go
    /// to those that took the most time in all, which many paths of one request each cannot displace.
    pub fn slowest(&self, count: usize) -> Vec<&PathStats> {
        let mut paths: Vec<&PathStats> = self.paths.iter().collect();
        paths.sort_by_key(|path| Reverse(path.duration_us));
        let mut others = paths.split_off((count / 2).min(paths.len()));
        others.sort_by_cached_key(|path| Reverse(path.p95()));
        paths.extend(others);
        paths.truncate(count);
        paths.sort_by_cached_key(|path| Reverse(path.p95()));
        paths
    }

    /// Returns up to `count` paths with errors, that with the most first.
    pub fn failing(&self, count: usize) -> Vec<&PathStats> {
        let mut paths: Vec<&PathStats> = self.paths.iter().filter(|it| it.errors > 0).collect();
        paths.sort_by_key(|path| Reverse(path.errors));
        paths.truncate(count);
        paths
    }

    /// Keeps at most twice `count` paths: the slowest and the failing ones. Their order stays.
    pub fn keep_worst(&mut self, count: usize) {
        if self.paths.len() <= 2 * count {
            return;
        }
        let worst = self.slowest(count).into_iter().chain(self.failing(count));
        let worst: BTreeSet<String> = worst.map(|it| it.path.clone()).collect();
        self.paths.retain(|it| worst.contains(&it.path));
        self.has_more_paths = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::Latencies;

    fn path(name: &str, requests: u64, millis: u64, errors: u64) -> PathStats {
        let mut latencies = Latencies::default();
        (0..requests).for_each(|_| latencies.add(Duration::from_millis(millis)));
        PathStats {
            path: name.to_owned(),
            latencies: Some(latencies),
            duration_us: requests * millis * 1000,
            errors,
            error_status: 500,
        }
    }

    fn times(paths: impl IntoIterator<Item = PathStats>) -> ResponseTimes {
        ResponseTimes { paths: paths.into_iter().collect(), ..ResponseTimes::default() }
    }

    #[test]
    fn a_path_is_the_sum_of_all_nodes() {
        let mut sum = times([path("/b", 2, 5, 1)]);
        sum.include(&times([path("/b", 3, 5, 2), path("/a", 1, 5, 1)]));
        assert_eq!(sum, times([path("/a", 1, 5, 1), path("/b", 5, 5, 3)]));
    }

    #[test]
    fn neither_busy_paths_nor_single_requests_displace_the_slow_and_the_failing() {
        let busy = (0..50).map(|n| path(&format!("/busy/{n}"), 1000, 10, 0));
        let rare = times(busy.chain([path("/export", 1, 3000, 0)]));
        assert_eq!(rare.slowest(4)[0].path, "/export");

        let scanned = (0..50).map(|n| path(&format!("/scan/{n}"), 1, 900, 1));
        let mut all = times(scanned.chain([path("/search", 20, 300, 0), path("/pay", 9, 1, 2)]));
        all.keep_worst(4);
        assert!(all.has_more_paths && all.paths.len() <= 8);
        assert!(all.slowest(4).iter().any(|it| it.path == "/search"));
        assert_eq!(all.failing(4)[0].path, "/pay");
    }

    #[test]
    fn very_many_services_keep_their_worst_path_of_each_kind() {
        let own = times([path("/a", 1, 1, 0), path("/b", 1, 9, 0), path("/c", 1, 1, 1)]);
        let mut services: BTreeMap<u32, _> = (0..400).map(|n| (n, own.clone())).collect();
        share_paths(&mut services);
        assert!(services.values().all(|it| it.paths == own.paths[1..]));
    }
}
