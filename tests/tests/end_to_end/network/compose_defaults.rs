//! What programs that were written for Docker Compose expect of their network.

use crate::SUITE;
use anyhow::ensure;
use std::process::Command;
use std::thread;
use std::time::Duration;
use weft_tests::{Cluster, distinct};

fn weft(cluster: &Cluster, line: &str) -> anyhow::Result<String> {
    Ok(cluster.first_manager().weft_ok(&Vec::from_iter(line.split_whitespace()))?)
}

fn start(name: &str, workers: usize) -> anyhow::Result<Cluster> {
    let cluster = SUITE.start(name, 1, workers)?;
    weft(&cluster, "network create net")?;
    Ok(cluster)
}

fn create(cluster: &Cluster, options: &str, script: &str) -> anyhow::Result<()> {
    let line = format!(
        "service create --network net --update-monitor 1ms --stop-grace-period 1ms --name {options} -- sh -ec"
    );
    cluster.first_manager().weft_ok(&Vec::from_iter(line.split_whitespace().chain([script])))?;
    Ok(())
}

fn sh(cluster: &Cluster, task: &str, script: &str) -> anyhow::Result<String> {
    Ok(cluster.in_task_ok(task, &["sh", "-ec", script])?.trim().to_owned())
}

#[test]
fn a_server_is_reached_whichever_of_its_names_it_binds_to() -> anyhow::Result<()> {
    let cluster = start("bound", 1)?;
    create(&cluster, "peer", "sleep 999")?;
    for (name, bind, port) in
        [("host", "$(hostname)", 8001), ("own", "own", 8002), ("any", "0.0.0.0", 8003)]
    {
        let answer = "SYSTEM:'read line; echo from $SOCAT_PEERADDR'";
        let server = format!(
            "socat -t9 UDP4-RECVFROM:7,fork,bind={bind} {answer} & socat -t9 TCP4-LISTEN:7,fork,bind={bind} {answer}"
        );
        create(&cluster, &format!("{name} -d -p {port}:7 -p {port}:7/udp"), &server)?;
        let expected = format!("from {}\n", cluster.client.addr());
        for (node, protocol) in cluster.nodes().flat_map(|it| [(it, "TCP"), (it, "UDP")]) {
            let call = format!("echo | socat -t2 - {protocol}:{}:{port}", node.addr());
            cluster.wait(&call, || {
                cluster.client.sh_ok(&["sh", "-c", &call]).ok().filter(|it| *it == expected)
            })?;
        }
        let call = format!("echo | socat -t9 - TCP:{name}:7");
        ensure!(sh(&cluster, "peer.1", &call)?.starts_with("from 10."));
    }
    cluster.down()
}

#[test]
fn host_names_and_ipv6_follow_compose_unless_asked_and_data_keeps_its_host_name()
-> anyhow::Result<()> {
    let cluster = start("defaults", 0)?;
    let hostname = |service: &str| weft(&cluster, &format!("exec {service} -- hostname"));
    create(&cluster, "shop_web", "sleep 999")?;
    assert_eq!(hostname("shop_web")?, "shop-web-1\n");
    assert_eq!(sh(&cluster, "shop_web.1", "dig +short shop_web AAAA")?, "");

    weft(&cluster, "network create --ipv6 old")?;
    let queue = "queue --network old --mount source=messages,target=/data";
    let label = "--label weft.default-hostname={{.Task.Name}}";
    create(&cluster, &format!("{queue} {label}"), "sleep 999")?;
    weft(&cluster, "service update --force queue")?;
    assert_eq!(hostname("queue")?, "queue.1\n");
    ensure!(sh(&cluster, "queue.1", "dig +short queue.old AAAA")?.starts_with("fd"));
    ensure!(sh(&cluster, "queue.1", "dig +short shop-web-1")?.starts_with("10."));
    weft(&cluster, "service rm queue")?;
    create(&cluster, queue, "sleep 999")?;
    assert_eq!(hostname("queue")?, "queue.1\n");
    cluster.down()
}

/// A namespace behind the task stands for a client of its VPN.
const TUNNEL: &str = "unshare -n sleep 999 &
    while [ $(readlink /proc/$!/ns/net) = $(readlink /proc/self/ns/net) ]; do sleep 0.1; done
    ip link add tun0 type veth peer name far netns $!
    ip addr add 172.30.0.1/24 dev tun0; ip link set tun0 up
    nsenter -t $! -n sh -ec 'ip addr add 172.30.0.2/24 dev far; ip link set far up
        ip route add default via 172.30.0.1'
    nft 'table ip vpn { chain out { type nat hook postrouting priority 100; ip saddr 172.30.0.2 masquerade; }; }'
    ip route replace default dev tun0
    echo $! >/tmp/client; exec weft whoami";

