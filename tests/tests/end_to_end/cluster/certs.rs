//! Certificate renewal and CA rotation in a cluster that is in use. A node whose certificate has
//! expired returns with the same identity.

use anyhow::{Context, ensure};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use weft_rig::{Host, contract};
use weft_tests::{Cluster, FakeAgent, TIMEOUT};

/// Renewed after 5 to 8 s, which leaves more than 3 s for the renewal on a busy machine.
const SHORT_TTL: &str = "12s";
/// Short enough to expire while a test waits.
const SHORTEST_TTL: &str = "4s";

fn set_cert_ttl(cluster: &Cluster, life: &str) -> anyhow::Result<()> {
    let args = ["cluster", "update", "--cert-ttl", life, "--development"];
    cluster.first_manager().weft_ok(&args)?;
    Ok(())
}

/// Returns each node's certificate as the managers know it, by host name: expiry, issuer, trusted
/// roots.
fn node_certificates(cluster: &Cluster) -> Option<BTreeMap<String, (i64, String, usize)>> {
    let rows = cluster.query_json(&["node", "ls", "--format", "json"]).ok()?;
    let names: Vec<String> = contract::rows(&rows)
        .iter()
        .filter_map(|node| Some(node["id"].as_str()?.to_owned()))
        .collect();
    let mut args = vec!["node", "inspect"];
    args.extend(names.iter().map(String::as_str));
    let nodes = cluster.query_json(&args).ok()?;
    let one = |node: &Value| {
        let name = node.pointer("/description/hostname")?.as_str()?.to_owned();
        let node_certificates = node.get("certificate")?;
        let issuer = node_certificates["issuer"].as_str()?.to_owned();
        let roots = node_certificates["trusted"].as_array()?.len();
        Some((name, (node_certificates["not_after"].as_i64()?, issuer, roots)))
    };
    nodes.as_array()?.iter().map(one).collect()
}

fn ca(cluster: &Cluster) -> anyhow::Result<Value> {
    cluster.query_json(&["cluster", "ca", "--format", "json"])
}

fn digest(ca: &Value) -> anyhow::Result<String> {
    let digest = ca["root_digest"].as_str().context("no root digest")?;
    Ok(digest.to_owned())
}

/// Waits until no rotation is in progress and every node uses only `root`.
fn wait_for_root(cluster: &Cluster, root: &str) -> anyhow::Result<()> {
    cluster.wait("every node has only the new root", || {
        let all = node_certificates(cluster)?;
        all.values().all(|(_, issuer, roots)| issuer == root && *roots == 1).then_some(())
    })
}

fn waits_for(ca: &Value) -> Vec<String> {
    ca.pointer("/rotation/waiting")
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
        .filter_map(|node| Some(node["hostname"].as_str()?.to_owned()))
        .collect()
}

fn expires(host: &Host) -> Option<String> {
    let info = host.weft_json(&["cluster", "info", "--format", "json"]).ok()?;
    Some(info["certificate_expires"].as_str()?.to_owned())
}

/// Calls the managers continuously, and returns the number of calls and the failures.
fn calls(cluster: &Cluster, stop: &AtomicBool) -> (usize, Vec<String>) {
    let (mut answered, mut failed) = (0, Vec::new());
    let mut turn = 0_usize;
    // A busy machine takes longer for enough of them.
    while !stop.load(Ordering::Relaxed) || turn < 10 {
        turn += 1;
        for manager in &cluster.managers {
            let label = format!("turn={turn}");
            let args: [&[&str]; 2] =
                [&["node", "ls", "-q"], &["node", "update", manager.name(), "--label-add", &label]];
            for args in args {
                cluster.pace();
                match manager.weft(args) {
                    Ok(done) if done.success() && done.stderr.is_empty() => answered += 1,
                    Ok(done) => {
                        failed.push(format!("{}: {args:?}: {}", manager.name(), done.combined()))
                    }
                    Err(error) => failed.push(format!("{}: {error}", manager.name())),
                }
            }
        }
    }
    (answered, failed)
}

