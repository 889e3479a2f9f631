//! Nodes join, leave, change roles and are removed.

use std::os::unix::net::UnixListener;
use std::process::Command;
use std::time::Duration;
use weft_rig::{Host, Rig, contract};
use weft_tests::{Cluster, weft_binary};

#[test]
fn managers_and_workers_leave_and_may_come_back() -> anyhow::Result<()> {
    let cluster = Cluster::start("leave", 2, 1)?;
    let (stays, leaves, worker) =
        (cluster.first_manager(), &cluster.managers[1], &cluster.workers[0]);
    stays.weft_ok(&["network", "create", "demo"])?;
    stays.weft_ok(&SERVICE)?;

    // One of two managers leaves. Both must agree first, so that the other can continue alone.
    leaves.weft_ok(&["cluster", "leave"])?;
    stays.weft_ok(&["network", "create", "alone"])?;
    cluster.wait_for_voters(1)?;
    leaves_unattended(&cluster, worker)?;
    cluster.wait("all tasks on the node that stays", || {
        let tasks = cluster.running("web").ok()?;
        (tasks.len() == 3 && tasks.iter().all(|(_, node)| node == stays.name())).then_some(())
    })?;

    // The last manager leaves only when forced.
    let refused = stays.weft(&["cluster", "leave"])?;
    assert!(!refused.success() && refused.stderr.contains("--force"), "{}", refused.stderr);

    for (role, host) in [("manager", leaves), ("worker", worker)] {
        let token = stays.weft_ok(&contract::join_token(role))?;
        let (manager, own) = (stays.addr().to_string(), host.addr().to_string());
        // Join it drained, so that it can be inspected before it gets tasks.
        let looked_at = ["--availability".to_owned(), "drain".to_owned()];
        let options = looked_at.iter().filter(|_| role == "manager");
        let mut join = contract::join(token.trim(), &manager, &own);
        join.extend(options.cloned());
        host.weft_ok(&join)?;
    }
    cluster.wait_for_nodes(3)?;
    cluster.wait_for_voters(2)?;
    stays.weft_ok(&["service", "scale", "web=5"])?;
    let tasks = cluster.wait_running("web", 5)?;
    assert!(tasks.iter().all(|(_, node)| node != leaves.name()), "{tasks:?}");
    stays.weft_ok(&["node", "update", "--availability", "active", leaves.name()])?;
    stays.weft_ok(&["service", "scale", "web=6"])?;
    let nodes = cluster.wait_running("web", 6)?.into_iter().map(|(_, node)| node);
    assert_eq!(weft_tests::distinct(nodes).len(), 3, "the returned nodes get tasks");
    cluster.down()
}

/// The client disconnects as soon as the managers have released the node. The node still leaves.
fn leaves_unattended(cluster: &Cluster, node: &Host) -> anyhow::Result<()> {
    let listed = || {
        let nodes = cluster.query_json(&["node", "ls", "--format", "json"]).ok()?;
        Some(contract::rows(&nodes).iter().any(|row| row["hostname"] == node.name()))
    };
    let mut leave = Command::new(weft_binary()?);
    leave.args(contract::socket_option(&node.socket()));
    let mut leave = node.spawn(leave.args(["cluster", "leave"]))??;
    let gone = cluster.wait("the managers to release the node", || (!listed()?).then_some(()));
    leave.kill()?;
    leave.wait()?;
    gone?;
    cluster.wait("the node on its own", || {
        let output = node.weft(&["node", "ls"]).ok()?.stderr;
        output.contains("is not part of a cluster").then_some(())
    })?;
    assert!(!has_processes(node)?, "its tasks ended");
    Ok(())
}