#[test]
fn a_vpn_keeps_its_settings_through_a_restart_and_its_clients_reach_services() -> anyhow::Result<()>
{
    let cluster = start("vpn", 0)?;
    let node = cluster.first_manager();
    create(&cluster, "web", "weft whoami")?;
    create(&cluster, "vpn --cap-add ALL --sysctl net.ipv4.ip_forward=1", TUNNEL)?;
    let exec = |script: &str| node.weft_ok(&["exec", "vpn", "--", "sh", "-ec", script]);
    let settings = "cat /proc/sys/net/ipv4/ip_forward; ip route show default";
    let before = exec(settings)?;
    cluster.restart(node)?;
    cluster.wait_for_nodes(1)?;
    // The new daemon has adopted all tasks by the time that it starts another.
    create(&cluster, "later", "sleep 999")?;
    assert_eq!(exec(settings)?, before);
    let page =
        exec("nsenter -t $(cat /tmp/client) -n curl -fsS -m 20 http://$(dig +short web):8000/")?;
    ensure!(page.contains("web.1"), "{page}");

    exec("ip route del default; ip addr flush eth0")?;
    let has_address = || exec("ip -4 addr show eth0").ok().filter(|it| it.contains("inet"));
    cluster.wait("the task's address", has_address)?;
    create(&cluster, "last", "sleep 999")?;
    assert_eq!(exec("ip route show default")?, "");
    cluster.down()
}

#[test]
fn a_task_that_can_change_its_network_has_one_link_and_no_ipv6_but_ipv6_clients()
-> anyhow::Result<()> {
    let cluster = start("onelink", 0)?;
    let node = cluster.first_manager();
    let answer = "SYSTEM:'read line; echo from $SOCAT_PEERADDR'";
    let server =
        format!("socat -t9 UDP4-RECVFROM:7,fork {answer} & socat -t9 TCP4-LISTEN:7,fork {answer}");
    create(&cluster, "vpn --cap-add NET_ADMIN -p 8001:7 -p 8001:7/udp", &server)?;
    let lone = "service create --name lone --cap-add NET_ADMIN -p 8002:7 -p 8002:7/udp -- sh -ec";
    node.weft_ok(&Vec::from_iter(lone.split(' ').chain([server.as_str()])))?;

    for (task, port) in [("vpn.1", 8001), ("lone.1", 8002)] {
        assert_eq!(sh(&cluster, task, "ip -br link | grep -o '^e[a-z0-9]*'")?, "eth0");
        assert_eq!(
            sh(&cluster, task, "ip -6 route show table all | grep -v 'dev lo' || true")?,
            ""
        );
        let gateway = sh(&cluster, task, "ip route show default | cut -d' ' -f3")?;
        let route = format!("default via {gateway} dev eth0");
        assert_eq!(sh(&cluster, task, "ip route show default")?, route);
        for protocol in ["TCP", "UDP"] {
            let call = |to: &str| format!("echo | socat -t2 - {protocol}:{to}:{port}");
            let by_ipv4 = call(&node.addr().to_string());
            let expected = format!("from {}\n", cluster.client.addr());
            cluster.wait(&by_ipv4, || {
                cluster.client.sh_ok(&["sh", "-c", &by_ipv4]).ok().filter(|it| *it == expected)
            })?;
            let (by_ipv6, expected) = (call("[::1]"), format!("from {gateway}\n"));
            cluster.wait(&by_ipv6, || {
                node.sh_ok(&["sh", "-c", &by_ipv6]).ok().filter(|it| *it == expected)
            })?;
        }
    }
    cluster.down()
}

#[test]
fn a_vpn_client_can_add_a_route_through_its_default_gateway() -> anyhow::Result<()> {
    let cluster = start("gateway", 0)?;
    create(&cluster, "vpn --cap-add NET_ADMIN", "sleep 999")?;
    let server = cluster.client.addr();
    let gateway = "$(ip route show default | cut -d' ' -f3)";
    let routes = format!("ip route add {server} via {gateway}; ip route del default");
    sh(&cluster, "vpn.1", &routes)?;
    // Without a route, the error would be that the network is unreachable.
    let answer = sh(&cluster, "vpn.1", &format!("socat - TCP:{server}:9 2>&1 || true"))?;
    ensure!(answer.contains("Connection refused"), "{answer}");
    cluster.down()
}

