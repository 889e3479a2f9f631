//! A node keeps failing to set up the network of one running task.

use anyhow::ensure;
use std::process::Command;
use weft_tests::Cluster;

/// Puts a foreign link in place of the task's own. The daemon may repair that in between.
const TAKE_LINK: &str = "until ip link add ext0 type bridge; do ip link del ext0; done";

#[test]
fn a_task_with_a_broken_network_holds_back_no_other_service_and_is_a_problem() -> anyhow::Result<()>
{
    let cluster = Cluster::start("brokennet", 1, 1)?;
    let (manager, worker) = (cluster.first_manager(), cluster.node("n2")?);
    let weft = |line: &str| manager.weft_ok(&Vec::from_iter(line.split(' ')));
    let create = |options: &str| weft(&format!("service create --name {options} -- weft whoami"));
    let on_worker = "--constraint node.hostname==n2";
    create(&format!("ipv4 -p 8001:8000 --sysctl net.ipv6.conf.all.disable_ipv6=1 {on_worker}"))?;
    create(&format!("broken -p 8002:8000 {on_worker}"))?;
    cluster.in_task_ok("broken.1", &["sh", "-c", TAKE_LINK])?;
    // A new daemon attaches every task again.
    worker.stop_daemon()?;
    worker.start_daemon()?;

    let status = || Some(manager.weft(&["status"]).ok()?.stdout);
    let title = "Node n2 cannot set up the network of task broken.1";
    let problem = cluster.wait("the problem", || status().filter(|it| it.contains(title)))?;
    ensure!(problem.contains("ext0") && !problem.contains("ipv4.1"), "{problem}");

    create("web -p 8003:8000 --constraint node.hostname==n1")?;
    cluster.get(worker, 8003)?;
    cluster.get(worker, 8001)?;

    weft("service update --force broken")?;
    cluster.get(worker, 8002)?;
    cluster.wait("the end of the problem", || status().filter(|it| !it.contains(title)))?;
    cluster.down()
}

#[test]
fn a_port_that_ipv6_clients_cannot_reach_fails_its_command_and_is_a_problem() -> anyhow::Result<()>
{
    let cluster = Cluster::start("norelay", 1, 0)?;
    let node = cluster.first_manager();
    cluster.command("service create --name vpn --cap-add NET_ADMIN -- weft whoami", "")?;
    let task = cluster.command("service ps -q vpn", "")?;
    let gateway = format!("--net={}/netns/gateway-{}", node.run_dir().display(), task.trim());
    let mut listen = Command::new("nsenter");
    listen.args([gateway.as_str(), "socat", "-u", "TCP6-LISTEN:8000,fork", "/dev/null"]);
    let mut other = node.spawn(&mut listen)??;
    let listeners = || node.sh_ok(&["nsenter", &gateway, "ss", "-Hltn"]).ok();
    cluster.wait("the other program", || listeners().filter(|it| it.contains(":8000")))?;

    let cause = "failed to listen for IPv6 clients on port 8000/tcp";
    let update = node.weft(&["service", "update", "--publish-add", "8001:8000", "vpn"])?;
    ensure!(!update.success() && update.combined().contains(cause), "{}", update.combined());
    let status = || Some(node.weft(&["status"]).ok()?.stdout);
    cluster.wait("the problem", || status().filter(|it| it.contains(cause)))?;
    cluster.get(node, 8001)?;

    other.kill()?;
    other.wait()?;
    cluster.wait("the end of the problem", || status().filter(|it| !it.contains(cause)))?;
    weft_tests::get_from(node, "http://[::1]:8001/")?;
    cluster.down()
}
