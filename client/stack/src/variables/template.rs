//! Interpolates variables as Docker Compose does, in stack files and in env files.

use crate::limits::{Budget, MAX_DEPTH, Size};
use crate::variables::Lookup;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Maximum number of errors that are reported for one text.
const MAX_ERRORS: usize = 10;

/// An error in a template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TemplateError {
    /// Byte offset of the dollar sign.
    pub(crate) offset: usize,
    pub(crate) text: String,
}

/// What stays text, though Compose would reject or remove it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Keep {
    Nothing,
    /// A `${` that starts no variable.
    Malformed,
    /// That, and `$NAME` if the variable is not set.
    MalformedAndUnset,
}

/// An interpolated text.
#[derive(Debug, Default)]
pub(super) struct Expansion {
    pub(super) text: String,
    pub(super) errors: Vec<TemplateError>,
    /// Unset variables that were replaced by an empty string.
    pub(super) unset: BTreeSet<String>,
    /// Whether something stayed text because of [`Keep`].
    pub(super) kept: bool,
}

/// Interpolates all variables in `text`. The result is incomplete if `budget` runs out, which the
/// caller must check.
pub(super) fn expand(text: &str, lookup: Lookup<'_>, keep: Keep, budget: &Budget) -> Expansion {
    match pair_braces(text) {
        Ok(braces) => {
            let out = Expansion::default();
            let mut expander = Expander { text, braces, lookup, keep, budget, out };
            expander.template(0..text.len());
            expander.out
        }
        Err(error) => Expansion { errors: vec![error], ..Expansion::default() },
    }
}

/// Maps the offset of each `${` to that of its closing brace. Other braces nest too, as in the
/// default `{"a":1}`. This also limits the depth of the recursion that follows.
fn pair_braces(text: &str) -> Result<BTreeMap<usize, usize>, TemplateError> {
    let mut pairs = BTreeMap::new();
    // Each open `${`, with the number of other braces that are open inside it.
    let mut open: Vec<(usize, usize)> = Vec::new();
    let mut bytes = text.bytes().enumerate().peekable();
    while let Some((at, byte)) = bytes.next() {
        match (byte, open.last_mut()) {
            (b'$', _) => {
                if let Some((_, b'{')) = bytes.next_if(|(_, next)| b"${".contains(next)) {
                    open.push((at, 0));
                }
            }
            (b'{', Some((_, inner))) => *inner += 1,
            (b'}', Some((_, 0))) => pairs.extend(open.pop().map(|(start, _)| (start, at))),
            (b'}', Some((_, inner))) => *inner -= 1,
            _ => {}
        }
        if open.len() > MAX_DEPTH {
            let text = format!(
                "variables are nested too deeply (limit {MAX_DEPTH} levels): use fewer defaults \
                 within defaults"
            );
            return Err(TemplateError { offset: at, text });
        }
    }
    Ok(pairs)
}

/// Returns the variable name at the start of `text`, which may be empty.
fn name(text: &str) -> &str {
    let end = text.find(|c: char| c != '_' && !c.is_ascii_alphanumeric());
    if text.starts_with(|c: char| c.is_ascii_digit()) {
        ""
    } else {
        &text[..end.unwrap_or(text.len())]
    }
}

struct Expander<'a> {
    text: &'a str,
    braces: BTreeMap<usize, usize>,
    lookup: Lookup<'a>,
    keep: Keep,
    budget: &'a Budget,
    out: Expansion,
}

impl Expander<'_> {
    /// Appends the interpolation of a part of the text.
    fn template(&mut self, Range { mut start, end }: Range<usize>) {
        while let Some(length) = self.text[start..end].find('$') {
            if self.out.errors.len() >= MAX_ERRORS || self.budget.spend(Size::default()).is_err() {
                return;
            }
            self.out.text.push_str(&self.text[start..start + length]);
            start = self.dollar(start + length, end);
        }
        self.out.text.push_str(&self.text[start..end]);
    }

    /// Interpolates what starts with the dollar sign at `at`, and returns where it ends.
    fn dollar(&mut self, at: usize, end: usize) -> usize {
        let rest = &self.text[at + 1..end];
        if rest.starts_with('{') {
            return self.braced(at, end).unwrap_or_else(|text| self.malformed(at, end, text));
        }
        let name = name(rest);
        if name.is_empty() {
            self.out.text.push('$');
            return at + 1 + usize::from(rest.starts_with('$'));
        }
        match self.get(name) {
            None if self.keep == Keep::MalformedAndUnset => {
                self.out.kept = true;
                self.out.text.extend(["$", name]);
            }
            value => self.put(name, value),
        }
        at + 1 + name.len()
    }

    /// Interpolates `${NAME...}`, and returns where it ends, or why it is malformed.
    fn braced(&mut self, at: usize, end: usize) -> Result<usize, String> {
        let name = name(&self.text[at + 2..end]);
        if name.is_empty() {
            return Err("expected a variable name after \"${\": write $$ for a dollar sign".into());
        }
        let after = at + 2 + name.len();
        let (strict, operator) = match self.text.as_bytes()[after..end] {
            [b'}', ..] => {
                self.put(name, self.get(name));
                return Ok(after + 1);
            }
            [b':', operator @ (b'-' | b'+' | b'?'), ..] => (true, operator),
            [operator @ (b'-' | b'+' | b'?'), ..] => (false, operator),
            _ => {
                return Err(format!(
                    "\"${{{name}\" is not closed: add \"}}\", or a condition such as :-default"
                ));
            }
        };
        let close = self.closing(at, end);
        let close = close.ok_or_else(|| format!("\"${{{name}\" is not closed: add \"}}\""))?;
        let operand = after + usize::from(strict) + 1..close;
        // With a colon, an empty value counts as unset.
        match (operator, self.get(name).filter(|value| !strict || !value.is_empty())) {
            (b'+', Some(_)) | (b'-', None) => self.template(operand),
            (b'+', None) => {}
            (_, Some(value)) => self.out.text.push_str(&value),
            (_, None) => self.missing(at, name, operand),
        }
        Ok(close + 1)
    }

    /// Finds the brace that closes the `${` at `at`. If the braces of its line are unbalanced, that
    /// is the last one of the line.
    fn closing(&self, at: usize, end: usize) -> Option<usize> {
        let paired = self.braces.get(&at).copied().filter(|close| *close < end);
        let inside = &self.text[at..paired.unwrap_or(end)];
        match inside.split_once('\n') {
            None if paired.is_some() => paired,
            lines => lines.map_or(inside, |(line, _)| line).rfind('}').map(|i| at + i).or(paired),
        }
    }

    fn get(&self, name: &str) -> Option<String> {
        let value = (self.lookup)(name)?;
        Some(self.budget.spend(Size::text(value.len())).map(|()| value).unwrap_or_default())
    }

    fn put(&mut self, name: &str, value: Option<String>) {
        match value {
            Some(value) => self.out.text.push_str(&value),
            None => self.out.unset.extend([name.to_owned()]),
        }
    }

    fn malformed(&mut self, offset: usize, end: usize, text: String) -> usize {
        if self.keep == Keep::Nothing {
            self.out.errors.push(TemplateError { offset, text });
            // The rest cannot be parsed.
            return end;
        }
        self.out.kept = true;
        self.out.text.push('$');
        offset + 1
    }

    fn missing(&mut self, offset: usize, name: &str, reason: Range<usize>) {
        let start = self.out.text.len();
        self.template(reason);
        let reason = self.out.text.split_off(start);
        let colon = if reason.is_empty() { "" } else { ": " };
        let text = format!(
            "variable {name} has no value{colon}{reason}; set it in the environment, or in the \
             .env file next to the stack file; for a secret variable, use --secret-env {name} instead"
        );
        self.out.errors.push(TemplateError { offset, text });
    }
}

