//! Decides how long to wait before a failed order is retried. Pure.

use std::time::Duration;
use weft_proto::object::AcmeCertificate;

/// Backoff after each attempt, in minutes; the last value repeats. Let's Encrypt allows five failed
/// validations per host name and hour.
const BACKOFF_MINUTES: [u64; 5] = [1, 10, 30, 120, 360];

/// Backoff after the CA reported a rate limit.
pub(super) const RATE_LIMIT_BACKOFF: Duration = Duration::from_secs(3600);

/// The backoff is capped at the lifetime divided by this, for certificates that last only minutes.
pub(super) const PART_OF_LIFETIME: u32 = 10;

/// Returns the delay before the next attempt.
pub(super) fn retry_delay(certificate: &AcmeCertificate) -> Duration {
    let attempt = usize::try_from(certificate.attempts).unwrap_or(usize::MAX);
    let last = BACKOFF_MINUTES.len() - 1;
    let minutes = BACKOFF_MINUTES.get(attempt.saturating_sub(1).min(last));
    let pause = Duration::from_secs(60 * minutes.copied().unwrap_or_default());
    let lifetime = certificate.valid.map(|(begin, end)| end.since(begin));
    lifetime.map_or(pause, |lifetime| pause.min(lifetime / PART_OF_LIFETIME))
}
