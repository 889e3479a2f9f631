//! Formats the status of the ACME certificates of HTTP routes, as managers of release 0.2.0 report
//! it.

use crate::render::route::RouteRow;
use crate::render::time::rfc3339;
use weft_proto::object::AcmeCertificate;
use weft_proto::time::Timestamp;

/// Adds the certificate status to each route that uses ACME.
pub(crate) fn describe(rows: &mut [RouteRow], certificates: &[AcmeCertificate]) {
    for row in rows.iter_mut().filter(|row| !row.ordered.is_empty()) {
        let known = certificates.iter().find(|one| one.hosts == row.ordered);
        let text = state(known);
        row.status = format!("{}; {text}", row.status);
        row.certificate = Some(text);
    }
}

fn state(certificate: Option<&AcmeCertificate>) -> String {
    let Some(certificate) = certificate else {
        return "no certificate ordered".to_owned();
    };
    let again = minute(certificate.retry_at);
    match (certificate.valid, certificate.error.as_str()) {
        (None, "") => "certificate ordered".to_owned(),
        (None, error) => format!("no certificate: {error}; next attempt at {again}"),
        (Some((_, end)), "") => format!("certificate valid until {}", minute(end)),
        (Some((_, end)), error) => format!(
            "certificate valid until {}, its renewal failed: {error}; next attempt at {again}",
            minute(end)
        ),
    }
}

/// Formats a time to the minute, in UTC.
pub(crate) fn minute(at: Timestamp) -> String {
    let text = rfc3339(at).replace('T', " ");
    let minute: String = text.chars().take("2026-11-20 15:04".len()).collect();
    format!("{minute} UTC")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_status_shows_its_expiry_and_last_error() {
        let mut certificate = AcmeCertificate::default();
        assert_eq!(state(None), "no certificate ordered");
        assert_eq!(state(Some(&certificate)), "certificate ordered");
        certificate.error = "port 80 is closed".to_owned();
        certificate.retry_at = Timestamp::from_millis(60_000);
        let failed = "no certificate: port 80 is closed; next attempt at 1970-01-01 00:01 UTC";
        assert_eq!(state(Some(&certificate)), failed);
        let day = Timestamp::from_millis(86_400_000);
        certificate.valid = Some((Timestamp::default(), day));
        let renewal = state(Some(&certificate));
        let expected = "certificate valid until 1970-01-02 00:00 UTC, its renewal failed: port 80";
        assert!(renewal.starts_with(expected), "{renewal}");
        certificate.error.clear();
        let fine = "certificate valid until 1970-01-02 00:00 UTC";
        assert_eq!(state(Some(&certificate)), fine);
    }
}
