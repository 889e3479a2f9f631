//! Parses env files: `.env`, and those listed in `env_file`.

use crate::variables::template;

/// A line `NAME=value`, or `NAME` alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EnvEntry {
    pub(crate) name: String,
    /// `None` if the value comes from the caller's environment.
    value: Option<String>,
    /// Whether the value is single-quoted, which disables interpolation.
    literal: bool,
}

impl EnvEntry {
    /// Returns the interpolated value.
    pub(crate) fn value(&self, lookup: impl Fn(&str) -> Option<String>) -> Option<String> {
        match &self.value {
            None => lookup(&self.name),
            Some(value) if self.literal => Some(value.clone()),
            Some(value) => Some(replace(value, &lookup)),
        }
    }
}

/// Interpolates variables that `lookup` knows or that have a default. Any other dollar sign is
/// kept, since password hashes often contain them.
fn replace(text: &str, lookup: &dyn Fn(&str) -> Option<String>) -> String {
    let mut out = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('$') {
        out.push_str(before);
        if before.ends_with('\\') {
            out.pop();
            out.push('$');
            rest = after;
        } else if let Some((value, tail)) = variable(after, lookup) {
            out.push_str(&value);
            rest = tail;
        } else {
            out.push('$');
            rest = after;
        }
    }
    out.push_str(rest);
    out
}

/// Parses the variable after a dollar sign, and returns its value and the remaining text; `None` if
/// it is unset.
fn variable<'t>(
    text: &'t str,
    lookup: &dyn Fn(&str) -> Option<String>,
) -> Option<(String, &'t str)> {
    let open = text.strip_prefix('{');
    let inner = open.unwrap_or(text);
    let (name, tail) = inner.split_at(template::name(inner));
    if name.is_empty() {
        return None;
    }
    let value = lookup(name);
    let plain = match open {
        Some(_) => tail.strip_prefix('}'),
        None => Some(tail),
    };
    if let Some(tail) = plain {
        return Some((value?, tail));
    }
    // With a colon, an empty value counts as unset.
    let strict = tail.strip_prefix(":-");
    let default = strict.or_else(|| tail.strip_prefix('-'))?;
    let end = closing(default)?;
    let value = value
        .filter(|value| strict.is_none() || !value.is_empty())
        .unwrap_or_else(|| replace(&default[..end], lookup));
    Some((value, &default[end + 1..]))
}

/// Finds the brace that closes a default value, which may contain nested variables.
fn closing(text: &str) -> Option<usize> {
    let mut open = 0;
    for (at, c) in text.char_indices() {
        match c {
            '{' => open += 1,
            '}' if open == 0 => return Some(at),
            '}' => open -= 1,
            _ => {}
        }
    }
    None
}

/// Parses all lines. Duplicate names are kept; the caller lets the later one win.
///
/// # Errors
/// The 1-based line number and a description.
pub(crate) fn entries(text: &str) -> Result<Vec<EnvEntry>, (usize, String)> {
    let mut entries = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        let number = text[..text.len() - rest.len()].matches('\n').count() + 1;
        let (line, next) = rest.split_once('\n').unwrap_or((rest, ""));
        let trimmed = line.trim_start();
        if trimmed.trim_end().is_empty() || trimmed.starts_with('#') {
            rest = next;
            continue;
        }
        let trimmed = trimmed.strip_prefix("export ").unwrap_or(trimmed);
        let (name, value) = match trimmed.split_once('=') {
            Some((name, value)) => (name.trim(), Some(value)),
            None => (trimmed.trim(), None),
        };
        if name.is_empty() || name.contains(char::is_whitespace) {
            let text = format!("invalid variable {name:?}: expected NAME=VALUE");
            return Err((number, text));
        }
        let Some(value) = value else {
            entries.push(EnvEntry { name: name.to_owned(), value: None, literal: false });
            rest = next;
            continue;
        };
        let value = value.trim_start_matches([' ', '\t']);
        let (value, literal, after) = match value.chars().next() {
            // A quoted value may span several lines.
            Some(quote @ ('"' | '\'')) => {
                let begin = text.len() - rest.len() + (line.len() - value.len()) + 1;
                let (value, length) = quoted(&text[begin..], quote).ok_or_else(|| {
                    (number, format!("the value of {name} has no closing {quote}: add it"))
                })?;
                let after = &text[begin + length..];
                (value, quote == '\'', after.split_once('\n').map_or("", |(_, next)| next))
            }
            Some(_) | None => (unquoted(value).to_owned(), false, next),
        };
        entries.push(EnvEntry { name: name.to_owned(), value: Some(value), literal });
        rest = after;
    }
    Ok(entries)
}

