//! A machine that is sick, but not dead, costs the others nothing.

use anyhow::Context;
use serde_json::Value;
use std::path::Path;
use std::process::Command;
use weft_rig::{Host, contract};
use weft_tests::{Cluster, Docker};

fn weft(cluster: &Cluster, line: &str) -> anyhow::Result<String> {
    Ok(cluster.first_manager().weft_ok(&line.split_whitespace().collect::<Vec<_>>())?)
}

/// Runs a program on the test's own machine.
fn run(command: &mut Command) -> anyhow::Result<()> {
    anyhow::ensure!(command.status()?.success(), "{command:?} failed");
    Ok(())
}

fn copy_dir(from: &Path, to: &Path) -> anyhow::Result<()> {
    run(Command::new("cp").arg("-a").arg(from.join(".")).arg(to))
}

/// Drops the incoming packets that match, until the table `sick` is deleted.
fn drop_incoming(host: &Host, matching: &str) -> anyhow::Result<()> {
    let chain = format!("type filter hook input priority -10; {matching} drop;");
    host.sh_ok(&["nft", &format!("table ip sick {{ chain input {{ {chain} }}; }}")])?;
    Ok(())
}

/// Waits until the line of a node in `weft node ls` has a word.
fn wait_until_listed(cluster: &Cluster, node: &Host, word: &str) -> anyhow::Result<()> {
    cluster.wait(&format!("{} is listed as {word}", node.name()), || {
        let table = weft(cluster, "node ls").ok()?;
        let is_its = |line: &&str| line.split_whitespace().any(|it| it == node.name());
        table.lines().find(is_its)?.contains(word).then_some(())
    })
}

/// Creates a service whose one task runs on `node` without being tied to it.
fn create_on(cluster: &Cluster, node: &Host, options: &str) -> anyhow::Result<()> {
    let set = |availability: &str| {
        let mut others = cluster.nodes().filter(|it| it.name() != node.name());
        others.try_for_each(|it| {
            weft(cluster, &format!("node update --availability {availability} {}", it.name()))
                .map(drop)
        })
    };
    set("pause")?;
    weft(cluster, &format!("service create {options}"))?;
    set("active")
}

#[test]
fn a_worker_leaves_a_manager_that_is_cut_off_from_the_other_managers() -> anyhow::Result<()> {
    // The worker has its session with the first manager, since it joins before the others.
    let mut cluster = Cluster::start("isolated", 1, 1)?;
    let (sick, worker) = (cluster.first_manager().clone(), cluster.workers[0].clone());
    let healthy = [cluster.join("m2", "manager", &sick)?, cluster.join("m3", "manager", &sick)?];
    cluster.wait_for_voters(3)?;
    let create = |name: &str, port: u16| {
        let command = format!(
            "service create -d --name {name} --constraint node.hostname=={} -p {port}:8000 -- weft whoami",
            worker.name()
        );
        healthy[0].weft_ok(&command.split(' ').collect::<Vec<_>>())
    };
    let responds = |port: u16| {
        cluster.wait(&format!("a response on port {port}"), || cluster.get(&healthy[1], port).ok())
    };
    create("db", 8000)?;
    responds(8000)?;
    let db = [("db.1".to_owned(), worker.name().to_owned())];
    let before = cluster.processes(&db)?;

    drop_incoming(&sick, &format!("ip saddr {{ {}, {} }}", healthy[0].addr(), healthy[1].addr()))?;
    cluster.wait("a new leader", || {
        let nodes = healthy[0].weft_json(&["node", "ls", "--format", "json"]).ok()?;
        let leads = |node: &Value| node["manager"] == "leader" && node["hostname"] != sick.name();
        nodes.as_array()?.iter().any(leads).then_some(())
    })?;
    create("new", 8001)?;
    responds(8001)?;
    responds(8000)?;

    sick.sh_ok(&["nft", "delete table ip sick"])?;
    cluster.wait_for_nodes(4)?;
    assert_eq!(cluster.processes(&db)?, before, "the task was restarted");
    cluster.down()
}

