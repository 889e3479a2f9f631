//! `weft demo`, the first command that a new user runs.

use anyhow::Context;
use nix::sys::signal::Signal;
use nix::unistd::Pid;
use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Command, Output, Stdio};
use weft_rig::layout::Layout;
use weft_tests::weft_binary;

fn demo(args: &[&str]) -> anyhow::Result<Output> {
    Ok(Command::new(weft_binary()?).arg("demo").args(args).output()?)
}

fn ok(args: &[&str]) -> anyhow::Result<String> {
    let output = demo(args)?;
    let (out, err) =
        (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    anyhow::ensure!(output.status.success(), "weft demo {args:?}: {out}{err}");
    Ok(format!("{out}{err}"))
}

/// Removes the demo even if an assertion fails.
struct DemoGuard;

impl Drop for DemoGuard {
    fn drop(&mut self) {
        drop(demo(&["down"]));
    }
}

#[test]
fn the_demo_starts_responds_and_leaves_nothing_behind() -> anyhow::Result<()> {
    let before = kernel_objects()?;
    let down = DemoGuard;
    // A reboot leaves state, but no record of the demo.
    let left = Layout::demo().state.join("n1/state");
    fs::create_dir_all(&left)?;
    fs::write(left.join("node.json"), "of an earlier demo")?;
    ok(&["up"])?;
    let again = ok(&["up"])?;
    assert!(again.contains("already running"), "{again}");
    let status = ok(&["status"])?;
    for word in ["n1", "n5", "web", "redis", "whoami"] {
        assert!(status.contains(word), "{status}");
    }
    let pong = ok(&["exec", "whoami.1", "--", "redis-cli", "-h", "redis", "ping"])?;
    assert!(pong.contains("PONG"), "{pong}");
    let found = ok(&["exec", "n2", "--", "weft", "cluster", "info"])?;
    assert!(found.contains("n2"), "{found}");
    let killed = ok(&["kill", "leader"])?;
    let node = killed.split_whitespace().find(|word| word.starts_with('n')).unwrap_or_default();
    ok(&["start", node])?;
    let nodes = ok(&["exec", "n1", "--", "weft", "node", "ls"])?;
    assert_eq!(nodes.matches("Ready").count(), 5, "{nodes}");
    exec_forwards_signals()?;
    ok(&["down"])?;
    ok(&["down"])?;
    assert_eq!(kernel_objects()?, before);
    drop(down);
    Ok(())
}

/// `demo exec` forwards termination signals, and returns the command's exit code.
fn exec_forwards_signals() -> anyhow::Result<()> {
    for target in ["n1", "whoami.1"] {
        let mut exec = Command::new(weft_binary()?);
        exec.args(["demo", "exec", target, "--", "sh", "-c"]);
        exec.arg("trap 'echo asked to end; exit 3' TERM; echo begun; while :; do sleep 0.1; done");
        let mut exec = exec.stdout(Stdio::piped()).spawn()?;
        let mut lines = BufReader::new(exec.stdout.take().context("no output")?).lines();
        assert_eq!(lines.next().transpose()?.as_deref(), Some("begun"));
        let pid = Pid::from_raw(exec.id().try_into()?);
        nix::sys::signal::kill(pid, Signal::SIGTERM)?;
        assert_eq!(lines.next().transpose()?.as_deref(), Some("asked to end"));
        assert_eq!(exec.wait()?.code(), Some(3), "{target}");
    }
    Ok(())
}

/// Lists the demo's links, namespaces, mounts, tables and processes on this machine.
fn kernel_objects() -> anyhow::Result<Vec<String>> {
    let mut found = Vec::new();
    for args in [
        &["ip", "-o", "link"][..],
        &["ip", "netns", "list"],
        &["cat", "/proc/mounts"],
        &["nft", "list", "tables"],
        &["find", "/sys/fs/cgroup", "-type", "d", "-name", "weft*"],
        &["find", "/run", "/var/lib", "-maxdepth", "1", "-name", "weft-demo*"],
    ] {
        let output = Command::new(args[0]).args(&args[1..]).output()?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        found.extend(text.lines().filter(|l| l.contains("weft-demo")).map(str::to_owned));
    }
    Ok(found)
}
