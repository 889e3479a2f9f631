//! A state that is older than what the nodes run starts and stops nothing unasked. The tasks are the
//! judge: each notes its version in its volume when it starts.

use super::commands::{
    files, power_off, power_on, retry, run, said, start_daemon, wait_for_spare, words,
};
use std::fs;
use std::time::Duration;
use weft_rig::{Host, Output, poll};
use weft_tests::Cluster;

/// Long enough for an agent to reconnect, and to replace a task.
const WATCH: Duration = Duration::from_secs(8);

fn create(cluster: &Cluster, name: &str) -> anyhow::Result<()> {
    create_with(cluster, name, "")
}

fn create_with(cluster: &Cluster, name: &str, options: &str) -> anyhow::Result<()> {
    let line = format!(
        "service create --name {name} --mount source={name},target=/data --env VERSION=1 \
         --constraint node.role==worker --restart-delay 100ms {options} -- sh -c"
    );
    let program = "echo start $VERSION >> /data/log; \
                   trap 'echo stop >> /data/log; exit' TERM; sleep 999 & wait";
    cluster.first_manager().weft_ok(&[words(&line), vec![program]].concat())?;
    cluster.wait("its first line", || (!log(&cluster.workers[0], name).is_empty()).then_some(()))
}

fn log(node: &Host, name: &str) -> String {
    fs::read_to_string(files(node, name).join("log")).unwrap_or_default().replace('\n', ";")
}

fn wait_for_log(cluster: &Cluster, name: &str, text: &str) -> anyhow::Result<()> {
    let found = || log(&cluster.workers[0], name);
    let waited = cluster.wait(text, || (found() == text).then_some(()));
    waited.map_err(|error| error.context(found()))
}

#[track_caller]
fn assert_stays(node: &Host, logs: &[(&str, &str)]) {
    let changed =
        || logs.iter().find_map(|(name, text)| Some(log(node, name)).filter(|it| it != text));
    assert_eq!(poll::until(WATCH, changed), None);
}

fn save(cluster: &Cluster, file: &str) -> anyhow::Result<()> {
    run(cluster, &format!("cluster backup {}/{file}", cluster.client.dir().display())).map(drop)
}

/// Installs the manager anew from a file, and returns what that has printed.
fn restore(cluster: &Cluster, file: &str) -> anyhow::Result<String> {
    Ok(restore_with(cluster, file, "")?.combined())
}

fn restore_with(cluster: &Cluster, file: &str, options: &str) -> anyhow::Result<Output> {
    let manager = cluster.first_manager();
    power_off(cluster, manager)?;
    weft_rig::mounts::unmount_below(&manager.state_dir())?;
    fs::remove_dir_all(manager.state_dir())?;
    manager.heal()?;
    start_daemon(cluster, manager)?;
    let (dir, addr) = (cluster.client.dir(), manager.addr());
    let line =
        format!("cluster restore {}/{file} --advertise-addr {addr} {options}", dir.display());
    let output = manager.weft(&words(&line))?;
    anyhow::ensure!(output.success(), "{}", output.combined());
    Ok(output)
}

#[test]
fn an_older_state_names_what_differs_and_waits_for_a_newer_one_or_the_user() -> anyhow::Result<()> {
    let cluster = Cluster::start("vahead", 1, 1)?;
    let worker = &cluster.workers[0];
    ["db", "same", "retired"].into_iter().try_for_each(|name| create(&cluster, name))?;
    run(&cluster, "service update db --env-add VERSION=2")?;
    save(&cluster, "old")?;
    run(&cluster, "service update db --env-add VERSION=3")?;
    run(&cluster, "service rm retired")?;
    create(&cluster, "late")?;
    save(&cluster, "new")?;
    let upgraded = "start 1;stop;start 2;stop;start 3;";
    let logs = [
        ("db", upgraded),
        ("same", "start 1;"),
        ("late", "start 1;"),
        ("retired", "start 1;stop;"),
    ];

    let answer = restore(&cluster, "old")?;
    assert_stays(worker, &logs);
    let status = cluster.first_manager().weft(&["status"])?.stdout;
    for text in ["n2 runs db with another", "n2 runs late,", "n2 no longer runs retired"] {
        assert!(answer.contains(text) && status.contains(text), "{answer}\n{status}");
    }
    assert!(!answer.contains("runs same"), "{answer}");

    assert!(!restore(&cluster, "new")?.contains("on hold"));
    create(&cluster, "next")?;
    assert_stays(worker, &logs);

    restore(&cluster, "old")?;
    said(&cluster, "cluster resume", "weft service start db")?;
    wait_for_log(&cluster, "late", "start 1;stop;")?;
    run(&cluster, "service update db --env-add VERSION=3")?;
    run(&cluster, "service start db")?;
    wait_for_log(&cluster, "db", &format!("{upgraded}stop;start 3;"))?;
    assert_eq!([log(worker, "same"), log(worker, "retired")], [logs[1].1, logs[3].1]);

    restore(&cluster, "old --stopped")?;
    wait_for_log(&cluster, "same", "start 1;stop;")?;
    cluster.down()
}

