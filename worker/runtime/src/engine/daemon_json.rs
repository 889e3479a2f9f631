//! Adds and removes Weft's entries in Docker's `daemon.json`, preserving all other text exactly.
//! Pure.

use crate::engine::RUNTIME;
use crate::engine::oci::OCI_RUNTIME;
use serde_json::{Value, json};
use std::path::Path;

const RUNTIMES: &str = "runtimes";
const LIVE_RESTORE: &str = "live-restore";

/// Entries to add.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Missing {
    /// The runtime.
    pub(super) runtime: bool,
    /// Keeps containers running while Docker restarts.
    pub(super) live_restore: bool,
}

/// Adds the missing entries, and returns which of them were added.
///
/// # Errors
/// The text is not a JSON object.
pub(super) fn merge(
    text: &str,
    program: &Path,
    missing: Missing,
) -> Result<(String, Missing), String> {
    let mut text = match text.trim() {
        "" => "{}\n".to_owned(),
        _ => text.to_owned(),
    };
    let known: Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
    let top =
        object_at(&text, None).filter(|_| known.is_object()).ok_or("it is not a JSON object")?;
    let added = Missing {
        runtime: missing.runtime && known[RUNTIMES].get(RUNTIME).is_none(),
        // An administrator who disabled it explicitly has a reason.
        live_restore: missing.live_restore && known.get(LIVE_RESTORE).is_none(),
    };
    if added.runtime {
        let entry = runtime_entry(program);
        text = match object_at(&text, Some(RUNTIMES)) {
            Some(runtimes) => insert(&text, runtimes, &entry),
            None => insert(&text, top, &format!("\"{RUNTIMES}\": {{{entry}}}")),
        };
    }
    if added.live_restore {
        text = insert(&text, top, &format!("\"{LIVE_RESTORE}\": true"));
    }
    match serde_json::from_str::<Value>(&text) {
        Ok(_) => Ok((text, added)),
        Err(error) => Err(format!("an entry cannot be added: {error}")),
    }
}

/// Removes the entries that [`merge`] added.
///
/// # Errors
/// The text is not a JSON object.
pub(super) fn remove(text: &str, program: &Path, added: Missing) -> Result<String, String> {
    let mut wanted: Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
    let top = wanted.as_object_mut().ok_or("it is not a JSON object")?;
    if added.runtime
        && let Some(runtimes) = top.get_mut(RUNTIMES).and_then(Value::as_object_mut)
    {
        runtimes.remove(RUNTIME);
        if runtimes.is_empty() {
            top.remove(RUNTIMES);
        }
    }
    if added.live_restore {
        top.remove(LIVE_RESTORE);
    }
    let entry = runtime_entry(program);
    let mut shorter = text.to_owned();
    for member in [
        added.runtime.then(|| format!("\"{RUNTIMES}\": {{{entry}}}")),
        added.runtime.then_some(entry),
        added.live_restore.then(|| format!("\"{LIVE_RESTORE}\": true")),
    ]
    .into_iter()
    .flatten()
    {
        let line = format!("\n  {member}");
        shorter = shorter.replacen(&format!("{line},"), "", 1).replacen(&line, "", 1);
    }
    // The file may have been reformatted since.
    let same = serde_json::from_str::<Value>(&shorter).is_ok_and(|left| left == wanted);
    Ok(if same { shorter } else { format!("{wanted:#}\n") })
}

/// Turns `live-restore` off explicitly, in a text that does not mention it.
///
/// # Errors
/// The text is not a JSON object.
pub(super) fn without_live_restore(text: &str) -> Result<String, String> {
    let top = object_at(text, None).ok_or("it is not a JSON object")?;
    Ok(insert(text, top, &format!("\"{LIVE_RESTORE}\": false")))
}

fn runtime_entry(program: &Path) -> String {
    let value = json!({ "path": program, "runtimeArgs": [OCI_RUNTIME] });
    format!("\"{RUNTIME}\": {value}")
}

