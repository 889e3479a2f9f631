//! Autolock: a manager's disk is useless without the unlock key, and tasks are not affected.

use std::io::Write;
use std::process::Command;
use weft_rig::{Host, contract};
use weft_tests::{Cluster, TIMEOUT};

const LINE: [&str; 3] = ["service", "create", "--name"];

/// Returns the unlock key, as a running manager reports it.
fn unlock_key(host: &Host) -> anyhow::Result<String> {
    let shown = host.weft_ok(&["cluster", "unlock-key", "--quiet"])?;
    Ok(shown.trim().to_owned())
}

/// Runs `weft cluster unlock` with a key.
fn unlock(host: &Host, key: &str) -> anyhow::Result<weft_rig::Output> {
    let mut file = tempfile::NamedTempFile::new()?;
    file.write_all(key.as_bytes())?;
    let path = file.path().to_string_lossy().into_owned();
    Ok(host.weft(&["cluster", "unlock", "--key-file", &path])?)
}

fn restart(host: &Host) -> anyhow::Result<()> {
    host.kill_daemon()?;
    host.start_daemon()?;
    Ok(host.wait_ready(TIMEOUT)?)
}

/// Checks whether the host's disk has an unencrypted TLS private key.
fn has_plaintext_key(host: &Host) -> anyhow::Result<bool> {
    let found = Command::new("grep")
        .args(["-rlE", "BEGIN (EC )?PRIVATE KEY| plain "])
        .arg(host.state_dir())
        .output()?;
    Ok(!found.stdout.is_empty())
}

fn has_crash_in_history(host: &Host) -> Option<()> {
    let entries = host.weft_json(&["problem", "history", "--format", "json"]).ok()?;
    entries.as_array()?.iter().find(|entry| entry["object"]["name"] == "crash").map(drop)
}

fn has_output_of_crash(host: &Host) -> Option<()> {
    host.weft(&["service", "logs", "crash"]).ok()?.stdout.contains("last words").then_some(())
}

/// Leaves nothing of a service but its output and an entry in the history.
fn crash_and_remove(cluster: &Cluster, host: &Host) -> anyhow::Result<()> {
    let place = format!("node.hostname=={}", host.name());
    let mut create: Vec<&str> = LINE.to_vec();
    create.extend(["crash", "--detach", "--constraint", place.as_str()]);
    create.extend(["--", "sh", "-c", "echo last words; exit 1"]);
    host.weft_ok(&create)?;
    cluster.wait("the crash in the history", || has_crash_in_history(host))?;
    host.weft_ok(&["service", "rm", "crash"])?;
    cluster.wait("its output", || has_output_of_crash(host))
}

fn waits_sealed(cluster: &Cluster, host: &Host) -> anyhow::Result<()> {
    let what = format!("sealed keys on {}", host.name());
    cluster.wait(&what, || has_plaintext_key(host).ok().filter(|shown| !shown).map(drop))
}

