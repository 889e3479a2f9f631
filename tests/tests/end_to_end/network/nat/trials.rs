//! The long tests of NAT, which `make nat` runs.

use super::internet::Place::{
    Cloud, Home, Neighbour, OpenHome, Public, RandomHome, TwoRouters, UnadvertisedCloud,
};
use super::internet::{Internet, Place, setting, words};
use super::traffic::Task;
use super::{check, check_exec_and_logs, deploy, paths, relay, traffic};
use anyhow::{Context, ensure};
use serde_json::Value;
use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};
use weft_proto::object::PeerPath;
use weft_rig::{contract, subnet};
use weft_tests::{Docker, Load, LoadOptions, Machines};

const KINDS: [Place; 5] = [Public, Cloud, Home, OpenHome, RandomHome];

/// Starts a cluster with one manager.
fn start(name: &str, places: &[Place]) -> anyhow::Result<Internet> {
    super::start(name, &Machines::from_env()?, 1, places)
}

fn start_and_check(name: &str, places: &[Place]) -> anyhow::Result<()> {
    let net = start(name, places)?;
    check(&net)?;
    net.cluster.down()
}

#[test]
#[ignore = "takes minutes: make nat"]
fn every_kind_of_network_reaches_every_kind() -> anyhow::Result<()> {
    if matches!(Machines::from_env()?, Machines::Namespaces) {
        return start_and_check("nat-matrix", &[KINDS, KINDS].concat());
    }
    // The last four nodes are guests. Each kind meets itself and the next two, which is every pair.
    for first in 0..KINDS.len() {
        let [one, two, three] = [0, 1, 2].map(|step| KINDS[(first + step) % KINDS.len()]);
        start_and_check("nat-matrix", &[Public, one, one, two, three])?;
    }
    Ok(())
}

#[test]
#[ignore = "takes minutes: make nat"]
fn kernel_and_userspace_wireguard_reach_each_other_from_every_kind_of_network() -> anyhow::Result<()>
{
    for guests in [&KINDS[1..], &KINDS[..4]] {
        let places = [KINDS.as_slice(), guests].concat();
        let net = super::start("nat-mixed", &Machines::guests()?, 1, &places)?;
        check(&net)?;
        net.cluster.down()?;
    }
    Ok(())
}

#[test]
#[ignore = "takes minutes: make nat"]
fn two_nodes_behind_one_router_without_hairpin_use_their_private_network() -> anyhow::Result<()> {
    start_and_check("nat-lan", &[Cloud, Home, Neighbour, RandomHome])
}

#[test]
#[ignore = "takes minutes: make nat"]
fn a_node_behind_two_routers_in_a_row_reaches_all_others() -> anyhow::Result<()> {
    start_and_check("nat-double", &[Cloud, TwoRouters, Home, RandomHome])
}

#[test]
#[ignore = "takes minutes: make nat"]
fn a_private_cluster_is_joined_from_outside_at_an_address_that_it_does_not_advertise()
-> anyhow::Result<()> {
    start_and_check("nat-private", &[UnadvertisedCloud, Neighbour, Public, Home])
}

#[test]
#[ignore = "takes minutes: make nat"]
fn full_packets_pass_routers_with_an_mtu_of_1492() -> anyhow::Result<()> {
    let places = [Public, Home, Home, RandomHome];
    let mut net = Internet::build("nat-mtu", &Machines::from_env()?, &places)?;
    net.routers.iter().try_for_each(|router| router.set_mtu(1492))?;
    net.form(1, 3)?;
    deploy(&net)?;
    check(&net)?;
    check_exec_and_logs(&net)?;
    net.cluster.down()
}

