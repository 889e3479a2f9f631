//! Shares one page of metrics between those who ask for it at the same time.

use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;
use weft_proto::metrics::Registry;

/// Age up to which a page is served again: anybody who reaches the port can ask, and a page costs
/// some milliseconds.
const MAX_AGE: Duration = Duration::from_secs(1);

/// Time for a part of the page; Prometheus waits for 10 s by default.
const PART_TIMEOUT: Duration = Duration::from_secs(3);

/// The page of metrics, for any number of callers.
#[derive(Clone, Debug)]
pub struct MetricsPage {
    registry: Registry,
    latest: Arc<Mutex<Option<(Instant, String)>>>,
}

impl MetricsPage {
    /// Makes the page from the parts in `registry`.
    pub fn new(registry: Registry) -> Self {
        Self { registry, latest: Arc::default() }
    }

    /// Returns the page, at most a second old.
    pub(super) async fn text(&self) -> String {
        let mut latest = self.latest.lock().await;
        if let Some((_, text)) = latest.as_ref().filter(|(at, _)| at.elapsed() < MAX_AGE) {
            return text.clone();
        }
        let text = self.registry.page(PART_TIMEOUT).await.into_text();
        *latest = Some((Instant::now(), text.clone()));
        text
    }
}
