//! Runs `tests/scripts/fetch-conda.sh` with a stand-in for micromamba.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

/// Installs a link `bin/weed` to a file that has the name of the requested package.
const MICROMAMBA: &str = r#"#!/bin/sh
mkdir -p "$5/bin" && echo "$9" >"$5/real" && ln -s ../real "$5/bin/weed"
"#;

#[test]
fn a_program_is_fetched_once_and_an_unknown_one_is_refused() -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    let micromamba = dir.path().join("micromamba");
    fs::write(&micromamba, MICROMAMBA)?;
    fs::set_permissions(&micromamba, Permissions::from_mode(0o755))?;
    let fetch = |program: &str| {
        Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/scripts/fetch-conda.sh"))
            .arg(program)
            .env("PATH", format!("{}:/usr/bin:/bin", dir.path().display()))
            .env("XDG_CACHE_HOME", dir.path())
            .output()
    };
    let weed = dir.path().join("weft/seaweedfs/weed");
    let printed = format!("{}\n", weed.display());
    assert_eq!(String::from_utf8(fetch("weed")?.stdout)?, printed);
    assert_eq!(fs::read_to_string(&weed)?, "seaweedfs=4\n");

    fs::remove_file(&micromamba)?;
    assert_eq!(String::from_utf8(fetch("weed")?.stdout)?, printed);
    let unknown = fetch("nginx")?;
    assert!(!unknown.status.success() && unknown.stdout.is_empty(), "{unknown:?}");
    Ok(())
}