#[test]
fn a_removed_node_stops_its_tasks_and_may_join_again() -> anyhow::Result<()> {
    let cluster = Cluster::start("removed", 1, 1)?;
    let (manager, worker) = (cluster.first_manager(), &cluster.workers[0]);
    let name = worker.name();
    manager.weft_ok(&["node", "update", manager.name(), "--availability", "drain"])?;
    manager.weft_ok(&["network", "create", "demo"])?;
    manager.weft_ok(&SERVICE)?;
    cluster.wait_running("web", 3)?;
    let addresses = addresses(&cluster)?;
    let refused = manager.weft(&["node", "rm", name])?;
    assert!(!refused.success() && refused.stderr.contains("--force"), "{}", refused.stderr);
    // A node that is down while it is removed finds out when it returns.
    worker.kill_daemon()?;
    manager.weft_ok(&["node", "rm", "--force", name])?;
    let nodes = manager.weft_json(&contract::node_ls())?;
    assert_eq!(contract::rows(&nodes).len(), 1, "{nodes}");
    assert!(has_processes(worker)?, "its tasks keep running");
    manager.weft_ok(&["node", "update", manager.name(), "--availability", "active"])?;
    cluster.wait_running("web", 3)?;
    for addr in self::addresses(&cluster)? {
        assert!(!addresses.contains(&addr), "{addr} is used by a task that nobody ended");
    }
    worker.start_daemon()?;
    cluster.wait("the removed node on its own", || {
        (cluster.state_of(worker)? == "none").then_some(())
    })?;
    assert!(!has_processes(worker)?, "its tasks ended");
    let info = worker.weft_ok(&["cluster", "info"])?;
    assert!(info.contains("was removed") && info.contains("join again"), "{info}");
    let token = manager.weft_ok(&contract::join_token("worker"))?;
    let (addr, own) = (manager.addr().to_string(), worker.addr().to_string());
    worker.weft_ok(&contract::join(token.trim(), &addr, &own))?;
    cluster.wait_for_nodes(2)?;
    cluster.down()
}

const SERVICE: [&str; 11] = [
    "service",
    "create",
    "--name",
    "web",
    "--network",
    "demo",
    "--replicas",
    "3",
    "--",
    "sleep",
    "1000",
];

/// Returns the addresses of the running tasks.
fn addresses(cluster: &Cluster) -> anyhow::Result<Vec<String>> {
    let tasks = cluster.running("web")?;
    let address = |(task, _): &(String, String)| {
        cluster.in_task_ok(task, &["hostname", "-I"]).map(|text| text.trim().to_owned())
    };
    let lines: Result<Vec<String>, _> = tasks.iter().map(address).collect();
    Ok(lines?.iter().flat_map(|line| line.split(' ')).map(str::to_owned).collect())
}

