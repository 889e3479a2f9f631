//! Looks for each released metric, with its labels, in the manual and in the sources.

use super::released;
use crate::tree::{assert_none, product_modules, read};
use std::collections::BTreeSet;
use std::path::Path;

/// The crates that export metrics.
const CRATES: [&str; 5] = ["daemon", "manager", "proto", "worker", "worker/router"];

/// Returns a line for each metric of the manual, and one for each of its labels.
fn documented(manual: &str) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for row in manual.lines().filter(|line| line.starts_with("| `weft_")) {
        let mut cells = row.split('|').skip(1).map(|cell| cell.split('`').skip(1).step_by(2));
        let (names, labels) = (cells.next().unwrap(), cells.next().unwrap());
        for name in names {
            lines.insert(name.to_owned());
            lines.extend(labels.clone().map(|label| format!("{name} {label}")));
        }
    }
    lines
}

/// Checks whether one file names both the metric and the label.
fn is_exported(line: &str, sources: &[String]) -> bool {
    let has_all = |text: &String| line.split(' ').all(|word| text.contains(&format!("\"{word}\"")));
    sources.iter().any(has_all)
}

#[test]
fn every_released_metric_is_still_exported_with_its_labels() {
    let today = documented(&read(Path::new("docs/reference/metrics.md")));
    let sources: Vec<String> = CRATES
        .into_iter()
        .flat_map(product_modules)
        .map(|(_, text)| text.split("#[cfg(test)]\nmod tests {").next().unwrap().to_owned())
        .filter(|text| text.contains("\"weft_"))
        .collect();
    let gone = released("metrics.txt", &today)
        .into_iter()
        .filter(|line| !today.contains(line) || !is_exported(line, &sources));
    assert_none(gone.map(|line| format!("the metric {line} was released, and must stay")));
}

#[test]
fn a_renamed_metric_or_label_is_found() {
    let lines = documented("| `weft_up`, `weft_age` | `node` | Whether `it` is up |");
    assert_eq!(Vec::from_iter(lines), ["weft_age", "weft_age node", "weft_up", "weft_up node"]);
    let sources = [r#"gauge("weft_up", [("host", name)])"#.to_owned()];
    assert!(is_exported("weft_up", &sources));
    assert!(!is_exported("weft_up node", &sources) && !is_exported("weft_age", &sources));
}
