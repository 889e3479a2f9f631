//! Services that prefer near tasks: `--prefer node` and `--prefer label=KEY`.

use anyhow::{Context, ensure};
use weft_tests::{Cluster, Whoami, distinct, http_request};

/// Requests in each way: too many to reach only one of several tasks by chance.
const REQUESTS: usize = 12;

fn weft(cluster: &Cluster, command: &str) -> anyhow::Result<String> {
    let args: Vec<_> = command.split_whitespace().collect();
    let output = cluster.first_manager().weft(&args)?;
    ensure!(output.success(), "weft {command}: {}", output.combined());
    Ok(output.stdout)
}

/// Lists the nodes whose tasks answer requests from n2: to the virtual IP, the port and the route.
fn answering(cluster: &Cluster) -> anyhow::Result<Vec<Vec<String>>> {
    let (tasks, n2) = (cluster.running("web")?, cluster.node("n2")?);
    let by_vip =
        || cluster.in_task_ok("ask.1", &["curl", "-fsS", "--max-time", "3", "http://web:8000/"]);
    let by_port = || cluster.get(n2, 8000);
    let by_route = || -> anyhow::Result<String> {
        let response = http_request(&cluster.client, n2, "http://web/", &[])?;
        Ok(response.text.split_once("\r\n\r\n").context("no body")?.1.to_owned())
    };
    let ways: [&dyn Fn() -> anyhow::Result<String>; 3] = [&by_vip, &by_port, &by_route];
    let mut answering = Vec::new();
    for request in ways {
        let mut nodes = Vec::new();
        for _ in 0..REQUESTS {
            let task = Whoami::parse(&request()?)?.task;
            let (_, node) = tasks.iter().find(|(name, _)| *name == task).context("a new task")?;
            nodes.push(node.clone());
        }
        answering.push(distinct(nodes));
    }
    Ok(answering)
}

fn wait_for_answers(cluster: &Cluster, nodes: &[&str]) -> anyhow::Result<()> {
    cluster.wait(&format!("answers from {nodes:?} in all three ways"), || {
        answering(cluster).ok()?.iter().all(|way| way.as_slice() == nodes).then_some(())
    })
}

#[test]
fn connections_go_to_near_tasks_and_to_the_others_when_none_is_left() -> anyhow::Result<()> {
    let cluster = Cluster::start("near", 1, 2)?;
    weft(&cluster, "network create demo")?;
    weft(
        &cluster,
        "service create --name web --network demo --replicas 3 --replicas-max-per-node 1 \
         --publish 8000:8000 --label weft.http.host=web --label weft.http.port=8000 \
         --prefer node --update-monitor 1s -- weft whoami",
    )?;
    weft(
        &cluster,
        "service create --name ask --network demo --constraint node.hostname==n2 -- weft whoami",
    )?;
    let tasks = cluster.wait_running("web", 3)?;
    wait_for_answers(&cluster, &["n2"])?;

    let listed = cluster.in_task_ok("ask.1", &["getent", "ahostsv4", "tasks.web"])?;
    let addrs = distinct(listed.lines().filter_map(|line| line.split_whitespace().next()));
    ensure!(addrs.len() == 3, "{listed}");
    for connection in ["ask.1 web:8000", "n2:8000"] {
        let explained = weft(&cluster, &format!("explain --format json {connection}"))?;
        ensure!(explained.matches("n2 has a nearer task").count() == 2, "{explained}");
    }

    let processes = cluster.processes(&tasks)?;
    weft(&cluster, "service update --prefer label=zone web")?;
    weft(&cluster, "node update --label-add zone=a n2")?;
    weft(&cluster, "node update --label-add zone=a n3")?;
    wait_for_answers(&cluster, &["n2", "n3"])?;
    assert_eq!(cluster.processes(&tasks)?, processes);

    weft(&cluster, "node update --label-add zone=b n3")?;
    weft(&cluster, "service update --replicas 2 --constraint-add node.hostname!=n2 web")?;
    wait_for_answers(&cluster, &["n1", "n3"])?;
    cluster.down()
}