/// Makes a machine join and leave repeatedly.
fn joins(cluster: &Cluster, guest: &Host, stop: &AtomicBool) -> (usize, Vec<String>) {
    let (mut joined, mut failed) = (0, Vec::new());
    while !stop.load(Ordering::Relaxed) {
        let through = &cluster.managers[joined % cluster.managers.len()];
        let once = || -> anyhow::Result<()> {
            let (manager, own) = (through.addr().to_string(), guest.addr().to_string());
            let join = || -> anyhow::Result<_> {
                let token = through.weft_ok(&contract::join_token("worker"))?;
                Ok(guest.weft(&contract::join(token.trim(), &manager, &own))?)
            };
            let mut done = join()?;
            // A token that was printed just before a rotation completed is outdated, and the error
            // reports that.
            if !done.success() && done.stderr.contains("join-token") {
                done = join()?;
            }
            ensure!(done.success(), "{}", done.combined());
            cluster.wait("the guest is ready", || {
                let nodes = through.weft_json(&contract::node_ls()).ok()?;
                let ready =
                    |node: &&Value| node["hostname"] == guest.name() && node["status"] == "ready";
                contract::rows(&nodes).iter().find(ready).map(drop)
            })?;
            guest.weft_ok(&["cluster", "leave"])?;
            Ok(())
        };
        match once() {
            Ok(()) => joined += 1,
            Err(error) => failed.push(format!("{error:#}")),
        }
    }
    (joined, failed)
}

#[test]
fn no_call_fails_during_constant_renewals_and_two_ca_rotations() -> anyhow::Result<()> {
    let cluster = Cluster::start("certs", 3, 1)?;
    let guest = cluster.rig.host("guest")?;
    guest.start_daemon()?;
    guest.wait_ready(TIMEOUT)?;
    let first_manager = cluster.first_manager();
    let old_token = first_manager.weft_ok(&contract::join_token("worker"))?;
    set_cert_ttl(&cluster, SHORT_TTL)?;
    let first = digest(&ca(&cluster)?)?;

    // Follows all events over one connection.
    let watcher = &cluster.managers[1];
    let mut watch = Command::new(weft_tests::weft_binary()?);
    watch
        .args(contract::socket_option(&watcher.socket()))
        .args(["events", "--format", "json"])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut watch = watcher.spawn(&mut watch)??;
    let (out, err) = (watch.stdout.take(), watch.stderr.take());

    let stop = AtomicBool::new(false);
    let mut ends: BTreeMap<String, BTreeSet<i64>> = BTreeMap::new();
    let (lines, noise, requested, joined) = std::thread::scope(|scope| -> anyhow::Result<_> {
        let read = |pipe: Option<Box<dyn std::io::Read + Send>>| {
            std::io::read_to_string(pipe.expect("a pipe")).unwrap_or_default()
        };
        let out = scope.spawn(move || read(out.map(|out| Box::new(out) as _)));
        let err = scope.spawn(move || read(err.map(|err| Box::new(err) as _)));
        let asking = scope.spawn(|| calls(&cluster, &stop));
        let joining = scope.spawn(|| joins(&cluster, &guest, &stop));
        let outcome = (|| {
            for _ in 0..2 {
                let before = digest(&ca(&cluster)?)?;
                let shown = first_manager.weft_ok(&["cluster", "ca", "--rotate"])?;
                ensure!(!shown.contains(&before), "the root is the same: {shown}");
            }
            cluster.wait("every member renewed its certificate three times", || {
                for (name, (end, _, _)) in node_certificates(&cluster)? {
                    ends.entry(name).or_default().insert(end);
                }
                let often = |host: &Host| ends.get(host.name()).is_some_and(|ends| ends.len() > 3);
                cluster.nodes().all(often).then_some(())
            })
        })();
        stop.store(true, Ordering::Relaxed);
        let died = |_| anyhow::anyhow!("a thread of the load panicked");
        let (requested, joined) = (asking.join().map_err(died)?, joining.join().map_err(died)?);
        watch.kill()?;
        watch.wait()?;
        let (lines, noise) = (out.join().map_err(died)?, err.join().map_err(died)?);
        outcome.map(|()| (lines, noise, requested, joined))
    })?;
    assert_eq!(requested.1, Vec::<String>::new(), "of {} calls", requested.0);
    assert_eq!(joined.1, Vec::<String>::new(), "of {} joins", joined.0);
    assert!(requested.0 > 50 && joined.0 > 1, "{} {}", requested.0, joined.0);
    assert_eq!(noise, "", "the watch broke");
    let revisions: Vec<u64> = lines
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok()?["revision"].as_u64())
        .collect();
    assert!(revisions.len() > 10 && revisions.is_sorted(), "{lines}");
    let downs = lines.lines().filter(|line| line.contains("\"down\""));
    assert_eq!(downs.count(), 0, "a node was taken for down");

    let last = digest(&ca(&cluster)?)?;
    assert_ne!(first, last);
    wait_for_root(&cluster, &last)?;
    // Old tokens pin a root that no longer exists; new tokens admit nodes.
    let join = |token: &str| {
        let own = guest.addr().to_string();
        guest.weft(&contract::join(token.trim(), &first_manager.addr().to_string(), &own))
    };
    let refused = join(&old_token)?;
    assert!(!refused.success() && refused.stderr.contains("join-token"), "{}", refused.combined());
    let joined = join(&first_manager.weft_ok(&contract::join_token("worker"))?)?;
    assert!(joined.success(), "{}", joined.combined());
    cluster.wait_for_nodes(5)?;
    cluster.down()
}

