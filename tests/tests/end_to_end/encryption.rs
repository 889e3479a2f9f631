//! Encrypted networks on a whole cluster: what people see of them, and what somebody on the wire does
//! not.

use serde_json::Value;
use std::fs;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use weft_rig::Host;
use weft_tests::{Cluster, Whoami, get_from};

/// Requests that say something about what a fault costs.
const ENOUGH: usize = 40;

/// What only tasks say to each other.
const CANARY: &str = "the-canary-of-the-cluster-sings";

/// Everything on a node's cable, from now on.
struct Tap<'a> {
    host: &'a Host,
    tcpdump: Child,
}

impl<'a> Tap<'a> {
    fn on(cluster: &Cluster, host: &'a Host) -> anyhow::Result<Self> {
        match fs::remove_file(Self::file(host)) {
            Err(why) if why.kind() != std::io::ErrorKind::NotFound => return Err(why.into()),
            Ok(()) | Err(_) => {}
        }
        let mut command = Command::new("tcpdump");
        // What the kernel gathers for a second would be lost when it is ended.
        command
            .args(["-Z", "root", "-i", "eth0", "--immediate-mode", "-U", "-s", "0", "-w"])
            .arg(Self::file(host))
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let tcpdump = host.spawn_here(&mut command)??;
        let tap = Tap { host, tcpdump };
        cluster.wait("tcpdump", || {
            let file = fs::metadata(Self::file(host)).ok()?;
            (file.len() > 0).then_some(())
        })?;
        Ok(tap)
    }

    fn file(host: &Host) -> std::path::PathBuf {
        host.dir().join("all.pcap")
    }

    /// Ends it, and says whether something was on the cable.
    fn saw(mut self, what: &str) -> anyhow::Result<(usize, bool)> {
        let pid = nix::unistd::Pid::from_raw(i32::try_from(self.tcpdump.id())?);
        // It writes what it still holds.
        nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGINT)?;
        self.tcpdump.wait()?;
        let all = fs::read(Self::file(self.host))?;
        let what = what.as_bytes();
        let seen = all.windows(what.len()).any(|window| window == what);
        Ok((all.len(), seen))
    }
}

impl Drop for Tap<'_> {
    fn drop(&mut self) {
        drop(self.tcpdump.kill());
        drop(self.tcpdump.wait());
    }
}

