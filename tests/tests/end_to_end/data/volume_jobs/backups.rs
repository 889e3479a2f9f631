//! Backups hold one instant, can be restored in every way, and never fail silently.

use super::commands::{
    TARGET, add_directory_target, backups, files, list, newest_backup, run, time, volume,
    wait_for_spare, without_default, words,
};
use super::ledger::{Ledger, Report, VOLUMES};
use anyhow::{Context, ensure};
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use weft_tests::{Cluster, Workstation};

/// Checks and restores the repository of the volume `$NAME` as the documentation says.
const RESTIC_ALONE: &str = r#"
export RESTIC_PASSWORD=$(printf '%s %s' "volumes/$NAME" "$KEY" | sha256sum | cut -d' ' -f1)
export RESTIC_REPOSITORY="$LOCATION/volumes/$NAME"
restic --no-cache --no-lock check --read-data &&
    restic --no-cache --no-lock restore latest --tag weft-verified --target "$OUT"
"#;

/// Returns the directory with the files of a volume's newest backup.
fn restore_without_weft(
    cluster: &Cluster,
    (location, key): &(PathBuf, String),
    name: &str,
) -> anyhow::Result<PathBuf> {
    let out = cluster.client.dir().join(name);
    let mut command = Command::new("sh");
    command.args(["-c", RESTIC_ALONE]).env("NAME", name).env("KEY", key);
    command.env("LOCATION", location).env("OUT", &out);
    let output = cluster.client.run(command)?;
    ensure!(output.success(), "{}", output.combined());
    Ok(out.join("data"))
}

fn run_python(path: &Path, statement: &str) -> anyhow::Result<()> {
    let program = format!("import os, sys; path = sys.argv[1]; {statement}");
    let output = Command::new("python3").args(["-c", &program]).arg(path).output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(())
}

#[test]
fn backups_in_a_directory_are_restored_by_time_in_place_and_by_restic_alone() -> anyhow::Result<()>
{
    let cluster = Cluster::start("vbackup", 1, 0)?;
    let node = cluster.first_manager();
    let target = add_directory_target(&cluster)?;
    let mut ledger = Ledger::start(&cluster, "node.role==manager")?;
    cluster.in_task_ok("db.1", &["ln", "-s", "/etc", "/data/link"])?;
    let noted = files(node, "db").join("noted");
    fs::write(&noted, "text")?;
    run_python(&noted, "os.setxattr(path, 'user.note', b'kept')")?;

    // A volume that has no backup gets its first one at once.
    run(&cluster, "volume update db --label-add weft.backup.schedule=@yearly")?;
    let first = cluster
        .wait("the scheduled backup", || volume(&cluster, "db").ok()?["backup"]["at"].as_i64())?;
    // The files that the new task does not write are read in place, not copied first.
    run(&cluster, "service update --force db")?;
    ledger.wait_for_write(&cluster)?;
    run(&cluster, "volume backup db")?;
    let second = newest_backup(&cluster, "db")?;
    assert_eq!(backups(&cluster, "log")?, [first, second], "one point covers both volumes");
    ledger.stop_writing();
    let original = ledger.check(&cluster)?;

    let db = restore_without_weft(&cluster, &target, "db")?;
    let log = restore_without_weft(&cluster, &target, "log")?;
    let copy = Report::of_directories(&cluster.client, &db, &log)?;
    ledger.check_copy(&cluster, &copy, second, &original)?;
    assert_eq!(fs::read_link(db.join("link"))?, Path::new("/etc"));

    run(&cluster, &format!("volume restore db log --at {}", time(first)?))?;
    let restored = Report::of_task(&cluster)?;
    ledger.check_copy(&cluster, &restored, first, &original)?;
    assert!(restored.chain.len() < copy.chain.len(), "--at has chosen the newest backup");
    assert_eq!(fs::read_link(files(node, "db").join("link"))?, Path::new("/etc"));
    for copy in [db.join("noted"), noted] {
        run_python(&copy, "assert os.getxattr(path, 'user.note') == b'kept'")?;
    }

    for name in VOLUMES {
        wait_for_spare(&cluster, name, "diverged", node, 0)?;
    }
    run(&cluster, "volume restore db log --from-node n1")?;
    assert!(ledger.check(&cluster)?.chain == original.chain, "the replaced data has changed");
    cluster.down()
}

