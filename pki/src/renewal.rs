//! Decides when a certificate must be renewed, with jitter, and when the trusted roots change.

use std::time::{Duration, SystemTime};

use weft_proto::wire;

use crate::{CLOCK_SKEW_ALLOWANCE, Credentials, TrustBundle, TrustBundleError};

/// The cluster's certificate policy, as sent by a manager.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    /// Version of the policy: the greater one is newer.
    pub version: u64,
    /// Trusted roots, the issuing one first.
    pub trust: TrustBundle,
    /// Lifetime of certificates.
    pub ttl: Duration,
}

/// Action for a certificate, by its age and by the cluster's policy.
#[derive(Clone, Debug)]
pub enum RenewalAction {
    /// Nothing to do yet: renew at this time.
    Later(SystemTime),
    /// Update the trusted roots, with the same certificate.
    UpdateTrust(Box<Credentials>),
    /// The certificate does not match the policy: renew soon, with jitter, so that nodes do not all
    /// renew together.
    Renew,
    /// Past the renewal time but still valid: renew immediately, and retry with backoff.
    Now,
    /// The certificate has expired.
    Expired {
        /// Time since the expiry.
        since: Duration,
    },
}

impl Policy {
    /// Reads a policy that a manager sent.
    ///
    /// # Errors
    /// Its roots cannot be used.
    pub fn read(wire: wire::CertificatePolicy) -> Result<Self, TrustBundleError> {
        Ok(Self {
            version: wire.version,
            trust: TrustBundle::from_der(wire.trusted_der)?,
            ttl: Duration::from_millis(wire.ttl_ms),
        })
    }

    /// Returns the longest possible lifetime of a certificate under this policy, which includes the
    /// backdating.
    fn longest(&self) -> Duration {
        let rounding = Duration::from_secs(1);
        self.ttl.saturating_add(CLOCK_SKEW_ALLOWANCE.min(self.ttl / 4)).saturating_add(rounding)
    }
}

/// Returns the action for the certificate `held` at `now`; `jitter` as in [`renew_at`].
pub fn renewal_action(
    held: &Credentials,
    policy: Option<&Policy>,
    now: SystemTime,
    jitter: f64,
) -> RenewalAction {
    let (from, until) = (held.not_before(), held.not_after());
    match renew_at(from, until, now, jitter) {
        RenewAt::Expired { since } => RenewalAction::Expired { since },
        RenewAt::Now => RenewalAction::Now,
        RenewAt::Later(at) => {
            policy.and_then(|policy| wanted(held, policy)).unwrap_or(RenewalAction::Later(at))
        }
    }
}

fn wanted(held: &Credentials, policy: &Policy) -> Option<RenewalAction> {
    let trusted = |trust: &TrustBundle| {
        let mut prints = trust.fingerprints();
        prints.sort_unstable();
        prints
    };
    if trusted(held.trust()) != trusted(&policy.trust) {
        // A certificate that none of those roots issued is replaced together with the trust bundle.
        return Some(match held.with_trust(policy.trust.clone()) {
            Ok(fresh) => RenewalAction::UpdateTrust(Box::new(fresh)),
            Err(_) => RenewalAction::Renew,
        });
    }
    let life = held.not_after().duration_since(held.not_before());
    let issued_otherwise = held.issuer() != policy.trust.first().digest().into();
    let lives_too_long = life.is_ok_and(|life| life > policy.longest());
    (issued_otherwise || lives_too_long).then_some(RenewalAction::Renew)
}

/// Action for a certificate by its age alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RenewAt {
    /// Nothing to do yet: renew at this time.
    Later(SystemTime),
    /// Past the renewal time but still valid: renew immediately, and retry with backoff.
    Now,
    /// The certificate has expired: the node needs a join token to return.
    Expired {
        /// Time since the expiry.
        since: Duration,
    },
}

/// Plans the renewal of a certificate valid from `not_before` until `not_after`.
///
/// The renewal time is between 50 % (`jitter` = 0) and 75 % (`jitter` = 1) of the lifetime: late
/// enough to be cheap, early enough to leave a quarter of it for retries while managers are down,
/// and spread so that nodes that joined together do not renew together. A `jitter` outside 0..=1 is
/// clamped. Choose it once per certificate.
pub fn renew_at(
    not_before: SystemTime,
    not_after: SystemTime,
    now: SystemTime,
    jitter: f64,
) -> RenewAt {
    if let Ok(since) = now.duration_since(not_after) {
        return RenewAt::Expired { since };
    }
    let lifetime = not_after.duration_since(not_before).unwrap_or_default();
    // A NaN would make the multiplication below panic.
    let jitter = if jitter.is_finite() { jitter } else { 0.0 };
    let moment = not_before + lifetime.mul_f64(0.5 + 0.25 * jitter.clamp(0.0, 1.0));
    if moment <= now { RenewAt::Now } else { RenewAt::Later(moment) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::time::UNIX_EPOCH;

    fn at(seconds: u64) -> SystemTime {
        UNIX_EPOCH + Duration::from_secs(seconds)
    }

    #[test]
    fn without_jitter_a_certificate_is_renewed_at_half_life() {
        assert_eq!(renew_at(at(1000), at(2000), at(1000), 0.0), RenewAt::Later(at(1500)));
    }

    #[test]
    fn with_full_jitter_a_quarter_of_the_lifetime_is_left() {
        assert_eq!(renew_at(at(1000), at(2000), at(1000), 1.0), RenewAt::Later(at(1750)));
    }

    #[test]
    fn past_its_renewal_time_a_certificate_is_renewed_immediately() {
        assert_eq!(renew_at(at(1000), at(2000), at(1999), 1.0), RenewAt::Now);
    }

    #[test]
    fn an_expired_certificate_reports_the_time_since_expiry() {
        assert_eq!(
            renew_at(at(1000), at(2000), at(2060), 0.3),
            RenewAt::Expired { since: Duration::from_secs(60) }
        );
    }

    #[test]
    fn a_clock_behind_the_certificate_waits() {
        assert_eq!(renew_at(at(1000), at(2000), at(10), 0.0), RenewAt::Later(at(1500)));
    }

    proptest! {
        #[test]
        fn no_times_and_no_jitter_panic(a: u32, b: u32, now: u32, jitter: f64) {
            let _ = renew_at(at(a.into()), at(b.into()), at(now.into()), jitter);
        }
    }
}
