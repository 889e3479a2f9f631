//! Clusters of virtual machines with their own kernels, for what network namespaces cannot test.

mod unprivileged;

use anyhow::{Context, bail, ensure};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};
use weft_rig::Host;
use weft_tests::{Cluster, FixedPortClient, Machines, Whoami, datagram};

#[test]
fn a_cluster_of_guests_serves_and_a_node_returns_after_a_power_failure() -> anyhow::Result<()> {
    let cluster = Cluster::start_on(&Machines::guests()?, "guests", 3, 0, &[])?;
    let manager = cluster.first_manager();
    manager.weft_ok(&["network", "create", "demo"])?;
    for (name, replicas, publish) in [("web", "3", Some("8000:8000")), ("caller", "1", None)] {
        let mut create = vec!["service", "create", "--name", name, "--replicas", replicas];
        create.extend(["--network", "demo"]);
        publish.into_iter().for_each(|port| create.extend(["--publish", port]));
        create.extend(["--", "weft", "whoami"]);
        manager.weft_ok(&create)?;
    }

    // By name, through the virtual IP, across machines.
    let tasks = cluster.wait_running("web", 3)?;
    let nodes: BTreeSet<_> = tasks.iter().map(|(_, node)| node).collect();
    assert_eq!(nodes.len(), 3, "one task on each guest: {tasks:?}");
    let mut left: Vec<_> = tasks.iter().map(|(task, _)| task.clone()).collect();
    cluster.wait("a response from each task by the service's name", || {
        let page = cluster.in_task_ok("caller.1", &["curl", "-sS", "-m", "10", "http://web:8000/"]);
        let answered = Whoami::parse(&page.ok()?).ok()?.task;
        left.retain(|task| *task != answered);
        left.is_empty().then_some(())
    })?;

    // By the published port, on every machine, with the client's own address.
    cluster.wait_for_responses(cluster.nodes(), 8000)?;
    for node in cluster.nodes() {
        let page = cluster.wait("a response", || cluster.get(node, 8000).ok())?;
        let client = cluster.client.addr().to_string();
        assert_eq!(Whoami::parse(&page)?.client, client, "through {}", node.name());
    }

    // The MAC address must be set explicitly (NET_ADDR_SET is 3). Otherwise udev assigns another
    // one, while the other end of the link still uses the first.
    for node in cluster.nodes() {
        let set = node.sh(&["cat", "/sys/class/net/weft0/addr_assign_type"])?;
        assert_eq!(set.stdout, "3\n", "{}", set.combined());
    }

    // One machine loses power, and is powered on again.
    let leader = cluster.leader()?;
    let lost = cluster.nodes().find(|node| node.name() != leader.name()).expect("three managers");
    lost.power_off()?;
    let others: Vec<&Host> = cluster.nodes().filter(|node| node.name() != lost.name()).collect();
    cluster.wait("three tasks on the surviving guests", || {
        let tasks = cluster.running("web").ok()?;
        let elsewhere = tasks.iter().all(|(_, node)| node != lost.name());
        (tasks.len() == 3 && elsewhere).then_some(())
    })?;
    others[0].weft_ok(&["network", "create", "meanwhile"])?;

    lost.power_on()?;
    lost.start_daemon()?;
    lost.wait_ready(cluster.timeout())?;
    cluster.wait_for_nodes(3)?;
    let seen = cluster.wait("what was written meanwhile", || {
        let networks = lost.weft_ok(&["network", "ls"]).ok()?;
        networks.contains("meanwhile").then_some(networks)
    })?;
    assert!(seen.contains("demo"), "its state is what it was: {seen}");
    cluster.wait_for_responses([lost].into_iter(), 8000)?;
    cluster.down()
}