#[cfg(test)]
mod tests {
    use crate::limits::Budget;
    use crate::variables::Variables;

    fn here(name: &str) -> Option<String> {
        let value = match name {
            "A" => "a",
            "EMPTY" => "",
            "DOLLAR" => "$A",
            _ => return None,
        };
        Some(value.to_owned())
    }

    #[test]
    fn every_form_of_the_specification_is_replaced() {
        for (text, expected) in [
            ("$A", "a"),
            ("$A-b", "a-b"),
            ("${A}b$A", "aba"),
            ("${A:-b}${X:-b}${EMPTY:-b}", "abb"),
            ("${A-b}${X-b}${EMPTY-b}", "ab"),
            ("${X:-}", ""),
            ("${X:-${Y:-deep}}", "deep"),
            ("${X:-x${A}y}", "xay"),
            ("${A:+b}${X:+b}${EMPTY:+b}", "b"),
            ("${A+b}${X+b}${EMPTY+b}", "bb"),
            ("${A:?text}${A?text}${EMPTY?text}", "aa"),
            ("$$A $${A} a$$", "$A ${A} a$"),
            ("${SERVER_NAME:-example\\.com|localhost}|php$$", "example\\.com|localhost|php$"),
            ("Host(`${X:-a,b/c}`)", "Host(`a,b/c`)"),
            // A variable's value is not interpolated again.
            ("$DOLLAR", "$A"),
            ("{a} ü", "{a} ü"),
            ("^a.*$ $(date) $? $! $1 $ü $", "^a.*$ $(date) $? $! $1 $ü $"),
            ("${A:-{\"a\":{\"b\":1}}} ${X:-{\"a\":1}}", "a {\"a\":1}"),
            ("${A:-a{b} c", "a c"),
            // Compose miscounts or rejects these.
            ("${A:-{{.Node.ID}}} ${X:-{}} ${A}", "a {} a"),
            ("${X:-one\ntwo}", "one\ntwo"),
        ] {
            let variables = Variables::new(&here, false);
            assert_eq!(
                variables.replace(text, &Budget::default()).as_deref(),
                Ok(expected),
                "{text}"
            );
        }
    }

    #[test]
    fn only_variables_that_are_used_count_as_unset() {
        let variables = Variables::new(&here, false);
        let text = "$X ${Y} ${Z:-default} ${A:-$UNUSED} ${X:+$UNUSED} ${Q:-$USED}";
        variables.replace(text, &Budget::default()).unwrap();
        assert_eq!(variables.unset(), ["USED", "X", "Y"]);
    }

    #[test]
    fn every_error_suggests_a_fix() {
        for (text, offset, remedy) in [
            ("a ${}", 2, "write $$"),
            ("Host(`${NAME`)", 6, "is not closed"),
            ("${NAME", 0, "is not closed"),
            ("${NAME:-x", 0, "is not closed"),
            ("${NAME:?say why}", 0, "NAME has no value: say why; set it"),
            ("${EMPTY:?}", 0, "EMPTY has no value; set it"),
        ] {
            let variables = Variables::new(&here, false);
            let errors = variables.replace(text, &Budget::default()).unwrap_err();
            assert_eq!(errors[0].offset, offset, "{text}");
            assert!(errors[0].text.contains(remedy), "{text}: {errors:?}");
        }
        let both = Variables::new(&here, false).replace("${X:?} ${Y:?}", &Budget::default());
        assert_eq!(both.unwrap_err().len(), 2);
    }

    #[test]
    fn interpolation_can_be_disabled() {
        let variables = Variables::new(&here, true);
        assert_eq!(variables.replace("$A $? $$", &Budget::default()).as_deref(), Ok("$A $? $$"));
    }
}
