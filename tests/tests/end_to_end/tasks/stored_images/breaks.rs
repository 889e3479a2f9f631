//! Pushes and pulls that break off, and managers that lose what they had.

use super::{add_engine, images};
use anyhow::{Context, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs;
use std::path::PathBuf;
use std::process::Child;
use weft_rig::{DaemonState, Host};
use weft_tests::{Cluster, Docker, Workstation, peak_megabytes};

/// Writes the archive of an image with BusyBox and this much random data, in one compressed layer.
pub(super) fn write_archive(station: &Workstation<'_>, megabytes: u32) -> anyhow::Result<()> {
    let script = format!(
        r#"set -e; cd '{}'; rm -rf root; mkdir root; cp /bin/busybox root
        head -c {megabytes}M /dev/urandom >root/data
        python3 -c 'import gzip, hashlib, json, subprocess
tar, content = subprocess.Popen(["tar", "-C", "root", "-c", "."], stdout=subprocess.PIPE), hashlib.sha256()
with gzip.open("layer", "wb", compresslevel=0) as layer:
    while chunk := tar.stdout.read(1 << 20):
        content.update(chunk), layer.write(chunk)
rootfs = {{"type": "layers", "diff_ids": ["sha256:" + content.hexdigest()]}}
config = {{"Cmd": ["/busybox", "sleep", "999"], "StopSignal": "SIGKILL"}}
json.dump({{"architecture": "amd64", "os": "linux", "rootfs": rootfs, "config": config}}, open("c.json", "w"))
json.dump([{{"Config": "c.json", "Layers": ["layer"]}}], open("manifest.json", "w"))'
        rm -r root; tar -cf image.tar --remove-files layer c.json manifest.json"#,
        station.path("").display()
    );
    let output = station.host.sh(&["sh", "-c", &script])?;
    ensure!(output.success(), "{}", output.combined());
    Ok(())
}

/// Lets each of these hosts send a node 3 MB, and nothing more.
fn stall_after_a_while(node: &Host, senders: &[&Host]) -> anyhow::Result<()> {
    let rule =
        |host: &&Host| format!("ip saddr {} quota over 3 mbytes counter drop; ", host.addr());
    let rules: String = senders.iter().map(rule).collect();
    let table = format!(
        "table inet stall {{ chain input {{ type filter hook input priority -9; {rules} }}; }}"
    );
    let output = node.sh(&["nft", &table])?;
    ensure!(output.success(), "{}", output.combined());
    Ok(())
}

/// Waits until one of the senders has used up its quota.
fn stalled<'a>(cluster: &Cluster, node: &Host, senders: &[&'a Host]) -> anyhow::Result<&'a Host> {
    cluster.wait("a stalled transfer", || {
        let rules = node.sh(&["nft", "list", "table", "inet", "stall"]).ok()?.stdout;
        let rule = rules.lines().find(|it| it.contains("counter") && !it.contains("packets 0 "))?;
        senders.iter().copied().find(|host| rule.contains(&format!("{} ", host.addr())))
    })
}

fn let_pass(node: &Host) -> anyhow::Result<()> {
    ensure!(node.sh(&["nft", "delete", "table", "inet", "stall"])?.success());
    Ok(())
}

pub(super) fn start_push(station: &Workstation<'_>, name: &str) -> anyhow::Result<Child> {
    station.spawn(station.command("ada", &["image", "push", "--input", "image.tar", name])?)
}

pub(super) fn ends_with(push: Child, code: i32, expected: &str) -> anyhow::Result<()> {
    let output = push.wait_with_output()?;
    let said = String::from_utf8(output.stderr)?;
    ensure!(
        output.status.code() == Some(code) && said.contains(expected),
        "{}: {said}",
        output.status
    );
    Ok(())
}

fn blobs(manager: &Host) -> Vec<PathBuf> {
    let entries = fs::read_dir(manager.state_dir().join("images/blobs")).into_iter().flatten();
    entries.flatten().map(|entry| entry.path()).collect()
}

fn wait_for_copies(cluster: &Cluster, count: u64) -> anyhow::Result<()> {
    cluster.wait("copies on the managers", || {
        images(cluster).ok()?.iter().all(|image| image["copies"] == count).then_some(())
    })
}