#[test]
#[ignore = "takes minutes: make nat"]
fn doctor_names_the_mtu_of_a_line_that_drops_fragments() -> anyhow::Result<()> {
    let net = start("nat-narrow", &[Cloud, Home])?;
    let home = net.machine("n2")?;
    let doctor = || anyhow::Ok(home.host.weft(&["doctor"])?.combined());
    let healthy = doctor()?;
    ensure!(healthy.contains("packets of 1500 bytes reach all"), "{healthy}");
    let router = net.router(home);
    router.set_mtu(1492)?;
    // The router has reassembled what comes in, and fragments only on the way out.
    let rules = "table netdev line { chain out { type filter hook egress device eth0 priority 0; \
                 ip frag-off & 0x3fff != 0 drop; }; }";
    router.host().sh_ok(&["nft", rules])?;
    let narrow = doctor()?;
    // The kernel's WireGuard pads packets, so it finds the next size below.
    ensure!(narrow.contains("mtu 1492") || narrow.contains("mtu 1480"), "{narrow}");
    net.cluster.down()
}

#[test]
#[ignore = "takes minutes: make nat"]
fn a_worker_joins_again_after_the_only_manager_has_moved() -> anyhow::Result<()> {
    let net = start("nat-moved", &[Public, Home])?;
    let (manager, home) = (net.machine("n1")?, net.machine("n2")?);
    let id = paths::Reports::read(&net)?.node(home)?.id;
    let again = net.join(home, "worker")?;
    ensure!(!again.success() && again.stderr.contains("already a worker"), "{again:?}");

    let new = subnet::address(subnet::INTERNET, 160);
    manager.host.sh_ok(&words(&format!("ip addr del {}/24 dev eth0", manager.host.addr())))?;
    manager.host.sh_ok(&words(&format!("ip addr add {new}/24 dev eth0")))?;
    net.weft(&format!("cluster update-addr --advertise-addr {new}"))?;
    let token = net.wait("a token", || net.weft("cluster join-token --quiet worker"))?;
    home.host.weft_ok(&words(&format!("cluster join --token {} {new}", token.trim())))?;
    net.wait("the same node to reach the manager", || {
        net.weft("exec web.1 true")?;
        net.weft("exec web.2 true")?;
        let reports = paths::Reports::read(&net)?;
        ensure!(reports.node(home)?.id == id && reports.path(home, manager)? == PeerPath::Direct);
        let (from, to) =
            (traffic::task_on(&net, "web", home)?, traffic::task_on(&net, "web", manager)?);
        let address = format!("{}:8000", to.addr);
        traffic::fetch(&address, 1, "x", |args| traffic::run_in(&net, &from, args)).map(drop)
    })?;
    net.cluster.down()
}

#[test]
#[ignore = "takes minutes: make nat"]
fn a_manager_that_joined_with_the_wrong_address_votes_once_it_is_corrected() -> anyhow::Result<()> {
    let mut net = Internet::build("nat-wrong", &Machines::from_env()?, &[Cloud, Cloud, Cloud])?;
    net.form(2, 0)?;
    let token = net.weft("cluster join-token --quiet manager")?;
    let (first, late) = (net.outer_addr(net.machine("n1")?), net.machine("n3")?);
    let join = |options: &str| {
        late.host.weft(&words(&format!("cluster join --token {} {first} {options}", token.trim())))
    };
    let private = join("")?;
    ensure!(!private.success() && private.stderr.contains("--advertise-addr"), "{private:?}");
    let wrong = join(&format!("--advertise-addr {}", subnet::address(subnet::INTERNET, 161)))?;
    ensure!(!wrong.success() && wrong.stderr.contains("forward 2377/tcp"), "{wrong:?}");
    let line = format!("cluster update-addr --advertise-addr {}", net.outer_addr(late));
    late.host.weft_ok(&words(&line))?;
    let host = late.host.clone();
    net.cluster.managers.push(host);
    net.cluster.wait_for_voters(3)?;
    net.cluster.down()
}