#[test]
fn a_manager_whose_disk_is_put_back_waits_for_the_user() -> anyhow::Result<()> {
    let cluster = Cluster::start("vputback", 1, 1)?;
    let (manager, worker) = (cluster.first_manager(), &cluster.workers[0]);
    let (disk, copy) = (manager.state_dir(), cluster.client.dir().join("disk"));
    let while_off = |script: String| {
        power_off(&cluster, manager)?;
        weft_rig::mounts::unmount_below(&disk)?;
        cluster.client.sh_ok(&["sh", "-ec", &script])?;
        power_on(&cluster, manager)
    };
    ["db", "same"].into_iter().try_for_each(|name| create(&cluster, name))?;
    while_off(format!("cp -a {} {}", disk.display(), copy.display()))?;
    retry(&cluster, "service update db --env-add VERSION=2")?;
    create(&cluster, "late")?;
    let upgraded = "start 1;stop;start 2;";

    while_off(format!("rm -r {0}; cp -a {1} {0}", disk.display(), copy.display()))?;
    // These lift the revision past the one that the worker has followed.
    for round in 0..40 {
        retry(&cluster, &format!("node update --label-add round={round} n1"))?;
    }
    assert_stays(worker, &[("db", upgraded), ("same", "start 1;"), ("late", "start 1;")]);
    let status = manager.weft(&["status"])?.stdout;
    for text in ["n2 runs db with another", "n2 runs late,", "weft cluster resume"] {
        assert!(status.contains(text), "{status}");
    }

    said(&cluster, "cluster resume", "weft service start db")?;
    wait_for_log(&cluster, "late", "start 1;stop;")?;
    run(&cluster, "service update db --env-add VERSION=2")?;
    run(&cluster, "service start db")?;
    wait_for_log(&cluster, "db", &format!("{upgraded}stop;start 2;"))?;
    assert_eq!(log(worker, "same"), "start 1;");
    cluster.down()
}

#[test]
fn a_node_that_returns_after_the_restore_waits_alone() -> anyhow::Result<()> {
    let cluster = Cluster::start("vlate", 1, 1)?;
    let worker = &cluster.workers[0];
    create(&cluster, "db")?;
    save(&cluster, "old")?;
    run(&cluster, "service update db --env-add VERSION=2")?;
    worker.cut()?;
    restore(&cluster, "old")?;
    worker.heal()?;
    cluster.wait_for_nodes(2)?;
    assert_stays(worker, &[("db", "start 1;stop;start 2;")]);
    run(&cluster, "service create --name web --replicas 2 -- sleep 999")?;
    run(&cluster, "service create -d --name there --constraint node.role==worker -- sleep 999")?;
    said(&cluster, "cluster resume", "weft service start db")?;
    cluster.wait_running("there", 1)?;
    wait_for_log(&cluster, "db", "start 1;stop;start 2;stop;")?;
    cluster.down()
}

#[test]
fn no_task_starts_empty_where_its_volume_was_before_it_moved_to_a_new_node() -> anyhow::Result<()> {
    let mut cluster = Cluster::start("vmovedon", 1, 1)?;
    create(&cluster, "db")?;
    save(&cluster, "old")?;
    let manager = cluster.first_manager().clone();
    cluster.join("n3", "worker", &manager)?;
    retry(&cluster, "volume move db n3")?;
    let answer = restore(&cluster, "old")?;
    assert_stays(&cluster.workers[0], &[("db", "")]);
    assert!(answer.contains("n2 no longer runs db"), "{answer}");
    run(&cluster, "cluster resume")?;
    run(&cluster, "service start --detach db")?;
    assert_stays(&cluster.workers[0], &[("db", "")]);
    cluster.down()
}

#[test]
fn a_service_that_was_created_anew_does_not_get_its_former_anonymous_volume() -> anyhow::Result<()>
{
    let cluster = Cluster::start("vanew", 1, 1)?;
    let create = |text: &str| {
        run(
            &cluster,
            "service create --name db --mount target=/data --constraint node.role==worker -- sleep 999",
        )?;
        let write = format!("echo {text} >/data/row");
        anyhow::Ok(cluster.first_manager().weft_ok(&["exec", "db", "--", "sh", "-c", &write])?)
    };
    create("old")?;
    save(&cluster, "old")?;
    run(&cluster, "service rm db")?;
    create("new")?;
    let answer = restore(&cluster, "old")?;
    assert!(answer.contains("n2 runs a later db"), "{answer}");
    cluster.down()
}