#[test]
fn backups_on_a_node_are_restored_as_new_volumes_and_hidden_from_other_stacks() -> anyhow::Result<()>
{
    let cluster = Cluster::start("vnode", 1, 1)?;
    run(&cluster, &format!("backup target add {TARGET} node://n1"))?;
    without_default(&cluster, TARGET)?;
    run(&cluster, "backup target add second node://n2")?;
    run(&cluster, "backup target rm --force second")?;
    let mut ledger = Ledger::start(&cluster, "node.role==worker")?;
    run(&cluster, "volume create --label weft.stack=shop shop_files")?;
    let create = "service create --name shop_app --label weft.stack=shop \
        --mount source=shop_files,target=/data -- sh -c";
    let program = "echo stock > /data/file; exec sleep infinity";
    cluster.first_manager().weft_ok(&[words(create), vec![program]].concat())?;

    run(&cluster, "volume backup db")?;
    ledger.stop_writing();
    for name in VOLUMES {
        run(&cluster, &format!("volume restore {name} --as {name}-copy --node n2"))?;
    }
    let (copy, original) =
        (Report::of_copies(&cluster.workers[0], "copy")?, ledger.check(&cluster)?);
    ledger.check_copy(&cluster, &copy, newest_backup(&cluster, "db")?, &original)?;

    let workstation = Workstation::new(&cluster.client)?;
    workstation.add_user(&cluster, "ada", &["--role", "operator", "--stack", "shop"])?;
    workstation.ok(&words("volume backup shop_files"))?;
    for (command, key, own) in [
        ("backup ls --format json", "volume", json!("shop_files")),
        ("volume jobs --format json", "volumes", json!(["shop_files"])),
    ] {
        let rows: Vec<Value> = serde_json::from_str(&workstation.ok(&words(command))?)?;
        assert!(rows.len() == 1 && rows[0][key] == own, "{command}: {rows:?}");
    }
    let key = format!("backup target key {TARGET}");
    for command in ["volume backup db", "volume restore db --as shop_db", key.as_str()] {
        let (code, out, err) = workstation.weft("ada", &words(command))?;
        assert!(code != 0 && out.is_empty(), "{command}: {out}{err}");
    }
    drop(workstation);
    cluster.down()
}

/// Checks that a backup of `db` fails, and that the volume then lists this error as a problem.
fn check_backup_fails(cluster: &Cluster, cause: &str) -> anyhow::Result<()> {
    let output = cluster.first_manager().weft(&["volume", "backup", "db"])?;
    ensure!(output.status.code() == Some(1), "with {cause}: {}", output.combined());
    let jobs = list(cluster, "volume jobs")?;
    let job =
        jobs.iter().rfind(|job| job["kind"] == "backup").with_context(|| output.combined())?;
    let error = job["error"].as_str().unwrap_or_default();
    ensure!(job["phase"] == "failed" && !error.is_empty(), "with {cause}: {job}");
    let problems: Vec<String> = serde_json::from_value(volume(cluster, "db")?["problems"].take())?;
    ensure!(problems.iter().any(|text| text.contains(error)), "with {cause}: {problems:?}");
    Ok(())
}

/// Flips a bit in the largest pack of a repository, which has the contents of files.
fn flip_a_bit(repository: &Path) -> anyhow::Result<()> {
    let mut packs = Vec::new();
    for dir in fs::read_dir(repository.join("data"))? {
        for pack in fs::read_dir(dir?.path())? {
            let pack = pack?;
            packs.push((pack.metadata()?.len(), pack.path()));
        }
    }
    let (_, path) = packs.into_iter().max().context("the repository has no pack")?;
    let mut bytes = fs::read(&path)?;
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    Ok(fs::write(path, bytes)?)
}