#[test]
fn a_push_and_a_pull_by_podman_survive_the_loss_of_their_manager() -> anyhow::Result<()> {
    let cluster = Cluster::start("pushbreak", 3, 1)?;
    let (first, worker, client) = (cluster.first_manager(), &cluster.workers[0], &cluster.client);
    let _engine = add_engine(&cluster, worker, Docker::start_podman)?;
    let station = Workstation::new(client)?;
    station.add_user(&cluster, "ada", &["--role", "operator"])?;
    let managers: Vec<&Host> = cluster.managers.iter().collect();
    // The client uses the first manager of its bundle.
    let bundle: serde_json::Value = serde_json::from_slice(&fs::read(station.path("ada"))?)?;
    let addr = bundle["managers"][0].as_str().context("no managers")?;
    let used = managers
        .iter()
        .find(|it| addr.starts_with(&format!("{}:", it.addr())))
        .context(addr.to_owned())?;

    write_archive(&station, 12)?;
    stall_after_a_while(used, &[client])?;
    let push = start_push(&station, "interrupted")?;
    stalled(&cluster, used, &[client])?;
    kill(Pid::from_raw(push.id().try_into()?), Signal::SIGINT)?;
    ends_with(push, 130, "push it again to continue")?;
    let_pass(used)?;
    assert_eq!(images(&cluster)?.len(), 0);
    ends_with(start_push(&station, "interrupted")?, 0, "resuming after")?;

    write_archive(&station, 12)?;
    stall_after_a_while(used, &[client])?;
    let push = start_push(&station, "app")?;
    stalled(&cluster, used, &[client])?;
    used.kill_daemon()?;
    let_pass(used)?;
    ends_with(push, 0, "retrying")?;
    used.start_daemon()?;
    wait_for_copies(&cluster, 3)?;

    stall_after_a_while(worker, &managers)?;
    first.weft_ok(&["service", "create", "-d", "--name", "app", "--image", "app"])?;
    let serving = stalled(&cluster, worker, &managers)?;
    serving.kill_daemon()?;
    let_pass(worker)?;
    cluster.wait_running("app", 1)?;
    let tasks = cluster.query_json(&["service", "ps", "app", "--format", "json"])?;
    ensure!(tasks.as_array().map(Vec::len) == Some(1), "a task failed: {tasks}");

    // It lost its images meanwhile, and gets them back. Then they are removed everywhere.
    fs::remove_dir_all(serving.state_dir().join("images"))?;
    serving.start_daemon()?;
    wait_for_copies(&cluster, 3)?;
    station.fails("ada", &["image", "rm", "app"], 1, "is used by service app")?;
    station.ok(&["image", "rm", "interrupted"])?;
    let only_app = || managers.iter().all(|manager| blobs(manager).len() == 3).then_some(());
    cluster.wait("the removal of the blobs", only_app)?;
    cluster.down()
}

#[test]
fn a_manager_with_the_only_copy_of_an_image_is_not_demoted_and_a_push_mends_a_loss()
-> anyhow::Result<()> {
    let cluster = Cluster::start("onlycopy", 1, 1)?;
    let (first, second) = (cluster.first_manager(), &cluster.workers[0]);
    let station = Workstation::new(&cluster.client)?;
    station.add_user(&cluster, "ada", &["--role", "operator"])?;
    write_archive(&station, 1)?;
    ends_with(start_push(&station, "app")?, 0, "pushed")?;

    // As after a restore from a backup.
    fs::remove_dir_all(first.state_dir().join("images"))?;
    ensure!(station.ok(&["image", "ls"])?.contains("missing"));
    ends_with(start_push(&station, "app")?, 0, "1 of 1 layers were new")?;
    assert_eq!(images(&cluster)?.len(), 1);

    // The new manager cannot store anything while a file is in the way.
    fs::write(second.state_dir().join("images"), "")?;
    first.weft_ok(&["node", "promote", second.name()])?;
    cluster.wait_for_voters(2)?;
    let refused = first.weft(&["node", "demote", first.name()])?;
    ensure!(refused.stderr.contains("only copy of image app:latest"), "{}", refused.combined());
    fs::remove_file(second.state_dir().join("images"))?;
    ends_with(start_push(&station, "app")?, 0, "has this image already")?;
    first.weft_ok(&["node", "demote", first.name()])?;
    cluster.wait("a worker without images", || blobs(first).is_empty().then_some(()))?;
    assert_eq!(blobs(second).len(), 3);
    cluster.down()
}

#[test]
#[ignore = "writes 10 GB: make large TRIAL=image"]
fn a_push_of_two_gigabytes_causes_no_election_and_needs_little_memory() -> anyhow::Result<()> {
    let cluster = Cluster::start("largepush", 3, 0)?;
    let station = Workstation::new(&cluster.client)?;
    station.add_user(&cluster, "ada", &["--role", "operator"])?;
    write_archive(&station, 2048)?;
    let pid = |manager: &Host| match manager.daemon() {
        DaemonState::Running(process) => Ok(process.pid),
        DaemonState::Absent | DaemonState::Exited(_) => Err(anyhow::anyhow!("no daemon")),
    };
    let pids: Vec<i32> = cluster.managers.iter().map(pid).collect::<Result<_, _>>()?;
    let peaks = || pids.iter().map(|pid| peak_megabytes(*pid)).collect::<Result<Vec<_>, _>>();
    let terms = || -> anyhow::Result<Vec<String>> {
        let term = |manager: &Host| {
            let page = manager.sh(&["curl", "-s", "127.0.0.1:2378/metrics"])?.stdout;
            Ok(page
                .lines()
                .find(|line| line.starts_with("weft_raft_term"))
                .context("no term")?
                .to_owned())
        };
        cluster.managers.iter().map(term).collect()
    };
    peaks()?;
    let (before, first_terms) = (peaks()?, terms()?);

    let mut push = start_push(&station, "large")?;
    let (mut client, mut writes) = (Vec::new(), 0);
    while push.try_wait()?.is_none() {
        client.extend(peak_megabytes(push.id().try_into()?).ok());
        let label = format!("n={writes}");
        cluster.first_manager().weft_ok(&["node", "update", "--label-add", &label, "n1"])?;
        writes += 1;
    }
    ends_with(push, 0, "pushed")?;
    wait_for_copies(&cluster, 3)?;

    let growth: Vec<u64> =
        peaks()?.iter().zip(before).map(|(peak, it)| peak.saturating_sub(it)).collect();
    let client = client.into_iter().max().context("the client was never seen")?;
    println!(
        "managers grew by {growth:?} MB; the client had {client} MB; {writes} writes meanwhile"
    );
    assert_eq!(terms()?, first_terms);
    ensure!(growth.iter().all(|grown| *grown <= 50) && client <= 100);
    cluster.down()
}
