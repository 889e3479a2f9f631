//! Limits the lifetime of a connection to that of the certificate it was opened with, plus a grace
//! period.

use std::time::{Duration, SystemTime};

use rustls::pki_types::CertificateDer;
use rustls::time_provider::TimeProvider;

use crate::issue::validity_of;
use crate::timestamp;

/// Grace period after the peer's certificate has expired, for replies in flight: this fraction of
/// the certificate's lifetime, but at most five minutes. Peers that renew in time have opened a new
/// connection long before.
const GRACE_DIVISOR: u32 = 16;
const GRACE_MAX: Duration = Duration::from_secs(300);

/// Returns the remaining lifetime of a connection just accepted from the holder of `certificate`.
/// It is a duration from now rather than a wall-clock deadline, so a clock jump closes no
/// connection.
pub(super) fn time_left(certificate: &CertificateDer<'_>, clock: &dyn TimeProvider) -> Duration {
    let now = clock.current_time().map(timestamp::system_time);
    match (validity_of(certificate), now) {
        (Some((from, until)), Some(now)) => left(from, until, now),
        // No handshake succeeds with such a certificate, or without a clock.
        (None, _) | (_, None) => Duration::ZERO,
    }
}

fn left(from: SystemTime, until: SystemTime, now: SystemTime) -> Duration {
    let life = until.duration_since(from).unwrap_or_default();
    let rest = until.duration_since(now).unwrap_or_default();
    rest + (life / GRACE_DIVISOR).min(GRACE_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_outlives_the_certificate_by_a_sixteenth_of_its_life_or_five_minutes() {
        let second = Duration::from_secs(1);
        let from = SystemTime::UNIX_EPOCH + 1_000 * second;
        let lasts = |life, passed| left(from, from + life * second, from + passed * second);
        assert_eq!(lasts(16, 10), 7 * second);
        assert_eq!(lasts(86_400, 400), 86_300 * second);
        assert_eq!(lasts(16, 20), second, "accepted in its last moment");
    }
}
