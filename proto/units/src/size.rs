//! Parses sizes such as `64M`.

use crate::decimal::Decimal;

const INVALID: &str = "expected a size, e.g. 64M or 1.5G";
const TOO_LARGE: &str = "the size is too large";

/// Parses a size such as `1000`, `64M`, `64 MiB` or `1.5gb` into bytes. Units are powers of 1024.
///
/// # Errors
/// The text is not a size, or it does not fit in 64 bits.
pub fn bytes(text: &str) -> Result<u64, &'static str> {
    let (number, unit) = Decimal::split(text).ok_or(INVALID)?;
    let shift = match unit.trim().to_ascii_lowercase().as_str() {
        "" | "b" => 0,
        "k" | "kb" | "kib" => 10,
        "m" | "mb" | "mib" => 20,
        "g" | "gb" | "gib" => 30,
        "t" | "tb" | "tib" => 40,
        _ => return Err(INVALID),
    };
    number.times(1 << shift).and_then(|bytes| u64::try_from(bytes).ok()).ok_or(TOO_LARGE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_binary_units_and_may_have_fractions() {
        for (text, expected) in [
            ("0", 0),
            ("1000", 1000),
            ("64k", 64 << 10),
            ("64 MiB", 64 << 20),
            ("1.5G", 3 << 29),
            (".5gb", 1 << 29),
            ("0.7k", 717),
            ("2T", 2 << 40),
            ("18446744073709551615", u64::MAX),
        ] {
            assert_eq!(bytes(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn malformed_and_oversized_sizes_are_rejected() {
        for text in ["", "M", ".", "-1M", "1X", "1,5G", "1.2.3G"] {
            assert_eq!(bytes(text), Err(INVALID), "{text}");
        }
        for text in ["18446744073709551616", "99999999T"] {
            assert_eq!(bytes(text), Err(TOO_LARGE), "{text}");
        }
    }
}