#[test]
fn nodes_that_balance_by_ipvs_and_by_nftables_serve_one_cluster() -> anyhow::Result<()> {
    let guests = Machines::guests()?;
    let mut cluster = Cluster::start_on(&guests, "mixed", 1, 0, &[])?;
    let manager = cluster.first_manager().clone();
    cluster.machines = Machines::Namespaces;
    cluster.join("n2", "worker", &manager)?;
    cluster.machines = guests;
    cluster.wait_for_nodes(2)?;
    let backend = |node: &str| -> anyhow::Result<String> {
        let shown = cluster.query_json(&["node", "inspect", node])?;
        Ok(shown[0]["description"]["vip_backend"].as_str().unwrap_or_default().to_owned())
    };
    assert_eq!(backend("n1")?, "ipvs", "the guest's kernel has it");
    let other = backend("n2")?;
    assert!(["ipvs", "nftables"].contains(&other.as_str()), "{other:?}");

    manager.weft_ok(&["network", "create", "demo"])?;
    for (name, scheduler) in [("turns", "rr"), ("fewest", "lc"), ("same", "sh"), ("caller", "rr")] {
        let create = [
            "service",
            "create",
            "--name",
            name,
            "--mode",
            "global",
            "--network",
            "demo",
            "--vip-scheduler",
            scheduler,
            "--",
            "weft",
            "whoami",
        ];
        let output = manager.weft(&create)?;
        assert!(output.success(), "{}", output.combined());
        let noted = output.stderr.contains("Note: round-robin (rr) is used on n2");
        assert_eq!(noted, scheduler == "lc" && other == "nftables", "{}", output.stderr);
    }
    let callers = cluster.wait_running("caller", 2)?;
    for (caller, node) in &callers {
        let requested = |service: &str| -> anyhow::Result<BTreeSet<String>> {
            let url = format!("http://{service}:8000/");
            let ask = ["curl", "-sS", "--fail", "-m", "20", url.as_str()];
            let page = |_| Ok(Whoami::parse(&cluster.in_task_ok(caller, &ask)?)?.task);
            (0..6).map(page).collect()
        };
        cluster.wait(&format!("both tasks for the caller on {node}"), || {
            (requested("turns").ok()?.len() == 2).then_some(())
        })?;
        assert_eq!(requested("turns")?.len(), 2, "in turn, from {node}");
        assert_eq!(requested("same")?.len(), 1, "always the same, from {node}");
        assert!(!requested("fewest")?.is_empty());
    }
    cluster.down()
}

/// The source port of every client here, so that connections must be distinguished by something
/// else.
const SAME: u16 = 33_333;

#[test]
fn every_guest_serves_published_ports_for_all_families_and_protocols_and_the_task_sees_the_client()
-> anyhow::Result<()> {
    let cluster = Cluster::start_on(&Machines::guests()?, "guestports", 1, 2, &[])?;
    let manager = cluster.first_manager();
    for (name, replicas, pages, datagrams) in
        [("web", "3", "8000:8000", "9000:9000/udp"), ("one", "1", "8001:8000", "9001:9000/udp")]
    {
        let mut create = vec!["service", "create", "--name", name, "--replicas", replicas];
        create.extend(["--publish", pages, "--publish", datagrams]);
        create.extend(["--", "weft", "whoami", "--udp-page-port", "9000"]);
        manager.weft_ok(&create)?;
    }
    for node in cluster.nodes() {
        let shown = cluster.query_json(&["node", "inspect", node.name()])?;
        let with = &shown[0]["description"]["wireguard"];
        ensure!(with == "kernel", "{} encrypts with {with}", node.name());
    }
    let client = &cluster.client;
    let addresses = |host: &Host| [IpAddr::from(host.addr()), IpAddr::from(host.addr6())];
    let tasks = cluster.wait_running("web", 3)?;
    let guests: BTreeSet<_> = tasks.iter().map(|(_, node)| node).collect();
    ensure!(guests.len() == 3, "one task on each guest: {tasks:?}");
    for node in cluster.nodes() {
        for (at, own) in addresses(node).into_iter().zip(addresses(client)) {
            let (mut by_pages, mut by_datagrams) = (BTreeSet::new(), BTreeSet::new());
            cluster.wait(&format!("every task through {at}"), || {
                let page = FixedPortClient::from(client, 0, SocketAddr::new(at, 8000)).ok()?.page();
                let page = Whoami::parse(&page.ok()?).ok()?;
                let output = datagram(client, 0, SocketAddr::new(at, 9000)).ok()?;
                let output = Whoami::parse(&output).ok()?;
                assert_eq!([page.client, output.client], [own.to_string(), own.to_string()]);
                by_pages.insert(page.task);
                by_datagrams.insert(output.task);
                (by_pages.len() == 3 && by_datagrams.len() == 3).then_some(())
            })?;
        }
    }

    // Three connections from two clients to one task, all from the same port and through two
    // guests.
    let other = cluster.rig.host("other")?;
    let nodes: Vec<&Host> = cluster.nodes().collect();
    for family in [0, 1] {
        let calls = [(client, nodes[0]), (client, nodes[1]), (&other, nodes[1])];
        let mut open = Vec::new();
        for (from, through) in calls {
            let at = addresses(through)[family];
            open.push((from, FixedPortClient::from(from, SAME, SocketAddr::new(at, 8001))?));
            let output = Whoami::parse(&datagram(from, SAME, SocketAddr::new(at, 9001))?)?;
            ensure!(output.client == addresses(from)[family].to_string(), "{output:?}");
        }
        for _ in 0..5 {
            for (from, caller) in &mut open {
                let page = Whoami::parse(&caller.page()?)?;
                ensure!(page.client == addresses(from)[family].to_string(), "{page:?}");
            }
        }
    }
    cluster.down()
}

