//! Creates and removes networks, services and tasks repeatedly, and checks that nodes leak nothing.

use anyhow::{Context, ensure};
use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use weft_rig::Host;
use weft_tests::Cluster;

/// Lists the contents of a namespace with standard tools. Tools that are not installed print
/// nothing, before and after.
const LIST_NAMESPACES: &str = "for ns in \"$0\"/netns/*; do \
    echo \"in $(basename \"$ns\")\"; nsenter --net=\"$ns\" sh -c \"$1\" 2>/dev/null; done; \
    echo in host; sh -c \"$1\" 2>/dev/null; true";
const LIST_OBJECTS: &str = "ip -br link; ip -br addr; ip route show table all; ip -6 route show table all; \
    ip rule; ip -6 rule; ip neigh show nud permanent; bridge fdb show; nft list ruleset; \
    ipvsadm -Sn; wg show all peers; true";

/// Number of parallel cycles, each with its own names and port.
const PARALLEL_CYCLES: u16 = 4;

/// Inventory of a node: each word of the listings, with its number of occurrences.
type Inventory = BTreeMap<String, usize>;

/// Creates and removes everything `count` times, partly in parallel, and compares the inventory of
/// each node before and after: links, addresses, routes, rules, neighbors, forwarding entries,
/// nftables, IPVS, WireGuard, cgroups, mounts and files.
///
/// # Errors
/// Something is left or missing, a daemon repaired its own changes, or the cluster fails a command.
pub fn soak(name: &str, count: u32) -> anyhow::Result<()> {
    let cluster = Cluster::start(name, 1, 1)?;
    let first_manager = cluster.first_manager();
    first_manager.weft_ok(&["network", "create", "stays"])?;
    // Permanent objects must exist before the first inventory: the mesh, the tunnel, and a task.
    create(first_manager, "stays", "stays", "8000:8000")?;
    cycles(&cluster, 0..u32::from(PARALLEL_CYCLES))?;
    let before = settled(&cluster)?;
    // First make sure that a difference would be detected.
    for thing in ["host: weft0", "ingress: vxi", "ingress: chain", "encryption: wg0"] {
        let seen = before.iter().all(|node| node.contains_key(thing));
        ensure!(seen, "the inventory lacks \"{thing}\"");
    }
    cycles(&cluster, 0..count)?;
    let mut difference = String::new();
    let same = cluster.wait("the initial inventory", || {
        difference = compare(&before, &inventories(&cluster).ok()?);
        difference.is_empty().then_some(())
    });
    ensure!(same.is_ok(), "after {count} cycles: {difference}");
    for node in cluster.nodes() {
        let log = node.log();
        let blamed =
            log.lines().find(|line| line.contains("another program deleted network configuration"));
        ensure!(blamed.is_none(), "{}: {blamed:?}", node.name());
    }
    cluster.down()
}

fn create(on: &Host, name: &str, network: &str, publish: &str) -> anyhow::Result<()> {
    let service = ["service", "create", "--name", name, "--mode", "global"];
    let index = ["--network", network, "--publish", publish, "--", "weft", "whoami"];
    on.weft_ok(&[&service[..], &index].concat())?;
    Ok(())
}

/// Runs the cycles with these numbers on parallel lanes.
fn cycles(cluster: &Cluster, numbers: Range<u32>) -> anyhow::Result<()> {
    let left = Mutex::new(numbers);
    let next = || left.lock().unwrap_or_else(PoisonError::into_inner).next();
    let work = &|lane: u16| -> anyhow::Result<()> {
        while let Some(number) = next() {
            cycle(cluster, lane, number).with_context(|| format!("cycle {number}"))?;
            // Shows the progress of long runs.
            if (number + 1).is_multiple_of(100) {
                eprintln!("{} cycles", number + 1);
            }
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let lanes: Vec<_> =
            (1..=PARALLEL_CYCLES).map(|lane| scope.spawn(move || work(lane))).collect();
        lanes.into_iter().try_for_each(|lane| match lane.join() {
            Ok(ended) => ended,
            Err(panic) => std::panic::resume_unwind(panic),
        })
    })
}

fn cycle(cluster: &Cluster, lane: u16, number: u32) -> anyhow::Result<()> {
    let first_manager = cluster.first_manager();
    let (name, port) = (format!("passes{lane}"), 8000 + lane);
    let encrypted = format!("encrypted={}", number.is_multiple_of(2));
    first_manager.weft_ok(&["network", "create", "--opt", &encrypted, &name])?;
    create(first_manager, &name, &name, &format!("{port}:8000"))?;
    cluster.get(&cluster.workers[0], port)?;
    first_manager.weft_ok(&["service", "rm", &name])?;
    // Its last tasks may still be stopping.
    cluster.wait("the network to be removed", || {
        first_manager.weft_ok(&["network", "rm", &name]).ok()
    })?;
    Ok(())
}

