//! Checks the node's certificate.

use crate::node::Paths;
use weft_cli::render::time;
use weft_pki::Keystore;
use weft_proto::finding::Finding;
use weft_proto::time::Timestamp;

/// Certificates are renewed at half of their lifetime, so if less than this fraction is left,
/// renewals have been failing.
const OVERDUE_DIVISOR: u32 = 4;

/// Validity period of a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Validity {
    pub(super) from: Timestamp,
    pub(super) until: Timestamp,
}

pub(super) fn evaluate(found: Result<Validity, String>, now: Timestamp) -> Finding {
    let about = "certificate";
    let Validity { from, until } = match found {
        Ok(validity) => validity,
        Err(reason) => {
            let says = format!("cannot read the certificate: {reason}");
            return Finding::warning(about, says, "");
        }
    };
    let shown = time::rfc3339(until);
    if now < from {
        return Finding::problem(
            about,
            format!("not valid before {}: this node's clock is wrong", time::rfc3339(from)),
            "synchronize the clock: timedatectl set-ntp true",
        );
    }
    if now >= until {
        return Finding::problem(
            about,
            format!("expired at {shown}: managers reject this node"),
            "renew it with \"weft cluster join --token TOKEN MANAGER:2377\"; tasks keep running",
        );
    }
    let says = format!("valid until {shown}");
    if until.since(now) < until.since(from) / OVERDUE_DIVISOR {
        let says = format!("{says}, but its renewal is overdue");
        let remedy =
            "check the connection to the managers, below, and the daemon log: journalctl -u weft";
        return Finding::warning(about, says, remedy);
    }
    Finding::ok(about, says)
}

pub(super) fn observe(paths: &Paths) -> Result<Validity, String> {
    // Load only the chain: the key is sealed on a manager with autolock.
    let chain = Keystore::new(paths.identity()).chain().map_err(|error| error.to_string())?;
    let validity = chain.validity().ok_or("it has no validity period")?;
    Ok(Validity { from: validity.0.into(), until: validity.1.into() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::finding::Grade;

    #[test]
    fn a_certificate_is_graded_by_its_remaining_lifetime() {
        let validity =
            Validity { from: Timestamp::from_millis(1_000), until: Timestamp::from_millis(9_000) };
        for (now, grade) in [
            (500, Grade::Problem),
            (2_000, Grade::Ok),
            (6_000, Grade::Ok),
            (8_000, Grade::Warning),
            (9_000, Grade::Problem),
        ] {
            let found = evaluate(Ok(validity), Timestamp::from_millis(now));
            assert_eq!(found.grade, grade, "at {now}: {found:?}");
        }
    }
}
