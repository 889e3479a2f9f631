//! Tasks connect to programs on nodes once they may, and never to the cluster's own ports.

use anyhow::ensure;
use std::net::{IpAddr, SocketAddr};
use weft_proto::defaults::{CONTROL_PORT, HEALTH_PORT};
use weft_rig::Host;
use weft_tests::{Cluster, Workstation};

const EXPORTER: u16 = 9100;
/// Not Docker's usual port, so that nodes must learn it.
const DOCKER: u16 = 2390;

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// Returns the command that starts a task on n2.
fn create(name: &str, options: &str) -> String {
    format!(
        "service create --name {name} --constraint node.hostname==n2 --update-monitor 1ms \
         --stop-grace-period 1ms {options} -- sleep 1000"
    )
}

fn addresses(node: &Host, port: u16) -> [String; 2] {
    [IpAddr::from(node.addr()), node.addr6().into()].map(|ip| SocketAddr::new(ip, port).to_string())
}

/// Checks whether a task's connection is accepted. Anything but that and a refusal is an error.
pub(super) fn connects(cluster: &Cluster, task: &str, to: &str) -> anyhow::Result<bool> {
    let (host, port) = to.rsplit_once(':').unwrap_or_default();
    let open = format!(": < /dev/tcp/{}/{port}", host.trim_matches(['[', ']']));
    let output = cluster.in_task(task, &["bash", "-c", &open])?;
    ensure!(output.success() || output.stderr.contains("refused"), "{to}: {}", output.stderr);
    Ok(output.success())
}

/// Waits until a task reaches the exporters of n1 and n2 as expected, by IPv4 and IPv6.
fn wait_reaches(cluster: &Cluster, task: &str, expected: [bool; 2]) -> anyhow::Result<()> {
    for (node, open) in cluster.nodes().zip(expected) {
        for to in addresses(node, EXPORTER) {
            let what = format!("{to} to be {} to {task}", if open { "open" } else { "closed" });
            cluster.wait(&what, || (connects(cluster, task, &to).ok()? == open).then_some(()))?;
        }
    }
    Ok(())
}

fn metrics_status(cluster: &Cluster, task: &str, at: &str) -> anyhow::Result<String> {
    let url = format!("http://{at}/metrics");
    cluster.in_task_ok(task, &["curl", "-sg", "-o", "/dev/null", "-w", "%{http_code}", &url])
}

#[test]
fn tasks_reach_nodes_while_they_may_and_control_ports_never() -> anyhow::Result<()> {
    let cluster = Cluster::start("node-access", 1, 1)?;
    let (manager, worker) = (cluster.first_manager(), cluster.node("n2")?);
    manager.stop_daemon()?;
    manager.start_daemon_with(&["--docker-addr", &format!("[::]:{DOCKER}")])?;
    manager.wait_ready(cluster.timeout())?;
    let admin = |line: &str| manager.weft_ok(&words(line));
    admin(
        "service create -d --name exporter --mode global --network host -- weft whoami --port 9100",
    )?;
    admin("network create --internal inner")?;
    admin(&create("plain", ""))?;
    admin(&create("own", "--host host.docker.internal:host-gateway"))?;
    admin(&create("all", "--node-access"))?;
    admin(&create("inner", "--node-access --network inner"))?;
    cluster.wait_for_responses(cluster.nodes(), EXPORTER)?;

    wait_reaches(&cluster, "all.1", [true, true])?;
    wait_reaches(&cluster, "own.1", [false, true])?;
    wait_reaches(&cluster, "plain.1", [false, false])?;
    wait_reaches(&cluster, "inner.1", [false, false])?;
    ensure!(connects(&cluster, "own.1", "host.docker.internal:9100")?);
    let explain = |line: &str| manager.weft(&words(line)).map(|output| output.combined());
    let closed = explain(&format!("explain plain.1 {}:9100", manager.addr()))?;
    ensure!(closed.contains("weft service update --node-access plain"), "{closed}");
    let open = explain("explain own.1 host.docker.internal:9100")?;
    ensure!(open.contains("node n2, which own.1 may reach"), "{open}");

    // Metrics name every stack's services, so the own node is not enough for them.
    for at in cluster.nodes().flat_map(|node| addresses(node, HEALTH_PORT)) {
        assert_eq!(metrics_status(&cluster, "all.1", &at)?, "200", "{at}");
    }
    assert_eq!(metrics_status(&cluster, "own.1", "host.docker.internal:2378")?, "403");

    for port in [CONTROL_PORT, DOCKER] {
        let listens = ["bash", "-c", &format!(": < /dev/tcp/{}/{port}", manager.addr())];
        cluster.wait("a control port", || worker.sh(&listens).ok()?.success().then_some(()))?;
        for to in addresses(manager, port) {
            ensure!(!connects(&cluster, "all.1", &to)?, "{to} is open");
        }
    }

    // The setting of the cluster needs no new tasks, and is no allowance.
    let workstation = Workstation::new(&cluster.client)?;
    let bob = words("--role operator --stack shop --allow no-image");
    workstation.add_user(&cluster, "bob", &bob)?;
    let theirs = create("shop_web", "--label weft.stack=shop --node-access");
    let (_, _, refusal) = workstation.weft("bob", &words(&theirs))?;
    ensure!(refusal.contains("--allow node-access"), "{refusal}");
    admin("user update bob --allow no-image,node-access")?;
    let (code, _, error) = workstation.weft("bob", &words(&theirs))?;
    ensure!(code == 0, "{error}");
    wait_reaches(&cluster, "shop_web.1", [true, true])?;
    admin("cluster update --node-access true")?;
    wait_reaches(&cluster, "plain.1", [true, true])?;
    admin("user update bob --allow no-image")?;
    wait_reaches(&cluster, "shop_web.1", [false, false])?;
    admin("cluster update --node-access false")?;
    wait_reaches(&cluster, "plain.1", [false, false])?;
    admin("service update all --node-access=false")?;
    wait_reaches(&cluster, "all.1", [false, false])?;
    cluster.down()
}