/// A stage of a CA rotation, as recorded in the cluster state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Spreading,
    Issuing,
    Returning,
    Done,
}

impl Stage {
    fn of(ca: &Value) -> Stage {
        match ca.pointer("/rotation/stage").and_then(Value::as_str) {
            Some("spreading") => Stage::Spreading,
            Some("issuing") => Stage::Issuing,
            Some("returning") => Stage::Returning,
            Some(_) | None => Stage::Done,
        }
    }
}

/// Waits until the rotation is at this stage, and blocked only by these nodes.
fn wait_for_stage(cluster: &Cluster, step: Stage, holding: &[&Host]) -> anyhow::Result<Value> {
    let names: Vec<&str> = holding.iter().map(|host| host.name()).collect();
    cluster.wait(&format!("{step:?}, held up by {names:?} alone"), || {
        let ca = ca(cluster).ok()?;
        (Stage::of(&ca) == step && waits_for(&ca) == names).then_some(ca)
    })
}

/// Kills and restarts the leader, or all managers, and checks that the rotation is still at the
/// same stage.
fn kill_at(cluster: &Cluster, step: Stage, all: bool) -> anyhow::Result<()> {
    let leader = cluster.leader()?.clone();
    let root = digest(&ca(cluster)?)?;
    let dying: Vec<&Host> =
        cluster.managers.iter().filter(|host| all || host.name() == leader.name()).collect();
    for host in &dying {
        host.kill_daemon()?;
    }
    if all {
        for host in &dying {
            host.start_daemon()?;
        }
    }
    cluster.wait(&format!("the change at {step:?} under another leader"), || {
        let nodes = cluster.query_json(&["node", "ls", "--format", "json"]).ok()?;
        let leads = contract::leader(&nodes)?;
        let ca = ca(cluster).ok()?;
        let same = Stage::of(&ca) == step && digest(&ca).ok()? == root;
        (same && (all || leads != leader.name())).then_some(())
    })?;
    if !all {
        leader.start_daemon()?;
    }
    for host in dying {
        host.wait_ready(TIMEOUT)?;
    }
    cluster.wait_for_voters(3)
}