/// Parses `NAME=value` lines literally, like `docker run --env-file`.
pub(crate) fn raw_entries(text: &str) -> Vec<EnvEntry> {
    let lines =
        text.lines().map(str::trim_start).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let entry = |line: &str| {
        let (name, value) = match line.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (line.trim_end(), None),
        };
        EnvEntry { name: name.to_owned(), value, literal: true }
    };
    lines.map(entry).collect()
}

/// Removes a trailing comment, which starts after whitespace.
fn unquoted(value: &str) -> &str {
    let comment = [" #", "\t#"].iter().filter_map(|mark| value.find(mark)).min();
    value[..comment.unwrap_or(value.len())].trim_end()
}

/// Parses up to the closing quote, and returns the value and its length including the quote.
fn quoted(text: &str, quote: char) -> Option<(String, usize)> {
    let mut value = String::new();
    let mut chars = text.char_indices();
    while let Some((at, c)) = chars.next() {
        match c {
            c if c == quote => return Some((value, at + 1)),
            '\\' if quote == '"' => match chars.next()?.1 {
                'n' => value.push('\n'),
                'r' => value.push('\r'),
                't' => value.push('\t'),
                escaped @ ('"' | '\\') => value.push(escaped),
                other => value.extend(['\\', other]),
            },
            c => value.push(c),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Vec<(String, Option<String>)> {
        let here = |name: &str| (name == "HOME").then(|| "/root".to_owned());
        let entries = entries(text).unwrap();
        let value = |entry: &EnvEntry| (entry.name.clone(), entry.value(here));
        entries.iter().map(value).collect()
    }

    #[test]
    fn all_common_line_formats_are_parsed() {
        for (line, value) in [
            ("A=b", "b"),
            ("  export A = b c  # comment", "b c"),
            ("A=b#c", "b#c"),
            ("A=", ""),
            ("A=\"b c\" # comment", "b c"),
            ("A=\"b\\nc\\\"\"", "b\nc\""),
            ("A='b\\n$HOME'", "b\\n$HOME"),
            ("A=\"one\ntwo\"", "one\ntwo"),
            ("A=$HOME/x${HOME}", "/root/x/root"),
            ("A=\"$HOME\"", "/root"),
            ("A=$2y$05$abc$$ ${NONE}", "$2y$05$abc$$ ${NONE}"),
            ("A=${NONE:-x}/${HOME:-x}${NONE-}", "x//root"),
            ("A=${NONE:-${NONE:-$HOME}/y}z", "/root/yz"),
            ("A=${NONE:-x ${NONE:?x}", "${NONE:-x ${NONE:?x}"),
            ("A=\"\\$HOME\" ", "$HOME"),
            ("A=b=c", "b=c"),
        ] {
            let text = format!("# first\n\n{line}\nB=last\n");
            let expected = [("A", value), ("B", "last")];
            let expected = expected.map(|(name, value)| (name.to_owned(), Some(value.to_owned())));
            assert_eq!(read(&text), expected, "{line}");
        }
    }

    #[test]
    fn a_bare_name_comes_from_the_environment() {
        let expected = [("HOME".to_owned(), Some("/root".to_owned())), ("GONE".to_owned(), None)];
        assert_eq!(read("HOME\nGONE"), expected);
    }

    #[test]
    fn raw_lines_stay_as_they_are() {
        let entries = raw_entries("# x\n\n A=\"b\" $HOME # c\nHOME\n");
        let read: Vec<_> =
            entries.iter().map(|entry| entry.value(|_| Some("here".to_owned())).unwrap()).collect();
        assert_eq!(read, ["\"b\" $HOME # c", "here"]);
    }

    #[test]
    fn an_invalid_line_is_reported_by_number() {
        assert_eq!(entries("A=\"x\ny\"\nB C=1").unwrap_err().0, 3);
        let (line, text) = entries("A=1\nB='x\n").unwrap_err();
        assert_eq!(line, 2);
        assert!(text.contains("no closing '"), "{text}");
        assert!(entries("=1").is_err());
    }
}
