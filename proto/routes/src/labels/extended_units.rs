//! Finds sizes and durations that release 0.2.0 cannot read. Each node's router reads the labels
//! itself, so an older one would drop the route.

use crate::labels::is_route_label;
use std::collections::BTreeMap;

/// Suffixes of the keys whose value is a size or a duration, in lowercase.
const KEYS: [&str; 5] =
    [".max-body", ".timeout", ".ratelimit.period", ".timeoutserver", ".timeouttunnel"];

/// The decimal point, and the letters of the units that 0.2.0 lacks: ns, us, d, w and T.
const EXTENDED: [char; 8] = ['.', 'n', 'u', 'µ', 'd', 'w', 't', 'T'];

/// Returns the key of a route label with a fraction, or with a unit that 0.2.0 lacks.
pub fn label_with_extended_units(labels: &BTreeMap<String, String>) -> Option<&str> {
    let is_extended = |key: &str, value: &str| {
        // Docker Flow Proxy numbers its keys: `com.df.timeoutServer.2`.
        let key = key.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.').to_lowercase();
        let value = value.trim();
        KEYS.iter().any(|suffix| key.ends_with(suffix))
            && value.contains(EXTENDED)
            && (weft_units::duration(value).is_ok() || weft_units::bytes(value).is_ok())
    };
    labels
        .iter()
        .find(|(key, value)| is_route_label(key) && is_extended(key, value))
        .map(|(key, _)| key.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_found(key: &str, value: &str) -> bool {
        label_with_extended_units(&[(key.to_owned(), value.to_owned())].into()).is_some()
    }

    #[test]
    fn fractions_and_new_units_are_found_in_every_dialect() {
        assert!(is_found("weft.http.timeout", "1.5s"));
        assert!(is_found("weft.http.upload.max-body", "1T"));
        assert!(is_found("com.df.timeoutServer.2", "1d"));
        assert!(is_found("traefik.http.middlewares.slow.rateLimit.period", "0.5s"));
    }

    #[test]
    fn older_syntax_and_other_labels_are_not() {
        assert!(!is_found("weft.http.timeout", "1m30s"));
        assert!(!is_found("weft.http.timeout", "soon"));
        assert!(!is_found("weft.http.max-body", "10MiB"));
        assert!(!is_found("weft.http.host", "1.5"));
        assert!(!is_found("app.timeout", "1.5s"));
    }
}
