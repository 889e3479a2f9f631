//! Only labeled nodes serve published ports, and the others know only the nodes that they talk to.

use super::node_access::connects;
use anyhow::ensure;
use weft_proto::defaults::HEALTH_PORT;
use weft_tests::Cluster;

#[test]
fn only_ingress_nodes_serve_ports_and_tasks_stay_connected_and_isolated() -> anyhow::Result<()> {
    let cluster = Cluster::start("ingress", 1, 3)?;
    let (n1, edge) = (cluster.first_manager(), cluster.node("n2")?);
    let (n3, n4) = (cluster.node("n3")?, cluster.node("n4")?);
    let weft_ok = |line: &str| n1.weft_ok(&line.split_whitespace().collect::<Vec<_>>());
    let create = |name: &str, node: &str, rest: &str| {
        weft_ok(&format!(
            "service create --name {name} --constraint node.hostname=={node} \
             --update-monitor 1ms {rest}"
        ))
    };
    let idle = "--stop-grace-period 1ms -- sleep 1000";
    weft_ok("network create inner")?;
    create("web", "n3", "--network inner --publish 8080:8000 -- weft whoami")?;
    cluster.wait_for_responses(cluster.nodes(), 8080)?;
    let load = cluster.load(&[(edge.addr(), 8080).into()])?;

    weft_ok("node update --label-add weft.ingress=true n2")?;
    let labeled = n1.weft(&["cluster", "update", "--ingress-nodes", "labeled"])?;
    ensure!(labeled.success() && labeled.stderr.contains("127.0.0.1"), "{}", labeled.combined());
    ensure!(weft_ok("cluster info")?.contains("Ingress nodes"));
    for node in [n1, n3, n4] {
        let what = format!("{} to close the port", node.name());
        cluster.wait(&what, || cluster.get(node, 8080).err())?;
    }
    let explained = n1.weft(&["explain", "n3:8080"])?.combined();
    ensure!(explained.contains("n3 is not one"), "{explained}");

    // n3 is no peer of n4, and is closed to its tasks all the same.
    create("alone", "n4", idle)?;
    ensure!(!connects(&cluster, "alone.1", &format!("{}:{HEALTH_PORT}", n3.addr()))?);

    ensure!(connects(&cluster, "alone.1", &format!("{}:8080", edge.addr()))?);

    // A published port opens no program that has the same port on another node.
    create("local", "n4", "--network host -- weft whoami --port 8080")?;
    cluster.wait_for_responses([n4].into_iter(), 8080)?;
    create("near", "n2", idle)?;
    ensure!(connects(&cluster, "near.1", &format!("{}:8080", edge.addr()))?);
    ensure!(!connects(&cluster, "near.1", &format!("{}:8080", n4.addr()))?);

    create("client", "n4", &format!("--network inner {idle}"))?;
    cluster.wait("a response through the new tunnel", || {
        cluster.in_task_ok("client.1", &["curl", "-fsS", "-m", "2", "http://web:8000/"]).ok()
    })?;

    // One ingress node lists the ports of all.
    for (change, serves) in [("add weft.ingress=true", true), ("rm weft.ingress", false)] {
        weft_ok(&format!("node update --label-{change} n3"))?;
        for (node, open) in [(n3, serves), (edge, true)] {
            cluster.wait("a task's access to the port", || {
                (connects(&cluster, "alone.1", &format!("{}:8080", node.addr())).ok()? == open)
                    .then_some(())
            })?;
        }
    }

    weft_ok("service update --force --update-order start-first web")?;
    weft_ok("cluster update --ingress-nodes all")?;
    cluster.wait_for_responses([n1, n3].into_iter(), 8080)?;
    let report = load.stop()?;
    ensure!(report.succeeded > 0 && report.failed.is_empty(), "{report:?}");
    cluster.down()
}
