//! Compares the use of a resource in percent, since "0.65×" hides that it is 54% more. Pure.

use crate::report::Measurement;
use crate::stats::median;

/// Names the resource whose use was measured; `None` for a speed.
pub(super) fn resource(found: &Measurement) -> Option<&'static str> {
    match &*found.unit {
        "MB" | "KiB" => Some("memory"),
        "% of a core" => Some("CPU time"),
        _ => None,
    }
}

/// Returns "54% more" or "74% less". It compares the medians, which readers see beside it.
pub(super) fn difference(found: &Measurement) -> Option<String> {
    resource(found)?;
    let percent = 100.0 * (median(&found.values) / median(&found.peer.as_ref()?.values) - 1.0);
    Some(format!("{:.0}% {}", percent.abs(), if percent > 0.0 { "more" } else { "less" }))
}
