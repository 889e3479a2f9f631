//! Parses CPU and replica counts.

use weft_proto::convert::MAX_REPLICAS;

const NANO: u64 = 1_000_000_000;

/// Parses CPUs such as `2`, `0.5` or `.25` into billionths of a CPU.
///
/// # Errors
/// The expected format.
pub(crate) fn nano_cpus(text: &str) -> Result<u64, String> {
    let wrong = || "expected a number of CPUs, e.g. 2 or 0.5".to_owned();
    let (whole, part) = text.split_once('.').unwrap_or((text, ""));
    let digits = |text: &str| text.bytes().all(|b| b.is_ascii_digit());
    if !digits(whole) || !digits(part) || whole.len() + part.len() == 0 {
        return Err(wrong());
    }
    if part.len() > 9 {
        return Err("expected at most nine decimal places".to_owned());
    }
    let number = |text: &str| match text {
        "" => Ok(0),
        text => text.parse::<u64>().map_err(|_| wrong()),
    };
    let whole = number(whole)?.checked_mul(NANO).ok_or_else(wrong)?;
    whole.checked_add(number(&format!("{part:0<9}"))?).ok_or_else(wrong)
}

/// Parses a replica count.
///
/// # Errors
/// The valid range.
pub(crate) fn replicas(text: &str) -> Result<u32, String> {
    match text.parse::<u32>() {
        Ok(count) if count <= MAX_REPLICAS => Ok(count),
        _ => Err(format!("expected a number from 0 to {MAX_REPLICAS}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpus_are_exact_to_the_billionth() {
        for (text, nano) in [
            ("2", 2 * NANO),
            ("0.5", NANO / 2),
            (".25", NANO / 4),
            ("1.", NANO),
            ("0", 0),
            ("0.000000001", 1),
        ] {
            assert_eq!(nano_cpus(text), Ok(nano), "{text}");
        }
        for text in ["", ".", "-1", "1e3", "a", "0.0000000001", "99999999999999"] {
            assert!(nano_cpus(text).is_err(), "{text}");
        }
    }

    #[test]
    fn replicas_are_bounded_on_both_sides() {
        assert_eq!(replicas("0"), Ok(0));
        assert_eq!(replicas("10000"), Ok(10_000));
        for text in ["-1", "10001", "", "two", "1.5"] {
            assert!(replicas(text).is_err(), "{text}");
        }
    }
}
