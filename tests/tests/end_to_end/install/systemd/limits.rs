//! CPU and memory limits on cgroup v2 under systemd, as on current distributions: for processes,
//! and for containers of Docker and Podman.

use super::{Machine, TIMEOUT};
use anyhow::{Context, ensure};
use serde_json::Value;
use std::fs;
use weft_rig::{Host, Rig, contract, poll};
use weft_tests::{debian_package, get_from, weft_binary};

const CPU_LIMIT: &str = "--limit-cpu 0.2";
const MEMORY_LIMIT: &str = "--limit-memory 32M";

/// The same limits in the files of a cgroup.
const CPU_MAX: &str = "20000 100000";
const MEMORY_MAX: u64 = 32 << 20;

/// Uses memory within the limit, and then as much CPU time as it gets.
const BUSY: &str = "busybox dd if=/dev/zero of=/dev/null bs=4M count=1 && while :; do :; done";

/// Uses more memory than the limit, but far less than the machine has. It succeeds without a limit.
const HUNGRY: &str = "busybox dd if=/dev/zero of=/dev/null bs=64M count=1";

/// Options that run a task as a container of the image that [`import_image`] builds.
const CONTAINER: &str = "--image localhost/box:1 --pull never";

/// Builds an image with BusyBox, using the command line of this engine.
fn import_image(machine: &Machine, engine: &str) -> anyhow::Result<()> {
    machine.sh(&format!(
        "tar -C / -c usr/bin/busybox | {engine} import -c 'ENV PATH=/usr/bin' - localhost/box:1"
    ))?;
    Ok(())
}

/// Boots a machine, installs BusyBox and the package, and creates a cluster.
fn start_node(rig: &Rig) -> anyhow::Result<Machine> {
    let machine = Machine::start(rig, "debian")?;
    assert_eq!(machine.sh("stat -f -c %T /sys/fs/cgroup")?, "cgroup2fs");
    let busybox = machine.host.dir().join("busybox");
    fs::copy("/bin/busybox", &busybox).context("busybox-static is missing")?;
    machine.sh(&format!("cp {} /usr/bin", busybox.display()))?;
    machine.install(&debian_package(&machine.host.dir())?.display().to_string())?;
    machine.sh("weft cluster init")?;
    Ok(machine)
}

/// Creates a service with the memory limit, and returns its task once it is in one of these states.
fn run_task(machine: &Machine, name: &str, args: &str, states: &[&str]) -> anyhow::Result<Value> {
    machine.sh(&format!(
        "weft service create -d --name {name} --restart-condition none --stop-signal KILL \
         {MEMORY_LIMIT} {args}"
    ))?;
    let mut last = String::new();
    poll::until(TIMEOUT, || {
        last = machine.sh(&format!("weft service ps {name} --format json")).ok()?;
        let tasks: Value = serde_json::from_str(&last).ok()?;
        let task = contract::rows(&tasks).first()?;
        states.iter().any(|state| task["state"] == *state).then(|| task.clone())
    })
    .with_context(|| format!("{name} is not in one of the states {states:?}: {last}"))
}

/// Reads the number of periods in which the kernel has throttled a cgroup.
fn throttled_periods(machine: &Machine, cgroup: &str) -> anyhow::Result<u64> {
    let stat = machine.sh(&format!("cat {cgroup}/cpu.stat"))?;
    let periods = stat.lines().find_map(|line| line.strip_prefix("nr_throttled "));
    Ok(periods.with_context(|| format!("no CPU controller in {cgroup}: {stat}"))?.parse()?)
}

/// Reads a metric of a service's only task.
fn metric(client: &Host, machine: &Machine, name: &str, service: &str) -> Option<f64> {
    let page = get_from(client, &format!("http://{}:2378/metrics", machine.host.addr())).ok()?;
    let label = format!("service=\"{service}\"");
    let line = page.lines().find(|line| line.starts_with(name) && line.contains(&label))?;
    line.rsplit(' ').next()?.parse().ok()
}

