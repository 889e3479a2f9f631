//! Smoke tests of the benchmarks: metrics are measured once, briefly. The results
//! are ignored, since the machine is shared. Metrics that load a whole cluster for minutes are left
//! out, since end-to-end tests cover rolling updates, node failures and encryption.

use std::process::Command;

#[test]
fn a_quick_run_measures_weft_and_leaves_nothing() -> anyhow::Result<()> {
    let metrics = ["P1", "P2", "P3", "P4", "P5", "P6", "P9", "P10", "P18", "P19"];
    let out = tempfile::tempdir()?;
    let disk = tempfile::tempdir()?;
    let ended = Command::new(env!("CARGO_BIN_EXE_weft-bench"))
        .args(["--quick", "--no-peers", "--out"])
        .arg(out.path())
        .arg("--disk")
        .arg(disk.path())
        .arg(metrics.join(","))
        .output()?;
    let output = String::from_utf8_lossy(&ended.stderr);
    anyhow::ensure!(ended.status.success(), "{output}");
    let table = std::fs::read_to_string(out.path().join("results.md"))?;
    for metric in metrics {
        let row = table.lines().find(|line| line.starts_with(&format!("| {metric} |")));
        anyhow::ensure!(row.is_some(), "no row of {metric} in {table}");
    }
    let data = std::fs::read(out.path().join("results.json"))?;
    serde_json::from_slice::<serde_json::Value>(&data)?;
    let left = std::fs::read_dir(disk.path())?.count();
    assert_eq!(left, 0, "files are left in {}", disk.path().display());
    Ok(())
}

#[test]
fn simulated_agents_join_run_their_tasks_and_outlive_the_leader() -> anyhow::Result<()> {
    let out = tempfile::tempdir()?;
    let ended = Command::new(env!("CARGO_BIN_EXE_weft-bench"))
        .args("p28 --busy-machine --fleet 2 --rounds 1 --seconds 0.1 --out".split(' '))
        .arg(out.path())
        .output()?;
    anyhow::ensure!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
    let table = std::fs::read_to_string(out.path().join("results.md"))?;
    assert!(table.contains("needless elections | 0 / 0 / "), "{table}");
    Ok(())
}

#[test]
fn overloaded_managers_serve_other_users_and_lose_no_node_or_write() -> anyhow::Result<()> {
    let out = tempfile::tempdir()?;
    let ended = Command::new(env!("CARGO_BIN_EXE_weft-bench"))
        .args("p31 --busy-machine --fleet 3 --tasks-per-node 5 --clients 3".split(' '))
        .args("--labels 50 --seconds 0.2 --out".split(' '))
        .arg(out.path())
        .output()?;
    anyhow::ensure!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
    let table = std::fs::read_to_string(out.path().join("results.md"))?;
    assert!(table.contains("writes that a manager lacks | 0 |"), "{table}");
    Ok(())
}

/// The load generator is custom, so check that it works with three different servers.
#[test]
fn all_http_proxies_serve_the_load_in_each_protocol_and_pace() -> anyhow::Result<()> {
    let out = tempfile::tempdir()?;
    let ended = Command::new(env!("CARGO_BIN_EXE_weft-bench"))
        .args("p22 --rounds 1 --seconds 0.1 --routes-in-memory 20 --out".split(' '))
        .arg(out.path())
        .output()?;
    let output = String::from_utf8_lossy(&ended.stderr);
    anyhow::ensure!(ended.status.success(), "{output}");
    let table = std::fs::read_to_string(out.path().join("results.md"))?;
    for peer in ["HAProxy", "nginx", "itself"] {
        let rows = table.lines().filter(|line| {
            let measured = line.contains(peer) && !line.contains("not measured");
            measured && line.starts_with("| P22 | CPU time")
        });
        assert_eq!(rows.count(), 8, "{peer} in {table}");
    }
    Ok(())
}
