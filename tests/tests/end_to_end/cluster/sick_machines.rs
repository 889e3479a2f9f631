//! A machine that is sick, but not dead, costs the others nothing.

use serde_json::Value;
use weft_tests::Cluster;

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

    let rules = format!(
        "table ip sick {{ chain input {{ type filter hook input priority -10; ip saddr {{ {}, {} }} drop; }}; }}",
        healthy[0].addr(),
        healthy[1].addr()
    );
    sick.sh_ok(&["nft", &rules])?;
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
