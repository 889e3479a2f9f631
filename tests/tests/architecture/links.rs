//! Checks that the links in the documents, and the source paths that they name, lead somewhere.

use crate::tree::{assert_none, files, has_extension, read, root};
use std::path::Path;

/// A path in backticks that starts with one of these is a path of the checkout.
const TOP_LEVEL: [&str; 10] = [
    "proto/",
    "pki/",
    "manager/",
    "worker/",
    "client/",
    "daemon/",
    "deploy/",
    "docs/",
    "examples/",
    "tests/",
];

/// The text outside code blocks.
fn prose(text: &str) -> String {
    text.split("```").step_by(2).collect()
}

/// The anchors that GitHub derives from the headings.
fn anchors(text: &str) -> Vec<String> {
    let is_kept = |c: &char| c.is_alphanumeric() || ['-', '_'].contains(c);
    prose(text)
        .lines()
        .filter_map(|line| line.strip_prefix('#'))
        .map(|heading| heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-"))
        .map(|anchor| anchor.chars().filter(is_kept).collect())
        .collect()
}

fn is_broken(page: &Path, link: &str) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { page.to_owned() } else { page.with_file_name(file) };
    !root().join(&target).exists()
        || !(anchor.is_empty() || anchors(&read(&target)).iter().any(|found| found == anchor))
}

fn is_missing_path(code: &str) -> bool {
    TOP_LEVEL.iter().any(|dir| code.starts_with(dir))
        && !code.contains(['*', '{', ' '])
        && !root().join(code).exists()
}

fn violations(page: &Path, text: &str) -> Vec<String> {
    let text = prose(text);
    let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    let broken = links.filter(|link| !link.contains("://") && is_broken(page, link));
    let missing = text.split('`').skip(1).step_by(2).filter(|code| is_missing_path(code));
    broken
        .chain(missing)
        .map(|target| format!("{}: there is no {target}", page.display()))
        .collect()
}

#[test]
fn every_link_and_source_path_in_the_documents_exists() {
    let pages = files(Path::new("")).into_iter().filter(|path| has_extension(path, "md"));
    assert_none(pages.flat_map(|page| violations(&page, &read(&page))));
}

#[test]
fn a_missing_page_heading_or_source_file_is_found() {
    let count = |text| violations(Path::new("docs/README.md"), text).len();
    assert_eq!(count("[a](../CONTRIBUTING.md#commands), `pki/src/lib.rs`"), 0);
    assert_eq!(count("[a](nothing.md), [b](../CONTRIBUTING.md#nothing), `pki/src/no.rs`"), 3);
}
