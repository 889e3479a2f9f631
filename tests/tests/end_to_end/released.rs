//! What a released version left on disks, and what programs written for it rely on, goes on working.

use anyhow::{Context, ensure};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;
use weft_rig::{Host, Rig};
use weft_tests::released::{Objects, Release, Script, Shell};
use weft_tests::{CEILING, weft_binary};

/// What the stored service reads from its secret.
const SECRET: &str = "released secret\n";

/// Starts the daemon of `host` and waits until it answers.
fn start(host: &Host, options: &[&str]) -> anyhow::Result<()> {
    host.start_daemon_with(options)?;
    Ok(host.wait_ready(CEILING)?)
}

/// The tasks that a host has records of.
fn tasks(host: &Host) -> BTreeSet<String> {
    let tasks = fs::read_dir(host.state_dir().join("tasks"));
    let names = tasks.into_iter().flatten().flatten();
    names.map(|task| task.file_name().to_string_lossy().into_owned()).collect()
}

/// What a program prints in the first task that begins and has an answer. Of `stored` tasks nothing runs: their
/// processes ended long ago, and others may have their numbers.
fn in_new_task(
    rig: &Rig,
    host: &Host,
    stored: &BTreeSet<String>,
    words: &[&str],
) -> anyhow::Result<String> {
    Ok(rig.wait_for(&format!("{words:?} in a task"), CEILING, || {
        tasks(host).difference(stored).find_map(|task| {
            let mut command = Command::new(words.first()?);
            command.args(words.iter().skip(1));
            let output = host.run_in_task(task, command).ok()??;
            output.success().then_some(output.stdout)
        })
    })?)
}

/// Every stored object is known to this manager, and a task of the service reads its secret.
fn finds_everything(
    rig: &Rig,
    release: &Release,
    manager: &Host,
    stored: &BTreeSet<String>,
) -> anyhow::Result<()> {
    let objects = Objects::parse(&fs::read_to_string(release.file("objects.json"))?)?;
    let found = Objects::ask(|question| Ok(manager.weft_ok(question)?))?;
    let missing = objects.missing_in(&found);
    ensure!(missing.is_empty(), "not as it was:\n{}", missing.join("\n"));
    let secret = in_new_task(rig, manager, stored, &["cat", "/run/secrets/password"])?;
    ensure!(secret == SECRET, "{secret:?}");
    Ok(())
}

#[test]
fn a_released_backup_comes_back_and_programs_and_people_go_on_with_it() -> anyhow::Result<()> {
    for release in Release::all()? {
        let rig = Rig::new("backup", &weft_binary()?)?;
        let (manager, client) = (rig.host("n1")?, rig.client()?);
        start(&manager, &[])?;
        let backup = release.file("cluster.backup");
        let own = manager.addr().to_string();
        let restore = ["cluster", "restore", "--advertise-addr", &own, text(&backup)?];
        manager.weft_ok(&restore)?;
        finds_everything(&rig, &release, &manager, &BTreeSet::new())?;

        let alice = Shell::new(&client, &weft_binary()?)?;
        fs::copy(release.file("alice.weft"), alice.dir().join("alice.weft"))?;
        for line in [
            "weft context import alice.weft",
            "weft --context alice service inspect web",
            "weft --context alice node update --label-add seen=alice n1",
        ] {
            let (exit, _, stderr) = alice.run(line)?;
            ensure!(exit == 0, "{line}: {stderr}");
        }

        let answers = Script::parse(&fs::read_to_string(release.file("answers.txt"))?)?;
        let broken = answers.replay(&Shell::new(&manager, &weft_binary()?)?)?;
        ensure!(broken.is_empty(), "programs break:\n{}", broken.join("\n"));
        rig.down()?;
    }
    Ok(())
}

#[test]
fn a_released_manager_starts_at_another_address_and_goes_on_without_the_others()
-> anyhow::Result<()> {
    for release in Release::all()? {
        let rig = Rig::new("manager", &weft_binary()?)?;
        rig.host("n1")?;
        let manager = rig.host("n2")?;
        release.unpack("manager.tar.gz", &manager.state_dir())?;
        let stored = tasks(&manager);
        start(&manager, &["--advertise-addr", &manager.addr().to_string()])?;
        manager.weft_ok(&["cluster", "init", "--force-new-cluster"])?;
        finds_everything(&rig, &release, &manager, &stored)?;
        rig.down()?;
    }
    Ok(())
}

#[test]
fn a_released_worker_runs_its_tasks_without_a_manager() -> anyhow::Result<()> {
    for release in Release::all()? {
        let rig = Rig::new("worker", &weft_binary()?)?;
        for name in ["n1", "n2"] {
            rig.host(name)?;
        }
        let worker = rig.host("n3")?;
        release.unpack("worker.tar.gz", &worker.state_dir())?;
        let stored = tasks(&worker);
        start(&worker, &[])?;
        let ask = ["curl", "-sS", "--fail", "http://127.0.0.1:8000/"];
        let page = in_new_task(&rig, &worker, &stored, &ask)?;
        ensure!(page.contains("task: cache.1"), "{page}");
        rig.down()?;
    }
    Ok(())
}

fn text(path: &Path) -> anyhow::Result<&str> {
    path.to_str().context("a path in words")
}