#[test]
fn a_locked_manager_waits_for_the_unlock_key_while_its_tasks_keep_running() -> anyhow::Result<()> {
    let cluster = Cluster::start("autolock", 3, 0)?;
    let first_manager = cluster.first_manager();
    first_manager.weft_ok(&["network", "create", "demo"])?;
    let mut create: Vec<&str> = LINE.to_vec();
    create.extend(["whoami", "--replicas", "3", "--network", "demo"]);
    create.extend(["--publish", "8000:8000", "--", "weft", "whoami"]);
    first_manager.weft_ok(&create)?;
    cluster.wait_for_responses(cluster.nodes(), 8000)?;
    let none = first_manager.weft(&["cluster", "unlock-key"])?;
    assert!(none.stderr.contains("--autolock=true"), "{}", none.stderr);
    assert!(has_plaintext_key(first_manager)?, "the test can see keys");

    let reported = first_manager.weft_ok(&["cluster", "update", "--autolock=true"])?;
    let old = unlock_key(first_manager)?;
    assert!(old.starts_with("WFLK_1_") && reported.contains(&old), "{reported}");
    for manager in &cluster.managers {
        let keys = std::fs::read_to_string(manager.state_dir().join("raft.key"))?;
        assert!(!keys.contains(" plain "), "{} is not locked", manager.name());
    }
    for manager in &cluster.managers {
        waits_sealed(&cluster, manager)?;
    }

    let away = cluster.managers[2].clone();
    let tasks = cluster.wait_running("whoami", 3)?;
    let alive = cluster.processes(&tasks)?;
    restart(&away)?;
    assert_eq!(cluster.state_of(&away).as_deref(), Some("locked"));
    let refused = away.weft(&["node", "ls"])?;
    assert!(
        !refused.success() && refused.stderr.contains("weft cluster unlock"),
        "{}",
        refused.stderr
    );
    cluster.wait_for_responses(cluster.nodes(), 8000)?;
    assert_eq!(cluster.processes(&tasks)?, alive, "no task was touched");
    cluster.wait("the others to notice its absence", || {
        let nodes = first_manager.weft_json(&["node", "ls", "--format", "json"]).ok()?;
        let rows = contract::rows(&nodes);
        rows.iter()
            .find(|node| {
                node["hostname"] == away.name()
                    && contract::word(node, &["status", "state"]) == "down"
            })
            .map(drop)
    })?;

    let mistyped = unlock(&away, &old.replacen("WFLK_1_", "WFLK_1_0", 1))?;
    assert!(mistyped.stderr.contains("characters"), "{}", mistyped.stderr);
    let rotated = first_manager.weft_ok(&["cluster", "unlock-key", "--rotate", "--quiet"])?;
    let new = rotated.trim().to_owned();
    assert_ne!(new, old);
    let wrong = unlock(&away, &new)?;
    assert!(!wrong.success() && wrong.stderr.contains("the previous one"), "{}", wrong.stderr);
    let keys = || std::fs::read(away.state_dir().join("raft.key"));
    let with_old = keys()?;
    let opened = unlock(&away, &old)?;
    assert!(opened.success(), "{}", opened.stderr);
    cluster.wait_for_voters(3)?;
    cluster.wait_for_nodes(3)?;

    // It picks up the new key automatically, after which the old one no longer works.
    cluster.wait("keys that are locked with the new key", || {
        keys().ok().filter(|now| *now != with_old).map(drop)
    })?;
    restart(&away)?;
    let late = unlock(&away, &old)?;
    assert!(!late.success(), "{}", late.stdout);
    let opened = unlock(&away, &new)?;
    assert!(opened.success(), "{}", opened.stderr);
    cluster.wait_for_nodes(3)?;

    first_manager.weft_ok(&["cluster", "update", "--autolock=false"])?;
    for manager in &cluster.managers {
        cluster.wait("keys that need no unlock key", || {
            has_plaintext_key(manager).ok().filter(|shown| *shown).map(drop)
        })?;
    }
    restart(&away)?;
    cluster.wait_for_nodes(3)?;
    cluster.wait_for_voters(3)?;
    cluster.down()
}

