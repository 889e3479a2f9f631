//! A standard Debian installation with systemd: the package and its units, daemon crashes, an
//! upgrade, a reboot, a power failure, and removal.

mod install_script;
mod limits;
mod priority;

use anyhow::{Context, ensure};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};
use weft_rig::guest::{GuestConfig, INIT};
use weft_rig::{Host, Rig, contract, poll};
use weft_tests::{debian_package, get_from, weft_binary};

/// Programs start slowly in a guest, and a machine may be busy.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Tasks of all services: three that exit on SIGTERM, one that does not, and a database.
const TASKS: usize = 5;
const SERVICES: &str = "
    weft service create --name polite --replicas 3 -- \
        sh -c 'trap \"exit 0\" TERM; while :; do sleep 1; done'
    weft service create --name deaf --stop-grace-period 2s -- \
        sh -c 'trap \"\" TERM; while :; do sleep 1; done'
    weft service create --name db --network host --mount source=db,target=/data -- \
        redis-server --dir /data --appendonly yes --appendfsync always";
/// Increments a counter in the database continuously, and exits at the first failed request.
const VISITOR: &str = "systemd-run -q --unit visitor sh -c '
    while count=$(redis-cli incr visits); do echo $count >/root/visits; sleep 0.2; done'";

/// Number of times that the daemon is killed while it is busy.
const KILLS: usize = 10;

/// A machine with Debian.
struct Machine {
    host: Host,
}

impl Machine {
    fn start(rig: &Rig, name: &str) -> anyhow::Result<Self> {
        let guest = GuestConfig::of_debian(&weft_tests::built(INIT)?)?;
        let host = rig.guest(name, &guest)?;
        Ok(Self { host })
    }

    /// Runs a script, which must succeed, and returns what it printed.
    fn sh(&self, script: &str) -> anyhow::Result<String> {
        let mut shell = Command::new("sh");
        shell.args(["-euc", script]);
        let output = self.host.run_within(TIMEOUT, shell)?;
        ensure!(output.success(), "{script}: {}", output.combined());
        Ok(output.stdout.trim().to_owned())
    }

    /// Installs or upgrades the package, and returns what dpkg printed.
    fn install(&self, package: &str) -> anyhow::Result<String> {
        self.sh(&format!("dpkg --force-unsafe-io --install {package} 2>&1"))
    }

    /// The daemon's process.
    fn daemon(&self) -> anyhow::Result<String> {
        self.sh("systemctl show -p MainPID --value weft")
    }

    /// The running tasks of all services: name and ID.
    fn running(&self) -> anyhow::Result<BTreeSet<(String, String)>> {
        let tasks = self.sh("weft service ps polite deaf db --format json")?;
        let tasks: Value = serde_json::from_str(&tasks)?;
        let running = contract::rows(&tasks)
            .iter()
            .filter(|task| task["state"] == "running" && task["desired_state"] == "running");
        let text = |text: &Value| text.as_str().unwrap_or_default().to_owned();
        Ok(running.map(|task| (text(&task["name"]), text(&task["id"]))).collect())
    }

    /// Checks that the database has every visit that it acknowledged.
    fn check_visits(&self) -> anyhow::Result<()> {
        let kept = || self.sh("redis-cli get visits").ok()?.parse::<u64>().ok();
        let kept = poll::until(TIMEOUT, kept).context("a response from the database")?;
        let reported: u64 = self.sh("cat /root/visits")?.parse().unwrap_or_default();
        ensure!(kept > 0 && kept >= reported, "{kept} of {reported} visits are left");
        Ok(())
    }

    fn wait_running(&self) -> anyhow::Result<BTreeSet<(String, String)>> {
        let all = || self.running().ok().filter(|tasks| tasks.len() == TASKS);
        poll::until(TIMEOUT, all).with_context(|| {
            let output = self.sh("{ weft service ps polite deaf db
                   journalctl -b -n 50 -u weft -u weft-tasks; } 2>&1 || true");
            format!("{TASKS} running tasks: {}", output.unwrap_or_default())
        })
    }
}