#[test]
fn a_failed_link_to_the_leader_stops_neither_commands_nor_tasks() -> anyhow::Result<()> {
    let cluster = Cluster::start("link", 3, 0)?;
    cluster.wait_for_voters(3)?;
    let leader = cluster.leader()?;
    let follower = cluster.nodes().find(|it| it.name() != leader.name()).context("no follower")?;
    create_on(&cluster, follower, "--name web -- weft whoami")?;
    let web = [("web.1".to_owned(), follower.name().to_owned())];
    let before = cluster.processes(&web)?;
    drop_incoming(follower, &format!("ip saddr {}", leader.addr()))?;

    for manager in [follower, leader] {
        let label = format!("from-{}", manager.name());
        let update = ["node", "update", "--label-add", &format!("{label}=1"), "n1"];
        cluster
            .wait(&format!("a write on {}", manager.name()), || manager.weft_ok(&update).ok())?;
        for reader in cluster.nodes() {
            assert!(reader.weft_ok(&["node", "inspect", "n1"])?.contains(&label));
        }
    }
    follower.sh_ok(&["nft", "delete table ip sick"])?;
    assert_eq!(cluster.processes(&web)?, before, "the task was replaced");
    cluster.down()
}

#[test]
fn a_worker_that_was_silent_keeps_the_tasks_that_nothing_has_replaced() -> anyhow::Result<()> {
    let cluster = Cluster::start("silent", 1, 1)?;
    let (manager, worker) = (cluster.first_manager(), &cluster.workers[0]);
    create_on(
        &cluster,
        worker,
        "--name db --mount source=db,target=/data -p 8000:8000 -- weft whoami",
    )?;
    weft(
        &cluster,
        "service create -d --name job --mode replicated-job --constraint node.hostname==n2 -- sleep 1000",
    )?;
    create_on(&cluster, worker, "--name patient --label weft.reschedule-delay=1h -- sleep 1000")?;
    create_on(&cluster, worker, "--name web -- sleep 1000")?;
    cluster.wait_running("job", 1)?;
    let staying = ["db.1", "job.1", "patient.1"].map(|task| (task.to_owned(), "n2".to_owned()));
    let before = cluster.processes(&staying)?;

    worker.cut()?;
    cluster
        .wait("web has moved", || (cluster.running("web").ok()?.pop()?.1 == "n1").then_some(()))?;
    worker.heal()?;
    cluster.wait("the old task of web has stopped, and says why", || {
        let tasks = cluster.query_json(&["service", "ps", "web", "--format", "json"]).ok()?;
        let stopped = contract::rows(&tasks).iter().any(|task| task["state"] == "shutdown");
        let says =
            weft(&cluster, "service ps web").ok()?.contains("replaced while its node was down");
        (stopped && says).then_some(())
    })?;
    for service in ["db", "job", "patient"] {
        cluster.wait_running(service, 1)?;
    }
    cluster.wait_for_responses([manager].into_iter(), 8000)?;
    assert_eq!(cluster.processes(&staying)?, before, "a task was restarted");
    cluster.down()
}

#[test]
fn a_copy_of_a_worker_at_another_manager_does_not_touch_its_tasks() -> anyhow::Result<()> {
    let mut cluster = Cluster::start("copied", 1, 1)?;
    let (first, original) = (cluster.first_manager().clone(), cluster.workers[0].clone());
    let second = cluster.join("m2", "manager", &first)?;
    cluster.wait_for_voters(2)?;
    create_on(&cluster, &original, "--name db --mount source=db,target=/data -- sleep 1000")?;
    let db = cluster.wait_running("db", 1)?;
    let before = cluster.processes(&db)?;

    // Each of the two reaches only one manager, so none of these sees both.
    let copy = cluster.rig.host("copy")?;
    drop_incoming(&first, &format!("ip saddr {}", copy.addr()))?;
    drop_incoming(&second, &format!("ip saddr {} tcp dport 2377", original.addr()))?;
    original.stop_daemon()?;
    copy_dir(&original.state_dir(), &copy.state_dir())?;
    original.start_daemon()?;
    weft(&cluster, "service create --name later --constraint node.hostname==n2 -- sleep 1000")?;
    copy.start_daemon()?;
    cluster.wait("a report of the copy", || {
        weft(&cluster, "node ls").ok()?.contains("another machine has its identity").then_some(())
    })?;
    // Or it would take the node over during the next reboot of the original.
    cluster.wait("the copy to give up", || copy.log().contains("it stays out").then_some(()))?;
    copy.stop_daemon()?;
    assert_eq!(cluster.processes(&cluster.wait_running("db", 1)?)?, before, "db was restarted");
    cluster.down()
}

