//! Measures the use of CPU and memory and the router's traffic, for `weft stats`.
//!
//! The node keeps one reading of its counters per [`STEP`], for an hour, and only in memory. Rates
//! are computed when a manager asks. Readings use files of the kernel, never the container engine.

mod reading;
mod report;

use crate::desired::Desired;
use parking_lot::Mutex;
use reading::Reading;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};
use tokio_util::sync::CancellationToken;
use weft_proto::metrics::Registry;
use weft_proto::stats::{POINTS, STEP};
use weft_proto::wire;
use weft_runtime::Runtime;

/// Requests share a reading for this long, so that many viewers cost no more than one.
const REUSE: Duration = Duration::from_secs(2);
/// Shortest period over which the current use of CPU is measured: five periods of a CPU limit.
const WINDOW_MIN: Duration = Duration::from_millis(500);
/// Longest such period. A viewer that asks more often never waits for a second reading.
const WINDOW_MAX: Duration = Duration::from_secs(15);
/// Timeout for the router's counters. Two of them fit into the time that a manager waits.
const ROUTER_TIMEOUT: Duration = Duration::from_millis(500);

/// Two readings, the earlier one first.
type Window = (Arc<Reading>, Arc<Reading>);

/// Takes readings and reports on them.
#[derive(Debug)]
pub struct Sampler {
    runtime: Arc<dyn Runtime>,
    metrics: Registry,
    /// Oldest first.
    history: Mutex<VecDeque<Arc<Reading>>>,
    /// The readings behind the last report.
    current: tokio::sync::Mutex<Option<Window>>,
}

impl Sampler {
    /// Creates a sampler of the tasks of `runtime`, and of the router that is among the `metrics`.
    pub fn new(runtime: Arc<dyn Runtime>, metrics: Registry) -> Self {
        Sampler { runtime, metrics, history: Mutex::default(), current: Default::default() }
    }

    /// Records the history until `end`.
    pub async fn run(self: Arc<Self>, end: CancellationToken) {
        let mut ticks = interval(STEP);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while end.run_until_cancelled(ticks.tick()).await.is_some() {
            let reading = self.read().await;
            self.record(reading);
        }
    }

    /// Reports the current use, and the last hour if the request asks for it.
    pub async fn report(
        &self,
        request: wire::NodeStatsRequest,
        desired: &Desired,
    ) -> wire::NodeStats {
        if request.task_traffic {
            let task_traffic = reading::task_traffic(&self.router_page().await);
            return wire::NodeStats { task_traffic, ..wire::NodeStats::default() };
        }
        let (before, now) = self.window().await;
        let mut past: Vec<Arc<Reading>> = self.history.lock().iter().cloned().collect();
        // A shared reading may be older than the last of the history.
        past.retain(|reading| reading.at <= now.at);
        report::report(&past, (&*before, &*now), desired.tasks.keys().copied(), request.history)
    }

    fn record(&self, reading: Arc<Reading>) {
        let mut history = self.history.lock();
        // A point lies between two readings, so there is one more of those.
        if history.len() > POINTS {
            history.pop_front();
        }
        history.push_back(reading);
    }

    async fn window(&self) -> Window {
        let mut current = self.current.lock().await;
        let before = match current.clone() {
            Some(window) if window.1.at.elapsed() < REUSE => return window,
            Some((_, last)) if last.at.elapsed() < WINDOW_MAX => last,
            Some(_) | None => {
                let first = self.read().await;
                sleep(WINDOW_MIN).await;
                first
            }
        };
        let window = (before, self.read().await);
        *current = Some(window.clone());
        window
    }

    async fn router_page(&self) -> String {
        let page = match self.metrics.source("router") {
            Some(router) => timeout(ROUTER_TIMEOUT, router.page()).await.unwrap_or_default(),
            None => Default::default(),
        };
        page.into_text()
    }

    async fn read(&self) -> Arc<Reading> {
        let page = self.router_page().await;
        let (runtime, at) = (Arc::clone(&self.runtime), Instant::now());
        let read = spawn_blocking(move || Reading::take(at, runtime.usage(), &page));
        // It fails only when the daemon stops.
        Arc::new(read.await.unwrap_or_else(|_| Reading::empty(at)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_runtime::fake::FakeRuntime;

    fn sampler() -> Sampler {
        Sampler::new(Arc::new(FakeRuntime::default()), Registry::default())
    }

    #[test]
    fn only_the_last_hour_is_kept() {
        let (sampler, start) = (sampler(), Instant::now());
        for step in 0..500_u32 {
            sampler.record(Arc::new(Reading::empty(start + STEP * step)));
        }
        let history = sampler.history.lock();
        let span = history.back().unwrap().at - history.front().unwrap().at;
        assert_eq!((history.len(), span), (POINTS + 1, Duration::from_secs(3600)));
    }

    #[tokio::test(start_paused = true)]
    async fn requests_in_quick_succession_share_their_readings() {
        let sampler = sampler();
        let (first, second) = (sampler.window().await, sampler.window().await);
        assert!(Arc::ptr_eq(&first.1, &second.1));
        tokio::time::advance(REUSE).await;
        let third = sampler.window().await;
        assert!(Arc::ptr_eq(&first.1, &third.0));
    }
}
