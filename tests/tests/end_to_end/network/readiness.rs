//! `/readyz` agrees with what a client gets from a node.

use anyhow::{Context, ensure};
use std::process::{Command, Stdio};
use weft_proto::defaults::HEALTH_PORT;
use weft_rig::Host;
use weft_tests::{Cluster, get_from};

fn start(name: &str, managers: usize, workers: usize, options: &str) -> anyhow::Result<Cluster> {
    let cluster = Cluster::start(name, managers, workers)?;
    let create = format!(
        "service create --name web -p 8000:8000 --update-monitor 1ms {options} -- weft whoami"
    );
    cluster.command(&create, "")?;
    cluster.wait_for_responses(cluster.nodes(), 8000)?;
    Ok(cluster)
}

fn readyz(cluster: &Cluster, node: &Host) -> String {
    ask(cluster, node, "")
}

fn ask(cluster: &Cluster, node: &Host, query: &str) -> String {
    let url = format!("http://{}:{HEALTH_PORT}/readyz{query}", node.addr());
    cluster.client.sh_ok(&["curl", "-sm9", "-w%{http_code}", &url]).unwrap_or_default()
}

fn wait_for(cluster: &Cluster, node: &Host, end: &str) -> anyhow::Result<()> {
    let what = format!("{end:?} from {}", node.name());
    cluster
        .wait(&what, || readyz(cluster, node).ends_with(end).then_some(()))
        .with_context(|| readyz(cluster, node))
}

#[test]
fn a_node_that_cannot_serve_is_not_ready_and_the_others_need_no_manager() -> anyhow::Result<()> {
    let cluster = start("readyz", 1, 2, "--replicas 3")?;
    let (healthy, sick) = (&cluster.workers[0], &cluster.workers[1]);
    let block = "table inet cut { chain out { type filter hook output priority 0; tcp dport 2377 drop; }; }";
    sick.sh_ok(&["nft", block])?;
    wait_for(&cluster, sick, "a newer state\n503")?;
    sick.sh_ok(&["nft", "delete table inet cut"])?;
    wait_for(&cluster, sick, "200")?;

    cluster.command("node update --label-add weft.ingress=true n2", "")?;
    cluster.command("cluster update --ingress-nodes labeled", "")?;
    wait_for(&cluster, sick, "no ingress node\n503")?;
    cluster.command("cluster update --ingress-nodes all", "")?;
    wait_for(&cluster, sick, "200")?;

    sick.stop_daemon()?;
    cluster.power_off(cluster.first_manager())?;
    cluster.power_off(sick)?;
    cluster.power_on(sick)?;
    wait_for(&cluster, sick, "port or route\n503")?;
    cluster.wait_for_responses([healthy].into_iter(), 8000)?;
    assert_eq!(readyz(&cluster, healthy), "ready\n200");
    cluster.down()
}

#[test]
fn a_manager_that_is_cut_off_is_not_ready_although_its_own_agent_reaches_it() -> anyhow::Result<()>
{
    let cluster = start("cutoff", 3, 0, "--constraint node.hostname==n1")?;
    let [n1, n2, n3] = [cluster.node("n1")?, cluster.node("n2")?, cluster.node("n3")?];
    let others = format!("ip daddr {{ {}, {} }}", n1.addr(), n2.addr());
    for (traffic, reason) in [("", "port or route\n503"), ("ip protocol tcp", "a newer state\n503")]
    {
        let chain = format!("type filter hook output priority 0; {others} {traffic} drop;");
        n3.sh_ok(&["nft", &format!("table inet cut {{ chain out {{ {chain} }}; }}")])?;
        wait_for(&cluster, n3, reason)?;
        // For longer than a heartbeat, which its own manager answers.
        let url = format!("http://{}:{HEALTH_PORT}/readyz?[1-12]", n3.addr());
        let answers =
            cluster.client.sh_ok(&["curl", "-s", "--rate", "4/s", "-w%{http_code}", &url])?;
        assert_eq!(answers.matches("503").count(), 12, "{answers}");
        assert_eq!(readyz(&cluster, n2), "ready\n200");
        n3.sh_ok(&["nft", "delete table inet cut"])?;
        cluster.wait_for_nodes(3)?;
        cluster.wait_for_responses(cluster.nodes(), 8000)?;
        wait_for(&cluster, n3, "200")?;
    }
    cluster.down()
}