#[test]
fn a_copy_of_a_manager_does_not_take_itself_for_a_rebooted_node_without_a_quorum()
-> anyhow::Result<()> {
    let cluster = Cluster::start("cloned", 3, 0)?;
    let (original, copy) = (cluster.node("n3")?, cluster.rig.host("copy")?);
    create_on(&cluster, original, "--name web -- sleep 1000")?;
    original.stop_daemon()?;
    copy_dir(&original.state_dir(), &copy.state_dir())?;
    // On one kernel, the copy would find the original's process.
    cluster.power_off(original)?;
    for node in cluster.nodes() {
        drop_incoming(&copy, &format!("ip saddr {}", node.addr()))?;
    }
    copy.start_daemon()?;
    cluster.wait("the copy's own manager", || copy.log().find("checking that it is no copy"))?;
    // Twice the time after which a node restarts its tasks.
    std::thread::sleep(std::time::Duration::from_secs(10));
    anyhow::ensure!(!copy.log().contains("task runs"), "{}", copy.log());
    cluster.down()
}

#[test]
fn replicas_with_volumes_keep_their_addresses_through_a_power_cut_and_an_update()
-> anyhow::Result<()> {
    let cluster = Cluster::start("addresses", 1, 1)?;
    let worker = &cluster.workers[0];
    weft(&cluster, "network create --subnet 10.66.0.0/24 net")?;
    let common = "--replicas 3 --network net --constraint node.hostname==n2";
    weft(&cluster, &format!("service create --name app {common} -- sleep 1000"))?;
    let volume = "source=db-{{.Task.Slot}},target=/data";
    weft(&cluster, &format!("service create --name db {common} --mount {volume} -- weft whoami"))?;
    weft(
        &cluster,
        "service create --name client --network net --constraint node.hostname==n1 -- sleep 1000",
    )?;
    let address = |task: &str| {
        let all = cluster.in_task_ok(task, &["ip", "-4", "-o", "address"]).ok()?;
        all.split_whitespace()
            .find(|word| word.starts_with("10.66.0.") && word.ends_with("/24"))
            .map(str::to_owned)
    };
    let addresses = || {
        cluster.wait("addresses", || {
            ["db.1", "db.2", "db.3"].into_iter().map(address).collect::<Option<Vec<_>>>()
        })
    };
    let before = addresses()?;

    cluster.rig.cut_power(worker)?;
    wait_until_listed(&cluster, worker, "Down")?;
    worker.heal()?;
    worker.start_daemon()?;
    cluster.wait_running("db", 3)?;
    assert_eq!(addresses()?, before);

    weft(&cluster, "service update --force --update-parallelism 0 db")?;
    assert_eq!(addresses()?, before);
    let first = before[0].trim_end_matches("/24");
    let hosts = cluster.in_task_ok("db.1", &["cat", "/etc/hosts"])?;
    assert!(hosts.split_whitespace().any(|word| word == first), "{hosts}");
    cluster.wait("a response from the old address on another node", || {
        cluster.in_task_ok("client.1", &["curl", "-sf", "-m", "2", &format!("{first}:8000")]).ok()
    })?;
    cluster.down()
}

