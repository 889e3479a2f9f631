//! Decimal numbers with exact arithmetic: floating point would round large values.

/// Decimal places that are read. More cannot change a result by a whole byte or nanosecond.
const MAX_PLACES: usize = 18;

/// A number such as `1`, `1.5`, `.5` or `1.`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Decimal<'a> {
    whole: &'a str,
    fraction: &'a str,
}

impl<'a> Decimal<'a> {
    /// Splits the leading number from the rest of `text`.
    pub(crate) fn split(text: &'a str) -> Option<(Self, &'a str)> {
        let (number, rest) = text.split_at(text.find(|c| !is_part(c)).unwrap_or(text.len()));
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let valid = !fraction.contains('.') && whole.len() + fraction.len() > 0;
        let fraction = fraction.get(..MAX_PLACES).unwrap_or(fraction);
        valid.then_some((Decimal { whole, fraction }, rest))
    }

    /// Multiplies by `unit` and rounds to the nearest integer; `None` on overflow.
    pub(crate) fn times(self, unit: u64) -> Option<u128> {
        let unit = u128::from(unit);
        let scale = 10_u128.pow(u32::try_from(self.fraction.len()).ok()?);
        let fraction = (integer(self.fraction)? * unit + scale / 2) / scale;
        integer(self.whole)?.checked_mul(unit)?.checked_add(fraction)
    }
}

/// Whether a character can be part of a number.
pub(crate) fn is_part(c: char) -> bool {
    c.is_ascii_digit() || c == '.'
}

fn integer(digits: &str) -> Option<u128> {
    if digits.is_empty() { Some(0) } else { digits.parse().ok() }
}