/// Many users disable IPv6 in the kernel. Then no link has it, and several files are missing.
#[test]
fn a_machine_whose_kernel_has_no_ipv6_serves_over_ipv4() -> anyhow::Result<()> {
    let Machines::Guests(mut parts) = Machines::guests()? else {
        bail!("no guests");
    };
    parts.words = vec!["ipv6.disable=1".to_owned()];
    let cluster = Cluster::start_on(&Machines::Guests(parts), "noipv6", 1, 1, &[])?;
    let manager = cluster.first_manager();
    manager.weft_ok(&["network", "create", "--ipv6", "demo"])?;
    let create = ["service", "create", "--name", "web", "--replicas", "2"];
    let on = ["--network", "demo", "--publish", "8000:8000"];
    let serve = ["--", "weft", "whoami"];
    let started = Instant::now();
    manager.weft_ok(&[&create[..], &on, &serve].concat())?;
    // If its listening socket is not detected, a task counts as running only after half a minute.
    let took = started.elapsed();
    ensure!(took < Duration::from_secs(25), "it took {took:?}");
    let requested = ["curl", "-sS", "--fail", "-m", "20", "http://web:8000/"];
    let mut left = BTreeSet::from(["web.1", "web.2"].map(str::to_owned));
    cluster.wait("a response from both tasks by name", || {
        let page = cluster.in_task_ok("web.1", &requested).ok()?;
        left.remove(&Whoami::parse(&page).ok()?.task);
        left.is_empty().then_some(())
    })?;
    for node in cluster.nodes() {
        let page = cluster.wait("a response", || cluster.get(node, 8000).ok())?;
        ensure!(Whoami::parse(&page)?.client == cluster.client.addr().to_string());
    }
    cluster.down()
}

#[test]
fn a_published_sctp_port_responds_on_every_guest_and_the_task_sees_the_client() -> anyhow::Result<()>
{
    let cluster = Cluster::start_on(&Machines::guests()?, "guestsctp", 1, 1, &[])?;
    let program = weft_tests::built("examples/sctp")?.display().to_string();
    let create = ["service", "create", "--name", "calls", "--publish", "9000:9000/sctp"];
    // Tasks have their own temporary directories, and the checkout may be in one.
    let mount = format!("type=bind,source={program},target=/opt/sctp,readonly");
    let serve = ["--mount", &mount, "--", "/opt/sctp", "serve", "9000"];
    let manager = cluster.first_manager();
    manager.weft_ok(&[&create[..], &serve].concat())?;
    let tasks = cluster.wait_running("calls", 1)?;
    let (task, home) = tasks.first().context("no task")?;
    let elsewhere = |node: &&Host| node.name() != home.as_str();
    let other = cluster.nodes().find(elsewhere).context("no other node")?;
    for node in cluster.nodes() {
        for at in [IpAddr::from(node.addr()), IpAddr::from(node.addr6())] {
            // From the node without the task, whose own address is treated like any client's.
            let to = SocketAddr::new(at, 9000).to_string();
            let seen = cluster.wait(&format!("a response from {task} through {to}"), || {
                let output = other.sh(&[&program, "ask", &to]).ok()?;
                output.success().then(|| output.stdout.trim().to_owned())
            })?;
            let own = match at {
                IpAddr::V4(_) => IpAddr::from(other.addr()),
                IpAddr::V6(_) => IpAddr::from(other.addr6()),
            };
            ensure!(seen == own.to_string(), "through {to}: {seen}");
        }
    }
    cluster.down()
}
