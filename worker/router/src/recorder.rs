//! Records completed requests in the access log and the metrics.

use crate::access_log::LineBuffer;
use crate::completed_request::{Exchange, Recorder};
use crate::metrics::RequestCounts;

/// The recorder of one thread.
#[derive(Debug)]
pub(crate) struct ThreadRecorder {
    lines: LineBuffer,
    counts: RequestCounts,
}

impl ThreadRecorder {
    pub(crate) fn new(lines: LineBuffer, counts: RequestCounts) -> Self {
        Self { lines, counts }
    }

    /// Flushes buffered lines to the access log, until the future is dropped.
    pub(crate) async fn write_when_due(&self) {
        self.lines.write_when_due().await;
    }
}

impl Recorder for ThreadRecorder {
    fn record(&self, exchange: &Exchange<'_>) {
        if !exchange.is_probe {
            self.counts.add(exchange);
        }
        if exchange.logged {
            self.lines.add(exchange);
        }
    }
}