#[test]
fn a_cluster_with_autolock_from_the_start_never_stores_a_plaintext_key() -> anyhow::Result<()> {
    let mut cluster = Cluster::start_with("locked", 1, 1, &["--autolock"])?;
    let first_manager = cluster.first_manager().clone();
    assert!(!has_plaintext_key(&first_manager)?);
    let key = unlock_key(&first_manager)?;
    crash_and_remove(&cluster, &first_manager)?;
    let joined = cluster.join("n3", "manager", &first_manager)?;
    assert!(!has_plaintext_key(&joined)?, "it received the key when it joined");
    cluster.wait_for_voters(2)?;
    first_manager.weft_ok(&["node", "promote", "n2"])?;
    let promoted = cluster.workers[0].clone();
    cluster.managers.push(promoted.clone());
    cluster.wait_for_voters(3)?;
    waits_sealed(&cluster, &promoted)?;

    // Kill all of them together, then start and unlock them one at a time. The first one reboots,
    // so it lacks the key of its logs and its history until it is unlocked.
    let history = first_manager.state_dir().join("raft/problems");
    cluster.wait("a saved history", || history.exists().then_some(()))?;
    cluster.rig.cut_power(&first_manager)?;
    first_manager.heal()?;
    for host in [&joined, &promoted] {
        host.kill_daemon()?;
    }
    for host in [&first_manager, &joined, &promoted] {
        host.start_daemon()?;
        host.wait_ready(TIMEOUT)?;
        assert_eq!(cluster.state_of(host).as_deref(), Some("locked"));
    }
    for host in [&first_manager, &joined, &promoted] {
        let opened = unlock(host, &key)?;
        assert!(opened.success(), "{}", opened.stderr);
        if host.name() == first_manager.name() {
            // No other manager runs, from which it could copy.
            cluster.wait("the history from its disk", || has_crash_in_history(host))?;
        }
    }
    cluster.wait_for_voters(3)?;
    cluster.wait_for_nodes(3)?;
    cluster.wait("the kept output", || has_output_of_crash(&first_manager))?;

    // A demoted manager has no cluster state, and needs no key.
    first_manager.weft_ok(&["node", "demote", "n2"])?;
    cluster.wait("a worker with its own key", || {
        let raft = promoted.state_dir().join("raft.key").exists();
        (!raft && has_plaintext_key(&promoted).ok()?).then_some(())
    })?;
    restart(&promoted)?;
    cluster.wait_for_nodes(3)?;
    assert_eq!(cluster.state_of(&promoted).as_deref(), Some("worker"));

    // A node whose unlock key was lost can still leave.
    restart(&joined)?;
    let refused = joined.weft(&["cluster", "leave"])?;
    assert!(refused.stderr.contains("--force"), "{}", refused.stderr);
    joined.weft_ok(&["cluster", "leave", "--force"])?;
    assert_eq!(cluster.state_of(&joined).as_deref(), Some("none"));
    assert!(!joined.state_dir().join("raft.key").exists());
    assert!(!joined.state_dir().join("raft").exists());
    cluster.down()
}

#[test]
fn the_backup_file_of_a_locked_cluster_needs_its_unlock_key() -> anyhow::Result<()> {
    const CANARY: &str = "a canary in a secret";
    let cluster = Cluster::start("lockedfile", 1, 0)?;
    let manager = cluster.first_manager();
    let path = |name: &str| cluster.client.dir().join(name).display().to_string();
    let has_canary = |file: &str| {
        anyhow::Ok(std::fs::read(file)?.windows(CANARY.len()).any(|it| it == CANARY.as_bytes()))
    };
    std::fs::write(path("secret"), CANARY)?;
    manager.weft_ok(&["secret", "create", "canary", &path("secret")])?;
    manager.weft_ok(&["cluster", "backup", &path("clear")])?;
    manager.weft_ok(&["cluster", "update", "--autolock=true"])?;
    manager.weft_ok(&["cluster", "backup", &path("locked")])?;
    assert_eq!([has_canary(&path("clear"))?, has_canary(&path("locked"))?], [true, false]);
    std::fs::write(path("key"), unlock_key(manager)?)?;
    manager.weft_ok(&["cluster", "unlock-key", "--rotate"])?;
    std::fs::write(path("later-key"), unlock_key(manager)?)?;

    let file = path("locked");
    let addr = manager.addr().to_string();
    manager.weft_ok(&["cluster", "leave", "--force"])?;
    let restore = |more: &[&str]| {
        manager.weft(&[&["cluster", "restore", &file, "--advertise-addr", &addr], more].concat())
    };
    for (key, reason) in
        [("/dev/null".to_owned(), "--key-file"), (path("later-key"), "another unlock key")]
    {
        let refused = restore(&["--key-file", &key])?;
        assert!(!refused.success() && refused.stderr.contains(reason), "{refused:?}");
    }
    let restored = restore(&["--key-file", &path("key")])?;
    assert!(restored.success(), "{restored:?}");
    assert!(manager.weft_ok(&["secret", "ls"])?.contains("canary"));
    cluster.down()
}
