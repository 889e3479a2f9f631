//! Parses and interpolates variables according to the Compose Specification.

use crate::variables::Variables;

/// An error in a template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TemplateError {
    /// Byte offset of the dollar sign.
    pub(crate) offset: usize,
    pub(crate) text: String,
}

/// Interpolates all variables in `text`.
pub(super) fn replace(text: &str, variables: &Variables<'_>) -> Result<String, Vec<TemplateError>> {
    let mut replacer = Replacer { text, at: 0, variables, errors: Vec::new() };
    let replaced = replacer.template(false, true);
    if replacer.errors.is_empty() { Ok(replaced) } else { Err(replacer.errors) }
}

/// Returns the length of the variable name at the start of `text`.
pub(super) fn name(text: &str) -> usize {
    let inner = |b: u8| b == b'_' || b.is_ascii_alphanumeric();
    match text.bytes().next() {
        Some(first) if inner(first) && !first.is_ascii_digit() => {
            text.bytes().position(|b| !inner(b)).unwrap_or(text.len())
        }
        Some(_) | None => 0,
    }
}

struct Replacer<'a> {
    text: &'a str,
    at: usize,
    variables: &'a Variables<'a>,
    errors: Vec<TemplateError>,
}

impl<'a> Replacer<'a> {
    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    fn fault(&mut self, offset: usize, text: String) {
        self.errors.push(TemplateError { offset, text });
    }

    /// Parses to the end, or to the brace that closes a default value. `live` means that the result
    /// is used, so unset variables are recorded.
    fn template(&mut self, nested: bool, live: bool) -> String {
        let mut out = String::new();
        while let Some(c) = self.rest().chars().next() {
            match c {
                '}' if nested => break,
                '$' => {
                    let value = self.variable(live);
                    out.push_str(&value);
                }
                c => {
                    out.push(c);
                    self.at += c.len_utf8();
                }
            }
        }
        out
    }

    /// Parses the expression after a dollar sign.
    fn variable(&mut self, live: bool) -> String {
        let start = self.at;
        self.at += 1;
        if self.rest().starts_with('$') {
            self.at += 1;
            return "$".to_owned();
        }
        let braces = self.rest().starts_with('{');
        self.at += usize::from(braces);
        let length = name(self.rest());
        let name = &self.rest()[..length];
        self.at += length;
        if length == 0 {
            let text = if braces {
                "expected a variable name after \"${\""
            } else {
                "a single '$' starts a variable"
            };
            self.fault(start, format!("{text}: write $$ for a dollar sign"));
            return String::new();
        }
        match braces {
            true => self.braces(start, name, live),
            false if live => self.variables.wanted(name),
            false => String::new(),
        }
    }

    /// Reads the rest of `${NAME...}`, after the name.
    fn braces(&mut self, start: usize, name: &str, live: bool) -> String {
        // With a colon, an empty value counts as unset.
        let strict = self.rest().starts_with(':');
        self.at += usize::from(strict);
        let operator = self.rest().chars().next();
        let value = self.variables.get(name);
        let present = value.filter(|value| !strict || !value.is_empty());
        let result = match operator {
            Some('}') if !strict => {
                if live {
                    self.variables.wanted(name)
                } else {
                    String::new()
                }
            }
            Some('-') => {
                self.at += 1;
                let default = self.template(true, live && present.is_none());
                present.unwrap_or(default)
            }
            Some('+') => {
                self.at += 1;
                let other = self.template(true, live && present.is_some());
                present.map_or_else(String::new, |_| other)
            }
            Some('?') => {
                self.at += 1;
                let reason = self.template(true, live && present.is_none());
                if live && present.is_none() {
                    self.missing(start, name, &reason);
                }
                present.unwrap_or_default()
            }
            Some(_) | None => {
                let text = format!(
                    "\"${{{name}\" is not closed: add \"}}\", or a condition such as :-default"
                );
                self.fault(start, text);
                // The rest cannot be parsed.
                self.at = self.text.len();
                return String::new();
            }
        };
        if self.rest().starts_with('}') {
            self.at += 1;
        } else {
            self.fault(start, format!("\"${{{name}\" is not closed: add \"}}\""));
        }
        result
    }

    fn missing(&mut self, start: usize, name: &str, reason: &str) {
        let colon = if reason.is_empty() { "" } else { ": " };
        let text = format!(
            "variable {name} has no value{colon}{reason}; set it in the environment, or in the \
             .env file next to the stack file"
        );
        self.fault(start, text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        ] {
            let variables = Variables::new(&here, false);
            assert_eq!(variables.replace(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn only_variables_that_are_used_count_as_unset() {
        let variables = Variables::new(&here, false);
        let text = "$X ${Y} ${Z:-default} ${A:-$UNUSED} ${X:+$UNUSED} ${Q:-$USED}";
        variables.replace(text).unwrap();
        assert_eq!(variables.unset(), ["USED", "X", "Y"]);
    }

    #[test]
    fn every_error_suggests_a_fix() {
        for (text, offset, remedy) in [
            ("a$?", 1, "write $$"),
            ("$(date)", 0, "write $$"),
            ("$", 0, "write $$"),
            ("a ${}", 2, "write $$"),
            ("Host(`${NAME`)", 6, "is not closed"),
            ("${NAME", 0, "is not closed"),
            ("${NAME:-x", 0, "is not closed"),
            ("${NAME:?say why}", 0, "NAME has no value: say why; set it"),
            ("${EMPTY:?}", 0, "EMPTY has no value; set it"),
        ] {
            let variables = Variables::new(&here, false);
            let errors = variables.replace(text).unwrap_err();
            assert_eq!(errors[0].offset, offset, "{text}");
            assert!(errors[0].text.contains(remedy), "{text}: {errors:?}");
        }
        let both = Variables::new(&here, false).replace("${X:?} ${Y:?}");
        assert_eq!(both.unwrap_err().len(), 2);
    }

    #[test]
    fn interpolation_can_be_disabled() {
        let variables = Variables::new(&here, true);
        assert_eq!(variables.replace("$A $? $$").as_deref(), Ok("$A $? $$"));
    }
}
