//! Least privilege for workers: a worker's memory, disk and received messages contain only what its
//! own tasks need.

use anyhow::Context;
use std::collections::BTreeSet;
use std::fs;
use weft_pki::{JoinToken, Root, UnlockKey};
use weft_proto::time::{Clock, SystemClock};
use weft_rig::Host;
use weft_tests::{Cluster, FakeAgent, SecretPatterns, files, memory};

/// Canaries that tasks on the worker use.
const NEEDED: [&str; 4] =
    ["shown-secret-5d1c07", "shown-config-5d1c07", "shown-env-5d1c07", "shown-service-5d1c07"];
/// Canaries that they do not use.
const NOT_NEEDED: [&str; 11] = [
    "hidden-secret-9e44ab",
    "hidden-config-9e44ab",
    "hidden-env-9e44ab",
    "hidden-label-9e44ab",
    "hidden-service-9e44ab",
    "hidden-network-9e44ab",
    "hidden-user-9e44ab",
    "hidden-token-9e44ab",
    "hidden-node-label-9e44ab",
    "hidden-pair-9e44ab",
    "hidden-tunnel-9e44ab",
];

type NamedPatterns = Vec<(String, Vec<u8>)>;

fn texts(texts: &[&str]) -> NamedPatterns {
    texts.iter().map(|text| ((*text).to_owned(), text.as_bytes().to_vec())).collect()
}

/// Creates a file outside of all nodes' directories.
fn file(text: &str) -> anyhow::Result<tempfile::NamedTempFile> {
    let file = tempfile::NamedTempFile::new()?;
    fs::write(file.path(), text)?;
    Ok(file)
}

fn path(file: &tempfile::NamedTempFile) -> anyhow::Result<&str> {
    file.path().to_str().context("the path is not UTF-8")
}

/// Creates a service with one task, a secret, a config, a variable and a network.
fn service(manager: &Host, kind: &str, mark: &str, place: &str) -> anyhow::Result<()> {
    let named = |what: &str| format!("{kind}-{what}-{mark}");
    manager.weft_ok(&["network", "create", &named("network")])?;
    for what in ["secret", "config"] {
        let content = file(&named(what))?;
        manager.weft_ok(&[what, "create", &format!("{kind}.{what}"), path(&content)?])?;
    }
    manager.weft_ok(&[
        "service",
        "create",
        "--name",
        &named("service"),
        "--network",
        &named("network"),
        "--secret",
        &format!("{kind}.secret"),
        "--config",
        &format!("{kind}.config"),
        "--env",
        &format!("CANARY={}", named("env")),
        "--label",
        &format!("canary={}", named("label")),
        "--constraint",
        place,
        "--",
        "sleep",
        "1000",
    ])?;
    Ok(())
}

/// Rotates the cluster to a root that is generated here, so that the test knows its key.
fn rotate_to_known_root(cluster: &Cluster) -> anyhow::Result<NamedPatterns> {
    let manager = cluster.first_manager();
    let info = manager.weft_json(&["cluster", "info", "--format", "json"])?;
    let id = info["cluster_id"].as_str().context("a cluster")?.parse()?;
    let root = Root::create(id, SystemClock.now())?;
    let (certificate, key) = (file(&root.cert().to_pem())?, file(&root.key_pem())?);
    let given = ["--cert", path(&certificate)?, "--key", path(&key)?];
    manager.weft_ok(&[&["cluster", "ca", "--rotate"][..], &given].concat())?;
    let pem = root.key_pem();
    let line = pem.lines().nth(1).context("a key in PEM")?;
    Ok(vec![("the root's key".to_owned(), line.as_bytes().to_vec())])
}

/// Returns keys and tokens, both encoded and decoded.
fn secrets(cluster: &Cluster) -> anyhow::Result<(NamedPatterns, NamedPatterns)> {
    let manager = cluster.first_manager();
    let output =
        |args: &[&str]| -> anyhow::Result<String> { Ok(manager.weft_ok(args)?.trim().to_owned()) };
    let (mut written, mut raw) = (rotate_to_known_root(cluster)?, Vec::new());
    // The worker knows the token that it joined with.
    manager.weft_ok(&["cluster", "join-token", "worker", "--rotate"])?;
    for role in ["worker", "manager"] {
        let text = output(&["cluster", "join-token", role, "--quiet"])?;
        let secret = text.rsplit('_').next().context("a secret")?;
        let name = format!("the {role} token");
        written.push((name.clone(), secret.as_bytes().to_vec()));
        let token = JoinToken::parse(&text)?;
        raw.push((name, token.secret().as_bytes().to_vec()));
    }
    let text = output(&["cluster", "unlock-key", "--quiet"])?;
    let key = UnlockKey::parse(&text)?;
    raw.push(("the unlock key".to_owned(), key.as_bytes().to_vec()));
    Ok((written, raw))
}

