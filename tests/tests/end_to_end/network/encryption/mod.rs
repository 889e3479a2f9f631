//! Encrypted networks in a whole cluster: they work for users, and reveal nothing to an
//! eavesdropper.

mod arm64;

use serde_json::Value;
use std::fs;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use weft_rig::Host;
use weft_tests::{Cluster, Whoami, get_from};

/// Minimum number of requests for a meaningful result.
const MIN_REQUESTS: usize = 40;

/// A string that only tasks send to each other.
const CANARY: &str = "the-canary-of-the-cluster-sings";

/// A packet capture on a node's network interface.
struct Capture<'a> {
    host: &'a Host,
    tcpdump: Child,
}

impl<'a> Capture<'a> {
    fn on(cluster: &Cluster, host: &'a Host) -> anyhow::Result<Self> {
        match fs::remove_file(Self::file(host)) {
            Err(why) if why.kind() != std::io::ErrorKind::NotFound => return Err(why.into()),
            Ok(()) | Err(_) => {}
        }
        let mut command = Command::new("tcpdump");
        // Packets that the kernel buffers for a second would be lost when the capture stops.
        command
            .args(["-Z", "root", "-i", "eth0", "--immediate-mode", "-U", "-s", "0", "-w"])
            .arg(Self::file(host))
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let tcpdump = host.spawn_here(&mut command)??;
        let capture = Capture { host, tcpdump };
        cluster.wait("tcpdump", || {
            let file = fs::metadata(Self::file(host)).ok()?;
            (file.len() > 0).then_some(())
        })?;
        Ok(capture)
    }

    fn file(host: &Host) -> std::path::PathBuf {
        host.dir().join("all.pcap")
    }

    /// Stops the capture, and reports whether it contains `what`.
    fn saw(mut self, what: &str) -> anyhow::Result<(usize, bool)> {
        let pid = nix::unistd::Pid::from_raw(i32::try_from(self.tcpdump.id())?);
        // SIGINT makes it flush its buffer.
        nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGINT)?;
        self.tcpdump.wait()?;
        let all = fs::read(Self::file(self.host))?;
        let what = what.as_bytes();
        let seen = all.windows(what.len()).any(|window| window == what);
        Ok((all.len(), seen))
    }
}

impl Drop for Capture<'_> {
    fn drop(&mut self) {
        drop(self.tcpdump.kill());
        drop(self.tcpdump.wait());
    }
}

/// Creates the service `talk`, with a task on every node and no published port.
fn talk(cluster: &Cluster, network: &str, nodes: usize) -> anyhow::Result<()> {
    cluster.first_manager().weft_ok(&[
        "service",
        "create",
        "--name",
        "talk",
        "--mode",
        "global",
        "--network",
        network,
        "--",
        "weft",
        "whoami",
    ])?;
    cluster.wait_running("talk", nodes)?;
    Ok(())
}

/// Requests the service's virtual IP from a task, so that any node may respond. Does not use the
/// name, since DNS depends on the daemon.
fn request(cluster: &Cluster, task: &str, vip: &str) -> anyhow::Result<String> {
    let url = format!("http://{vip}:8000/?{CANARY}");
    let header = format!("x-canary: {CANARY}");
    let args = ["curl", "-sS", "--fail", "-m", "5", "-H", &header, &url];
    cluster.in_task_ok(task, &args)
}

fn vip(cluster: &Cluster, task: &str) -> anyhow::Result<String> {
    cluster.wait("the service's address", || {
        let found = cluster.in_task_ok(task, &["dig", "+short", "talk"]).ok()?;
        let found = found.trim();
        (!found.is_empty()).then(|| found.to_owned())
    })
}

/// Returns the description that a node reports.
fn description(cluster: &Cluster, host: &Host) -> anyhow::Result<Value> {
    let node = cluster.first_manager().weft_json(&["node", "inspect", host.name()])?;
    Ok(node.pointer("/0/description").unwrap_or(&node["description"]).clone())
}

fn tasks(cluster: &Cluster) -> anyhow::Result<Vec<String>> {
    let running = cluster.running("talk")?;
    Ok(running.into_iter().map(|(task, _)| task).collect())
}