#[test]
#[ignore = "takes minutes: make nat"]
fn a_node_whose_address_was_gone_for_a_while_is_no_longer_reported() -> anyhow::Result<()> {
    let net = start("nat-lease", &[Public, Home])?;
    let home = &net.machine("n2")?.host;
    let ip = |line: String| home.sh_ok(&words(&format!("ip {line}"))).map(drop);
    let default =
        format!("route replace default via {}", net.router(net.machine("n2")?).inner_addr());
    // With a label, the node does not switch to the other address, but its session does.
    ip(format!("addr del {}/24 dev eth0", home.addr()))?;
    ip("addr add 192.168.1.99/24 dev eth0 label eth0:float".to_owned())?;
    ip(default)?;
    let is_reported = |wanted: bool| {
        let listed = net.cluster.first_manager().weft(&words("node ls"))?.combined();
        ensure!(listed.contains("they send to") == wanted, "{listed}");
        Ok(())
    };
    net.wait("the missing address to be reported", || is_reported(true))?;
    ip(format!("addr add {}/24 dev eth0", home.addr()))?;
    net.wait("the report to end", || is_reported(false))?;
    net.cluster.down()
}

#[test]
#[ignore = "takes minutes: make nat"]
fn idle_paths_outlast_a_udp_timeout_of_30_seconds() -> anyhow::Result<()> {
    let idle = Duration::from_secs(setting("IDLE").map_or(Ok(300), |text| text.parse::<u64>())?);
    let places = [Public, Home, Home, RandomHome];
    let mut net = Internet::build("nat-idle", &Machines::from_env()?, &places)?;
    net.routers.iter().try_for_each(|router| router.set_udp_timeout(30))?;
    net.form(1, 3)?;
    deploy(&net)?;
    check(&net)?;
    thread::sleep(idle);
    // The manager asks first, so no request from a home can have opened its router again.
    check(&net)?;
    check_exec_and_logs(&net)?;
    net.cluster.down()
}

/// Gives the router of a node a new address, and waits until all workers reach all tasks again.
fn change_address(
    net: &mut Internet,
    node: &str,
    last_byte: u8,
    tasks: &[Task],
) -> anyhow::Result<()> {
    let index = net.machine(node)?.routers[0];
    net.routers[index].change_outer_addr(subnet::address(subnet::INTERNET, last_byte))?;
    let (net, started) = (&*net, Instant::now());
    // Not from the manager, whose tasks cannot resolve names while its daemon is stopped.
    net.wait("all tasks to respond again", || {
        tasks.iter().skip(1).try_for_each(|from| traffic::check_from(net, from, tasks))
    })?;
    println!("all requests passed {:.1?} after the address of {node} changed", started.elapsed());
    Ok(())
}

#[test]
#[ignore = "takes minutes: make nat"]
fn a_new_outer_address_is_followed_even_while_no_manager_runs() -> anyhow::Result<()> {
    let mut net = start("nat-address", &[Public, Home, Home, RandomHome])?;
    check(&net)?;
    let (manager, tasks) = (net.cluster.first_manager().clone(), traffic::web_tasks(&net)?);
    change_address(&mut net, "n2", 150, &tasks)?;
    check(&net)?;

    manager.stop_daemon()?;
    change_address(&mut net, "n3", 151, &tasks)?;
    change_address(&mut net, "n4", 152, &tasks)?;
    manager.start_daemon()?;
    manager.wait_ready(net.cluster.timeout())?;
    net.cluster.wait_for_nodes(4)?;
    paths::wait_until_settled(&net)?;
    check(&net)?;
    check_exec_and_logs(&net)?;
    net.cluster.down()
}

#[test]
#[ignore = "takes minutes: make nat"]
fn a_killed_relay_costs_at_most_three_seconds() -> anyhow::Result<()> {
    let places = [Public, Cloud, Cloud, RandomHome, RandomHome];
    let mut net = super::start("nat-killed", &Machines::from_env()?, 3, &places)?;
    net.cluster.wait_for_voters(3)?;
    check(&net)?;
    let gap = relay::kill(&mut net, "n4", "n5")?;
    ensure!(gap <= Duration::from_secs(3), "{gap:?}");
    net.cluster.down()
}

