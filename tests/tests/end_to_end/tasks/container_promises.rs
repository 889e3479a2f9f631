//! What holds for a container whichever engine runs it, also when somebody interferes by hand.

use anyhow::{Context, ensure};
use weft_rig::{Host, Rig};
use weft_tests::{Cluster, Docker};

/// Length in bytes of a line that both engines store in several records.
const LONG_LINE: usize = 40_000;

/// A cluster of one node with its engine, which has the image `box:1`.
struct Node {
    // Dropped before the cluster, whose rig removes its files.
    engine: Docker,
    cluster: Cluster,
}

impl Node {
    fn start(
        name: &str,
        engine: fn(&Rig, &Host) -> anyhow::Result<Docker>,
    ) -> anyhow::Result<Self> {
        let cluster = Cluster::start(name, 1, 0)?;
        let engine = engine(&cluster.rig, cluster.first_manager())?;
        let passwd = "root:x:0:0::/:/bin/sh\napp:x:1000:1001::/:/bin/sh\n";
        engine.import("box:1", &[("etc/passwd", passwd), ("own/file", "")], &["ENV PATH=/bin"])?;
        let node = Self { engine, cluster };
        node.host().stop_daemon()?;
        node.start_daemon()?;
        Ok(node)
    }

    fn host(&self) -> &Host {
        self.cluster.first_manager()
    }

    fn start_daemon(&self) -> anyhow::Result<()> {
        let socket = self.engine.socket().display().to_string();
        self.host().start_daemon_with(&["--container-engine", &socket])?;
        Ok(self.host().wait_ready(self.cluster.timeout())?)
    }

    fn create(&self, name: &str, options: &str, script: &str) -> anyhow::Result<()> {
        let line = format!(
            "service create -d --name {name} --image box:1 --pull never --stop-signal KILL {options}"
        );
        let args: Vec<&str> = line.split_whitespace().chain(["--", "sh", "-c", script]).collect();
        self.host().weft_ok(&args)?;
        Ok(())
    }

    /// Waits until a service has a running container other than `old`, and returns its ID.
    fn container(&self, service: &str, old: &str) -> anyhow::Result<String> {
        let filter = format!("label=weft.service={service}");
        self.cluster.wait(&format!("a container of {service}"), || {
            let ids = self.engine.run(&["ps", "-q", "--filter", &filter]).ok()?;
            ids.lines().find(|id| *id != old).map(str::to_owned)
        })
    }

    /// Waits until the output of a command of `weft` contains `words`, and returns it.
    fn wait_for(&self, command: &str, words: &str) -> anyhow::Result<String> {
        let (args, mut last) = (command.split(' ').collect::<Vec<_>>(), String::new());
        let found = self.cluster.wait(&format!("{words:?} from {command}"), || {
            last = self.host().weft(&args).ok()?.combined();
            last.contains(words).then(|| last.clone())
        });
        found.context(last)
    }

    fn wait_for_error(&self, service: &str, words: &str) -> anyhow::Result<()> {
        self.wait_for(&format!("service ps {service} --format json"), words).map(drop)
    }
}

fn a_user_has_its_volumes_ports_and_logs(node: &Node) -> anyhow::Result<()> {
    let script = format!(
        "busybox head -c {LONG_LINE} /dev/zero | busybox tr '\\0' x; echo; httpd -p 80 && \
         echo owners $(busybox stat -c %u:%g /fresh /own) $(busybox ls /own) of $(cat /etc/hostname); \
         exec sleep 1000"
    );
    let mounts = "--mount source=fresh,target=/fresh,volume-label=tier=db \
                  --mount source=own,target=/own,volume-nocopy";
    node.create("plain", &format!("--user app {mounts}"), &script)?;
    node.create("tty", "--tty", &script)?;
    for (service, words) in [("plain", "owners 1000:1001 0:0 of plain-1"), ("tty", "of tty-1")] {
        let logs = node.wait_for(&format!("service logs --raw {service}"), words)?;
        assert_eq!(logs.lines().next().map(str::len), Some(LONG_LINE), "{service}");
    }
    let labels = node.engine.run(&["volume", "inspect", "-f", "{{.Labels}}", "fresh"])?;
    assert!(labels.contains("tier:db"), "{labels}");
    let tty = node.container("tty", "")?;
    node.engine.run(&["exec", &tty, "sh", "-c", "echo 192.0.2.4 x >> /etc/hosts"])?;
    node.engine.run(&["cp", &format!("{tty}:/own/file"), "-"])?;
    if !node.engine.is_podman() {
        let logs = node.engine.run(&["inspect", "-f", "{{.HostConfig.LogConfig}}", &tty])?;
        assert!(logs.contains("max-size:10m"), "{logs}");
    }
    Ok(())
}

fn failures_are_reported_with_their_reasons(node: &Node) -> anyhow::Result<()> {
    let once = |name, options: &str, script| {
        node.create(name, &format!("--restart-condition none --network host {options}"), script)
    };
    once("quick", "--log-driver none", "exit 3")?;
    once("hungry", "--limit-memory 16M", "x=a; while :; do x=$x$x; done")?;
    once("unbound", "--mount type=bind,source=/no/such/source,target=/d", "true")?;
    node.wait_for_error("quick", "exit code 3")?;
    node.wait_for("service logs quick", "its log driver keeps none")?;
    once("gone", "", "echo last words; exit 4")?;
    node.wait_for_error("gone", "exit code 4")?;
    node.host().weft_ok(&["service", "rm", "gone"])?;
    let left = || node.engine.run(&["ps", "-aq", "--filter", "label=weft.service=gone"]).ok();
    node.cluster.wait("its removal", || left().filter(|ids| ids.trim().is_empty()))?;
    node.wait_for("service logs --grep ^last gone", "last words")?;
    node.wait_for_error("hungry", "out of memory: limit 16 MiB")?;
    node.wait_for_error("unbound", "mount source /no/such/source does not exist")
}