#[test]
fn networks_are_encrypted_by_default_and_nothing_is_readable_between_nodes() -> anyhow::Result<()> {
    let cluster = Cluster::start("encrypt", 1, 2)?;
    let manager = cluster.first_manager();
    for host in cluster.nodes() {
        let node = description(&cluster, host)?;
        assert_eq!(node["encrypts"], true, "{node}");
        let with = node["wireguard"].as_str();
        assert!(matches!(with, Some("kernel" | "userspace")), "{node}");
    }
    manager.weft_ok(&["network", "create", "safe"])?;
    manager.weft_ok(&["network", "create", "--opt", "encrypted=false", "open"])?;
    let networks = manager.weft_json(&["network", "ls", "--format", "json"])?;
    let encrypted = |name: &str| {
        networks
            .as_array()
            .into_iter()
            .flatten()
            .find(|network| network["name"] == name)
            .and_then(|network| network["encrypted"].as_bool())
    };
    assert_eq!((encrypted("safe"), encrypted("open")), (Some(true), Some(false)));

    // First check that this test would detect plaintext.
    for (network, readable) in [("open", true), ("safe", false)] {
        talk(&cluster, network, 3)?;
        if !readable {
            manager.weft_ok(&["cluster", "keys", "--rotate"])?;
        }
        let capture = Capture::on(&cluster, &cluster.workers[0])?;
        let asking = tasks(&cluster)?;
        let vip = vip(&cluster, &asking[0])?;
        for task in &asking {
            for _ in 0..6 {
                cluster.wait("a response", || request(&cluster, task, &vip).ok())?;
            }
        }
        let (bytes, seen) = capture.saw(CANARY)?;
        assert!(bytes > 1000, "{bytes} bytes on {network}");
        assert_eq!(seen, readable, "on {network}");
        manager.weft_ok(&["service", "rm", "talk"])?;
    }
    cluster.down()
}

/// Runs tasks that send traffic for their whole lifetime, while they and their network are created,
/// replaced and removed.
fn churn_tasks(cluster: &Cluster, vip: &str) -> anyhow::Result<()> {
    let first_manager = cluster.first_manager();
    first_manager.weft_ok(&["network", "create", "passes"])?;
    let talk = format!(
        "while :; do curl -s -m 1 -o /dev/null -H 'x-canary: {CANARY}' http://{vip}:8000/; done"
    );
    let create = ["service", "create", "--name", "passes", "--mode", "global"];
    let networks = ["--network", "passes", "--network", "safe"];
    let talk = ["--", "sh", "-c", &talk];
    first_manager.weft_ok(&[&create[..], &networks, &talk].concat())?;
    let again = ["service", "update", "passes", "--force"];
    let at_once = ["--update-parallelism", "0", "--update-monitor", "1s"];
    first_manager.weft_ok_within(2 * cluster.timeout(), &[&again[..], &at_once].concat())?;
    first_manager.weft_ok(&["service", "rm", "passes"])?;
    // Its last tasks may still be stopping.
    cluster.wait("the network to be removed", || {
        first_manager.weft_ok(&["network", "rm", "passes"]).ok()
    })?;
    Ok(())
}

/// Deletes a node's encryption setup, one part at a time, while tasks keep sending.
fn delete_encryption_setup(host: &Host, talk: impl Fn()) -> anyhow::Result<()> {
    let tunnel = host.run_dir().join("netns/encryption");
    let tunnel = format!("--net={}", tunnel.display());
    for part in [
        "nft flush ruleset",
        "ip route flush table main",
        "ip link set wg0 down",
        "ip link del wg0",
    ] {
        let args: Vec<_> = part.split(' ').collect();
        let taken = host.sh(&[&["nsenter", &tunnel], &args[..]].concat())?;
        anyhow::ensure!(taken.success(), "{part}: {}", taken.combined());
        talk();
    }
    Ok(())
}

