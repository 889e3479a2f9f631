//! Runs docker-py's own integration tests of Swarm mode on a daemon with Docker: `make docker-py`.
//!
//! Exactly the tests in `differences.txt` must fail. With `--peer` the tests run on Docker's Swarm
//! mode, where none may.
#![forbid(unsafe_code)]

use anyhow::{Context, bail, ensure};
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use weft_rig::Rig;
use weft_tests::{Docker, TIMEOUT, weft_binary};

const DIFFERENCES: &str = include_str!("differences.txt");
const PAGE: &str = include_str!("../../../docs/reference/swarm-differences.md");

const DIR: &str = "tests/integration/";
const FILES: [&str; 9] = [
    "api_config",
    "api_network",
    "api_secret",
    "api_service",
    "api_swarm",
    "models_networks",
    "models_nodes",
    "models_services",
    "models_swarm",
];

/// The images that the tests expect to be there. BusyBox stands in for them.
const IMAGES: [&str; 3] = ["alpine:3.10", "alpine:latest", "busybox:latest"];

/// That of Debian 12's Docker, which serves the tests' containers.
const API_VERSION: &str = "1.41";

/// The tests take about three minutes.
const TIME_LIMIT: Duration = Duration::from_secs(30 * 60);

fn main() -> anyhow::Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let (python, source, on_peer) = match args.as_slice() {
        [python, source] => (python, source, false),
        [python, source, peer] if peer == "--peer" => (python, source, true),
        _ => bail!("usage: docker_py PYTHON SOURCE_DIR [--peer]"),
    };
    let expected = if on_peer { BTreeSet::new() } else { documented_failures()? };
    let report = run_tests(python, Path::new(source), on_peer)?;
    let with = |outcome: &str| -> BTreeSet<&str> {
        let lines = report.lines().filter_map(|line| line.strip_prefix(outcome)?.strip_prefix(' '));
        lines.filter_map(|rest| rest.strip_prefix(DIR)?.split(' ').next()).collect()
    };
    let (passed, failed) = (with("PASSED"), &with("FAILED") | &with("ERROR"));
    let undocumented: Vec<_> = failed.difference(&expected).collect();
    ensure!(undocumented.is_empty(), "{report}\nthese tests must not fail: {undocumented:#?}");
    let outdated: Vec<_> = expected.difference(&failed).collect();
    ensure!(
        outdated.is_empty(),
        "{report}\nthese tests are listed, but did not fail: {outdated:#?}"
    );
    println!("{} tests pass, and {} fail as documented", passed.len(), failed.len());
    Ok(())
}

/// Returns the tests that may fail, and checks that the page has a row for each.
fn documented_failures() -> anyhow::Result<BTreeSet<&'static str>> {
    let topics = || PAGE.lines().filter_map(|row| row.strip_prefix("| ")?.split(" | ").next());
    let check = |line: &'static str| {
        let (test, topic) = line.split_once(' ').with_context(|| format!("{line} names no row"))?;
        let rows = topics().filter(|cell| cell.contains(topic.trim())).count();
        ensure!(rows == 1, "{test}: {rows} rows of swarm-differences.md are about {topic:?}");
        Ok(test)
    };
    DIFFERENCES.lines().filter(|line| !line.starts_with('#')).map(check).collect()
}

/// Runs pytest on a host of its own, and returns its report.
fn run_tests(python: &str, source: &Path, on_peer: bool) -> anyhow::Result<String> {
    let rig = Rig::new("dockerpy", &weft_binary()?)?;
    let host = rig.host("n1")?;
    let engine = Docker::start(&rig, &host)?;
    let applet = "#!/bin/sh\nexec busybox \"${0##*/}\" \"$@\"\n";
    let programs = ["bin/echo", "bin/top", "bin/true"].map(|path| (path, applet));
    for image in IMAGES {
        engine.import(image, &programs, &["ENV PATH=/bin", "CMD [\"sh\"]"])?;
    }
    let mut socket = engine.socket();
    if !on_peer {
        host.start_daemon_with(&["--container-engine", &socket.display().to_string()])?;
        host.wait_ready(TIMEOUT)?;
        socket = host.run_dir().join("docker.sock");
    }
    let mut pytest = Command::new(python);
    pytest
        .current_dir(source)
        .env("DOCKER_HOST", format!("unix://{}", socket.display()))
        .env("DOCKER_CONFIG", host.run_dir())
        .env("DOCKER_TEST_API_VERSION", API_VERSION)
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .args(["-m", "pytest", "-q", "-rpfE", "-p", "no:cacheprovider"])
        .args(FILES.map(|file| format!("{DIR}{file}_test.py")));
    let output = host.run_within(TIME_LIMIT, pytest)?;
    rig.down()?;
    // With any other exit code, pytest has not run all tests.
    ensure!(matches!(output.status.code(), Some(0 | 1)), "{}", output.combined());
    Ok(output.stdout)
}