#[test]
fn a_vpn_client_that_sends_everything_to_its_gateway_still_has_its_neighbors() -> anyhow::Result<()>
{
    let cluster = start("ownrule", 1)?;
    create(&cluster, "vpn --cap-add NET_ADMIN --constraint node.role==manager", "weft whoami")?;
    create(&cluster, "near --constraint node.role==manager", "weft whoami")?;
    create(&cluster, "far --constraint node.role==worker", "weft whoami")?;
    let rule = "ip route add default via $(ip route show default | cut -d' ' -f3) table 200
        ip rule add from $(dig +short vpn.1) lookup 200";
    sh(&cluster, "vpn.1", rule)?;

    for (from, to) in [("vpn", "near"), ("vpn", "far"), ("near", "vpn"), ("far", "vpn")] {
        let (caller, called) = (format!("{from}.1"), format!("{to}.1"));
        for name in [to.to_owned(), format!("tasks.{to}")] {
            let call = format!("curl -fsS -m 5 http://{name}:8000/");
            cluster.wait(&format!("an answer of {name} to {from}"), || {
                sh(&cluster, &caller, &call).ok().filter(|page| page.contains(&called))
            })?;
        }
    }
    cluster.down()
}

#[test]
fn a_vpn_client_keeps_no_route_to_a_removed_node() -> anyhow::Result<()> {
    let cluster = start("exnode", 1)?;
    create(&cluster, "vpn --cap-add NET_ADMIN --constraint node.role==manager", "sleep 999")?;
    sh(
        &cluster,
        "vpn.1",
        "ip route add 192.0.2.0/24 via $(ip route show default | cut -d' ' -f3)",
    )?;
    let routes = || sh(&cluster, "vpn.1", "ip route show");
    let before = routes()?;
    let (of_worker, kept): (Vec<&str>, Vec<&str>) =
        before.lines().map(str::trim).partition(|route| route.starts_with("10.255.2.0/24 "));
    ensure!(of_worker.len() == 1, "{before}");

    weft(&cluster, &format!("node rm --force {}", cluster.workers[0].name()))?;
    let after = cluster.wait("other routes", || routes().ok().filter(|it| *it != before))?;
    assert_eq!(Vec::from_iter(after.lines().map(str::trim)), kept);
    cluster.down()
}

#[test]
fn a_vpn_client_reaches_services_after_it_has_taken_over_an_address() -> anyhow::Result<()> {
    let cluster = start("handover", 0)?;
    create(&cluster, "web", "weft whoami")?;
    create(&cluster, "vpn --cap-add NET_ADMIN --mount source=state,target=/data", "sleep 999")?;
    let addresses = || sh(&cluster, "vpn.1", "ip -4 -br addr show eth0 | cut -d' ' -f2- | xargs");
    let before = addresses()?;
    weft(&cluster, "service update --force vpn")?;
    assert_eq!(addresses()?, before);
    ensure!(sh(&cluster, "vpn.1", "ip route show default")?.ends_with("dev eth0"));
    ensure!(sh(&cluster, "vpn.1", "curl -fsS -m 20 http://web:8000/")?.contains("web.1"));
    cluster.down()
}

#[test]
fn a_task_reaches_a_host_port_of_another_node_only_while_a_task_has_it() -> anyhow::Result<()> {
    let cluster = start("hostport", 1)?;
    let (worker, there) = (&cluster.workers[0], "--constraint node.role==worker");
    create(&cluster, "caller --constraint node.role==manager", "sleep 999")?;
    create(
        &cluster,
        &format!("proxy {there} -p mode=host,published=8080,target=8000"),
        "weft whoami",
    )?;
    let call =
        || sh(&cluster, "caller.1", &format!("curl -fsS -m 9 http://{}:8080/", worker.addr()));
    cluster.wait("a response", || call().ok())?;
    weft(&cluster, "service rm proxy")?;
    weft(
        &cluster,
        &format!("service create --name private {there} --network host -- weft whoami --port 8080"),
    )?;
    cluster.wait("the node's own program", || {
        cluster.get(worker, 8080).ok().filter(|it| it.contains("private"))
    })?;
    cluster.wait("a refusal", || call().err())?;
    cluster.down()
}

#[test]
fn a_client_with_a_rhythm_reaches_every_replica() -> anyhow::Result<()> {
    let cluster = start("rhythm", 0)?;
    create(&cluster, "caller", "sleep 999")?;
    for service in
        ["named --replicas 2 --endpoint-mode dnsrr", "web --replicas 4", "other --replicas 2"]
    {
        create(&cluster, service, "weft whoami")?;
    }
    // Each round is as long as the smallest table of slots.
    let round = format!("http://web:8000/ {}", "http://other:8000/ ".repeat(11));
    let pages = sh(
        &cluster,
        "caller.1",
        &format!("curl -4fsS -H 'Connection: close' {}", round.repeat(70)),
    )?;
    assert_eq!(distinct(pages.lines().filter(|it| it.starts_with("task: web"))).len(), 4);
    let found =
        sh(&cluster, "caller.1", &format!("dig +short {}", "named A other TXT ".repeat(40)))?;
    assert_eq!(distinct(found.lines().step_by(2)).len(), 2, "{found}");
    cluster.down()
}