/// Blocks the direct path between `n2` and `n3`.
fn block_direct_path(net: &Internet) -> anyhow::Result<()> {
    let peer = net.outer_addr(net.machine("n3")?);
    Ok(net.router(net.machine("n2")?).block_udp(Some(peer))?)
}

fn wait_until_relayed(net: &Internet) -> anyhow::Result<()> {
    let (one, other) = (net.machine("n2")?, net.machine("n3")?);
    paths::wait_for_relay(net, one, other)?;
    paths::wait_for_relay(net, other, one).map(drop)
}

#[test]
#[ignore = "takes minutes: make nat"]
fn a_blocked_direct_path_is_relayed_until_it_works_again() -> anyhow::Result<()> {
    let net = start("nat-detour", &[Public, Home, Home])?;
    check(&net)?;
    let (from, to) = (net.machine("n2")?, net.machine("n3")?);
    let gap = traffic::longest_gap(&net, from, to, || block_direct_path(&net))?;
    println!("the change to the relay cost {gap:.2?}");
    wait_until_relayed(&net)?;
    traffic::check(&net, &traffic::web_tasks(&net)?)?;
    without_failed_requests(&net, || {
        net.router(from).unblock()?;
        paths::wait_until_settled(&net)
    })?;
    check(&net)?;
    net.cluster.down()
}

/// Sends requests to the published port of every node while `change` happens.
fn without_failed_requests(
    net: &Internet,
    change: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    // Slow enough to leave guests CPU time.
    let options = LoadOptions { pause: Duration::from_millis(100), ..LoadOptions::default() };
    let mut loads = Vec::new();
    for machine in net.nodes() {
        let entrance = net.entrance(machine);
        let target = SocketAddr::from((entrance.addr, 8000));
        loads.push((machine.name(), Load::start(entrance.client.netns(), &[target], options)?));
    }
    let outcome = change();
    let reports: Vec<_> = loads.into_iter().map(|(node, load)| (node, load.stop())).collect();
    outcome?;
    for (node, report) in reports {
        let report = report?;
        ensure!(report.succeeded > 0 && report.failed.is_empty(), "{node}: {report:?}");
    }
    Ok(())
}

#[test]
#[ignore = "takes minutes: make nat"]
fn no_request_fails_while_keys_rotate_and_daemons_restart() -> anyhow::Result<()> {
    let net = start("nat-restart", &[Cloud, Home, Home, RandomHome])?;
    check(&net)?;
    without_failed_requests(&net, || {
        for host in net.cluster.nodes() {
            net.cluster.restart(host)?;
            net.cluster.wait_for_nodes(4)?;
            // The new key is in use only after the restarted node has confirmed it.
            net.weft("cluster keys --rotate")?;
            paths::wait_until_settled(&net)?;
        }
        Ok(())
    })?;
    check(&net)?;
    net.cluster.down()
}

#[test]
#[ignore = "takes minutes: make nat"]
fn a_volume_moves_and_gets_a_standby_between_relayed_nodes() -> anyhow::Result<()> {
    let net = start("nat-volume", &[Cloud, RandomHome, RandomHome])?;
    wait_until_relayed(&net)?;
    net.weft(
        "service create --name db --mount source=db,target=/data --constraint node.role==worker \
         -- weft whoami",
    )?;
    let cluster = &net.cluster;
    let from = cluster.wait_running("db", 1)?.remove(0).1;
    let to = if from == "n2" { "n3" } else { "n2" };
    cluster.in_task_ok("db.1", &["sh", "-c", "head -c 20000000 /dev/urandom >/data/file"])?;
    let checksum = || cluster.in_task_ok("db.1", &["sha256sum", "/data/file"]);
    let written = checksum()?;

    net.wait("the node to report the data", || {
        net.weft(&format!("volume move db {to} --dry-run"))
    })?;
    net.weft(&format!("volume move db {to}"))?;
    assert_eq!(cluster.wait_running("db", 1)?[0].1, to);
    assert_eq!(checksum()?, written);

    net.weft("volume update db --label-add weft.standby=1s")?;
    cluster.wait(&format!("a standby on {from}"), || {
        let volumes = cluster.query_json(&words("volume ls --format json")).ok()?;
        let spares = contract::rows(&volumes).first()?["spares"].as_array()?;
        let is_standby = |spare: &Value| {
            spare["role"] == "standby" && spare["hostname"] == from.as_str() && spare["at"].is_i64()
        };
        spares.iter().any(is_standby).then_some(())
    })?;
    net.cluster.down()
}

