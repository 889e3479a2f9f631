//! Converts durations, numbers and labels between Docker's representation and Weft's.

use crate::error::{ApiError, Result};
use weft_proto::spec::Labels;
use weft_proto::wire;

const NANOS_PER_MILLI: u64 = 1_000_000;

/// Converts a duration to nanoseconds.
pub(crate) fn nanos(millis: u64) -> i64 {
    i64::try_from(millis.saturating_mul(NANOS_PER_MILLI)).unwrap_or(i64::MAX)
}

/// Converts a duration to milliseconds, rounding up so that a short one does not become zero.
pub(crate) fn millis(field: &str, nanos: i64) -> Result<u64> {
    Ok(positive(field, nanos)?.div_ceil(NANOS_PER_MILLI))
}

/// Converts a signed number from a client, and rejects negative values.
pub(crate) fn positive(field: &str, number: i64) -> Result<u64> {
    u64::try_from(number)
        .map_err(|_| ApiError::invalid(format!("invalid {field} {number}: it is negative")))
}

/// Converts a number for Go's signed types.
pub(crate) fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

/// Converts a count that Weft stores in 32 bits.
pub(crate) fn count(field: &str, number: u64) -> Result<u32> {
    u32::try_from(number).map_err(|_| {
        let max = u32::MAX;
        ApiError::invalid(format!("invalid {field} {number}: expected at most {max}"))
    })
}

/// Converts labels to Docker's format.
pub(crate) fn labels(labels: &[wire::Label]) -> Labels {
    labels.iter().map(|label| (label.key.clone(), label.value.clone())).collect()
}

/// Converts labels from Docker's format.
pub(crate) fn wire_labels(labels: &Labels) -> Vec<wire::Label> {
    labels
        .iter()
        .map(|(key, value)| wire::Label { key: key.clone(), value: value.clone() })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_never_rounded_to_zero() {
        assert_eq!(millis("Delay", 5_000_000_000).unwrap(), 5000);
        assert_eq!(millis("Delay", 1).unwrap(), 1);
        assert_eq!(nanos(5000), 5_000_000_000);
        assert_eq!(nanos(u64::MAX), i64::MAX);
        let error = millis("Delay", -1).unwrap_err();
        assert_eq!(error.message, "invalid Delay -1: it is negative");
    }
}
