//! Caches the metrics page, so that concurrent scrapes share it.

use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;
use weft_proto::metrics::Registry;

/// Maximum age of the cached page. Any client that reaches the port can request it, and rendering
/// takes a few milliseconds.
const MAX_AGE: Duration = Duration::from_secs(1);

/// Timeout for one section of the page; Prometheus waits for 10 s by default.
const PART_TIMEOUT: Duration = Duration::from_secs(3);

/// The cached metrics page.
#[derive(Clone, Debug)]
pub struct MetricsPage {
    registry: Registry,
    latest: Arc<Mutex<Option<(Instant, String)>>>,
}

impl MetricsPage {
    /// Renders the page from the collectors in `registry`.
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
