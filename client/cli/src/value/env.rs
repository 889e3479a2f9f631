//! Parses environment variables: `NAME=value`, `NAME` taken from this process, and files of both.

use crate::value::words::Words;

/// Looks up a variable of this process.
pub(crate) type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Merges entries, of which the last one with a name wins.
///
/// # Errors
/// An entry without a name.
pub(crate) fn merge(entries: &[String], lookup: Lookup<'_>) -> Result<Vec<String>, String> {
    let mut merged: Vec<String> = Vec::new();
    for entry in entries {
        let Some(entry) = resolve(entry, lookup)? else {
            continue;
        };
        put(&mut merged, entry);
    }
    Ok(merged)
}

/// Replaces the entry of the same name, or appends it.
pub(crate) fn put(env: &mut Vec<String>, entry: String) {
    match env.iter_mut().find(|old| name(old) == name(&entry)) {
        Some(old) => *old = entry,
        None => env.push(entry),
    }
}

/// Name of an entry.
pub(crate) fn name(entry: &str) -> &str {
    entry.split_once('=').map_or(entry, |(name, _)| name)
}

/// Resolves `NAME` alone from this process; omitted if it is not set, as in Docker.
///
/// # Errors
/// A name that no program could ask for.
pub(crate) fn resolve(entry: &str, lookup: Lookup<'_>) -> Result<Option<String>, String> {
    check_name(name(entry))?;
    if entry.contains('=') {
        return Ok(Some(entry.to_owned()));
    }
    Ok(lookup(entry).map(|value| format!("{entry}={value}")))
}

/// Refuses names that are empty or have blanks, which come from shell syntax or typing errors.
fn check_name(name: &str) -> Result<(), String> {
    let wrong = |why: &str| Err(format!("invalid name {name:?} of an environment variable: {why}"));
    let odd = |c: char| c.is_whitespace() || c.is_control() || "\"'`".contains(c);
    match name.strip_prefix("export") {
        _ if name.is_empty() => wrong("expected NAME=VALUE"),
        Some(rest) if rest.starts_with(char::is_whitespace) => wrong("leave out \"export\""),
        Some(_) | None if name.contains(odd) => {
            wrong("expected NAME=VALUE without blanks or quotes")
        }
        Some(_) | None => Ok(()),
    }
}

/// Warns of variables that programs can read, but shells do not: `1X`, `a/b`. Dots and hyphens are
/// usual in the settings of Java programs.
pub(crate) fn warning(env: &[String]) -> Option<String> {
    let usual = |name: &str| {
        let letters = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
        name.chars().all(letters) && !name.starts_with(|c: char| c.is_ascii_digit())
    };
    let odd: Vec<&str> = env.iter().map(|entry| name(entry)).filter(|name| !usual(name)).collect();
    (!odd.is_empty()).then(|| {
        format!(
            "shells ignore the environment variables {}: expected letters, digits and '_', not \
             beginning with a digit",
            odd.join(", ")
        )
    })
}

/// Parses an env file: one entry per line, without empty lines and comments. Lines that begin with
/// `export` are read as a shell reads them, since they were written for one.
///
/// # Errors
/// The line that is wrong, and why.
pub(crate) fn lines(text: &str) -> Result<Vec<String>, String> {
    let text = match text.contains('\n') {
        true => text.replace("\r\n", "\n"),
        // Line ends of a classic Mac.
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
        entries.extend(parsed.map_err(|why| format!("line {}: {why}", index + 1))?);
    }
    Ok(entries)
}

/// Parses the assignments behind `export`.
fn exported(text: &str) -> Result<Vec<String>, String> {
    if text.contains(['$', '`']) {
        return Err(
            "variables of a shell are not expanded: leave out \"export\", and write the value as it \
             is"
            .to_owned(),
        );
    }
    Ok(text.parse::<Words>()?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_entries_win_and_names_alone_come_from_this_process() {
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
    fn a_line_for_a_shell_is_read_as_a_shell_reads_it() {
        let file = "export A=1\nexport\tB='two words' C=\"3\"\nexported=4\n";
        assert_eq!(lines(file).unwrap(), ["A=1", "B=two words", "C=3", "exported=4"]);
    }

    #[test]
    fn names_are_checked_and_the_line_is_named() {
        for (file, part) in [
            ("A=1\nB C=2", "line 2: invalid name \"B C\""),
            ("A = 1", "line 1: invalid name \"A \""),
            ("\n=1", "line 2: invalid name \"\""),
            ("\"A\"=1", "without blanks or quotes"),
            ("export PATH=$PATH:/x", "line 1: variables of a shell"),
            ("export A='1", "not closed"),
        ] {
            let error = lines(file).unwrap_err();
            assert!(error.contains(part), "{file}: {error}");
        }
        let error = resolve("export A=1", &|_| None).unwrap_err();
        assert!(error.contains("leave out \"export\""), "{error}");
        let env = ["A=1", "discovery.type=x", "1X=2"].map(str::to_owned);
        assert!(warning(&env).unwrap().contains("variables 1X:"));
        assert_eq!(warning(&env[..2]), None);
    }
}