#[test]
fn debian_with_the_package_survives_crashes_an_upgrade_a_reboot_and_a_power_failure()
-> anyhow::Result<()> {
    let rig = Rig::new("systemd", &weft_binary()?)?;
    let machine = Machine::start(&rig, "debian")?;
    // Its tasks are processes, and each start of Docker takes the guest several seconds.
    machine.sh("systemctl disable --now docker.socket docker.service containerd.service 2>&1")?;
    let package = debian_package(&machine.host.dir())?.display().to_string();
    machine.install(&package)?;
    let complaints = machine.sh("systemd-analyze verify /lib/systemd/system/weft*.service 2>&1")?;
    assert_eq!(complaints, "");

    // Once the unit has started, commands work.
    machine.sh("systemctl -q is-enabled weft; weft cluster init")?;
    machine.sh(SERVICES)?;
    let tasks = machine.wait_running()?;
    let groups = machine.sh("ls /sys/fs/cgroup/system.slice/weft-tasks.service/weft")?;
    for (name, id) in &tasks {
        assert!(groups.contains(id), "{name} is not where systemd allows it");
    }
    machine.sh(VISITOR)?;

    for _ in 0..KILLS {
        machine.sh("daemon=$(systemctl show -p MainPID --value weft)
             kill -9 $daemon
             until [ $(systemctl show -p MainPID --value weft) != $daemon ] &&
                 systemctl -q is-active weft; do sleep 0.1; done")?;
    }
    assert_eq!(machine.running()?, tasks, "after {KILLS} crashes");

    let old = machine.daemon()?;
    let output = machine.install(&package)?;
    assert_ne!(machine.daemon()?, old, "an upgrade starts the new daemon: {output}");
    assert_eq!(machine.running()?, tasks, "after an upgrade");
    machine.sh("systemctl -q is-active visitor").context("a request failed")?;

    // A graceful shutdown: the tasks within their grace periods, then the daemon, then the rest.
    // The machine may be off before it responds. If the command fails, it stays on.
    drop(machine.sh("systemctl poweroff --no-block"));
    let is_off = || (!machine.host.is_on()).then_some(());
    poll::until(TIMEOUT, is_off).context("the machine did not stop")?;
    machine.host.power_on()?;
    let after = machine.wait_running()?;
    assert!(after.is_disjoint(&tasks), "a restart is a new task");
    machine.check_visits()?;
    let ends = machine.sh("weft service ps polite deaf db --format json")?;
    assert_eq!(ends.matches("stopped: exit code 0").count(), 4, "{ends}");
    assert_eq!(ends.matches("stopped: killed by SIGKILL").count(), 1, "{ends}");
    let journal = machine.sh("journalctl -b -1 -u weft -u weft-tasks")?;
    assert!(!journal.contains("timed out"), "{journal}");

    machine.sh(VISITOR)?;
    machine.host.power_off()?;
    machine.host.power_on()?;
    machine.wait_running()?;
    machine.check_visits()?;

    // systemd removes the groups below the unit.
    let before = machine.running()?;
    machine.sh("systemctl restart weft-tasks")?;
    let is_replaced = |tasks: &BTreeSet<_>| tasks.len() == TASKS && tasks.is_disjoint(&before);
    poll::until(TIMEOUT, || machine.running().ok().filter(is_replaced))
        .context("no new tasks after a restart of their unit")?;

    // No task is left without a daemon; the machine stays a member.
    let output = machine.sh("dpkg --purge weft 2>&1")?;
    assert!(output.contains("still part of a cluster"), "{output}");
    let journal = machine.sh("journalctl -b -u weft")?;
    assert!(journal.contains("stopping all tasks"), "{journal}");
    let left = machine.sh("ps -eo args | grep 'while [:];' || true
         ls /var/lib/weft/node.json")?;
    assert_eq!(left, "/var/lib/weft/node.json");
    Ok(())
}

/// An image with a page, and a stack that publishes it.
const SITE: &str = "mkdir -p site/bin site/www
    cp /bin/busybox site/bin && ln -s busybox site/bin/httpd
    echo it works >site/www/index.html
    tar -C site -c . | docker import -c 'CMD [\"/bin/httpd\",\"-f\",\"-h\",\"/www\"]' - site:1";
const STACK: &str = "services:
  site:
    image: site:1
    pull_policy: never
    init: true
    ports: ['8080:80']
    deploy: {replicas: 2}
";

#[test]
fn two_fresh_machines_with_docker_serve_a_stack_by_following_the_readme() -> anyhow::Result<()> {
    let rig = Rig::new("fresh", &weft_binary()?)?;
    let client = rig.client()?;
    let [first, second] = [Machine::start(&rig, "first")?, Machine::start(&rig, "second")?];
    let package = debian_package(&first.host.dir())?;
    for machine in [&first, &second] {
        let dir = machine.host.dir();
        let own = dir.join("weft.deb");
        fs::copy(&package, &own)?;
        fs::copy("/bin/busybox", dir.join("busybox")).context("busybox-static is missing")?;
        machine.sh(&format!("cp {}/busybox /bin; cd /tmp; {SITE}", dir.display()))?;
    }
    let started = Instant::now();
    for machine in [&first, &second] {
        machine.install(&machine.host.dir().join("weft.deb").display().to_string())?;
    }
    let output = first.sh("weft cluster init")?;
    let join = output.lines().find(|line| line.contains("weft cluster join --token"));
    second.sh(join.context("no command for others")?)?;
    first.sh(&format!(
        "cat >/tmp/compose.yaml <<'END'\n{STACK}END\nweft stack deploy -c /tmp/compose.yaml shop"
    ))?;
    for machine in [&first, &second] {
        let url = format!("http://{}:8080/", machine.host.addr());
        let page = poll::until(TIMEOUT, || get_from(&client, &url).ok());
        assert_eq!(page.context(url)?, "it works\n");
    }
    println!("{:.0?} from the package to the responses of both machines", started.elapsed());
    Ok(())
}
