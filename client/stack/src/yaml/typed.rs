//! Gives unquoted scalars the types that Docker's parser gives them, and prints them as Go does.

use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, Timelike};
use std::fmt;

/// An unquoted scalar that is neither a string nor null. `yes` and `22:22` are strings.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Typed {
    Bool(bool),
    Integer(i128),
    Float(f64),
    Time(DateTime<FixedOffset>),
}

impl Typed {
    /// Returns `None` for a string.
    pub(crate) fn of(text: &str) -> Option<Typed> {
        Some(match text {
            "true" | "True" | "TRUE" => Typed::Bool(true),
            "false" | "False" | "FALSE" => Typed::Bool(false),
            ".nan" | ".NaN" | ".NAN" => Typed::Float(f64::NAN),
            ".inf" | ".Inf" | ".INF" | "+.inf" | "+.Inf" | "+.INF" => Typed::Float(f64::INFINITY),
            "-.inf" | "-.Inf" | "-.INF" => Typed::Float(f64::NEG_INFINITY),
            "-0" => Typed::Float(-0.0),
            _ if text.starts_with('.') => {
                // Here an underscore must be between digits.
                let is_digit = |c: char| c.is_ascii_digit();
                let mut gaps = text.split('_').zip(text.split('_').skip(1));
                gaps.all(|(a, b)| a.ends_with(is_digit) && b.starts_with(is_digit)).then_some(())?;
                Typed::Float(float(&text.replace('_', ""))?)
            }
            _ if text.starts_with(|c: char| c.is_ascii_digit() || c == '+' || c == '-') => {
                let digits = text.replace('_', "");
                let time = time(text).map(Typed::Time);
                time.or_else(|| integer(&digits).map(Typed::Integer))
                    .or_else(|| float(&digits).map(Typed::Float))?
            }
            _ => return None,
        })
    }
}

/// Parses an integer of 64 bits. A leading zero makes it octal.
fn integer(text: &str) -> Option<i128> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text).to_ascii_lowercase();
    let (radix, digits) = [(16, "0x"), (8, "0o"), (2, "0b"), (8, "0"), (10, "")]
        .into_iter()
        .filter_map(|(radix, prefix)| Some((radix, unsigned.strip_prefix(prefix)?)))
        .find(|(_, digits)| digits.starts_with(|c: char| c.is_ascii_hexdigit()))?;
    let amount = i128::from(u64::from_str_radix(digits, radix).ok()?);
    let number = if text.starts_with('-') { -amount } else { amount };
    (unsigned.len() == text.len() || i64::try_from(number).is_ok()).then_some(number)
}

fn float(text: &str) -> Option<f64> {
    text.parse().ok().filter(|number: &f64| number.is_finite())
}

fn time(text: &str) -> Option<DateTime<FixedOffset>> {
    let (year, rest) = text.split_once('-')?;
    // chrono would skip spaces before numbers, and take offsets without a colon.
    let is_tidy = !rest.contains("- ") && !rest.ends_with(['z', 'C']);
    if year.len() != 4 || !year.bytes().all(|b| b.is_ascii_digit()) || !is_tidy {
        return None;
    }
    let zoned = text.replace('t', "T").replace('Z', "+00:00");
    let has_colon = zoned.bytes().nth_back(2) == Some(b':');
    let zoned = DateTime::parse_from_str(&zoned, "%Y-%m-%dT%H:%M:%S%.f%:z").ok();
    zoned.filter(|_| has_colon).or_else(|| {
        let day = || NaiveDate::parse_from_str(text, "%Y-%m-%d").ok()?.and_hms_opt(0, 0, 0);
        let local = NaiveDateTime::parse_from_str(text, "%Y-%m-%d %H:%M:%S%.f").ok().or_else(day);
        Some(local?.and_utc().fixed_offset())
    })
}

impl fmt::Display for Typed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Typed::Bool(flag) => write!(f, "{flag}"),
            Typed::Integer(number) => write!(f, "{number}"),
            Typed::Float(number) if number.is_infinite() => {
                f.write_str(if number > 0.0 { "+Inf" } else { "-Inf" })
            }
            Typed::Float(number) => {
                let scientific = format!("{number:e}");
                let (digits, exponent) = scientific.split_once('e').unwrap_or_default();
                match exponent.parse::<i32>().unwrap_or_default() {
                    -4..6 => write!(f, "{number}"),
                    exponent => write!(f, "{digits}e{exponent:+03}"),
                }
            }
            Typed::Time(time) => {
                let fraction = format!(".{:09}", time.nanosecond());
                let fraction = fraction.trim_end_matches('0').trim_end_matches('.');
                let offset = time.format("%z").to_string();
                let zone = if offset == "+0000" { "UTC" } else { &offset };
                write!(f, "{}{fraction} {offset} {zone}", time.format("%Y-%m-%d %H:%M:%S"))
            }
        }
    }
}