#[test]
fn a_container_whose_image_declares_a_volume_keeps_its_address_through_a_crash_and_an_update()
-> anyhow::Result<()> {
    let cluster = Cluster::start("declared", 1, 0)?;
    let node = cluster.first_manager();
    let engine = Docker::start(&cluster.rig, node)?;
    engine.import("db:1", &[], &["VOLUME /data", r#"CMD ["/bin/sleep", "1000"]"#])?;
    node.stop_daemon()?;
    node.start_daemon_with(&["--container-engine", &engine.socket().display().to_string()])?;
    node.wait_ready(cluster.timeout())?;
    weft(&cluster, "network create --subnet 10.66.0.0/24 net")?;
    let options = "--image db:1 --pull never --network net --stop-signal KILL --restart-delay 1s";
    weft(&cluster, &format!("service create --name db {options}"))?;
    let container = |other_than: &str| {
        cluster.wait("another container", || {
            let id = engine.run(&["ps", "-q"]).ok()?.trim().to_owned();
            (!id.is_empty() && id != other_than).then_some(id)
        })
    };
    let hosts = |id: &str| engine.run(&["exec", id, "/bin/cat", "/etc/hosts"]);
    let first = container("")?;
    let before = hosts(&first)?;
    assert!(before.contains("10.66.0."), "{before}");

    engine.run(&["kill", &first])?;
    let second = container(&first)?;
    assert_eq!(hosts(&second)?, before);
    weft(&cluster, "service update --force db")?;
    assert_eq!(hosts(&container(&second)?)?, before);
    cluster.down()
}

#[test]
fn a_node_with_a_full_disk_gets_no_tasks_until_it_has_space() -> anyhow::Result<()> {
    let cluster = Cluster::start("full", 1, 1)?;
    let worker = &cluster.workers[0];
    let (state, saved) = (worker.state_dir(), tempfile::tempdir()?);
    worker.stop_daemon()?;
    copy_dir(&state, saved.path())?;
    run(Command::new("mount").args(["-t", "tmpfs", "-o", "nr_inodes=500", "tmpfs"]).arg(&state))?;
    copy_dir(saved.path(), &state)?;
    worker.start_daemon()?;
    worker.wait_ready(cluster.timeout())?;
    // It has plenty of bytes, and no inodes.
    let filler = state.join("filler");
    std::fs::create_dir(&filler)?;
    let mut files = 0..;
    cluster.wait("a full disk is shown", || {
        files.find(|n| std::fs::write(filler.join(n.to_string()), "").is_err());
        weft(&cluster, "node ls").ok()?.contains("n2 has a full").then_some(())
    })?;

    weft(&cluster, "service create --name new --replicas 4 -- sleep 1000")?;
    assert!(cluster.wait_running("new", 4)?.iter().all(|(_, node)| node == "n1"));
    std::fs::remove_dir_all(&filler)?;
    wait_until_listed(&cluster, worker, "Ready ")?;
    weft(&cluster, "service scale new=5")?;
    assert!(cluster.wait_running("new", 5)?.iter().any(|(_, node)| node == "n2"));
    cluster.down()
}

#[test]
fn a_hung_engine_keeps_no_traffic_for_a_dead_container_and_gets_no_tasks() -> anyhow::Result<()> {
    let cluster = Cluster::start("hung", 1, 2)?;
    let manager = cluster.first_manager();
    let mut engines = Vec::new();
    for worker in &cluster.workers {
        let engine = Docker::start(&cluster.rig, worker)?;
        engine.import("box:1", &[], &[r#"ENTRYPOINT ["/bin/busybox"]"#])?;
        worker.stop_daemon()?;
        worker
            .start_daemon_with(&["--container-engine", &engine.socket().display().to_string()])?;
        engines.push(engine);
    }
    let create = |name: &str, node: &str| {
        weft(
            &cluster,
            &format!(
                "service create -d --name {name} --image box:1 --stop-grace-period 1s {node} -- httpd -f -p 80"
            ),
        )
    };
    for worker in &cluster.workers {
        let name = format!("on-{}", worker.name());
        create(&name, &format!("--constraint node.hostname=={}", worker.name()))?;
        cluster.wait_running(&name, 1)?;
    }
    create("web", "--replicas 2 -p 8000:80")?;
    create("once", "--replicas 2 -p 8001:80 --restart-condition on-failure")?;
    cluster.wait_running("once", 2)?;
    cluster.wait_running("web", 2)?;
    // Any HTTP response will do.
    let answers = |port: u16| {
        let url = format!("http://{}:{port}/", manager.addr());
        cluster.client.sh(&["curl", "-s", "-m", "2", &url]).is_ok_and(|it| it.success())
    };
    let all_answered = || (0..12).all(|_| answers(8000) && answers(8001)).then_some(());
    cluster.wait("all tasks answer", all_answered)?;
    let mut pids = Vec::new();
    for name in ["name=web[.]", "name=once[.]"] {
        let container = engines[0].run(&["ps", "-q", "--filter", name])?;
        pids.push(engines[0].run(&["inspect", "--format", "{{.State.Pid}}", container.trim()])?);
    }

    let hung = engines[0].pause()?;
    run(Command::new("kill").arg("-KILL").args(pids.iter().map(|pid| pid.trim())))?;
    cluster.wait("no request goes to the dead container", all_answered)?;
    wait_until_listed(&cluster, &cluster.workers[0], "engine-unresponsive")?;
    create("new", "--replicas 2")?;
    for service in ["new", "web"] {
        assert!(cluster.wait_running(service, 2)?.iter().all(|(_, node)| node == "n3"));
    }
    drop(hung);
    wait_until_listed(&cluster, &cluster.workers[0], "Ready ")?;
    cluster.down()
}

#[test]
fn the_only_task_of_a_service_leaves_a_node_that_reaches_no_other() -> anyhow::Result<()> {
    let cluster = Cluster::start("unreached", 1, 2)?;
    let (manager, sick) = (cluster.first_manager(), &cluster.workers[1]);
    create_on(&cluster, sick, "--name web -p 8000:8000 -- weft whoami")?;
    cluster.wait_for_responses(cluster.nodes(), 8000)?;
    drop_incoming(sick, "udp dport 51840")?;
    cluster.wait("the path is reported", || {
        weft(&cluster, "node ls").ok()?.contains("cannot reach").then_some(())
    })?;
    cluster.wait_for_responses([manager, &cluster.workers[0]].into_iter(), 8000)?;
    wait_until_listed(&cluster, sick, "isolated")?;
    cluster.down()
}

#[test]
fn a_manager_that_was_put_back_in_time_is_shown_as_not_voting() -> anyhow::Result<()> {
    let cluster = Cluster::start("put-back", 3, 0)?;
    let (sick, old) = (&cluster.managers[1], tempfile::tempdir()?);
    sick.stop_daemon()?;
    copy_dir(&sick.state_dir(), old.path())?;
    sick.start_daemon()?;
    cluster.wait("a write that it has", || sick.weft_ok(&["network", "create", "later"]).ok())?;
    sick.weft_ok(&["network", "inspect", "later"])?;
    sick.stop_daemon()?;
    std::fs::remove_dir_all(sick.state_dir())?;
    copy_dir(old.path(), &sick.state_dir())?;
    cluster.wait("it has given up its log", || {
        // As systemd would, after it has exited over that.
        drop(sick.start_daemon());
        sick.weft(&["cluster", "info"]).ok()?.combined().contains("corrupt").then_some(())
    })?;
    wait_until_listed(&cluster, sick, "manager-unreachable")?;
    let nodes = weft(&cluster, "node ls")?;
    let remedy = nodes.lines().find(|line| line.contains("does not vote")).context("no remedy")?;
    assert!(remedy.contains("weft node demote n2"), "{remedy}");
    cluster.down()
}

#[test]
fn explain_finds_a_path_that_loses_only_large_packets() -> anyhow::Result<()> {
    let cluster = Cluster::start("narrow", 1, 1)?;
    let (manager, worker) = (cluster.first_manager(), &cluster.workers[0]);
    weft(&cluster, "network create net")?;
    create_on(&cluster, manager, "--name app --network net -- sleep 1000")?;
    create_on(&cluster, worker, "--name web --network net -p 8000:8000 -- weft whoami")?;
    let explains = |expected: &str| {
        [&["explain", "n1:8000"][..], &["explain", "app.1", "web:8000"]].iter().try_for_each(
            |args| {
                cluster.wait(&format!("{args:?} says {expected}"), || {
                    manager.weft(args).ok()?.stdout.contains(expected).then_some(())
                })
            },
        )
    };
    explains("packets of")?;
    drop_incoming(worker, "meta length > 1200 udp dport 51840")?;
    explains("bytes are lost")?;
    cluster.down()
}
