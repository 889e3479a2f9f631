//! Checks that the released make targets, metrics and items of the client library are still there.
//! `tests/interfaces` lists them.

mod client_library;
mod make_targets;
mod metrics;

use crate::tree::root;
use std::collections::BTreeSet;
use std::fs;

/// Returns the lines of a list. With `WEFT_RECORD` in the environment, it first gains today's.
fn released(list: &str, today: &BTreeSet<String>) -> BTreeSet<String> {
    let path = root().join("tests/interfaces").join(list);
    let mut lines: BTreeSet<String> =
        fs::read_to_string(&path).unwrap().lines().map(str::to_owned).collect();
    if std::env::var_os("WEFT_RECORD").is_some() {
        lines.extend(today.iter().cloned());
        let text: Vec<&str> = lines.iter().flat_map(|line| [line, "\n"]).collect();
        fs::write(&path, text.concat()).unwrap();
    }
    assert!(!lines.is_empty(), "{list} is empty");
    lines
}