/// Two workers take turns at being unreachable, which holds the rotation at each stage. So every
/// stage is observed, and the leader is killed in each.
#[test]
fn a_ca_rotation_continues_after_the_leader_or_all_managers_die_at_any_stage() -> anyhow::Result<()>
{
    let cluster = Cluster::start("rotate-kill", 3, 2)?;
    let (early, late) = (&cluster.workers[0], &cluster.workers[1]);
    cluster.wait("all certificates are known", || {
        node_certificates(&cluster).filter(|node_certificates| node_certificates.len() == 5)
    })?;
    let first = digest(&ca(&cluster)?)?;
    let begin = || -> anyhow::Result<()> {
        let started = cluster
            .managers
            .iter()
            .map(|host| host.weft(&["cluster", "ca", "--rotate", "--detach"]))
            .any(|response| response.is_ok_and(|response| response.success()));
        ensure!(started, "no manager begins a change");
        Ok(())
    };
    let mut kills = 0;
    let mut kill = |step: Stage, all: bool| {
        kills += 1;
        kill_at(&cluster, step, all)
    };

    // The disconnected worker does not learn of the rotation.
    late.cut()?;
    begin()?;
    wait_for_stage(&cluster, Stage::Spreading, &[late])?;
    kill(Stage::Spreading, false)?;
    wait_for_stage(&cluster, Stage::Spreading, &[late])?;
    kill(Stage::Spreading, true)?;

    // Now disconnect the other one: it trusts the new root, but has no certificate from it.
    early.cut()?;
    late.heal()?;
    cluster.wait("the new root issues", || {
        (Stage::of(&ca(&cluster).ok()?) == Stage::Issuing).then_some(())
    })?;
    kill(Stage::Issuing, false)?;
    wait_for_stage(&cluster, Stage::Issuing, &[early])?;
    kill(Stage::Issuing, true)?;
    wait_for_stage(&cluster, Stage::Issuing, &[early])?;

    early.heal()?;
    wait_for_stage(&cluster, Stage::Done, &[])?;
    kill(Stage::Done, false)?;
    let second = digest(&ca(&cluster)?)?;
    assert_ne!(first, second);
    wait_for_root(&cluster, &second)?;

    // Another rotation, aborted when all nodes but one have new certificates; one of those is
    // disconnected.
    late.cut()?;
    begin()?;
    wait_for_stage(&cluster, Stage::Spreading, &[late])?;
    early.cut()?;
    late.heal()?;
    wait_for_stage(&cluster, Stage::Issuing, &[early])?;
    late.cut()?;
    cluster.wait("the rotation is aborted", || {
        let abort = ["cluster", "ca", "--abort", "--detach"];
        let done = cluster.first_manager().weft(&abort).ok()?;
        done.success().then_some(())
    })?;
    kill(Stage::Returning, false)?;
    wait_for_stage(&cluster, Stage::Returning, &[late])?;
    kill(Stage::Returning, true)?;
    early.heal()?;
    late.heal()?;
    wait_for_stage(&cluster, Stage::Done, &[])?;
    kill(Stage::Done, false)?;
    assert_eq!(digest(&ca(&cluster)?)?, second, "it was called off");
    wait_for_root(&cluster, &second)?;
    println!("{kills} times the leader or all managers were killed, at every step");
    cluster.wait_for_nodes(5)?;
    cluster.down()
}

#[test]
fn a_worker_that_was_off_until_its_certificate_expired_returns_by_itself() -> anyhow::Result<()> {
    let cluster = Cluster::start("grace", 1, 1)?;
    let (manager, worker) = (cluster.first_manager(), &cluster.workers[0]);
    let long = expires(worker).context("no certificate")?;
    set_cert_ttl(&cluster, SHORTEST_TTL)?;
    cluster.wait("a short-lived certificate", || (expires(worker)? < long).then_some(()))?;
    worker.stop_daemon()?;
    cluster.wait("a lifetime for the manager's", || {
        manager.weft_ok(&["cluster", "update", "--cert-ttl", "24h"]).ok()
    })?;
    cluster.wait("the manager names the cause", || {
        manager.weft_ok(&["node", "ls"]).ok()?.contains("Down,certificate-expired").then_some(())
    })?;
    assert!(manager.weft(&["node", "ls"])?.stderr.contains("--plain-status"));
    assert!(manager.weft_ok(&["node", "ls", "--plain-status"])?.contains(" Down "));
    worker.start_daemon()?;
    let create = "service create --name back --constraint node.hostname==n2 -- sleep 1000";
    manager.weft_ok(&create.split(' ').collect::<Vec<_>>())?;
    cluster.down()
}