fn a_container_runs_once(node: &Node) -> anyhow::Result<()> {
    let options = "--network host --restart-delay 100ms -v /etc/hosts:/etc/hosts:ro";
    node.create("host", options, "exec sleep 1000")?;
    let (host, plain) = (node.container("host", "")?, node.container("plain", "")?);
    node.cluster.wait_running("host", 1)?;
    node.host().stop_daemon()?;
    for container in [&host, &plain] {
        ensure!(node.engine.run(&["restart", "-t", "0", container]).is_err(), "it was restarted");
    }
    node.start_daemon()?;
    node.container("host", &host)?;
    ensure!(node.engine.run(&["start", &host]).is_err(), "it was started again");
    Ok(())
}

fn a_task_with_the_engines_socket_is_replaced_after_a_restart(
    node: &mut Node,
) -> anyhow::Result<()> {
    let mount = format!("-v {}:/var/run/docker.sock", node.engine.socket().display());
    let plain = "--container-label weft.docker.socket=engine";
    node.create("proxy", &format!("--restart-delay 100ms {plain} {mount}"), "exec sleep 1000")?;
    let (proxy, tty) = (node.container("proxy", "")?, node.container("tty", "")?);
    node.engine.kill()?;
    node.engine.start_again(&node.cluster.rig)?;
    node.container("proxy", &proxy)?;
    node.wait_for_error("proxy", "mounts the socket of its container engine")?;
    assert_eq!(node.container("tty", "")?, tty);
    Ok(())
}

fn promises_hold(mut node: Node) -> anyhow::Result<()> {
    a_user_has_its_volumes_ports_and_logs(&node)?;
    failures_are_reported_with_their_reasons(&node)?;
    a_container_runs_once(&node)?;
    a_task_with_the_engines_socket_is_replaced_after_a_restart(&mut node)?;
    node.cluster.down()
}

#[test]
fn containers_keep_the_promises_of_tasks_on_docker() -> anyhow::Result<()> {
    promises_hold(Node::start("promises-d", Docker::start)?)
}

#[test]
fn containers_keep_the_promises_of_tasks_on_podman() -> anyhow::Result<()> {
    promises_hold(Node::start("promises-p", Docker::start_podman)?)
}

#[test]
fn bursts_are_kept_and_what_was_rotated_away_without_the_daemon_is_a_gap() -> anyhow::Result<()> {
    const LINES: usize = 12_000;
    let node = Node::start("log-bursts", Docker::start)?;
    let print =
        format!("busybox seq {LINES} | busybox sed s/$/_$(busybox printf %01000d 0)/; echo done");
    let script = format!("while :; do until busybox rm /go 2>&-; do sleep 1; done; {print}; done");
    node.create("chat", "--log-opt max-size=3m", &script)?;
    node.cluster.wait_running("chat", 1)?;
    let container = node.engine.run(&["ps", "--quiet"])?.trim().to_owned();
    let burst = || {
        let last = || node.engine.run(&["logs", "--timestamps", "--tail", "1", &container]);
        let before = last()?;
        node.engine.run(&["exec", &container, "busybox", "touch", "/go"])?;
        node.cluster
            .wait("its last line", || last().ok().filter(|it| it.contains("done") && *it != before))
    };
    let logs = |pattern| node.host().weft(&["service", "logs", "--raw", "chat", "--grep", pattern]);
    burst()?;
    let kept = logs("_")?;
    let numbers =
        kept.stdout.lines().filter_map(|line| line.split('_').next()?.parse::<usize>().ok());
    ensure!(numbers.eq(1..=LINES), "{} lines: {}", kept.stdout.lines().count(), kept.stderr);

    node.host().stop_daemon()?;
    burst()?;
    node.start_daemon()?;
    node.cluster.wait("a search that admits the gap", || {
        logs("absent").ok().filter(|it| it.success() && it.stderr.contains("may be missing"))
    })?;
    drop(node.engine);
    node.cluster.down()
}

#[test]
fn a_line_that_goes_on_after_its_start_was_stored_keeps_its_end() -> anyhow::Result<()> {
    // Half of it fills one of Docker's files.
    const HALF: usize = 4 << 20;
    let node = Node::start("log-long", Docker::start)?;
    let dots = format!("busybox head -c {HALF} /dev/zero | busybox tr '\\0' .");
    let script = format!(
        "{dots}; until busybox rm /go 2>&-; do sleep 1; done; {dots}; echo result; echo next; \
         sleep 999"
    );
    node.create("dots", "--log-opt max-size=3m", &script)?;
    let stored = node.host().state_dir().join("logs");
    node.cluster.wait("the start of the line in the store", || {
        let mut tasks = std::fs::read_dir(&stored).ok()?.flatten();
        tasks.any(|task| task.path().join("log.0").exists()).then_some(())
    })?;
    let container = node.container("dots", "")?;
    node.engine.run(&["exec", &container, "busybox", "touch", "/go"])?;
    let logs = node.cluster.wait("the end of the line", || {
        let logs = node.host().weft_ok(&["service", "logs", "--raw", "dots"]).ok()?;
        logs.ends_with("result\nnext\n").then_some(logs)
    })?;
    assert_eq!(logs.matches('.').count(), 2 * HALF);
    drop(node.engine);
    node.cluster.down()
}
