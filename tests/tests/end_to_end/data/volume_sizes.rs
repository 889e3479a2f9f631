//! `weft volume ls` says what `du` says, and how that has changed.

use anyhow::ensure;
use serde_json::Value;
use weft_tests::Cluster;

/// Writes 4 MiB, and what only looks like more.
const PROGRAM: &str = "cd /data; head -c 4194304 /dev/urandom >rows; ln rows again; \
    truncate -s 1G sparse; ln -s /usr outside; mkdir -p a/b; sync; touch a/b/done; exec sleep 1000";

/// Returns the size of the only copy.
fn size(cluster: &Cluster) -> Option<Value> {
    let listed = cluster.query_json(&["volume", "ls", "--format", "json"]).ok()?;
    Some(listed[0]["copies"][0]["size"].clone())
}

/// Waits until the size is what `du` counts in the task, and returns it.
fn agreed(cluster: &Cluster) -> anyhow::Result<u64> {
    cluster.wait("the size that du reports", || {
        let du = "test -e /data/a/b/done && du -sx -B1 /data";
        let counted = cluster.in_task_ok("db.1", &["sh", "-c", du]).ok()?;
        let counted: u64 = counted.split_whitespace().next()?.parse().ok()?;
        (size(cluster)?["bytes"] == counted).then_some(counted)
    })
}

#[test]
fn a_volume_has_the_size_that_du_counts_and_its_growth_outlasts_a_restart() -> anyhow::Result<()> {
    let cluster = Cluster::start("volume-sizes", 1, 1)?;
    let manager = cluster.first_manager();
    let create = "service create --name db --mount source=db,target=/data \
                  --constraint node.role==worker --";
    let create: Vec<&str> = create.split_whitespace().collect();
    manager.weft_ok(&[&create[..], &["sh", "-c", PROGRAM]].concat())?;
    let tasks = cluster.wait_running("db", 1)?;
    let home = cluster.node(&tasks[0].1)?;
    let before = agreed(&cluster)?;
    ensure!((4 << 20..5 << 20).contains(&before), "{before}");
    cluster.wait("a stored size", || size(&cluster)?["growth_bytes"].as_i64())?;

    let more = "head -c 8388608 /dev/urandom >/data/more; sync";
    cluster.in_task_ok("db.1", &["sh", "-c", more])?;
    cluster.restart(home)?;
    let after = agreed(&cluster)?;
    let grown = cluster.wait("the growth", || size(&cluster)?["growth_bytes"].as_u64())?;
    ensure!((after - before..=after).contains(&grown), "{before}, {after}: {grown}");

    let disks = manager.weft_json(&["volume", "ls", "--disks", "--format", "json"])?;
    let disk = &disks[0];
    ensure!(disk["volume_bytes"] == after && disk["volumes"][0]["name"] == "db", "{disks}");

    home.cut()?;
    let is_unknown = |size: &Value| size["bytes"].is_null() && size["problem"].is_string();
    cluster.wait("an unknown size", || size(&cluster).filter(is_unknown))?;
    let table = manager.weft_ok(&["volume", "ls"])?;
    ensure!(table.contains("unknown"), "{table}");
    cluster.down()
}
