//! Reports which version of a container engine a test really runs on, for `make engines`.

use crate::Docker;
use anyhow::Context;
use std::env::var_os;
use std::fs::File;
use std::io::Write;

/// Driver type that Docker shows when containerd stores its images.
const CONTAINERD_STORE: &str = "io.containerd.snapshotter";

/// Additional flags for `dockerd`, from `WEFT_DOCKERD_FLAGS`.
pub(crate) fn dockerd_flags() -> Vec<String> {
    let flags = var_os("WEFT_DOCKERD_FLAGS").unwrap_or_default();
    flags.to_string_lossy().split_whitespace().map(str::to_owned).collect()
}

/// Asks a running engine for its version, and prints it. If `WEFT_ENGINE_LOG` names a file, also
/// appends the name of the test and the version to it, separated by a tab.
pub(crate) fn report(engine: &Docker) -> anyhow::Result<()> {
    let info = engine.run(&["info", "--format", "{{.ServerVersion}} {{.DriverStatus}}"])?;
    let (number, driver) = info.split_once(' ').context("the engine reports no version")?;
    let name = if engine.is_podman() { "Podman" } else { "Docker" };
    let store = if driver.contains(CONTAINERD_STORE) { ", containerd image store" } else { "" };
    let version = format!("{name} {number}{store}");
    println!("container engine: {version}");

    let Some(path) = var_os("WEFT_ENGINE_LOG") else {
        return Ok(());
    };
    let test =
        var_os("NEXTEST_TEST_NAME").context("WEFT_ENGINE_LOG needs a newer cargo-nextest")?;
    // One write, since other tests append at the same time.
    let line = format!("{}\t{version}\n", test.to_string_lossy());
    let mut log = File::options().create(true).append(true).open(path)?;
    Ok(log.write_all(line.as_bytes())?)
}
