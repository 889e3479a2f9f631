//! A node and its cluster outgrow a small ingress pool while a published port answers.

use anyhow::{Context, ensure};
use std::collections::BTreeSet;
use weft_proto::addr::IngressSlice;
use weft_rig::contract;
use weft_tests::{Cluster, Whoami};

const ADD: &str = "--ingress-addr-pool-add";

#[test]
fn a_full_node_and_a_full_cluster_grow_into_an_added_range_and_lose_no_request()
-> anyhow::Result<()> {
    // One slice, which the first node has.
    let cluster = Cluster::start_with("pool", 1, 0, &["--ingress-addr-pool", "10.255.0.0/23"])?;
    let n1 = cluster.first_manager();
    let weft = |line: &str| n1.weft(&line.split_whitespace().collect::<Vec<_>>());
    let weft_ok = |line: &str| n1.weft_ok(&line.split_whitespace().collect::<Vec<_>>());
    weft_ok("service create --name web --detach --publish 8080:8000 -- weft whoami")?;
    cluster.wait_for_responses(cluster.nodes(), 8080)?;
    let load = cluster.load(&[(n1.addr(), 8080).into()])?;

    // Tasks on the host's network take an address like any other, and start fastest.
    let rest = IngressSlice::TASKS - 1;
    weft_ok(&format!(
        "service create --name filler --detach --network host --replicas {rest} -- sleep 1000"
    ))?;
    weft_ok(
        "service create --name late --detach --mode global --publish 8081:8000 \
         --host node:host-gateway -- weft whoami",
    )?;
    cluster.wait("a task to wait for the pool", || {
        let tasks = weft_ok("service ps filler late --format json").ok()?;
        tasks.contains(ADD).then_some(())
    })?;
    ensure!(weft("doctor")?.stdout.contains(ADD));
    let n2 = cluster.rig.host("n2")?;
    n2.start_daemon()?;
    n2.wait_ready(cluster.timeout())?;
    let token = n1.weft_ok(&contract::join_token("worker"))?;
    let join = contract::join(token.trim(), &n1.addr().to_string(), &n2.addr().to_string());
    let refused = n2.weft(&join)?;
    ensure!(!refused.success() && refused.stderr.contains(ADD), "{}", refused.combined());

    weft_ok(&format!("cluster update {ADD} 10.254.0.0/16"))?;
    cluster.wait_running("late", 1)?;
    n2.weft_ok(&join)?;
    cluster.wait_running("late", 2)?;
    for node in [n1, &n2] {
        let mut answered = BTreeSet::new();
        cluster.wait(&format!("both tasks to answer at {}", node.name()), || {
            answered.insert(Whoami::parse(&cluster.get(node, 8081).ok()?).ok()?.task);
            (answered.len() == 2).then_some(())
        })?;
    }
    let tasks = cluster.running("late")?;
    let (task, _) = tasks.iter().find(|(_, node)| node == "n1").context("no task on n1")?;
    let hosts = cluster.in_task_ok(task, &["cat", "/etc/hosts"])?;
    ensure!(hosts.contains("10.254.255.") && hosts.contains("10.255.1.254\tnode"), "{hosts}");
    let in_use = weft("cluster update --ingress-addr-pool-rm 10.254.0.0/16")?;
    ensure!(in_use.stderr.contains("remove that node first"), "{}", in_use.combined());

    let report = load.stop()?;
    ensure!(report.succeeded > 0 && report.failed.is_empty(), "{report:?}");
    cluster.down()
}
