//! Backups to targets that lose, refuse or damage files, and what they leave on the node.

use super::commands::{
    JOB_TIMEOUT, TARGET, add_directory_target, backups, files, list, run, volume, words,
};
use super::rest_server::{CREDENTIALS, RestServer};
use anyhow::{Context, ensure};
use serde_json::json;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use weft_proto::object::{repository_password, repository_path};
use weft_rig::{Rig, contract};
use weft_tests::{Cluster, Machines, QuickRestic, weft_binary};

/// Starts a manager with the service and the volume `db`, of which one backup is kept.
fn start(name: &str) -> anyhow::Result<(Cluster, QuickRestic)> {
    let restic = QuickRestic::new(&weft_binary()?)?;
    let cluster =
        Cluster::start_on_rig(Rig::new(name, &restic.weft())?, &Machines::Namespaces, 1, 0, &[])?;
    run(
        &cluster,
        "volume create --label weft.backup.keep=1 --label weft.backup.schedule=manual db",
    )?;
    run(&cluster, "service create --name db --mount source=db,target=/data -- sleep infinity")?;
    Ok((cluster, restic))
}

fn shell(cluster: &Cluster, script: &str) -> anyhow::Result<String> {
    cluster.in_task_ok("db.1", &["sh", "-c", script])
}

/// Runs a command, and returns whether it has succeeded, and its standard error.
fn attempt(cluster: &Cluster, line: &str) -> anyhow::Result<(bool, String)> {
    let output = cluster.first_manager().weft(&words(line))?;
    Ok((output.success(), output.stderr))
}

/// Returns what the file `file` has in the newest backup of `db`.
fn restored(cluster: &Cluster, new_name: &str) -> anyhow::Result<String> {
    run(cluster, &format!("volume restore db --as {new_name}"))?;
    Ok(fs::read_to_string(files(cluster.first_manager(), new_name).join("file"))?)
}