/// Makes two of the workers share an encrypted network, and so a key.
fn pair(cluster: &Cluster, worker: &Host) -> anyhow::Result<(Vec<FakeAgent>, NamedPatterns)> {
    let manager = cluster.first_manager();
    let managers = [manager.addr()];
    let mut pair = Vec::new();
    // The routing mesh spans all nodes, but this test is about nodes that share a network.
    manager.weft_ok(&["cluster", "update", "--ingress-encrypted", "false"])?;
    for (host, number) in cluster.workers[1..].iter().zip(1..) {
        host.stop_daemon()?;
        pair.push(FakeAgent::start(host, number, &managers)?);
    }
    cluster.wait("an encrypted network", || {
        let encrypted = ["network", "create", "--opt", "encrypted=true", NOT_NEEDED[10]];
        manager.weft_ok(&encrypted).ok()
    })?;
    manager.weft_ok(&[
        "service",
        "create",
        "-d",
        "--name",
        NOT_NEEDED[9],
        "--network",
        NOT_NEEDED[10],
        "--replicas",
        "2",
        "--replicas-max-per-node",
        "1",
        "--constraint",
        &format!("node.hostname!={}", worker.name()),
        "--constraint",
        "node.role==worker",
        "--",
        "sleep",
        "1000",
    ])?;
    cluster.wait("keys of the pair", || pair.iter().all(|one| one.peers() == 1).then_some(()))?;
    let keys: Vec<_> = pair
        .iter()
        .flat_map(FakeAgent::received)
        .map(|(_, key)| ("a key of others' pair".to_owned(), key.to_vec()))
        .collect();
    assert!(keys.len() >= 2, "{} keys", keys.len());
    Ok((pair, keys))
}

#[test]
fn a_worker_holds_and_receives_nothing_that_its_own_tasks_do_not_need() -> anyhow::Result<()> {
    let cluster = Cluster::start_with("canaries", 1, 3, &["--autolock"])?;
    let (manager, worker) = (cluster.first_manager(), &cluster.workers[0]);
    let (written, raw) = secrets(&cluster)?;
    let user = file("")?;
    fs::remove_file(user.path())?;
    manager.weft_ok(&[
        "user",
        "create",
        NOT_NEEDED[6],
        "--role",
        "viewer",
        "--out",
        path(&user)?,
    ])?;
    let token = ["cluster", "join-token", "create", "-q", "--role", "worker"];
    manager.weft_ok(&[&token[..], &["--name", NOT_NEEDED[7]]].concat())?;
    let label = format!("canary={}", NOT_NEEDED[8]);
    manager.weft_ok(&["node", "update", manager.name(), "--label-add", &label])?;
    let at = |host: &Host| format!("node.hostname=={}", host.name());
    service(manager, "shown", "5d1c07", &at(worker))?;
    service(manager, "hidden", "9e44ab", &at(manager))?;

    let (pair, keys) = pair(&cluster, worker)?;
    cluster.wait_running(NEEDED[3], 1)?;
    cluster.wait_running(NOT_NEEDED[4], 1)?;

    let shown = SecretPatterns::new(texts(&NEEDED));
    let known = [texts(&NOT_NEEDED), written].concat();
    let hidden = SecretPatterns::new([known.clone(), keys, raw].concat());
    let known = SecretPatterns::new(known);

    // First check that the scan finds what is there, in a manager and in the worker.
    let found = memory(manager, &known)?;
    assert_eq!(found.names, known.names(), "in {} bytes of the manager", found.bytes);
    let found = memory(worker, &shown)?;
    assert_eq!(found.names, shown.names(), "in {} bytes of the worker", found.bytes);
    let found = memory(worker, &hidden)?;
    assert_eq!(found.names, BTreeSet::new(), "in {} bytes of the worker", found.bytes);
    println!("memory of the worker: {} bytes, {} canaries", found.bytes, hidden.names().len());

    // Its disk has the specs of its tasks, encrypted or in /run, and no secret data.
    let found = files(worker, &hidden)?;
    assert_eq!(found.names, BTreeSet::new());
    let found = files(worker, &SecretPatterns::new(texts(&NEEDED[..1])))?;
    assert_eq!(found.names, BTreeSet::new());
    println!("files of the worker: {} bytes", found.bytes);

    // An attacker with its key and certificate receives nothing more.
    worker.kill_daemon()?;
    let thief = FakeAgent::start(worker, 9, &[manager.addr()])?;
    cluster.wait("messages for the worker's identity", || {
        (shown.among(&thief.messages()) == shown.names()).then_some(())
    })?;
    // Check again after changes that do not concern this worker.
    manager.weft_ok(&["service", "update", NOT_NEEDED[4], "--env-add", "MORE=1"])?;
    // The fake agent never stops a task, so the new task must not wait for the old one to stop.
    manager.weft_ok(&[
        "service",
        "update",
        NEEDED[3],
        "-d",
        "--update-order",
        "start-first",
        "--env-add",
        "NEWS=news-5d1c07",
    ])?;
    let news = SecretPatterns::new(texts(&["news-5d1c07"]));
    cluster.wait("new messages", || (!news.among(&thief.messages()).is_empty()).then_some(()))?;
    let messages = thief.messages();
    assert_eq!(hidden.among(&messages), BTreeSet::new());
    println!("messages to the worker: {} bytes", messages.len());
    drop((thief, pair));
    cluster.down()
}