/// `parent` is a part of the path that the task's cgroup must have.
fn a_busy_task_is_throttled(
    client: &Host,
    machine: &Machine,
    options: &str,
    parent: &str,
) -> anyhow::Result<()> {
    let args = format!("{options} {CPU_LIMIT} -- busybox sh -c '{BUSY}'");
    let task = run_task(machine, "busy", &args, &["running", "failed"])?;
    ensure!(task["state"] == "running", "{task}");
    let path = machine.sh("cut -d: -f3 /proc/$(pgrep -of '^busybox sh -c')/cgroup")?;
    assert!(path.contains(parent), "{path}");
    let cgroup = format!("/sys/fs/cgroup{path}");
    let limits = machine.sh(&format!("cat {cgroup}/cpu.max {cgroup}/memory.max"))?;
    assert_eq!(limits, format!("{CPU_MAX}\n{MEMORY_MAX}"));

    let before = throttled_periods(machine, &cgroup)?;
    let rises = || throttled_periods(machine, &cgroup).ok().filter(|now| *now > before);
    poll::until(TIMEOUT, rises).context("the task is not throttled")?;

    for name in ["weft_task_cpu_seconds_total", "weft_task_memory_bytes"] {
        let used = || metric(client, machine, name, "busy").filter(|used| *used > 0.0);
        poll::until(TIMEOUT, used).with_context(|| format!("{name} shows no usage"))?;
    }
    machine.sh(&format!("weft service rm busy; while [ -e {cgroup} ]; do sleep 0.1; done"))?;
    Ok(())
}

/// The task exits at once, which is when engines tend to miss the OOM kill.
fn a_task_over_its_memory_limit_is_killed(
    machine: &Machine,
    options: &str,
    parent: &str,
) -> anyhow::Result<()> {
    let args = format!("{options} -- {HUNGRY}");
    let task = run_task(machine, "hungry", &args, &["failed", "complete"])?;
    ensure!(task["state"] == "failed", "{task}");
    let kill = machine.sh("dmesg | grep oom-kill: | tail -1")?;
    ensure!(kill.contains("CONSTRAINT_MEMCG") && kill.contains(parent), "{task}\n{kill}");
    ensure!(task["error"] == "out of memory: limit 32 MiB", "{task}\n{kill}");
    machine.sh("weft service rm hungry").map(drop)
}

/// Replaces Docker with Podman, once the last container is gone.
const SWITCH_TO_PODMAN: &str = "until [ -z \"$(docker ps -aq)\" ]; do sleep 0.1; done
    systemctl stop weft docker.socket docker.service containerd.service
    systemctl set-environment WEFT_CONTAINER_ENGINE=/run/podman/podman.sock
    systemctl start podman.socket weft";

/// One machine serves all three, since booting it and installing the package take the most time.
#[test]
fn processes_and_containers_are_throttled_and_oom_killed_on_cgroup_v2() -> anyhow::Result<()> {
    let rig = Rig::new("limits", &weft_binary()?)?;
    let (client, machine) = (rig.client()?, start_node(&rig)?);
    machine.sh(&format!("weft cluster update --metrics-client-add {}", client.addr()))?;
    let limits_are_enforced = |options: &str, parent: &str| {
        a_busy_task_is_throttled(&client, &machine, options, parent)?;
        a_task_over_its_memory_limit_is_killed(&machine, options, parent)
    };
    limits_are_enforced("", "/weft-tasks.service/").context("as a process")?;

    import_image(&machine, "docker")?;
    limits_are_enforced(CONTAINER, "/system.slice/docker-").context("on Docker")?;

    machine.sh(SWITCH_TO_PODMAN)?;
    import_image(&machine, "podman")?;
    limits_are_enforced(CONTAINER, "/machine.slice/libpod-").context("on Podman")
}
