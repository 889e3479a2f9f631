//! Edits lists of environment variables, whose entries are `NAME=value`.

/// Replaces the entry of the same name, or appends it.
pub fn put(env: &mut Vec<String>, entry: String) {
    match env.iter_mut().find(|old| name(old) == name(&entry)) {
        Some(old) => *old = entry,
        None => env.push(entry),
    }
}

/// Name of an entry.
pub fn name(entry: &str) -> &str {
    entry.split_once('=').map_or(entry, |(name, _)| name)
}

/// Rejects names that are empty or contain spaces, which come from shell syntax or typos.
pub fn check_name(name: &str) -> Result<(), String> {
    let wrong =
        |reason: &str| Err(format!("invalid name {name:?} of an environment variable: {reason}"));
    let odd = |c: char| c.is_whitespace() || c.is_control() || "\"'`=".contains(c);
    match name.strip_prefix("export") {
        _ if name.is_empty() => wrong("expected NAME=VALUE"),
        Some(rest) if rest.starts_with(char::is_whitespace) => wrong("remove \"export\""),
        Some(_) | None if name.contains(odd) => {
            wrong("expected NAME=VALUE without spaces or quotes")
        }
        Some(_) | None => Ok(()),
    }
}