/// Inserts a member at the start of the object whose opening brace is at `open`.
fn insert(text: &str, open: usize, member: &str) -> String {
    let (head, tail) = text.split_at(open + 1);
    let comma = if tail.trim_start().starts_with('}') { "" } else { "," };
    format!("{head}\n  {member}{comma}{tail}")
}

/// Finds the opening brace of the whole object, or of its member `name`.
fn object_at(text: &str, name: Option<&str>) -> Option<usize> {
    let (mut depth, mut start, mut last) = (0_u32, None, "");
    let mut escaped = false;
    for (at, byte) in text.bytes().enumerate() {
        match (start, byte) {
            (Some(_), _) if escaped => escaped = false,
            (Some(_), b'\\') => escaped = true,
            (Some(from), b'"') => (start, last) = (None, &text[from..at]),
            (Some(_), _) => {}
            (None, b'"') => start = Some(at + 1),
            (None, b'{') => {
                let wanted = match name {
                    None => depth == 0,
                    Some(name) => depth == 1 && last == name,
                };
                if wanted {
                    return Some(at);
                }
                depth += 1;
            }
            (None, b'[') => depth += 1,
            (None, b'}' | b']') => depth = depth.saturating_sub(1),
            // A value: the object that follows belongs to another member.
            (None, b',') => last = "",
            (None, _) => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: Missing = Missing { runtime: true, live_restore: true };

    fn added(text: &str) -> String {
        merge(text, Path::new("/usr/bin/weft"), ALL).unwrap().0
    }

    #[test]
    fn entries_are_added_and_removed_and_the_rest_is_preserved() {
        let nvidia =
            "{\n    \"runtimes\": { \"nvidia\": {\"path\": \"n\"} },\n    \"debug\": true\n}\n";
        for text in [
            "{}",
            "{ }\n",
            "{\"debug\":true}",
            nvidia,
            "{\"a\": \"{\\\"runtimes\\\": {\", \"b\": {\"runtimes\": {}}, \"runtimes\": {}}",
        ] {
            let merged = added(text);
            let value: Value = serde_json::from_str(&merged).unwrap();
            assert_eq!(value["live-restore"], true, "{merged}");
            let runtime = json!({ "path": "/usr/bin/weft", "runtimeArgs": ["oci-runtime"] });
            assert_eq!(value["runtimes"]["weft"], runtime, "{merged}");
            if !text.contains("\"runtimes\": {}") {
                let back = remove(&merged, Path::new("/usr/bin/weft"), ALL).unwrap();
                assert_eq!(back, text);
            }
        }
        assert!(added(nvidia).contains("\"nvidia\": {\"path\": \"n\"} },\n    \"debug\": true"));
    }

    #[test]
    fn an_empty_file_is_an_empty_object() {
        let value: Value = serde_json::from_str(&added("")).unwrap();
        assert_eq!(value["live-restore"], true);
    }

    #[test]
    fn an_explicitly_disabled_setting_stays_disabled() {
        let merged = added("{\"live-restore\": false}");
        let value: Value = serde_json::from_str(&merged).unwrap();
        assert_eq!(value["live-restore"], false);
    }

    #[test]
    fn an_invalid_file_is_not_modified() {
        let merged = |text| merge(text, Path::new("/usr/bin/weft"), ALL);
        assert!(merged("{\"debug\": true").is_err());
        assert_eq!(merged("[{}]"), Err("it is not a JSON object".to_owned()));
    }

    #[test]
    fn entries_are_removed_from_a_reformatted_file() {
        let value: Value = serde_json::from_str(&added("{\"debug\":true}")).unwrap();
        let back = remove(&value.to_string(), Path::new("/usr/bin/weft"), ALL).unwrap();
        assert_eq!(serde_json::from_str::<Value>(&back).unwrap(), json!({ "debug": true }));
    }
}
