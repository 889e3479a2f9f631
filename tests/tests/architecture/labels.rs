//! Checks that every label in the product's sources is in the list that the tests walk over.

use crate::tree::{assert_none, members, product_modules};
use weft_proto::label::KnownLabel;

/// How the keys of labels begin.
const FAMILIES: [&str; 5] = ["weft.", "traefik.", "com.df.", "com.docker.lb.", "com.docker.ucp."];

/// Texts that look like labels, and are none that Weft reads.
const OTHERS: &[&str] = &[
    // Names of files, hosts and secrets.
    "weft.sock",
    "weft.service",
    "weft.internal",
    "weft.local",
    "weft.invalid",
    "weft.issuer.",
    "weft.notify.",
    "weft.sign-in.",
    // Labels of containers, for other tools.
    "weft.slot",
    "weft.task.name",
    // Beginnings of labels, by which misspelled ones are refused.
    "weft.",
    "weft.backup",
    "weft.failover",
    "weft.bind.",
];
/// Beginnings of such texts: the secrets of ACME, and the package of the gRPC API.
const OTHER_FAMILIES: [&str; 2] = ["weft.acme.", "weft.v1"];

/// Returns the strings before a file's tests that begin like an unknown label.
fn unknown_labels(text: &str) -> Vec<&str> {
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let is_in_key = |c: char| c.is_ascii_alphanumeric() || ".-_".contains(c);
    code.split('"')
        .skip(1)
        .map(|string| string.split(|c| !is_in_key(c)).next().unwrap())
        .filter(|key| FAMILIES.iter().any(|family| key.starts_with(family)))
        .filter(|key| !OTHERS.contains(key))
        .filter(|key| !OTHER_FAMILIES.iter().any(|family| key.starts_with(family)))
        .filter(|key| !KnownLabel::ALL.iter().any(|label| label.matches(key)))
        .collect()
}

#[test]
fn every_label_in_the_sources_is_a_known_one() {
    let is_product = |member: &&str| !member.starts_with("tests") && !member.starts_with("deploy");
    let members = members();
    let mut violations = Vec::new();
    for member in members.iter().filter_map(|member| member.to_str()).filter(is_product) {
        for (module, text) in product_modules(member) {
            violations.extend(unknown_labels(&text).into_iter().map(|key| {
                format!("{member}, {module}: add {key} to the labels in proto/src/label.rs")
            }));
        }
    }
    assert_none(violations);
}

#[test]
fn a_new_label_is_found_and_a_member_of_a_known_family_is_not() {
    let text = r#"get("weft.backup.hook"); get("weft.http.host"); format!("weft.stack={name}")"#;
    assert_eq!(unknown_labels(text), ["weft.backup.hook"]);
}
