//! Parses CPU counts, integers and file modes in Compose syntax.

use std::str::FromStr;

const NANO: f64 = 1e9;

/// Parses a number of CPUs such as `0.5` into billionths.
///
/// # Errors
/// The expected format.
pub(crate) fn nano_cpus(text: &str) -> Result<u64, &'static str> {
    let wrong = "expected a number of CPUs, e.g. 2 or 0.5";
    text.parse().ok().and_then(|number: f64| whole(number * NANO)).ok_or(wrong)
}

/// Parses an integer.
///
/// # Errors
/// The expected format.
pub(crate) fn count<T: FromStr>(text: &str) -> Result<T, &'static str> {
    text.parse().map_err(|_| "expected a whole number")
}

/// Parses a limit with `parse`. A negative number means unlimited, which specs write as 0.
///
/// # Errors
/// Those of `parse`.
pub(crate) fn limit<T: Default, E>(
    parse: impl FnOnce(&str) -> Result<T, E>,
) -> impl FnOnce(&str) -> Result<T, E> {
    |text| {
        if text.parse::<i64>().is_ok_and(i64::is_negative) { Ok(T::default()) } else { parse(text) }
    }
}

/// Parses octal permissions: `0440`, `"0440"` or `0o440`.
///
/// # Errors
/// The value is not a valid mode, or it lacks the leading zero (`440`), so YAML would read it as
/// decimal.
pub(crate) fn mode(text: &str) -> Result<u32, String> {
    let wrong = || "expected permissions in octal, e.g. 0440".to_owned();
    let octal = text.strip_prefix("0o").or_else(|| text.strip_prefix('0'));
    let mode = match octal {
        Some("") => 0,
        Some(digits) => u32::from_str_radix(digits, 8).map_err(|_| wrong())?,
        // `docker stack config` writes modes in decimal (288 for 0440), so reject only numbers that
        // look like a typical octal mode.
        None if text.len() == 3 && text.bytes().all(|b| b"04567".contains(&b)) => {
            return Err(format!("without a leading zero this is a decimal number: write 0{text}"));
        }
        None => text.parse().map_err(|_| wrong())?,
    };
    match mode {
        0..=0o7777 => Ok(mode),
        _ => Err(wrong()),
    }
}

/// Rounds to an integer, within the range in which doubles are exact.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "checked right before")]
fn whole(number: f64) -> Option<u64> {
    (0.0..9e15).contains(&number).then(|| number.round() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpus_may_have_fractions() {
        assert_eq!(nano_cpus("0.0001"), Ok(100_000));
        assert_eq!(nano_cpus("8.00"), Ok(8_000_000_000));
        assert!(nano_cpus("2 cores").is_err());
    }

    #[test]
    fn permissions_are_octal_and_never_440_decimal() {
        for (text, expected) in
            [("0440", 0o440), ("0o440", 0o440), ("0", 0), ("288", 0o440), ("420", 0o644)]
        {
            assert_eq!(mode(text), Ok(expected), "{text}");
        }
        assert!(mode("440").unwrap_err().contains("write 0440"));
        for text in ["644", "0999", "rw", "", "99999"] {
            assert!(mode(text).is_err(), "{text}");
        }
    }
}
