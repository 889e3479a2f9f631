//! Runs the service `web` on every node, and sends requests between all of them.

use super::internet::{Internet, Machine, words};
use anyhow::{Context, ensure};
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, UdpSocket};
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};
use weft_rig::contract;
use weft_tests::Whoami;

/// Size of a header that every request has and every response repeats: several full packets.
pub(super) const PADDING_BYTES: usize = 8000;

/// Number of batches after which a task that got no request counts as left out.
const MAX_BATCHES: usize = 10;

/// Pause between two datagrams, which is the resolution of a measured gap.
const PROBE_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Clone, Debug)]
pub(super) struct Task {
    pub(super) id: String,
    pub(super) name: String,
    pub(super) node: String,
    /// Its address on the network `front` or `back`.
    pub(super) addr: Ipv4Addr,
}

/// Creates `web`, with a virtual IP, a published port and an HTTP route.
pub(super) fn deploy(net: &Internet) -> anyhow::Result<()> {
    net.weft("network create --subnet 10.5.1.0/24 front")?;
    net.weft(
        "service create --name web --mode global --network front --publish 8000:8000 \
         --label weft.http.host=web.example.com --label weft.http.port=8000 -- weft whoami",
    )?;
    Ok(())
}

/// Waits until a service has a running task on a machine.
pub(super) fn task_on(net: &Internet, service: &str, machine: &Machine) -> anyhow::Result<Task> {
    net.cluster.wait(&format!("a task of {service} on {}", machine.name()), || {
        let tasks = net.cluster.query_json(&["service", "ps", service, "--format", "json"]).ok()?;
        let row = contract::rows(&tasks)
            .iter()
            .find(|row| row["node"] == machine.name() && row["state"] == "running")?;
        let mut addresses = row["addresses"].as_array()?.iter().filter_map(|addr| addr.as_str());
        let addr = addresses.find(|addr| addr.starts_with("10.5."))?;
        Some(Task {
            id: row["id"].as_str()?.to_owned(),
            name: row["name"].as_str()?.to_owned(),
            node: machine.name().to_owned(),
            addr: addr.split('/').next()?.parse().ok()?,
        })
    })
}

/// The task of `web` on each node.
pub(super) fn web_tasks(net: &Internet) -> anyhow::Result<Vec<Task>> {
    net.nodes().into_iter().map(|machine| task_on(net, "web", machine)).collect()
}

/// Runs a program in a task, without the help of a manager.
pub(super) fn run_in(net: &Internet, task: &Task, args: &[&str]) -> anyhow::Result<String> {
    let mut command = Command::new(args[0]);
    command.args(&args[1..]);
    let output = net.machine(&task.node)?.host.run_in_task(&task.id, command)?;
    let output = output.with_context(|| format!("{} has no process", task.name))?;
    ensure!(output.success(), "{} in {} on {}: {}", args[0], task.name, task.node, output.stderr);
    Ok(output.stdout)
}

/// Sends requests that are padded with `marker`, each on a new connection, and returns the pages.
/// `run` runs curl somewhere. One failed request is an error.
pub(super) fn fetch(
    address: &str,
    count: usize,
    marker: &str,
    run: impl Fn(&[&str]) -> anyhow::Result<String>,
) -> anyhow::Result<Vec<String>> {
    let padding = format!("x-padding: {}", marker.repeat(PADDING_BYTES / marker.len()));
    let url = format!("http://{address}/?[1-{count}]");
    let mut args = words("curl -sS --fail --fail-early --noproxy * --max-time 10");
    args.extend(["-H", "Host: web.example.com", "-H", "Connection: close"]);
    args.extend(["-H", padding.as_str(), url.as_str()]);
    let output = run(&args)?;
    let whole = output.split("hostname: ").filter(|page| page.contains(&padding));
    let pages: Vec<String> = whole.map(str::to_owned).collect();
    ensure!(pages.len() == count, "{} of {count} responses from {address} are whole", pages.len());
    Ok(pages)
}