/// Always on namespaces, like all tests with a private Docker.
#[test]
#[ignore = "takes minutes: make nat"]
fn a_pushed_image_runs_in_a_home_and_serves_a_relayed_node() -> anyhow::Result<()> {
    let net =
        super::start("nat-image", &Machines::Namespaces, 1, &[Cloud, RandomHome, RandomHome])?;
    let host = &net.machine("n3")?.host;
    let docker = Docker::start(&net.cluster.rig, host)?;
    host.stop_daemon()?;
    host.start_daemon_with(&["--container-engine", &docker.socket().display().to_string()])?;
    host.wait_ready(net.cluster.timeout())?;
    let changes = [r#"CMD ["httpd", "-f", "-h", "/www"]"#, "ENV PATH=/bin"];
    docker.import("app:1", &[("www/index.html", "pushed")], &changes)?;
    let archive = host.dir().join("app.tar").display().to_string();
    docker.run(&["save", "-o", &archive, "app:1"])?;
    docker.run(&["rmi", "app:1"])?;
    net.weft(&format!("image push --input {archive} app:1"))?;
    net.weft(
        "service create --detach --name app --image app:1 --network front --stop-signal KILL \
         --constraint node.hostname==n3",
    )?;
    wait_until_relayed(&net)?;
    let client = traffic::task_on(&net, "web", net.machine("n2")?)?;
    let curl = words("curl -sS --fail --noproxy * --max-time 5 http://app/");
    assert_eq!(net.wait("the page", || traffic::run_in(&net, &client, &curl))?, "pushed");
    net.cluster.down()
}

#[test]
#[ignore = "takes minutes: make nat"]
fn relayed_throughput_is_measured_beside_direct_throughput() -> anyhow::Result<()> {
    let net = start("nat-speed", &[Public, Home, Home])?;
    net.weft(
        "service create --name iperf --network front --constraint node.hostname==n3 -- iperf3 -s",
    )?;
    let client = traffic::task_on(&net, "web", net.machine("n2")?)?;
    let server = traffic::task_on(&net, "iperf", net.machine("n3")?)?;
    let line = format!("iperf3 --json --omit 1 --time 5 --client {}", server.addr);
    let median = || -> anyhow::Result<f64> {
        let mut rates = Vec::new();
        for _ in 0..3 {
            // The server refuses a client until it has finished with the previous one.
            rates.push(net.wait("a run of iperf3", || {
                let output = traffic::run_in(&net, &client, &words(&line))?;
                let report: Value = serde_json::from_str(&output)?;
                let rate = report["end"]["sum_received"]["bits_per_second"].as_f64();
                rate.with_context(|| report["error"].to_string())
            })?);
        }
        rates.sort_by(f64::total_cmp);
        Ok(rates[1] / 1e6)
    };
    paths::wait_until_settled(&net)?;
    let direct = median()?;
    let (from, to) = (net.machine("n2")?, net.machine("n3")?);
    let path = paths::Reports::read(&net)?.path(from, to)?;
    ensure!(matches!(path, PeerPath::Nat(_)), "under load, the path became {path:?}");
    block_direct_path(&net)?;
    wait_until_relayed(&net)?;
    let relayed = median()?;
    println!("direct: {direct:.0} Mbit/s; relayed: {relayed:.0} Mbit/s, {:.2} x", relayed / direct);
    net.cluster.down()
}