#[test]
fn a_dump_does_not_run_where_its_author_may_not_exec() -> anyhow::Result<()> {
    let cluster = Cluster::start("vdump", 1, 0)?;
    add_directory_target(&cluster)?;
    let workstation = Workstation::new(&cluster.client)?;
    let rights = ["--role", "operator", "--stack", "shop", "--allow", "no-image"];
    workstation.add_user(&cluster, "bob", &rights)?;
    let create =
        "service create --label weft.stack=shop --mount source=shop_db,target=/data --name";
    run(&cluster, &format!("{create} shop_agent --cap-add NET_ADMIN -- sleep infinity"))?;
    cluster.in_task_ok("shop_agent.1", &["sh", "-c", "echo data > /data/file"])?;
    let dump = "weft.backup.dump=echo ran in $WEFT_SERVICE_NAME >&2; exit 1";
    let set = workstation.weft("bob", &["volume", "update", "shop_db", "--label-add", dump])?;
    ensure!(set.0 == 0, "{set:?}");
    let backup = ["volume", "backup", "shop_db"];
    workstation.fails("bob", &backup, 1, "user bob, who set it, may not run commands")?;
    // The node would prefer the older task.
    run(&cluster, &format!("{create} shop_db -- sleep infinity"))?;
    workstation.fails("bob", &backup, 1, "ran in shop_db")?;
    // A target that has no backup of the volume gets one at once.
    let second = cluster.first_manager().dir().join("second");
    fs::create_dir(&second)?;
    run(&cluster, &format!("backup target add second dir://{}", second.display()))?;
    run(&cluster, "volume update shop_db --label-add weft.backup.to=second")?;
    cluster.wait("a scheduled dump in the audit log", || {
        let audit = run(&cluster, "audit --actor schedule").ok()?;
        audit.contains("dump of shop_db by user/bob: \"echo ran in").then_some(())
    })?;
    cluster.down()
}

#[test]
fn a_backup_that_could_not_be_restored_fails_and_the_service_runs_on() -> anyhow::Result<()> {
    let cluster = Cluster::start("vbad", 1, 0)?;
    let node = cluster.first_manager();
    let (location, _) = add_directory_target(&cluster)?;
    run(&cluster, "volume create db")?;
    run(&cluster, "service create --name db --mount source=db,target=/data -- sleep infinity")?;
    let fill = "mkdir /data/inner && head -c 1000000 /dev/urandom > /data/file";
    cluster.in_task_ok("db.1", &["sh", "-c", fill])?;
    let process = cluster.processes(&cluster.wait_running("db", 1)?)?;

    node.weft_ok(&["volume", "update", "db", "--label-add", "weft.backup.dump=echo half; exit 3"])?;
    check_backup_fails(&cluster, "a failing dump")?;
    node.weft_ok(&["volume", "update", "db", "--label-add", "weft.backup.dump=cat /none | gzip"])?;
    check_backup_fails(&cluster, "a dump that fails in a pipe")?;
    run(&cluster, "volume update db --label-rm weft.backup.dump")?;

    let inner = files(node, "db").join("inner").display().to_string();
    let mounted = node.sh(&["mount", "-t", "tmpfs", "tmpfs", &inner])?;
    assert!(mounted.success(), "{}", mounted.combined());
    check_backup_fails(&cluster, "a mount in the volume")?;
    assert!(node.sh(&["umount", &inner])?.success());
    assert!(backups(&cluster, "db")?.is_empty(), "a failed backup is listed");

    run(&cluster, "volume backup db")?;
    assert_eq!(volume(&cluster, "db")?["problems"], json!([]));
    let good = backups(&cluster, "db")?;
    flip_a_bit(&location.join("volumes/db"))?;
    check_backup_fails(&cluster, "a flipped bit")?;
    assert_eq!(backups(&cluster, "db")?, good);

    assert_eq!(cluster.processes(&cluster.wait_running("db", 1)?)?, process);
    cluster.down()
}