#[test]
fn after_a_reboot_a_manager_without_a_quorum_is_enough_for_tasks_without_data() -> anyhow::Result<()>
{
    let there = "--constraint node.role==worker";
    let cluster = start("noquorum", 2, 1, there)?;
    let db = format!(
        "service create --name db -p 8001:8000 --mount source=db,target=/data {there} -- weft whoami"
    );
    cluster.command(&db, "")?;
    let (second, worker) = (&cluster.managers[1], &cluster.workers[0]);
    cluster.power_off(second)?;
    cluster.wait("the loss of the quorum", || cluster.command("service ls", "").err())?;
    cluster.power_off(worker)?;
    cluster.power_on(worker)?;
    cluster.wait_for_responses([cluster.first_manager(), worker].into_iter(), 8000)?;
    ensure!(cluster.get(worker, 8001).is_err(), "a task with data has started");
    cluster.power_on(second)?;
    cluster.wait_for_responses(cluster.nodes(), 8001)?;
    cluster.down()
}

#[test]
fn a_node_is_ready_only_once_a_backend_has_answered_it() -> anyhow::Result<()> {
    let cluster = start("unproven", 1, 1, "--constraint node.role==manager")?;
    let (manager, worker) = (cluster.first_manager(), &cluster.workers[0]);
    // The node saves its assignments after a moment.
    std::thread::sleep(std::time::Duration::from_secs(1));
    cluster.power_off(worker)?;
    let chain = "type filter hook input priority 0; udp dport 51840 drop;";
    manager.sh_ok(&["nft", &format!("table inet cut {{ chain in {{ {chain} }}; }}")])?;
    cluster.power_on(worker)?;
    cluster.wait("the refusal", || {
        let answer = readyz(&cluster, worker);
        assert!(!answer.ends_with("200"), "its port does not answer");
        answer.ends_with("answered it yet\n503").then_some(())
    })?;
    manager.sh_ok(&["nft", "delete table inet cut"])?;
    wait_for(&cluster, worker, "200")?;

    // The tunnel outlives the daemons.
    manager.kill_daemon()?;
    cluster.restart(worker)?;
    wait_for(&cluster, worker, "200")?;
    cluster.down()
}

#[test]
fn a_node_that_is_cut_off_is_ready_only_for_the_ports_of_its_own_tasks() -> anyhow::Result<()> {
    let cluster = start("readyport", 1, 1, "--mode global")?;
    let (manager, worker) = (cluster.first_manager(), &cluster.workers[0]);
    let far =
        "service create --name far -p 8001:8000 --constraint node.role==manager -- weft whoami";
    cluster.command(far, "")?;
    let answers = |port: u16, end: &str| {
        let query = format!("?port={port}");
        cluster.wait(end, || ask(&cluster, worker, &query).ends_with(end).then_some(()))
    };
    answers(8001, "200")?;
    cluster.power_off(manager)?;
    answers(8001, "behind port 8001\n503")?;
    answers(8000, "200")?;
    cluster.wait_for_responses([worker].into_iter(), 8000)?;
    cluster.down()
}

#[test]
fn the_floating_address_of_the_manual_leaves_drained_and_dead_nodes() -> anyhow::Result<()> {
    let cluster = start("floating", 3, 0, "--replicas 3")?;
    let manual = include_str!("../../../../docs/guides/clouds-and-nat.md");
    let recipe =
        manual.split("```").find(|it| it.contains("vrrp_instance")).context("no recipe")?;
    let [a, b, c, _] = cluster.client.addr().octets();
    let floating = format!("{a}.{b}.{c}.100");
    for (index, node) in cluster.managers.iter().enumerate() {
        let addr = |offset: usize| cluster.managers[(index + offset) % 3].addr().to_string();
        let config = recipe
            .replace("192.0.2.", "@")
            .replace("@100", &floating)
            .replace("@11", &addr(0))
            .replace("@12", &addr(1))
            .replace("@13", &addr(2));
        std::fs::write(node.dir().join("keepalived.conf"), config)?;
        let mut keepalived = Command::new("keepalived");
        keepalived.args(["--dont-fork", "--vrrp"]).stdout(Stdio::null()).stderr(Stdio::null());
        for (option, file) in [("-f", "keepalived.conf"), ("-p", "main.pid"), ("-r", "vrrp.pid")] {
            keepalived.arg(option).arg(node.dir().join(file));
        }
        // It ends with its node.
        drop(node.spawn(&mut keepalived)??);
    }
    let served_by_other = |others: &[&str]| {
        cluster.wait("a response at the floating address", || {
            let has_it = |node: &&Host| {
                node.sh_ok(&["ip", "addr"]).is_ok_and(|it| it.contains("eth0:float"))
            };
            let holder = cluster.nodes().find(has_it).filter(|it| !others.contains(&it.name()))?;
            get_from(&cluster.client, &format!("http://{floating}:8000/")).ok().map(|_| holder)
        })
    };
    let first = served_by_other(&[])?;
    cluster.command("node update --availability drain", first.name())?;
    let second = served_by_other(&[first.name()])?;
    cluster.power_off(second)?;
    served_by_other(&[first.name(), second.name()])?;
    cluster.down()
}
