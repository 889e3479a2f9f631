//! Tasks that are not ready reach themselves and each other by name, and get no clients while
//! another task is ready.

use anyhow::ensure;
use std::fs;
use weft_tests::{Cluster, Whoami};

const SERVER: &str = "exec weft whoami";

/// Creates a service that runs `script`, without waiting for it. Its check may fail for long.
fn create(cluster: &Cluster, options: &str, check: &str, script: &str) -> anyhow::Result<()> {
    let common = "service create -d --network net --health-interval 1s --health-start-period 1h";
    let mut args: Vec<_> = [common, options].iter().flat_map(|line| line.split(' ')).collect();
    args.extend(["--health-cmd", check, "--", "sh", "-c", script]);
    cluster.first_manager().weft_ok(&args)?;
    Ok(())
}

/// Returns the task that answers a request from another one.
fn answers(cluster: &Cluster, from: &str, host: &str) -> anyhow::Result<String> {
    let page = cluster.in_task_ok(from, &["curl", "-fsS", &format!("http://{host}:8000/")])?;
    Ok(Whoami::parse(&page)?.task)
}

#[test]
fn checks_call_their_own_service_and_members_form_a_quorum() -> anyhow::Result<()> {
    let cluster = Cluster::start("starting", 1, 1)?;
    cluster.first_manager().weft_ok(&["network", "create", "net"])?;

    // One service for each member, which is healthy only if it reaches the other.
    create(&cluster, "--name one", "curl -fs two:8000", SERVER)?;
    create(&cluster, "--name two", "curl -fs one:8000", SERVER)?;
    // Replicas that must find all of them, by the alias that a stack gives.
    cluster.first_manager().weft_ok(&["network", "create", "peers"])?;
    let all_answer = "n=0; for at in $(dig +short tasks.db); do \
                      curl -fs $at:8000 && n=$((n+1)); done; test $n = 3";
    let replicas = "--name shop_db --replicas 3 --network name=peers,alias=db";
    create(&cluster, replicas, all_answer, SERVER)?;
    // The second replica never listens. Its failed checks leave a trace.
    let only_first = format!("test $WEFT_TASK_NAME = web.1 && {SERVER}; exec sleep 1000");
    let traces = cluster.first_manager().dir().join("checks");
    fs::create_dir(&traces)?;
    let web = format!(
        "--name web --replicas 2 --constraint node.hostname==n1 -v {}:/mnt",
        traces.display()
    );
    create(&cluster, &web, "curl -fs http://web:8000/ || ! echo >> /mnt/$(hostname)", &only_first)?;
    // It listens, and never becomes ready.
    create(&cluster, "--name sick --publish 8080:8000", "false", SERVER)?;

    for (service, replicas) in [("one", 1), ("two", 1), ("shop_db", 3), ("web", 1)] {
        cluster.wait_running(service, replicas)?;
    }
    let failures = || fs::read(traces.join("web-2")).map_or(0, |trace| trace.len());
    let before = failures();
    cluster
        .wait("web.2 to fail while web.1 is ready", || (failures() >= before + 2).then_some(()))?;
    let running = cluster.running("web")?;
    ensure!(running.len() == 1, "web.1 answered the check of web.2: {running:?}");
    for host in ["web", "web", "tasks.web", "tasks.web"] {
        assert_eq!(answers(&cluster, "one.1", host)?, "web.1");
    }

    // Only tasks reach a service that has no ready task.
    cluster.wait("an answer of sick.1", || answers(&cluster, "one.1", "sick").ok())?;
    ensure!(cluster.get(cluster.first_manager(), 8080).is_err());
    cluster.down()
}