#[test]
fn what_a_server_has_done_is_read_back_and_one_that_deletes_nothing_works() -> anyhow::Result<()> {
    let (cluster, _restic) = start("vrest")?;
    let server = RestServer::start(&cluster.client)?;
    let add = format!("backup target add vault rest:http://{} --credentials-stdin", server.addr);
    let (node, mut command) = (cluster.first_manager(), Command::new("sh"));
    command.args(["-c", r#"printf %s "$LOGIN" | "$@""#, "sh"]).env("LOGIN", CREDENTIALS);
    command.arg(weft_binary()?).args(contract::socket_option(&node.socket())).args(words(&add));
    let added = node.run_within(JOB_TIMEOUT, command)?;
    ensure!(added.success(), "{}", added.combined());
    shell(&cluster, "printf one > /data/file")?;
    run(&cluster, "volume backup db")?;
    let first = backups(&cluster, "db")?;

    // The server loses the snapshot, or only its copy with the tag.
    shell(&cluster, "printf two > /data/file")?;
    for (kept, advice) in [(0, "the backup of volume db failed"), (1, "has not stored the tag")] {
        server.storage().snapshots_left = Some(kept);
        let (is_ok, said) = attempt(&cluster, "volume backup db")?;
        assert!(!is_ok && said.contains(advice), "{said}");
        assert_eq!(backups(&cluster, "db")?, first);
    }

    server.storage().snapshots_left = None;
    server.storage().is_append_only = true;
    let (is_ok, said) = attempt(&cluster, "volume backup db")?;
    assert!(is_ok && said.contains("weft backup target update vault --append-only"), "{said}");
    assert_eq!(backups(&cluster, "db")?.len(), 2, "the one that is still there is listed");
    run(&cluster, "backup target update vault --append-only")?;
    assert_eq!(attempt(&cluster, "volume backup db")?.1.matches("Warning").count(), 0);
    assert_eq!(volume(&cluster, "db")?["problems"], json!([]));

    // The refusals have damaged nothing.
    server.storage().is_append_only = false;
    run(&cluster, "backup target update vault --append-only=false")?;
    run(&cluster, "volume backup db")?;
    run(&cluster, "backup verify db")?;
    assert_eq!(server.count("/volumes/db/snapshots/"), 1);
    assert_eq!(restored(&cluster, "copy")?, "two");
    cluster.down()
}

#[test]
fn the_first_target_gets_the_backups_of_all_volumes_and_a_second_does_not_take_over()
-> anyhow::Result<()> {
    let (cluster, _restic) = start("vfirst")?;
    shell(&cluster, "printf one > /data/file")?;
    run(&cluster, "volume update db --label-rm weft.backup.schedule")?;
    for name in ["first", "second"] {
        let dir = cluster.client.dir().join(name);
        fs::create_dir(&dir)?;
        run(&cluster, &format!("backup target add {name} dir://{}", dir.display()))?;
    }
    let targets = cluster.query_json(&["backup", "target", "ls", "--format", "json"])?;
    let defaults = contract::rows(&targets).iter().map(|target| target["default"] == true);
    assert_eq!(Vec::from_iter(defaults), [true, false], "{targets}");
    cluster.wait("a backup", || backups(&cluster, "db").ok().filter(|all| !all.is_empty()))?;
    assert_eq!(restored(&cluster, "copy")?, "one");
    cluster.down()
}

#[test]
fn a_volume_that_was_just_emptied_keeps_its_last_backup() -> anyhow::Result<()> {
    let (cluster, _restic) = start("vempty")?;
    add_directory_target(&cluster)?;
    shell(&cluster, "mkdir /data/lost+found; printf one > /data/file")?;
    run(&cluster, "volume backup db")?;
    // The managers have not heard of this yet.
    shell(&cluster, "rm /data/file")?;
    let (is_ok, said) = attempt(&cluster, "volume backup db")?;
    assert!(!is_ok && said.contains("is empty"), "{said}");
    assert_eq!(restored(&cluster, "copy")?, "one");
    cluster.down()
}

/// Returns the kilobytes that the node keeps beside its volumes.
fn hidden_kilobytes(cluster: &Cluster) -> anyhow::Result<u64> {
    let spares = cluster.first_manager().state_dir().join("volumes/.spares");
    let output = Command::new("du").arg("-sk").arg(spares).output()?;
    Ok(String::from_utf8(output.stdout)?.split_whitespace().next().context("no size")?.parse()?)
}

#[test]
fn a_backup_gives_its_room_back_and_leaves_no_lock_however_it_ends() -> anyhow::Result<()> {
    let (cluster, restic) = start("vroom")?;
    let (location, _) = add_directory_target(&cluster)?;
    for (mode, fails) in [("pause", false), ("stop", false), ("live", true)] {
        run(&cluster, &format!("volume update db --label-add weft.copy={mode}"))?;
        cluster.wait_running("db", 1)?;
        shell(&cluster, "head -c 8000000 /dev/urandom > /data/large")?;
        if fails {
            restic.refuse_writes(true)?;
        }
        assert_eq!(attempt(&cluster, "volume backup db")?.0, !fails);
        let left = hidden_kilobytes(&cluster)?;
        assert!(left < 2_000, "a backup with {mode} has left {left} KB");
    }
    restic.refuse_writes(false)?;

    let dump = "weft.backup.dump=echo head; sleep infinity";
    cluster.first_manager().weft_ok(&["volume", "update", "db", "--label-add", dump])?;
    run(&cluster, "volume backup --detach db")?;
    let locks = || {
        let mut files = QuickRestic::files_in(&location.join("volumes/db/locks")).ok()?;
        files.retain(|file| !file.contains("-tmp-"));
        Some(files)
    };
    cluster.wait("restic's lock", || locks().filter(|locks| !locks.is_empty()))?;
    run(&cluster, "volume cancel db")?;
    cluster.wait("the lock to be removed", || locks().filter(Vec::is_empty))?;
    cluster.down()
}

#[test]
fn the_lock_of_a_machine_that_is_gone_ends_when_the_target_is_resumed() -> anyhow::Result<()> {
    let (cluster, _restic) = start("vlock")?;
    let (location, key) = add_directory_target(&cluster)?;
    run(&cluster, &format!("backup target update {TARGET} --pause"))?;
    let path = repository_path(None);
    // Outside the node, so that its restic cannot tell that this one is dead.
    let mut other = Command::new("restic")
        .args(["--no-cache", "--quiet", "backup", "--stdin"])
        .env("RESTIC_REPOSITORY", location.join(&path))
        .env("RESTIC_PASSWORD", repository_password(&key.into(), &path).expose())
        .stdin(Stdio::piped())
        .spawn()?;
    let has_lock = || {
        let files = QuickRestic::files_in(&location.join(&path).join("locks")).unwrap_or_default();
        files.iter().any(|file| !file.contains("-tmp-"))
    };
    cluster.wait("restic's lock", || has_lock().then_some(()))?;
    other.kill()?;
    other.wait()?;
    let (is_ok, said) = attempt(&cluster, &format!("cluster backup --to {TARGET}"))?;
    assert!(!is_ok && said.contains("locked by another restic"), "{said}");

    run(&cluster, &format!("backup target update {TARGET} --read-only"))?;
    let (is_ok, said) = attempt(&cluster, &format!("backup target update {TARGET} --resume"))?;
    assert!(is_ok && !said.contains("Warning"), "{said}");
    cluster.wait("the lock to be removed", || (!has_lock()).then_some(()))?;
    cluster.down()
}

/// Checks whether a call of restic reads the packs whose IDs begin with this byte.
fn reads(call: &str, byte: u16) -> bool {
    let subset = call.split_once("--read-data-subset=").and_then(|(_, subset)| {
        let (part, total) = subset.split_once('/')?;
        part.parse::<u16>().ok().zip(total.parse::<u16>().ok())
    });
    call.ends_with("--read-data") || subset.is_some_and(|(part, total)| byte % total + 1 == part)
}

#[test]
fn a_small_change_is_read_back_in_few_calls_and_without_the_older_packs() -> anyhow::Result<()> {
    let (cluster, restic) = start("vcalls")?;
    let repository = add_directory_target(&cluster)?.0.join("volumes/db");
    run(&cluster, "volume update db --label-add weft.backup.keep=5")?;
    shell(&cluster, "head -c 6000000 /dev/urandom > /data/large")?;
    run(&cluster, "volume backup db")?;
    let before = restic.calls(&repository)?.len();
    let stored = QuickRestic::files_in(&repository.join("data"))?;
    shell(&cluster, "printf new > /data/file")?;
    run(&cluster, "volume backup db")?;
    let calls = restic.calls(&repository)?.split_off(before);
    let count = |word: &str| calls.iter().filter(|call| words(call).contains(&word)).count();
    assert_eq!(["list", "cat", "ls", "tag"].map(count), [0, 0, 1, 1], "{calls:?}");
    let (mut new, mut older) = (Vec::new(), Vec::new());
    for file in QuickRestic::files_in(&repository.join("data"))? {
        let byte = u16::from_str_radix(file.get(..2).context("no directory")?, 16)?;
        if stored.contains(&file) {
            older.push(byte);
        } else {
            new.push(byte);
        }
    }
    let is_read = |byte: u16| calls.iter().any(|call| reads(call, byte));
    assert!(new.iter().all(|byte| is_read(*byte)), "{new:?}: {calls:?}");
    assert!(count("check") <= new.len(), "{calls:?}");
    // restic cannot tell packs with the same first byte apart, and one more may save a call.
    let needless = older.iter().filter(|byte| is_read(**byte)).count();
    let is_ambiguous = older.iter().any(|byte| new.contains(byte));
    assert!(is_ambiguous || needless < new.len(), "{older:?}, {new:?}: {calls:?}");
    assert_eq!(restored(&cluster, "copy")?, "new");
    cluster.down()
}

/// Changes a byte in each pack of a repository that is larger than its trees.
fn damage(repository: &Path) -> anyhow::Result<()> {
    for file in QuickRestic::files_in(&repository.join("data"))? {
        let path = repository.join("data").join(file.split(' ').next().unwrap_or_default());
        let mut bytes = fs::read(&path)?;
        if let Some(byte) = bytes.get_mut(50_000) {
            *byte ^= 1;
            fs::write(path, bytes)?;
        }
    }
    Ok(())
}

#[test]
fn backups_go_on_beside_a_damaged_one_and_can_be_moved_and_attached_again() -> anyhow::Result<()> {
    let (cluster, _restic) = start("vattach")?;
    let (location, key) = add_directory_target(&cluster)?;
    shell(&cluster, "head -c 100000 /dev/urandom > /data/file")?;
    run(&cluster, "volume backup db")?;
    damage(&location.join("volumes/db"))?;
    shell(&cluster, "printf new > /data/file")?;
    let (is_ok, said) = attempt(&cluster, "volume backup db")?;
    assert!(is_ok && said.contains("the new backup is intact, but"), "{said}");

    let moved = location.with_file_name("moved");
    let relocate = format!("backup target update vault --location dir://{}", moved.display());
    assert!(!attempt(&cluster, &relocate)?.0);
    assert_eq!(
        list(&cluster, "backup target ls")?[0]["location"],
        format!("dir://{}", location.display())
    );
    fs::rename(&location, &moved)?;
    run(&cluster, &relocate)?;
    run(&cluster, "cluster backup --to vault")?;

    let (is_ok, said) = attempt(&cluster, "backup target rm vault")?;
    assert!(!is_ok && said.contains("would forget their recovery key"), "{said}");
    let (is_ok, said) = attempt(&cluster, "backup target rm --force vault")?;
    assert!(is_ok && said.contains("--key-file"), "{said}");
    let key_file = location.with_file_name("key");
    let attach = format!(
        "backup target add old dir://{} --read-only --key-file {}",
        moved.display(),
        key_file.display()
    );
    fs::write(&key_file, "WEFTBACKUP-1-00")?;
    assert!(attempt(&cluster, &attach)?.1.contains("another recovery key"));
    fs::write(&key_file, format!("\u{feff}{key}\r\n"))?;
    let before = QuickRestic::files_in(&moved)?;
    run(&cluster, &attach)?;
    assert_eq!(restored(&cluster, "copy")?, "new");
    assert!(attempt(&cluster, "volume backup db")?.1.contains("is read-only"));
    assert_eq!(QuickRestic::files_in(&moved)?, before);
    cluster.down()
}
