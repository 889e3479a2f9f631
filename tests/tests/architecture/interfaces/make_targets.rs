//! Asks `make` what each released target would run.

use super::released;
use crate::tree::{assert_none, read, root};
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

/// The variables without which a target refuses to run.
fn variables(target: &str) -> &'static [&'static str] {
    match target {
        "data" => &["TRIAL=model"],
        "large" => &["TRIAL=files"],
        "soak" => &["TRIAL=calm"],
        _ => &[],
    }
}

fn targets() -> BTreeSet<String> {
    let text = ["Makefile", "tests/trials.mk"].map(|file| read(Path::new(file))).concat();
    let is_name = |name: &str| {
        !name.is_empty() && name.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-'))
    };
    let names = text.lines().filter_map(|line| Some(line.split_once(':')?.0));
    names.filter(|name| is_name(name)).map(str::to_owned).collect()
}

fn violation(target: &str) -> Option<String> {
    let output = Command::new("make")
        .args(["--dry-run", "CARGO=true", "FROM=HEAD", target])
        .args(variables(target))
        // Those of the `make` that runs this test, such as ONLY.
        .env_clear()
        .env("PATH", "/usr/bin:/bin")
        .current_dir(root())
        .output()
        .unwrap();
    let (commands, error) =
        [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it)).into();
    // A target that is only declared, or is the name of a directory, succeeds too.
    let does_nothing = commands.lines().all(|line| line.starts_with("make: "));
    (!output.status.success() || does_nothing).then(|| {
        format!("\"make {target}\" was released, and must keep working: {commands}{error}")
    })
}

#[test]
fn every_released_target_still_runs_something() {
    assert_none(released("make-targets.txt", &targets()).iter().filter_map(|it| violation(it)));
}

#[test]
fn a_target_that_is_gone_is_found() {
    assert!(violation("no-such-target").is_some() && violation("docs").is_some());
}