#[test]
fn a_client_that_has_finished_sending_gets_an_answer_after_more_than_a_minute() -> anyhow::Result<()>
{
    let cluster = start("halfclose", 1)?;
    let node = cluster.first_manager();
    create(&cluster, "caller --constraint node.role==manager", "sleep 999")?;
    let server = "socat -t99 TCP4-LISTEN:7,fork SYSTEM:'sleep $(cat); echo done'";
    create(&cluster, "slow --constraint node.role==worker -p 7007:7", server)?;
    let call = |seconds: u32, to: &str| format!("echo {seconds} | socat -t99 - TCP:{to}");
    let port = format!("{}:7007", node.addr());
    cluster.wait("the port", || cluster.client.sh_ok(&["sh", "-c", &call(0, &port)]).ok())?;
    // The timeout of IPVS cannot be set, so the manual advises the task's own address.
    let balancer =
        &cluster.query_json(&["node", "inspect", "n1"])?[0]["description"]["vip_backend"];
    let name = if balancer == "ipvs" { "tasks.slow:7" } else { "slow:7" };

    let timeout = Duration::from_secs(120);
    let mut outside = Command::new("sh");
    outside.args(["-c", &call(70, &port)]);
    let (inside, outside) = thread::scope(|scope| {
        let outside = scope.spawn(|| cluster.client.run_within(timeout, outside));
        (
            node.weft_ok_within(timeout, &["exec", "caller", "--", "sh", "-c", &call(70, name)]),
            outside.join().unwrap(),
        )
    });
    assert_eq!([inside?, outside?.stdout], ["done\n"; 2]);
    cluster.down()
}

#[test]
fn in_a_stack_the_only_replica_connects_from_the_address_of_its_name() -> anyhow::Result<()> {
    let cluster = start("callers", 1)?;
    let server =
        "socat -t9 TCP4-LISTEN:7,fork SYSTEM:'head -c 99999 >/dev/null; echo $SOCAT_PEERADDR'";
    create(&cluster, "cache --label weft.stack=shop --constraint node.role==worker", server)?;
    create(&cluster, "web --constraint node.role==manager", "sleep 999")?;
    let seen = || sh(&cluster, "web.1", "head -c 99999 /dev/zero | socat -t9 - TCP:cache:7").ok();
    for (change, name) in [("--force", "web"), ("--replicas 2", "web.1"), ("--replicas 1", "web")] {
        weft(&cluster, &format!("service update {change} web"))?;
        let address = sh(&cluster, "cache.1", &format!("dig +short {name}"))?;
        cluster.wait(&format!("a call from {name}"), || seen().filter(|it| *it == address))?;
    }
    cluster.down()
}

#[test]
fn broadcast_and_multicast_reach_the_tasks_of_all_nodes_once() -> anyhow::Result<()> {
    let cluster = start("broadcast", 2)?;
    let server = "socat -t9 UDP4-RECVFROM:7,fork,ip-add-membership=239.1.2.3:0.0.0.0 SYSTEM:'read line; hostname'";
    create(&cluster, "peer --mode global", server)?;
    create(&cluster, "caller --constraint node.role==manager", "sleep 999")?;
    for count in [3, 2] {
        for to in ["255.255.255.255:7,broadcast", "239.1.2.3:7"] {
            let answers = cluster.wait(&format!("{count} answers to {to}"), || {
                let answers =
                    sh(&cluster, "caller.1", &format!("echo | socat -t2 - UDP4-DATAGRAM:{to}"));
                answers.ok().filter(|it| distinct(it.lines()).len() == count)
            })?;
            assert_eq!(answers.lines().count(), count, "{answers}");
        }
        weft(&cluster, "node update --availability drain n3")?;
    }
    cluster.down()
}

#[test]
fn a_health_check_does_not_disturb_a_server_that_is_setting_itself_up() -> anyhow::Result<()> {
    let cluster = start("setup", 0)?;
    let line = "service create --name broker --network net --update-monitor 1ms \
                --restart-condition none --health-interval 1h --health-cmd";
    let server = "sleep 3; mkdir /tmp/cookie; exec weft whoami";
    let rest = ["touch /tmp/cookie", "--", "sh", "-ec", server];
    cluster.first_manager().weft_ok(&Vec::from_iter(line.split_whitespace().chain(rest)))?;
    sh(&cluster, "broker.1", "test -d /tmp/cookie")?;
    cluster.down()
}
