//! Parses environment variables: `NAME=value`, `NAME` taken from this process, and files of both.

use crate::value::shell_words::Words;
use std::collections::BTreeMap;
use weft_client::env::check_name;
pub(crate) use weft_client::env::{name, put};

/// Looks up a variable of this process.
pub(crate) type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Merges entries; the last entry for each name wins.
///
/// # Errors
/// An entry has no name.
pub(crate) fn merge(entries: &[String], lookup: Lookup<'_>) -> Result<Vec<String>, String> {
    let mut merged: Vec<String> = Vec::new();
    let mut positions = BTreeMap::new();
    for written in entries {
        let Some(entry) = resolve(written, lookup)? else {
            continue;
        };
        let at = *positions.entry(name(written)).or_insert(merged.len());
        match merged.get_mut(at) {
            Some(earlier) => *earlier = entry,
            None => merged.push(entry),
        }
    }
    Ok(merged)
}

/// Resolves a bare `NAME` from the current environment; it is omitted if unset, as in Docker.
///
/// # Errors
/// The name is invalid.
pub(crate) fn resolve(entry: &str, lookup: Lookup<'_>) -> Result<Option<String>, String> {
    check_name(name(entry))?;
    if entry.contains('=') {
        return Ok(Some(entry.to_owned()));
    }
    Ok(lookup(entry).map(|value| format!("{entry}={value}")))
}

/// Warns about names that programs can read but shells cannot, such as `1X` or `a/b`. Dots and
/// hyphens are allowed, since they are common in Java settings.
pub(crate) fn warning(env: &[String]) -> Option<String> {
    let usual = |name: &str| {
        let letters = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
        name.chars().all(letters) && !name.starts_with(|c: char| c.is_ascii_digit())
    };
    let odd: Vec<&str> = env.iter().map(|entry| name(entry)).filter(|name| !usual(name)).collect();
    (!odd.is_empty()).then(|| {
        format!(
            "shells ignore the environment variables {}: expected letters, digits and '_', not \
             starting with a digit",
            odd.join(", ")
        )
    })
}

/// Parses an env file: one entry per line, skipping empty lines and comments. Lines that start with
/// `export` were written for a shell and are parsed with shell quoting.
///
/// # Errors
/// A line is invalid. The error includes its number.
pub(crate) fn lines(text: &str) -> Result<Vec<String>, String> {
    let text = match text.contains('\n') {
        true => text.replace("\r\n", "\n"),
        // Classic Mac OS line endings.
        false => text.replace('\r', "\n"),
    };
    let mut entries = Vec::new();
    for (index, line) in text.split('\n').enumerate() {
        let line = line.trim_start();
        if line.trim_end().is_empty() || line.starts_with('#') {
            continue;
        }
        let parsed = match line.strip_prefix("export") {
            Some(rest) if rest.starts_with([' ', '\t']) => exported(rest),
            Some(_) | None => Ok(vec![line.to_owned()]),
        };
        let parsed = parsed.and_then(|parsed| {
            parsed.iter().try_for_each(|entry| check_name(name(entry)))?;
            Ok(parsed)
        });
        entries.extend(parsed.map_err(|reason| format!("line {}: {reason}", index + 1))?);
    }
    Ok(entries)
}

/// Parses the assignments after `export`.
fn exported(text: &str) -> Result<Vec<String>, String> {
    if text.contains(['$', '`']) {
        return Err(
            "shell variables are not expanded: remove \"export\", and write the value literally"
                .to_owned(),
        );
    }
    Ok(text.parse::<Words>()?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_entries_win_and_bare_names_come_from_the_environment() {
        let here = |name: &str| (name == "HOME").then(|| "/root".to_owned());
        let entries = ["A=1", "B=2", "HOME", "GONE", "A=3=4"].map(str::to_owned);
        assert_eq!(
            merge(&entries, &here),
            Ok(vec!["A=3=4".to_owned(), "B=2".to_owned(), "HOME=/root".to_owned()])
        );
        assert!(merge(&["=x".to_owned()], &here).is_err());
    }

    #[test]
    fn a_file_may_have_comments_and_empty_lines() {
        let read = |text: &str| lines(text).unwrap();
        let expected = ["A=1", "B=two words "];
        assert_eq!(read("# first\nA=1\n\n  B=two words \n"), expected);
        assert_eq!(read("A=1\r\n\r\n#\r\nB=two words \r\n"), expected);
        assert_eq!(read("A=1\rB=two words \r"), expected);
        assert_eq!(read("C=\"as it is\""), ["C=\"as it is\""]);
    }

    #[test]
    fn an_export_line_is_parsed_with_shell_quoting() {
        let file = "export A=1\nexport\tB='two words' C=\"3\"\nexported=4\n";
        assert_eq!(lines(file).unwrap(), ["A=1", "B=two words", "C=3", "exported=4"]);
    }

    #[test]
    fn names_are_checked_and_the_line_is_named() {
        for (file, part) in [
            ("A=1\nB C=2", "line 2: invalid name \"B C\""),
            ("A = 1", "line 1: invalid name \"A \""),
            ("\n=1", "line 2: invalid name \"\""),
            ("\"A\"=1", "without spaces or quotes"),
            ("export PATH=$PATH:/x", "line 1: shell variables"),
            ("export A='1", "not closed"),
        ] {
            let error = lines(file).unwrap_err();
            assert!(error.contains(part), "{file}: {error}");
        }
        let error = resolve("export A=1", &|_| None).unwrap_err();
        assert!(error.contains("remove \"export\""), "{error}");
        let env = ["A=1", "discovery.type=x", "1X=2"].map(str::to_owned);
        assert!(warning(&env).unwrap().contains("variables 1X:"));
        assert_eq!(warning(&env[..2]), None);
    }
}
