//! Kills a move at each of its steps, and repeats it until it is done.

use crate::applications::in_tests;
use crate::applications::site::Site;
use anyhow::{Context, bail, ensure};
use nix::sys::signal::Signal;
use std::io::Write;
use std::os::unix::fs::symlink;
use std::os::unix::process::ExitStatusExt;
use std::process::Command;
use std::{env, fs, iter};

/// Seconds after the last container has stopped. They aim at the last copy of directories, the
/// creation of networks and configs, the start of the release, and its tasks.
const DELAYS: [&str; 4] = ["0.2", "0.6", "1.5", "4"];

/// Far more than the steps of any of the applications.
const MAX_ATTEMPTS: usize = 40;

/// Repeats the `command` until it succeeds, and returns how often it was killed.
pub(super) fn repeat_until_done(
    site: &Site,
    command: impl Fn() -> anyhow::Result<Command>,
    mut log: &fs::File,
) -> anyhow::Result<usize> {
    let state = tempfile::tempdir()?;
    let dir = state.path();
    symlink(in_tests("scripts/docker-that-kills.sh"), dir.join("docker"))?;
    let usual = env::var_os("PATH").context("PATH is not set")?;
    let path = env::join_paths(iter::once(dir.to_owned()).chain(env::split_paths(&usual)))?;
    let mut delays = DELAYS.into_iter();
    let mut delay = delays.next();
    for kills in 0..MAX_ATTEMPTS {
        let mut attempt = command()?;
        attempt.env("PATH", &path).env("KILLS", dir).env("KILL_AFTER", delay.unwrap_or_default());
        let output = site.run(attempt)?;
        // The command may have failed before its first call.
        drop(fs::remove_file(dir.join("last-call")));
        writeln!(log, "{}", output.combined())?;
        if output.success() {
            ensure!(delay != Some(DELAYS[0]), "it was never killed after its containers stopped");
            return Ok(kills);
        }
        ensure!(
            output.status.signal() == Some(Signal::SIGKILL as i32),
            "the move fails after {kills} kills: {}",
            output.combined()
        );
        let reason = fs::read_to_string(dir.join("reason"))?;
        writeln!(log, "-- killed: {reason}")?;
        if reason.trim() == "timer" {
            delay = delays.next();
        }
    }
    bail!("the move is not done after {MAX_ATTEMPTS} attempts")
}