/// Repeats a batch until all tasks have responded. An ejected task fails no request, so this is
/// what shows its broken path.
fn reach_all(
    tasks: &[Task],
    batch: impl Fn() -> anyhow::Result<Vec<String>>,
) -> anyhow::Result<()> {
    let mut left: BTreeSet<&str> = tasks.iter().map(|task| task.name.as_str()).collect();
    for _ in 0..MAX_BATCHES {
        for page in batch()? {
            left.remove(Whoami::parse(&page)?.task.as_str());
        }
        if left.is_empty() {
            return Ok(());
        }
    }
    anyhow::bail!("no response from {left:?} of {tasks:?}")
}

/// Checks that the node of `from` reaches all tasks by the virtual IP, the published port and the
/// route, and that no request fails.
pub(super) fn check_from(net: &Internet, from: &Task, tasks: &[Task]) -> anyhow::Result<()> {
    let (node, count) = (from.node.as_str(), 3 * tasks.len());
    reach_all(tasks, || fetch("web:8000", count, "x", |args| run_in(net, from, args)))
        .with_context(|| format!("the virtual IP on {node}"))?;

    let entrance = net.entrance(net.machine(node)?);
    let client = entrance.client_addr;
    for (port, line) in
        [(8000, format!("\nclient: {client}:")), (80, format!("\nx-forwarded-for: {client}\n"))]
    {
        let address = format!("{}:{port}", entrance.addr);
        reach_all(tasks, || {
            let pages = fetch(&address, count, "x", |args| Ok(entrance.client.sh_ok(args)?))?;
            for page in &pages {
                ensure!(page.contains(&line), "expected {line:?}: {page:.300}");
            }
            Ok(pages)
        })
        .with_context(|| format!("port {port} of {node}"))?;
    }
    Ok(())
}

/// [`check_from`] for the node of each task.
pub(super) fn check(net: &Internet, tasks: &[Task]) -> anyhow::Result<()> {
    tasks.iter().try_for_each(|from| check_from(net, from, tasks))
}

/// Sends datagrams through one node to a task on another while `fault` happens, and until they are
/// answered again. Returns the longest time without an answer. It works once in a cluster.
pub(super) fn longest_gap(
    net: &Internet,
    from: &Machine,
    to: &Machine,
    fault: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<Duration> {
    net.weft(&format!(
        "service create --name echo --constraint node.hostname=={} --publish 9000:9000/udp \
         -- weft whoami --udp-port 9000",
        to.name()
    ))?;
    let entrance = net.entrance(from);
    let socket = entrance.client.netns().run(|| UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)))??;
    socket.connect((entrance.addr, 9000))?;
    socket.set_nonblocking(true)?;
    let (answers, stop) = (AtomicUsize::new(0), AtomicBool::new(false));
    let wait_for_answers = || {
        let enough = answers.load(Ordering::Relaxed) + 20;
        net.cluster.wait("answers", || (answers.load(Ordering::Relaxed) >= enough).then_some(()))
    };
    thread::scope(|scope| -> anyhow::Result<Duration> {
        let prober = scope.spawn(|| {
            let mut times = Vec::new();
            while !stop.load(Ordering::Relaxed) {
                // An error is a lost datagram, and so part of the gap.
                drop(socket.send(b"probe"));
                thread::sleep(PROBE_INTERVAL);
                if std::iter::from_fn(|| socket.recv(&mut [0; 16]).ok()).count() > 0 {
                    times.push(Instant::now());
                    answers.fetch_add(1, Ordering::Relaxed);
                }
            }
            times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
        });
        let outcome = wait_for_answers().and_then(|()| fault()).and_then(|()| wait_for_answers());
        stop.store(true, Ordering::Relaxed);
        outcome?;
        prober.join().ok().context("the prober panicked")
    })
}
