//! Splits env files into names and values, as Docker Compose does.

/// `NAME=value`, `NAME: value`, or `NAME` alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Statement<'t> {
    /// Number of its first line, from 1.
    pub(super) line: usize,
    /// That line without its indentation; empty if another statement comes first in it.
    pub(super) written: &'t str,
    pub(super) name: &'t str,
    pub(super) value: Value,
    /// Whether text after the closing quote is ignored.
    pub(super) has_leftover: bool,
    /// The value as it is written, with its comment; empty if it has quotes.
    pub(super) unquoted: &'t str,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Value {
    /// The value comes from the caller's environment.
    Inherited,
    Literal(String),
    /// Text with variables.
    Template(String),
}

/// An invalid statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SyntaxError {
    pub(super) line: usize,
    pub(super) text: String,
}

/// Iterates over the statements of a file. Duplicate names are kept.
pub(super) struct Statements<'t> {
    rest: &'t str,
    line: usize,
    /// Whether `rest` continues the line of a quoted value.
    in_line: bool,
    /// Whether lines are taken literally, like those of `docker run --env-file`.
    raw: bool,
}

impl<'t> Statements<'t> {
    pub(super) fn new(text: &'t str, raw: bool) -> Self {
        Statements { rest: text, line: 1, in_line: false, raw }
    }

    /// Continues at `rest`, which is a suffix of the remaining text.
    fn advance(&mut self, rest: &'t str) {
        let lines = self.rest[..self.rest.len() - rest.len()].matches('\n').count();
        self.line += lines;
        self.in_line &= lines == 0;
        self.rest = rest;
    }

    fn statement(&mut self) -> Result<Statement<'t>, String> {
        let written = if self.in_line { "" } else { split_line(self.rest).0 };
        let mut statement = Statement {
            line: self.line,
            written,
            name: "",
            value: Value::Inherited,
            has_leftover: false,
            unquoted: "",
        };
        if self.raw {
            (statement.name, statement.value) = match written.split_once('=') {
                Some((name, value)) => (name, Value::Literal(value.to_owned())),
                None => (written.trim_end(), Value::Inherited),
            };
            self.advance(split_line(self.rest).1);
            return Ok(statement);
        }
        let (name, rest) = split_name(self.rest);
        if name.contains(char::is_whitespace) {
            return Err(format!("invalid variable {name:?}: expected NAME=VALUE"));
        }
        statement.name = name;
        let Some(value) = rest.strip_prefix(['=', ':']) else {
            self.advance(rest);
            return Ok(statement);
        };
        let value = value.trim_start_matches(is_blank);
        let Some(quote) = value.chars().next().filter(|c| matches!(c, '"' | '\'')) else {
            let (value, rest) = split_line(value);
            statement.unquoted = value;
            let value = value.split_once(" #").map_or(value, |(value, _)| value).trim_end();
            statement.value = Value::Template(value.to_owned());
            self.advance(rest);
            return Ok(statement);
        };
        let (inner, rest) = quoted(&value[1..], quote)
            .ok_or_else(|| format!("the value of {name} has no closing {quote}: add it"))?;
        statement.value = match quote {
            '"' => unescape(inner),
            _ => Value::Literal(inner.replace("\\'", "'")),
        };
        statement.has_leftover = is_leftover(rest);
        self.advance(if statement.has_leftover { split_line(rest).1 } else { rest });
        self.in_line = true;
        Ok(statement)
    }
}

impl<'t> Iterator for Statements<'t> {
    type Item = Result<Statement<'t>, SyntaxError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.advance(self.rest.trim_start());
        while self.rest.starts_with('#') {
            self.advance(split_line(self.rest).1.trim_start());
        }
        if self.rest.is_empty() {
            return None;
        }
        Some(self.statement().map_err(|text| {
            self.rest = "";
            SyntaxError { line: self.line, text }
        }))
    }
}

fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\u{b}' | '\u{c}' | '\u{85}' | '\u{a0}')
}

fn is_name_char(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '_' | '.' | '-' | '[' | ']')
}

/// Splits before the first line break.
fn split_line(text: &str) -> (&str, &str) {
    text.split_at(text.find('\n').unwrap_or(text.len()))
}

/// Returns the name of a statement, and the text from its `=`, `:` or line break on.
fn split_name(text: &str) -> (&str, &str) {
    let exported = text.strip_prefix("export").filter(|rest| rest.starts_with(is_blank));
    let text = exported.unwrap_or(text).trim_start_matches(is_blank);
    // .NET has settings such as `Logging:Level=Debug`. Compose would end the name at the colon.
    let sections = text.trim_start_matches(|c| is_name_char(c) || c == ':');
    let end = match sections.starts_with('=') && !text[..text.len() - sections.len()].ends_with(':')
    {
        true => text.len() - sections.len(),
        false => text.find(['=', ':', '\n']).unwrap_or(text.len()),
    };
    let (name, rest) = text.split_at(end);
    (name.trim_end(), rest)
}

/// Checks whether the text after a closing quote is neither a comment nor another assignment.
fn is_leftover(text: &str) -> bool {
    let text = text.trim_start_matches(is_blank);
    if text.is_empty() || text.starts_with(['\n', '#']) {
        return false;
    }
    let (name, rest) = split_name(text);
    !(rest.starts_with(['=', ':']) && name.chars().all(is_name_char))
}

/// Splits at the closing quote, which may be in a later line.
fn quoted(text: &str, quote: char) -> Option<(&str, &str)> {
    let mut chars = text.char_indices();
    loop {
        match chars.next()? {
            (at, c) if c == quote => return Some((&text[..at], &text[at + 1..])),
            (_, '\\') => chars.next().map(drop)?,
            _ => {}
        }
    }
}

/// Replaces the escapes of a double-quoted value.
fn unescape(text: &str) -> Value {
    let mut out = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('\\') {
        out.push_str(before);
        let mut chars = after.chars();
        let escaped = chars.next().unwrap_or('\\');
        rest = chars.as_str();
        match escaped {
            'a' => out.push('\u{7}'),
            'b' => out.push('\u{8}'),
            'f' => out.push('\u{c}'),
            'n' => out.push('\n'),
            'r' => out.push('\r'),
            't' => out.push('\t'),
            'v' => out.push('\u{b}'),
            '"' | '\\' => out.push(escaped),
            '$' => out.push_str("$$"),
            // Three octal digits follow. Otherwise Compose drops the zero.
            '0' => match rest.get(..3).filter(|digits| !digits.starts_with('+')).map(octal) {
                Some(Some(c)) => {
                    out.push(c);
                    rest = &rest[3..];
                }
                Some(None) | None => out.push('\\'),
            },
            other => out.extend(['\\', other]),
        }
    }
    Value::Template(out + rest)
}

fn octal(digits: &str) -> Option<char> {
    u8::from_str_radix(digits, 8).ok().map(char::from)
}