/// Inventories of all nodes, once they are stable.
fn settled(cluster: &Cluster) -> anyhow::Result<Vec<Inventory>> {
    let mut last = Vec::new();
    let mut same = 0;
    cluster.wait("stable inventories", || {
        let now = inventories(cluster).ok()?;
        same = if now == last { same + 1 } else { 0 };
        last = now;
        (same == 3).then_some(())
    })?;
    Ok(last)
}

fn inventories(cluster: &Cluster) -> anyhow::Result<Vec<Inventory>> {
    cluster.nodes().map(inventory).collect()
}

fn inventory(host: &Host) -> anyhow::Result<Inventory> {
    let run = host.run_dir();
    let output =
        host.sh(&["sh", "-c", LIST_NAMESPACES, &run.to_string_lossy(), LIST_OBJECTS])?.stdout;
    let mut things = Inventory::new();
    let mut count = |thing: String| *things.entry(thing).or_default() += 1;
    let mut namespace = "";
    for line in output.lines() {
        if let Some(name) = line.strip_prefix("in ") {
            namespace = name;
            continue;
        }
        words(line).for_each(|word| count(format!("{namespace}: {word}")));
    }
    for dir in [&run, &host.state_dir().join("tasks")] {
        files(dir, &mut |path| count(format!("file {path}")))?;
    }
    let mounts = fs::read_to_string("/proc/self/mountinfo")?;
    let indexes = mounts.lines().filter_map(|line| line.split(' ').nth(4));
    let own = run.parent().context("a run directory")?.to_string_lossy();
    indexes
        .filter(|index| index.starts_with(&*own))
        .for_each(|index| count(format!("mount {index}")));
    // Cgroups are named after the rig and the host.
    let tag = run
        .ancestors()
        .nth(2)
        .and_then(Path::file_name)
        .context("a rig's directory")?
        .to_string_lossy();
    let group = format!("weft-{tag}-{}", host.name());
    files(Path::new("/sys/fs/cgroup"), &mut |path| {
        if path.contains(&group) {
            count(format!("group {path}"));
        }
    })?;
    Ok(things)
}

/// The words of a line that identify an object, without counters and interface indexes.
fn words(line: &str) -> impl Iterator<Item = &str> {
    let mut skip = false;
    line.split([' ', '\t', ',']).filter(|word| !word.is_empty()).filter_map(move |word| {
        let skipped = std::mem::replace(&mut skip, matches!(word, "packets" | "bytes" | "expires"));
        (!skipped).then(|| word.split('@').next().unwrap_or(word))
    })
}

fn files(dir: &Path, found: &mut impl FnMut(&str)) -> anyhow::Result<()> {
    for entry in fs::read_dir(dir).into_iter().flatten() {
        // Files that vanish meanwhile are skipped.
        let Ok(entry) = entry else { continue };
        found(&entry.path().to_string_lossy());
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            files(&entry.path(), found)?;
        }
    }
    Ok(())
}

/// Formats the differences; empty if there are none.
fn compare(before: &[Inventory], after: &[Inventory]) -> String {
    let mut text = String::new();
    for (node, (before, after)) in before.iter().zip(after).enumerate() {
        let things = before.keys().chain(after.keys());
        let count = |of: &Inventory, thing: &str| of.get(thing).copied().unwrap_or(0);
        let mut differ: Vec<_> = things
            .filter(|thing| count(before, thing) != count(after, thing))
            .map(|thing| {
                let (was, is) = (count(before, thing), count(after, thing));
                format!("\n  n{}: {thing}: {was} before, {is} now", node + 1)
            })
            .collect();
        differ.sort();
        differ.dedup();
        text.extend(differ);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_and_interface_indexes_are_ignored() {
        let output = |line| words(line).collect::<Vec<_>>();
        let one = "t10@if7 UP counter packets 7 bytes 900 accept";
        let two = "t10@if12 UP counter packets 8 bytes 1000 accept";
        assert_eq!(output(one), output(two));
        assert_ne!(output(one), output("t11@if7 UP counter packets 7 bytes 900 accept"));
        let inventory = |thing: &str| Inventory::from([(thing.to_owned(), 1)]);
        assert_eq!(compare(&[inventory("a")], &[inventory("a")]), "");
        let differ = compare(&[inventory("a")], &[inventory("b")]);
        assert_eq!(differ.lines().count(), 3, "{differ}");
    }
}