/// Checks whether the node's records show a process for any task.
fn has_processes(host: &Host) -> anyhow::Result<bool> {
    let dir = host.state_dir().join("tasks");
    let Ok(entries) = std::fs::read_dir(dir) else {
        return Ok(false);
    };
    for entry in entries {
        let record = entry?.path().join(contract::TASK_RECORD);
        let Ok(record) = std::fs::read(record) else {
            continue;
        };
        let pid = contract::task_pid(&serde_json::from_slice(&record)?);
        if pid.is_some_and(|pid| std::path::Path::new(&format!("/proc/{pid}")).exists()) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the Raft IDs of the voting managers, by node name.
fn raft_ids(cluster: &Cluster) -> anyhow::Result<std::collections::BTreeMap<String, u64>> {
    let nodes = cluster.query_json(&["node", "ls", "--format", "json"])?;
    let names: Vec<String> = contract::rows(&nodes)
        .iter()
        .filter(|node| node["role"] == "manager")
        .map(|node| contract::word(node, &["hostname"]).to_owned())
        .collect();
    let mut args = vec!["node", "inspect"];
    args.extend(names.iter().map(String::as_str));
    let nodes = cluster.query_json(&args)?;
    Ok(contract::rows(&nodes)
        .iter()
        .filter_map(|node| {
            let id = node.pointer("/manager/raft_id")?.as_u64()?;
            let name = node.pointer("/description/hostname")?.as_str()?;
            Some((name.to_owned(), id))
        })
        .collect())
}

#[test]
fn nodes_are_promoted_and_demoted_while_their_tasks_keep_running() -> anyhow::Result<()> {
    let mut cluster = Cluster::start("roles", 1, 2)?;
    let first_manager = cluster.first_manager().clone();
    first_manager.weft_ok(&["network", "create", "demo"])?;
    first_manager.weft_ok(&SERVICE)?;
    let tasks = cluster.wait_running("web", 3)?;
    let alive = cluster.processes(&tasks)?;

    let output = first_manager.weft_ok(&["node", "promote", "n2", "n3"])?;
    assert!(output.contains("n2 is now a manager."), "{output}");
    assert!(output.contains("3/3 managers reachable; the cluster tolerates 1 failure"), "{output}");
    cluster.managers.append(&mut cluster.workers);
    cluster.wait_for_voters(3)?;
    let ids = raft_ids(&cluster)?;
    assert_eq!(ids.len(), 3, "{ids:?}");
    // It responds from its own replica.
    cluster.managers[1].weft_ok(&["service", "ls"])?;

    // The leader demotes itself: it transfers leadership first.
    let leader = cluster.leader()?.clone();
    let changed = leader.weft_json(&["node", "demote", "--format", "json", leader.name()])?;
    assert_eq!(changed[0]["done"], true, "{changed}");
    assert_eq!(changed[0]["before"]["may_fail"], 1, "{changed}");
    cluster.wait("a worker", || (cluster.state_of(&leader)? == "worker").then_some(()))?;
    cluster.wait("no log on it", || (!leader.state_dir().join("raft").exists()).then_some(()))?;
    cluster.wait_for_voters(2)?;
    let refused = leader.weft(&["node", "ls"])?;
    assert!(refused.stderr.contains("is not a manager"), "{}", refused.stderr);

    // While one manager is unreachable, neither of the other two can be demoted.
    let other = cluster.leader()?.clone();
    let silent = cluster
        .managers
        .iter()
        .find(|m| m.name() != other.name() && m.name() != leader.name())
        .expect("three managers")
        .clone();
    other.weft_ok(&["node", "promote", leader.name()])?;
    cluster.wait_for_voters(3)?;
    let again = raft_ids(&cluster)?;
    assert!(again[leader.name()] > *ids.values().max().unwrap(), "{ids:?} {again:?}");
    // Check this now, since the tasks of an unreachable node are soon rescheduled.
    assert_eq!(cluster.processes(&tasks)?, alive, "no task was touched");
    silent.kill_daemon()?;
    cluster.wait("the loss of one to be seen", || {
        let nodes = other.weft_ok(&["node", "ls"]).ok()?;
        nodes
            .contains("2/3 managers reachable; the cluster tolerates no further failure")
            .then_some(())
    })?;
    let refused = other.weft(&["node", "demote", leader.name()])?;
    assert!(
        refused.stderr.contains("there is no quorum: 2/3 managers are reachable"),
        "{}",
        refused.stderr
    );
    // The unreachable manager can be demoted, and finds out when it returns.
    other.weft_ok(&["node", "demote", silent.name()])?;
    silent.start_daemon()?;
    silent.wait_ready(weft_tests::TIMEOUT)?;
    cluster.wait("a worker", || (cluster.state_of(&silent)? == "worker").then_some(()))?;
    cluster.wait_for_nodes(3)?;
    cluster.down()
}

#[test]
fn a_daemon_killed_at_any_moment_of_a_role_change_finishes_it() -> anyhow::Result<()> {
    let mut cluster = Cluster::start("rolekill", 2, 1)?;
    let first_manager = cluster.first_manager().clone();
    let node = cluster.workers.remove(0);
    cluster.managers.push(node.clone());
    let mut spent = std::collections::BTreeSet::new();
    for (round, delay) in [0_u64, 60, 150, 300, 600, 1200].into_iter().enumerate() {
        for (verb, state, voters) in [("promote", "manager", 3), ("demote", "worker", 2)] {
            first_manager.weft_ok(&["node", verb, "--detach", node.name()])?;
            // This sleep is the test's input: each round kills at another moment.
            std::thread::sleep(std::time::Duration::from_millis(delay));
            node.kill_daemon()?;
            node.start_daemon()?;
            cluster.wait(&format!("{verb}, killed after {delay} ms"), || {
                (cluster.state_of(&node)? == state).then_some(())
            })?;
            cluster.wait_for_voters(voters)?;
            if voters == 3 {
                let id = raft_ids(&cluster)?[node.name()];
                assert!(spent.insert(id), "raft id {id} was used before round {round}");
            } else {
                cluster.wait("a worker's own record of it", || {
                    let nodes = first_manager.weft_json(&["node", "inspect", node.name()]).ok()?;
                    nodes[0]["manager"].is_null().then_some(())
                })?;
            }
        }
    }
    first_manager.weft_ok(&["network", "create", "still-decides"])?;
    cluster.down()
}

#[test]
fn a_dead_manager_is_replaced_and_is_no_longer_a_manager_when_it_returns() -> anyhow::Result<()> {
    let mut cluster = Cluster::start("replace", 3, 0)?;
    let dead = cluster.managers[2].clone();
    let first_manager = cluster.first_manager().clone();
    first_manager.weft_ok(&["network", "create", "demo"])?;
    let before = raft_ids(&cluster)?;
    dead.kill_all()?;
    dead.cut()?;
    cluster.wait("it is down", || {
        let removed = first_manager.weft(&["node", "rm", "--force", dead.name()]).ok()?;
        removed.success().then_some(())
    })?;
    cluster.wait_for_voters(2)?;
    let new = cluster.join("n4", "manager", &first_manager)?;
    cluster.wait_for_voters(3)?;
    let after = raft_ids(&cluster)?;
    assert!(after[new.name()] > before[dead.name()], "{before:?} {after:?}");
    // The return of the dead manager must not disturb the three current ones.
    dead.heal()?;
    dead.start_daemon()?;
    dead.wait_ready(weft_tests::TIMEOUT)?;
    cluster.wait("it learns that it was removed", || {
        (cluster.state_of(&dead)? == "none").then_some(())
    })?;
    cluster.wait_for_voters(3)?;
    first_manager.weft_ok(&["network", "create", "still-decides"])?;
    cluster.down()
}

#[test]
fn a_manager_follows_its_machine_to_another_address() -> anyhow::Result<()> {
    let cluster = Cluster::start("address", 3, 0)?;
    let (first_manager, moved) = (cluster.first_manager(), &cluster.managers[1]);
    first_manager.weft_ok(&["network", "create", "demo"])?;
    first_manager.weft_ok(&SERVICE)?;
    // Its own tasks are rescheduled if this takes long, but the move must not affect other nodes'
    // tasks.
    let mut tasks = cluster.wait_running("web", 3)?;
    tasks.retain(|(_, node)| node != moved.name());
    let alive = cluster.processes(&tasks)?;
    let old = moved.addr().to_string();
    let new = {
        let [a, b, c, _] = moved.addr().octets();
        std::net::Ipv4Addr::from([a, b, c, 150]).to_string()
    };
    moved.stop_daemon()?;
    let change = |verb: &str, addr: &str| -> anyhow::Result<()> {
        let done = moved.sh(&["ip", "addr", verb, &format!("{addr}/24"), "dev", "eth0"])?;
        assert!(done.success(), "{}", done.stderr);
        Ok(())
    };
    change("del", &old)?;
    change("add", &new)?;
    moved.start_daemon()?;
    moved.wait_ready(weft_tests::TIMEOUT)?;
    let refused = moved.weft(&["cluster", "update-addr", "--advertise-addr", &old])?;
    assert!(refused.stderr.contains("is not an address of this node"));
    cluster.wait("the others reconnect to it", || {
        let nodes = first_manager.weft_json(&contract::node_ls()).ok()?;
        let node = contract::rows(&nodes).iter().find(|node| node["hostname"] == moved.name())?;
        let there = node["address"] == format!("{new}:2377") && node["status"] == "ready";
        (there && node["manager"] != "unreachable").then_some(())
    })?;
    // Its vote counts: with it, the cluster keeps its quorum without another manager.
    cluster.managers[2].kill_daemon()?;
    cluster.wait("a change", || {
        first_manager.weft(&["network", "create", "decided"]).ok()?.success().then_some(())
    })?;
    cluster.managers[2].start_daemon()?;
    let info = moved.weft_ok(&["cluster", "info"])?;
    assert!(!info.contains("update-addr"), "{info}");
    assert_eq!(cluster.processes(&tasks)?, alive, "no task of others was touched");
    cluster.down()
}

#[test]
fn init_returns_once_the_cluster_knows_whether_its_node_runs_images() -> anyhow::Result<()> {
    let rig = Rig::new("init", &weft_binary()?)?;
    let host = rig.host("n1")?;
    // An engine that takes a second to hang up; without any, the node would report at once.
    let socket = host.dir().join("engine.sock");
    let engine = UnixListener::bind(&socket)?;
    std::thread::spawn(move || {
        let _connection = engine.accept();
        std::thread::sleep(Duration::from_secs(1));
    });
    host.start_daemon_with(&["--container-engine", &socket.display().to_string()])?;
    host.wait_ready(weft_tests::TIMEOUT)?;
    host.weft_ok(&["cluster", "init", "--advertise-addr", &host.addr().to_string()])?;
    let node = host.weft_json(&["node", "inspect", "n1"])?.to_string();
    anyhow::ensure!(node.contains(r#""container_engine":"none: "#), "{node}");
    Ok(())
}
