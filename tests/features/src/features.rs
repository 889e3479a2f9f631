//! Checks that `make check` can reuse the dependencies that `make test` has built.

use anyhow::ensure;
use std::collections::BTreeSet;
use std::process::Command;

/// Lists the packages that a selection needs, each with its features.
fn resolve(selection: &str) -> anyhow::Result<BTreeSet<String>> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--locked", "--no-default-features", "--color=never", selection])
        .args(["--prefix=none", "--format={p} {f}"])
        .output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let tree = String::from_utf8(output.stdout)?;
    Ok(tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect())
}

#[test]
fn this_package_enables_the_features_of_the_whole_workspace() -> anyhow::Result<()> {
    let (own, all) = (resolve("--package=weft-features")?, resolve("--workspace")?);
    let lacking: Vec<_> = own.difference(&all).collect();
    ensure!(lacking.is_empty(), "these lack features in tests/features/Cargo.toml: {lacking:#?}");
    Ok(())
}
