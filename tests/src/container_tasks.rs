//! Runs the tasks of a whole cluster as containers of one engine, which its nodes share.

use crate::{Docker, weft_binary};
use anyhow::Context;
use weft_rig::{ContainerTasks, Host, Rig};

/// Image of all tasks. It uses this machine's binaries, like the process runtime, so that a test
/// finds the same commands in both.
const IMAGE: &str = "machine:1";

/// Directory of `weft` in a container.
const WEFT: &str = "/weft";

/// Directories of this machine that a container sees.
const DIRS: [(&str, &str); 3] = [("/usr", "/usr"), ("/usr/lib", "/lib"), ("/usr/lib64", "/lib64")];

/// Starts the engine that this test binary is named after: `..._in_docker` or `..._in_podman`. It
/// runs outside of the cluster, so that it survives failures of the nodes.
pub(crate) fn start_engine(rig: &Rig, outside: &Host) -> anyhow::Result<Option<Docker>> {
    let engine = if program_is_named("_in_docker")? {
        Docker::start(rig, outside)?
    } else if program_is_named("_in_podman")? {
        Docker::start_podman(rig, outside)?
    } else {
        return Ok(None);
    };
    let path = format!("ENV PATH={WEFT}:/usr/sbin:/usr/bin");
    engine.import(IMAGE, &[], &[&path])?;
    Ok(Some(engine))
}

/// Makes a node use the engine for every task.
pub(crate) fn use_engine(node: &Host, engine: &Docker) -> anyhow::Result<()> {
    // Without a handler for SIGTERM, PID 1 uses up its whole grace period. Podman's init is a
    // separate package.
    let ends =
        if engine.is_podman() { ["--stop-grace-period", "1s"].as_slice() } else { &["--init"] };
    let weft =
        weft_binary()?.parent().context("weft has no parent directory")?.display().to_string();
    let mut create_options = ["--image", IMAGE, "--pull", "never"].map(str::to_owned).to_vec();
    create_options.extend(ends.iter().map(|word| (*word).to_owned()));
    for (source, target) in DIRS.into_iter().chain([(weft.as_str(), WEFT)]) {
        let mount = format!("type=bind,source={source},target={target},readonly");
        create_options.extend(["--mount".to_owned(), mount]);
    }
    node.run_containers(ContainerTasks { engine: engine.socket(), create_options });
    Ok(())
}

/// Returns true if the name of this test binary has this suffix, ignoring the hash that Cargo
/// appends.
pub(crate) fn program_is_named(suffix: &str) -> anyhow::Result<bool> {
    let me = std::env::current_exe().context("cannot find the test binary")?;
    let name = me.file_stem().map(|name| name.to_string_lossy());
    Ok(name.is_some_and(|name| name.contains(&format!("{suffix}-"))))
}
