//! Checks that no decision reads one of Weft's own sentences: rewording must not change behavior.

use crate::tree::{assert_none, members, product_modules};
use std::collections::BTreeSet;

/// Modules that may look for words in a text, and whose words those are.
const READERS: &[(&str, &str, &str)] = &[
    ("proto", "convert::older_records", "releases without fields for reasons"),
    ("proto/restic", "error", "restic"),
    ("proto/restic", "process", "restic"),
    ("manager/commands", "user::oidc::answer", "Dex"),
    ("worker/network", "firewall::mesh_rules", "iptables"),
    ("worker/runtime", "engine::access", "the container engine"),
    ("worker/runtime", "engine::client", "the container engine"),
    ("client", "ssh::dial", "the greeting of a released protocol, which no user reads"),
    ("client", "ssh::login", "ssh"),
    ("client/cli", "command::image::engine", "the container engine"),
    ("client/cli", "command::registry::docker_credentials", "Docker's credential helpers"),
];

/// What precedes the pattern in a comparison of texts.
const COMPARISONS: [&str; 11] = [
    ".contains(",
    ".starts_with(",
    ".ends_with(",
    ".strip_prefix(",
    ".strip_suffix(",
    ".split_once(",
    ".rsplit_once(",
    ".split(",
    ".find(",
    " == ",
    " != ",
];

/// Checks whether `code` begins with a string that has a space after a word and before another word
/// or a placeholder.
fn begins_with_words(code: &str) -> bool {
    let code = code.trim_start().trim_start_matches('&').trim_start_matches("format!(");
    let Some(text) = code.trim_start().strip_prefix('"').and_then(|rest| rest.split('"').next())
    else {
        return false;
    };
    text.as_bytes().windows(3).any(|three| {
        matches!(three, [before, b' ', after]
            if (before.is_ascii_alphabetic() || b",:;".contains(before))
                && (after.is_ascii_alphabetic() || *after == b'{'))
    })
}

/// Returns the names of the constants that are phrases.
fn phrases(code: &str) -> impl Iterator<Item = &str> {
    code.split("const ").skip(1).filter_map(|rest| {
        let (name, rest) = rest.split_once(": ")?;
        let (kind, value) = rest.split_once(" =")?;
        (kind == "&str" && begins_with_words(value)).then_some(name)
    })
}

/// Returns the patterns of a file's comparisons that are phrases.
fn compared<'a>(code: &'a str, phrases: &BTreeSet<&str>) -> Vec<&'a str> {
    let patterns = COMPARISONS.iter().flat_map(|comparison| code.split(comparison).skip(1));
    let is_phrase = |pattern: &&str| {
        let is_in_path = |c: char| c.is_ascii_alphanumeric() || "_:".contains(c);
        let path = pattern.trim_start().trim_start_matches('&').split(|c| !is_in_path(c)).next();
        begins_with_words(pattern) || phrases.contains(path.unwrap().rsplit(':').next().unwrap())
    };
    patterns.filter(is_phrase).map(|pattern| pattern.trim_start().lines().next().unwrap()).collect()
}

#[test]
fn no_decision_reads_a_sentence_of_weft() {
    let members = members();
    let is_product = |member: &&str| !member.starts_with("tests") && !member.starts_with("deploy");
    let mut files = Vec::new();
    for member in members.iter().filter_map(|member| member.to_str()).filter(is_product) {
        for (module, text) in product_modules(member) {
            let code = text.split("mod tests {").next().unwrap().to_owned();
            files.push((member, module, code));
        }
    }
    let exported: BTreeSet<&str> = files
        .iter()
        .flat_map(|(_, _, code)| phrases(code).filter(|name| is_exported(code, name)))
        .collect();
    let mut violations = Vec::new();
    for (member, module, code) in &files {
        let found = compared(code, &exported.iter().copied().chain(phrases(code)).collect());
        if !READERS.iter().any(|reader| (reader.0, reader.1) == (member, module)) {
            violations.extend(found.iter().map(|pattern| {
                format!(
                    "{member}, {module}: {pattern}: decide by a value (proto/src/reason.rs), or name \
                     the program whose output this is in READERS"
                )
            }));
        } else if found.is_empty() {
            violations.push(format!("{member}, {module}: remove it from READERS"));
        }
    }
    assert_none(violations);
}

fn is_exported(code: &str, name: &str) -> bool {
    ["pub", ")"].iter().any(|visibility| code.contains(&format!("{visibility} const {name}: ")))
}

#[test]
fn a_phrase_is_found_as_a_literal_a_constant_and_a_format() {
    let code = r#"
        const AWAY: &str = "its daemon is away";
        const PREFIX: &str = "weft.http.";
        a.contains("still stopping");
        b == node::AWAY;
        c.starts_with(&format!("service {name}"));
        d.strip_prefix(PREFIX).split(", ");
    "#;
    let found = compared(code, &phrases(code).collect());
    assert_eq!(found, [r#""still stopping");"#, r#"&format!("service {name}"));"#, "node::AWAY;"]);
}
