//! Lists the places that delete data, spare copies or backups, so that none is added unnoticed. Each has
//! a row in `docs/reference/deletions.md`, with the fact that entitles it.

use crate::tree::{assert_none, product_modules};

/// A crate, the text by which it deletes, and the modules that may have that.
const DELETIONS: [(&str, &str, &[&str]); 7] = [
    // Volumes that a user has removed, the empty ones that data has left, and a node's own probe.
    (
        "worker",
        "runtime.remove_volume(",
        &["volumes::removal", "volumes::swap", "volumes::spare_dirs"],
    ),
    // The snapshots that the managers name.
    ("worker", "\"forget\"", &["volume_jobs::forget"]),
    ("worker", "\"prune\"", &["volume_jobs::forget"]),
    (
        "worker",
        " = Role::Trash",
        &[
            // The spare copies of a volume that a user has removed.
            "volumes::inventory",
            // The data of such a volume, after a day or for room.
            "volumes::removed_copies",
            // Copies that are incomplete, or empty.
            "volumes::swap",
            "volume_jobs::restore",
            // Those that a job names, and work directories.
            "volume_jobs::switch",
            "volume_jobs::reclaim_space",
        ],
    ),
    // `weft volume rm`.
    ("manager", "volume_removals.insert", &["volume::removal"]),
    // `weft volume discard`, and what `retention` finds needless.
    ("manager", "discard(planner", &["volume::job", "volume_jobs::schedule"]),
    // `weft backup rm`, and what `retention` finds expired.
    ("manager", "answer.expired =", &["volume_jobs::report"]),
];

#[test]
fn data_is_deleted_only_in_the_known_places() {
    assert_none(DELETIONS.into_iter().filter_map(|(member, text, allowed)| {
        let deletes =
            |source: &str| source.split("#[cfg(test)]\nmod tests {").next().unwrap().contains(text);
        let crates: &[&str] = if member == "manager" {
            &["manager", "manager/commands", "manager/core"]
        } else {
            &[member]
        };
        let modules =
            crates.iter().flat_map(|it| product_modules(it)).filter(|(_, source)| deletes(source));
        let mut found: Vec<String> = modules.map(|(module, _)| module).collect();
        let mut allowed = allowed.to_vec();
        found.sort();
        allowed.sort_unstable();
        (found != allowed)
            .then(|| format!("{member}: `{text}` is in {found:?}, instead of {allowed:?}"))
    }));
}
