//! Parses amounts of CPU and memory, and replica counts.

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

/// Parses sizes such as `1000`, `64k`, `64M`, `64MiB` or `1g` into bytes; units are powers of 1024,
/// as in Docker.
///
/// # Errors
/// The expected format.
pub(crate) fn bytes(text: &str) -> Result<u64, String> {
    let wrong = || "expected an amount of memory, e.g. 64M or 1G".to_owned();
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let number: u64 = number.parse().map_err(|_| wrong())?;
    let unit = unit.to_ascii_lowercase();
    let shift = match unit.as_str() {
        "" | "b" => 0,
        "k" | "kb" | "kib" => 10,
        "m" | "mb" | "mib" => 20,
        "g" | "gb" | "gib" => 30,
        "t" | "tb" | "tib" => 40,
        _ => return Err(wrong()),
    };
    number.checked_mul(1 << shift).ok_or_else(|| "the amount is too large".to_owned())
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
    fn memory_has_binary_units() {
        for (text, count) in [
            ("1000", 1000),
            ("64k", 64 << 10),
            ("64M", 64 << 20),
            ("64MiB", 64 << 20),
            ("1g", 1 << 30),
            ("2T", 2 << 40),
            ("0", 0),
        ] {
            assert_eq!(bytes(text), Ok(count), "{text}");
        }
        for text in ["", "M", "-1M", "1.5G", "1X", "99999999999T"] {
            assert!(bytes(text).is_err(), "{text}");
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