#[test]
fn a_node_whose_certificate_has_expired_comes_back_with_its_identity_and_its_tasks()
-> anyhow::Result<()> {
    let cluster = Cluster::start("expired", 1, 1)?;
    let (first_manager, worker) = (cluster.first_manager(), &cluster.workers[0]);
    first_manager.weft_ok(&["cluster", "update", "--cert-grace-period", "0s"])?;
    first_manager.weft_ok(&["node", "update", first_manager.name(), "--availability", "drain"])?;
    // A global service's task cannot be rescheduled, so the node keeps it while it is down.
    let service = ["service", "create", "--name", "web", "--mode", "global"];
    first_manager.weft_ok(&[&service[..], &["--", "sleep", "1000"]].concat())?;
    let tasks = cluster.wait_running("web", 1)?;
    let alive = cluster.processes(&tasks)?;
    let identity = |host: &Host| host.weft_json(&["cluster", "info", "--format", "json"]);
    let node_id = identity(worker)?["node_id"].clone();
    let long = expires(worker).context("no certificate")?;
    set_cert_ttl(&cluster, SHORTEST_TTL)?;
    cluster.wait("a short-lived certificate", || (expires(worker)? < long).then_some(()))?;
    worker.cut()?;
    cluster.wait("the node reports that its certificate expired", || {
        let note = identity(worker).ok()?["note"].as_str()?.to_owned();
        (note.contains("expired") && note.contains("weft cluster join --token")).then_some(())
    })?;
    // An existing connection would outlive the certificate, and renew it.
    worker.kill_daemon()?;
    worker.start_daemon()?;
    cluster.wait("the node still reports the expiry", || {
        let note = identity(worker).ok()?["note"].as_str()?.to_owned();
        note.contains("expired").then_some(())
    })?;
    first_manager.weft_ok(&["cluster", "update", "--cert-ttl", "24h"])?;
    worker.heal()?;

    let manager = first_manager.addr().to_string();
    let join = |role: &str| -> anyhow::Result<_> {
        let token = first_manager.weft_ok(&contract::join_token(role))?;
        let own = worker.addr().to_string();
        Ok(worker.weft(&contract::join(token.trim(), &manager, &own))?)
    };
    // The kernel takes a moment to resolve a neighbor that was unreachable.
    let reaching = |role: &str| {
        cluster.wait("the manager is reachable again", || {
            let output = join(role).ok()?;
            (!output.stderr.contains("No route to host")).then_some(output)
        })
    };
    let refused = reaching("manager")?;
    assert!(
        !refused.success() && refused.stderr.contains("join-token worker"),
        "{}",
        refused.combined()
    );
    let renewed = join("worker")?;
    assert!(renewed.success() && renewed.stdout.contains("renewed"), "{}", renewed.combined());
    cluster.wait_for_nodes(2)?;
    let info = identity(worker)?;
    assert_eq!(info["node_id"], node_id);
    assert_eq!(info["note"], Value::Null);
    let after = cluster.wait_running("web", 1)?;
    assert_eq!(cluster.processes(&after)?, alive, "the very same process");
    // It is a normal member again, so a second join is rejected.
    let again = join("worker")?;
    assert!(again.stderr.contains("already"), "{}", again.combined());

    // A node that was removed in the meantime cannot rejoin with its old identity.
    let long = expires(worker).context("no certificate")?;
    set_cert_ttl(&cluster, SHORTEST_TTL)?;
    cluster.wait("a short-lived certificate", || (expires(worker)? < long).then_some(()))?;
    worker.cut()?;
    cluster.wait("it has expired", || {
        let note = identity(worker).ok()?["note"].as_str()?.to_owned();
        note.contains("expired").then_some(())
    })?;
    first_manager.weft_ok(&["node", "rm", "--force", worker.name()])?;
    first_manager.weft_ok(&["cluster", "update", "--cert-ttl", "24h"])?;
    worker.heal()?;
    // It is rejected, or joins as a new node if it learned of its removal first.
    let response = reaching("worker")?;
    let rejoined = response.success() && identity(worker)?["node_id"] != node_id;
    assert!(rejoined || response.stderr.contains("was removed"), "{}", response.combined());
    cluster.down()
}