/// `talk`, once on every node, published nowhere.
fn talk(cluster: &Cluster, network: &str, nodes: usize) -> anyhow::Result<()> {
    cluster.founder().weft_ok(&[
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

/// A task asks the service at its virtual address, so that the answer comes from any node. Not by its
/// name: names are the daemon's own work.
fn ask(cluster: &Cluster, task: &str, vip: &str) -> anyhow::Result<String> {
    let url = format!("http://{vip}:8000/?{CANARY}");
    let header = format!("x-canary: {CANARY}");
    let words = ["curl", "-sS", "--fail", "-m", "5", "-H", &header, &url];
    cluster.in_task_ok(task, &words)
}

fn vip(cluster: &Cluster, task: &str) -> anyhow::Result<String> {
    cluster.wait("the service's address", || {
        let found = cluster.in_task_ok(task, &["dig", "+short", "talk"]).ok()?;
        let found = found.trim();
        (!found.is_empty()).then(|| found.to_owned())
    })
}

/// What a node says of itself.
fn description(cluster: &Cluster, host: &Host) -> anyhow::Result<Value> {
    let node = cluster.founder().weft_json(&["node", "inspect", host.name()])?;
    Ok(node.pointer("/0/description").unwrap_or(&node["description"]).clone())
}

fn tasks(cluster: &Cluster) -> anyhow::Result<Vec<String>> {
    let running = cluster.running("talk")?;
    Ok(running.into_iter().map(|(task, _)| task).collect())
}

#[test]
fn networks_are_encrypted_unless_somebody_says_no_and_nothing_is_readable_between_nodes()
-> anyhow::Result<()> {
    let cluster = Cluster::start("encrypt", 1, 2)?;
    let manager = cluster.founder();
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

    // First that this test would see it.
    for (network, readable) in [("open", true), ("safe", false)] {
        talk(&cluster, network, 3)?;
        let tap = Tap::on(&cluster, &cluster.workers[0])?;
        let asking = tasks(&cluster)?;
        let vip = vip(&cluster, &asking[0])?;
        for task in &asking {
            for _ in 0..6 {
                cluster.wait("an answer", || ask(&cluster, task, &vip).ok())?;
            }
        }
        let (bytes, seen) = tap.saw(CANARY)?;
        assert!(bytes > 1000, "{bytes} bytes on {network}");
        assert_eq!(seen, readable, "on {network}");
        manager.weft_ok(&["service", "rm", "talk"])?;
    }
    cluster.down()
}

/// Tasks that talk from their first moment to their last, while their network and they come, are replaced
/// and go.
fn come_and_go(cluster: &Cluster, vip: &str) -> anyhow::Result<()> {
    let founder = cluster.founder();
    founder.weft_ok(&["network", "create", "passes"])?;
    let talk = format!(
        "while :; do curl -s -m 1 -o /dev/null -H 'x-canary: {CANARY}' http://{vip}:8000/; done"
    );
    let create = ["service", "create", "--name", "passes", "--mode", "global"];
    let networks = ["--network", "passes", "--network", "safe"];
    let talk = ["--", "sh", "-c", &talk];
    founder.weft_ok(&[&create[..], &networks, &talk].concat())?;
    let again = ["service", "update", "passes", "--force"];
    let at_once = ["--update-parallelism", "0", "--update-monitor", "1s"];
    founder.weft_ok_within(2 * cluster.ceiling(), &[&again[..], &at_once].concat())?;
    founder.weft_ok(&["service", "rm", "passes"])?;
    // Its last tasks may still end.
    cluster
        .wait("the end of the network", || founder.weft_ok(&["network", "rm", "passes"]).ok())?;
    Ok(())
}

/// Takes away what a node encrypts with, one part after the other, while tasks go on to talk.
fn take_away(host: &Host, talk: impl Fn()) -> anyhow::Result<()> {
    let tunnel = host.run_dir().join("netns/encryption");
    let tunnel = format!("--net={}", tunnel.display());
    for part in [
        "nft flush ruleset",
        "ip route flush table main",
        "ip link set wg0 down",
        "ip link del wg0",
    ] {
        let words: Vec<_> = part.split(' ').collect();
        let taken = host.sh(&[&["nsenter", &tunnel], &words[..]].concat())?;
        anyhow::ensure!(taken.success(), "{part}: {}", taken.said());
        talk();
    }
    Ok(())
}

#[test]
fn requests_go_on_unreadable_while_keys_change_every_second_and_daemons_and_leaders_die()
-> anyhow::Result<()> {
    let cluster = Cluster::start("rekey", 3, 1)?;
    let manager = cluster.founder();
    manager.weft_ok(&["network", "create", "safe"])?;
    talk(&cluster, "safe", 4)?;
    let asking = tasks(&cluster)?;
    let vip = vip(&cluster, &asking[0])?;
    let taps =
        cluster.nodes().map(|node| Tap::on(&cluster, node)).collect::<anyhow::Result<Vec<_>>>()?;
    for task in &asking {
        cluster.wait("a first answer", || ask(&cluster, task, &vip).ok())?;
    }
    manager.weft_ok(&["cluster", "keys", "--every", "1s"])?;
    let newest = || -> Option<u64> {
        let keys = cluster.ask(&["cluster", "keys", "--format", "json"]).ok()?;
        keys["epochs"].as_array()?.last()?["number"].as_u64()
    };
    let stop = AtomicBool::new(false);
    let (answered, failed) = std::thread::scope(|scope| -> anyhow::Result<_> {
        let load = scope.spawn(|| {
            let (mut answered, mut failed) = (0, Vec::new());
            // Everything may be over within seconds: enough is asked all the same.
            while !stop.load(Ordering::Relaxed) || answered + failed.len() < ENOUGH {
                for task in &asking {
                    match ask(&cluster, task, &vip) {
                        Ok(_) => answered += 1,
                        Err(error) => failed.push(format!("{task}: {error:#}")),
                    }
                }
            }
            (answered, failed)
        });
        let outcome = (|| {
            let begun = cluster.wait("the first keys", newest)?;
            for restarted in [&cluster.workers[0], cluster.leader()?] {
                restarted.kill_daemon()?;
                cluster.wait("a leader", || cluster.leader().ok())?;
                restarted.start_daemon()?;
                restarted.wait_ready(cluster.ceiling())?;
                cluster.wait_for_nodes(4)?;
            }
            come_and_go(&cluster, &vip)?;
            cluster.wait("ten more keys", || newest().filter(|newest| *newest >= begun + 10))
        })();
        stop.store(true, Ordering::Relaxed);
        let load = load.join().map_err(|_| anyhow::anyhow!("the load panicked"))?;
        outcome.map(|_| load)
    })?;
    assert_eq!(failed, Vec::<String>::new(), "of {answered} and these");
    take_away(&cluster.workers[0], || {
        for task in &asking {
            // Whether it is answered or not: it is said.
            drop(ask(&cluster, task, &vip));
        }
    })?;
    for tap in taps {
        let (bytes, seen) = tap.saw(CANARY)?;
        assert!(bytes > 100_000 && !seen, "{bytes} bytes, readable: {seen}");
    }
    cluster.down()
}

#[test]
fn a_cluster_that_cannot_encrypt_says_so_and_tasks_only_go_where_it_can() -> anyhow::Result<()> {
    let mut cluster = Cluster::start("unable", 1, 0)?;
    let manager = cluster.founder().clone();
    manager.stop_daemon()?;
    manager.start_daemon_with(&["--wireguard", "none"])?;
    manager.wait_ready(cluster.ceiling())?;
    cluster.wait("what the node says of itself", || {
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
    let words = [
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
    manager.weft_ok(&words)?;
    let running = cluster.wait_running("talk", 3)?;
    assert!(running.iter().all(|(_, node)| node == "able"), "{running:?}");
    cluster.down()
}

#[test]
fn what_comes_through_another_node_is_not_readable_between_nodes() -> anyhow::Result<()> {
    let cluster = Cluster::start("meshed", 1, 1)?;
    let manager = cluster.founder();
    let there = format!("node.hostname=={}", cluster.workers[0].name());
    let words = [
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
    manager.weft_ok(&words)?;
    cluster.wait_answers(cluster.nodes(), 8000)?;
    // First as it is, then that this test would see it.
    for readable in [false, true] {
        if readable {
            manager.weft_ok(&["cluster", "update", "--ingress-encrypted", "false"])?;
        }
        let tap = Tap::on(&cluster, &cluster.workers[0])?;
        let url = format!("http://{}:8000/?{CANARY}", manager.addr());
        for _ in 0..10 {
            cluster.wait("an answer through the other node", || {
                let page = get_from(&cluster.client, &url).ok()?;
                // The client's own address, whatever the packets went through.
                let page = Whoami::parse(&page).ok()?;
                (page.client == cluster.client.addr().to_string()).then_some(())
            })?;
        }
        let (bytes, seen) = tap.saw(CANARY)?;
        assert!(bytes > 1000, "{bytes} bytes");
        assert_eq!(seen, readable);
    }
    cluster.down()
}