#[test]
fn the_node_that_a_volume_has_left_does_not_empty_its_standby() -> anyhow::Result<()> {
    let mut cluster = Cluster::start("vstandby", 1, 1)?;
    let manager = cluster.first_manager().clone();
    create(&cluster, "db")?;
    let standby = cluster.join("n3", "worker", &manager)?;
    run(&cluster, "volume update db --label-add weft.standby=1s")?;
    wait_for_spare(&cluster, "db", "standby", &standby, 0)?;
    save(&cluster, "old")?;
    run(&cluster, "volume update db --label-add weft.standby=1h")?;
    cluster.join("n4", "worker", &manager)?;
    retry(&cluster, "volume move db n4")?;
    restore(&cluster, "old")?;
    run(&cluster, "cluster resume")?;
    assert_stays(&cluster.workers[0], &[("db", "")]);
    retry(&cluster, "volume restore db --from-node n3 --as saved")?;
    assert!(log(&standby, "saved").starts_with("start 1;"));
    cluster.down()
}

#[test]
fn a_backup_brings_the_host_name_of_its_data_along() -> anyhow::Result<()> {
    let cluster = Cluster::start("vhostname", 1, 1)?;
    run(&cluster, "backup target add vault node://n1")?;
    run(&cluster, "backup target update vault --default=false")?;
    for (name, options) in [("old", "--label weft.default-hostname={{.Task.Name}}"), ("new", "")] {
        create_with(&cluster, name, options)?;
        run(&cluster, &format!("volume backup {name} --to vault"))?;
    }
    for (name, hostname) in [("old", "old2.1\n"), ("new", "new2-1\n")] {
        run(&cluster, &format!("volume restore {name} --as {name}2 --node n2"))?;
        create(&cluster, &format!("{name}2"))?;
        assert_eq!(run(&cluster, &format!("exec {name}2 -- hostname"))?, hostname);
    }
    cluster.down()
}

#[test]
fn scripts_see_a_hold_in_the_json_and_load_balancers_in_the_readiness() -> anyhow::Result<()> {
    let cluster = Cluster::start("vheld", 1, 1)?;
    let manager = cluster.first_manager();
    run(
        &cluster,
        "service create --name web -p 8000:8000 --constraint node.role==worker -- weft whoami",
    )?;
    save(&cluster, "old")?;
    create(&cluster, "late")?;

    let restored = restore_with(&cluster, "old", "--format json")?;
    let restored: serde_json::Value = serde_json::from_str(&restored.stdout)?;
    assert_eq!(restored["differences"][0]["service"], "late");
    let is_on_hold = || {
        let info = manager.weft_json(&words("cluster info --format json")).ok()?;
        Some(info["cluster"]["on_hold"] == true)
    };
    assert_eq!(is_on_hold(), Some(true));
    let readyz = format!("http://{}:{}/readyz", manager.addr(), weft_proto::defaults::HEALTH_PORT);
    let ready = || cluster.client.sh_ok(&["curl", "-fsm9", &readyz]).ok();
    assert_eq!(poll::until(WATCH, ready), None, "the worker has no key for it");

    run(&cluster, "cluster resume")?;
    cluster.wait("readiness", ready)?;
    cluster.wait_for_responses(cluster.nodes(), 8000)?;
    assert_eq!(is_on_hold(), Some(false));
    cluster.down()
}

#[test]
fn a_task_that_the_resumed_state_lacks_closes_its_connections_when_it_stops() -> anyhow::Result<()>
{
    let cluster = Cluster::start("vclose", 1, 1)?;
    let (worker, output) = (&cluster.workers[0], cluster.client.dir().join("output"));
    save(&cluster, "old")?;
    // Like a database, it takes a moment to stop.
    let server =
        "trap 'sleep 2; exit' TERM; socat TCP-LISTEN:80,fork SYSTEM:'echo hello; sleep 999' & wait";
    let create = "service create --name late -p 8000:80 --constraint node.role==worker -- sh -c";
    cluster.command(create, server)?;
    let client =
        format!("(socat -u TCP:{}:8000 -; echo closed) >{}", worker.addr(), output.display());
    // It ends with the rig.
    drop(cluster.client.spawn(std::process::Command::new("sh").args(["-c", &client]))??);
    let says = |text: &str| {
        cluster.wait(text, || fs::read_to_string(&output).ok().filter(|it| it == text))
    };
    says("hello\n")?;

    restore(&cluster, "old")?;
    run(&cluster, "cluster resume")?;
    says("hello\nclosed\n")?;
    cluster.down()
}