#[test]
fn only_a_node_that_does_not_renew_is_disconnected_when_its_certificate_expires()
-> anyhow::Result<()> {
    let cluster = Cluster::start("not-renewed", 1, 2)?;
    let (first_manager, lazy, other) =
        (cluster.first_manager(), &cluster.workers[0], &cluster.workers[1]);
    let long = expires(lazy).context("no certificate")?;
    set_cert_ttl(&cluster, SHORT_TTL)?;
    let last =
        cluster.wait("a short-lived certificate", || expires(lazy).filter(|at| *at < long))?;
    // A fake agent takes its identity, holds a session, and never renews.
    lazy.stop_daemon()?;
    // The agent would close the session itself if the manager's certificate expired before its own.
    cluster.wait("a manager whose certificate lasts longer", || {
        (expires(first_manager)? > last).then_some(())
    })?;
    let holder = FakeAgent::start(lazy, 1, &[first_manager.addr()])?;
    cluster.wait("its session", || (holder.sessions() > 0).then_some(()))?;
    let status = |name: &str| {
        let nodes = cluster.query_json(&["node", "ls", "--format", "json"]).ok()?;
        let row = contract::rows(&nodes).iter().find(|row| row["hostname"] == name)?;
        Some(row["status"].as_str()?.to_owned())
    };
    // The node may have been marked down while it had no session.
    cluster.wait("it is back", || (status(lazy.name())? == "ready").then_some(()))?;
    let mut unwell = 0;
    cluster.wait("the node is disconnected", || {
        unwell += usize::from(status(other.name())? != "ready");
        (status(lazy.name())? == "down").then_some(())
    })?;
    assert_eq!(unwell, 0, "the one that renews was taken for down");
    let certificate = lazy.state_dir().join("identity/current/node.crt");
    let certificate = certificate.to_str().context("the path is not UTF-8")?;
    let valid = ["openssl", "x509", "-checkend", "0", "-noout", "-in", certificate];
    assert!(!lazy.sh(&valid)?.success(), "not before its certificate ran out");
    let log = first_manager.log();
    let cut = log.lines().filter(|line| line.contains("its certificate expired"));
    assert!(cut.count() > 0, "it was not cut for that");
    drop(holder);
    cluster.down()
}

#[test]
fn managers_start_normally_after_all_their_certificates_expired_while_they_were_off()
-> anyhow::Result<()> {
    let cluster = Cluster::start("all-expired", 3, 0)?;
    // First, since a stall of the machine can outlast the time that is left for a renewal.
    cluster.first_manager().weft_ok(&["network", "create", "before"])?;
    let long = expires(cluster.first_manager()).context("no certificate")?;
    set_cert_ttl(&cluster, SHORTEST_TTL)?;
    cluster.wait("short-lived certificates", || {
        let short = |host: &Host| expires(host).is_some_and(|at| at < long);
        cluster.nodes().all(short).then_some(())
    })?;
    for host in cluster.nodes() {
        host.stop_daemon()?;
    }
    let expired = |host: &Host| {
        let path = host.state_dir().join("identity/current/node.crt");
        let check =
            host.sh(&["openssl", "x509", "-checkend", "0", "-noout", "-in", path.to_str()?]);
        check.ok().map(|check| !check.success())
    };
    cluster.wait("all certificates have expired", || {
        let all: Option<Vec<bool>> = cluster.nodes().map(expired).collect();
        all?.into_iter().all(|expired| expired).then_some(())
    })?;
    for host in cluster.nodes() {
        host.start_daemon()?;
    }
    for host in cluster.nodes() {
        host.wait_ready(TIMEOUT)?;
    }
    cluster.wait("a change", || {
        let args = ["cluster", "update", "--cert-ttl", "24h"];
        let done = cluster.first_manager().weft(&args).ok()?;
        done.success().then_some(())
    })?;
    cluster.wait_for_nodes(3)?;
    let seen = cluster.first_manager().weft_ok(&["network", "ls"])?;
    assert!(seen.contains("before"), "{seen}");
    cluster.down()
}