#[test]
fn requests_stay_encrypted_while_keys_change_every_second_and_daemons_and_leaders_die()
-> anyhow::Result<()> {
    let cluster = Cluster::start("rekey", 3, 1)?;
    let manager = cluster.first_manager();
    manager.weft_ok(&["network", "create", "safe"])?;
    talk(&cluster, "safe", 4)?;
    let asking = tasks(&cluster)?;
    let vip = vip(&cluster, &asking[0])?;
    let captures = cluster
        .nodes()
        .map(|node| Capture::on(&cluster, node))
        .collect::<anyhow::Result<Vec<_>>>()?;
    for task in &asking {
        cluster.wait("a first response", || request(&cluster, task, &vip).ok())?;
    }
    manager.weft_ok(&["cluster", "keys", "--every", "1s"])?;
    let newest = || -> Option<u64> {
        let keys = cluster.query_json(&["cluster", "keys", "--format", "json"]).ok()?;
        keys["epochs"].as_array()?.last()?["number"].as_u64()
    };
    let stop = AtomicBool::new(false);
    let (answered, failed) = std::thread::scope(|scope| -> anyhow::Result<_> {
        let load = scope.spawn(|| {
            let (mut answered, mut failed) = (0, Vec::new());
            // The faults may be over within seconds, so continue until there are enough requests.
            while !stop.load(Ordering::Relaxed) || answered + failed.len() < MIN_REQUESTS {
                for task in &asking {
                    cluster.pace();
                    match request(&cluster, task, &vip) {
                        Ok(_) => answered += 1,
                        Err(error) => failed.push(format!("{task}: {error:#}")),
                    }
                }
            }
            (answered, failed)
        });
        let outcome = (|| {
            let started = cluster.wait("the first keys", newest)?;
            for restarted in [&cluster.workers[0], cluster.leader()?] {
                restarted.kill_daemon()?;
                cluster.wait("a leader", || cluster.leader().ok())?;
                restarted.start_daemon()?;
                restarted.wait_ready(cluster.timeout())?;
                cluster.wait_for_nodes(4)?;
            }
            churn_tasks(&cluster, &vip)?;
            cluster.wait("ten more keys", || newest().filter(|newest| *newest >= started + 10))
        })();
        stop.store(true, Ordering::Relaxed);
        let load = load.join().map_err(|_| anyhow::anyhow!("the load panicked"))?;
        outcome.map(|_| load)
    })?;
    assert_eq!(failed, Vec::<String>::new(), "of {answered} and these");
    delete_encryption_setup(&cluster.workers[0], || {
        for task in &asking {
            // The response does not matter, only that the request is sent.
            drop(request(&cluster, task, &vip));
        }
    })?;
    for capture in captures {
        let (bytes, seen) = capture.saw(CANARY)?;
        assert!(bytes > 100_000 && !seen, "{bytes} bytes, readable: {seen}");
    }
    cluster.down()
}

#[test]
fn a_cluster_that_cannot_encrypt_reports_it_and_schedules_only_on_nodes_that_can()
-> anyhow::Result<()> {
    let mut cluster = Cluster::start("unable", 1, 0)?;
    let manager = cluster.first_manager().clone();
    manager.stop_daemon()?;
    manager.start_daemon_with(&["--wireguard", "none"])?;
    manager.wait_ready(cluster.timeout())?;
    cluster.wait("the node's description", || {
        let node = description(&cluster, &manager).ok()?;
        (node["encrypts"] == false).then_some(())
    })?;
    let refused = manager.weft(&["network", "create", "safe"])?;
    assert!(!refused.success());
    assert!(refused.stderr.contains("cannot be encrypted"), "{}", refused.stderr);
    assert!(refused.stderr.contains("encrypted=false"), "{}", refused.stderr);

    cluster.join("able", "worker", &manager)?;
    cluster.wait_for_nodes(2)?;
    manager.weft_ok(&["network", "create", "safe"])?;
    let args = [
        "service",
        "create",
        "--name",
        "talk",
        "--replicas",
        "3",
        "--network",
        "safe",
        "--",
        "weft",
        "whoami",
    ];
    manager.weft_ok(&args)?;
    let running = cluster.wait_running("talk", 3)?;
    assert!(running.iter().all(|(_, node)| node == "able"), "{running:?}");
    cluster.down()
}

#[test]
fn routing_mesh_traffic_is_not_readable_between_nodes() -> anyhow::Result<()> {
    let cluster = Cluster::start("meshed", 1, 1)?;
    let manager = cluster.first_manager();
    let there = format!("node.hostname=={}", cluster.workers[0].name());
    let args = [
        "service",
        "create",
        "--name",
        "web",
        "--publish",
        "8000:8000",
        "--constraint",
        &there,
        "--",
        "weft",
        "whoami",
    ];
    manager.weft_ok(&args)?;
    cluster.wait_for_responses(cluster.nodes(), 8000)?;
    // First with the default, then unencrypted to check that this test would detect plaintext.
    for readable in [false, true] {
        if readable {
            manager.weft_ok(&["cluster", "update", "--ingress-encrypted", "false"])?;
        }
        let capture = Capture::on(&cluster, &cluster.workers[0])?;
        let url = format!("http://{}:8000/?{CANARY}", manager.addr());
        for _ in 0..10 {
            cluster.wait("a response through the other node", || {
                let page = get_from(&cluster.client, &url).ok()?;
                // The task sees the client's own address on every path.
                let page = Whoami::parse(&page).ok()?;
                (page.client == cluster.client.addr().to_string()).then_some(())
            })?;
        }
        let (bytes, seen) = capture.saw(CANARY)?;
        assert!(bytes > 1000, "{bytes} bytes");
        assert_eq!(seen, readable);
    }
    cluster.down()
}
