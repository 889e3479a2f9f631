//! A service outlives its machine through its standby, and the whole cluster through its backups.

use super::checkers::{is_a_point, is_of_one_instant, never_two_writers, no_write_is_lost, writer};
use super::commands::{
    TARGET, add_directory_target, list, newest_backup, now, power_off, power_on, retry, run,
    start_daemon, wait_down, wait_for_spare, wait_idle, wait_running_on,
};
use super::ledger::{Ledger, Report, VOLUMES};
use anyhow::{Context, ensure};
use weft_tests::Cluster;

/// Promotes the standby while the owner is off, and returns what the task has in the end.
fn fail_over(cluster: &Cluster, mut ledger: Ledger) -> anyhow::Result<Report> {
    let owner = cluster.node(&cluster.wait_running("db", 1)?[0].1)?;
    let standby = cluster.workers.iter().find(|node| node.name() != owner.name());
    let standby = standby.context("too few workers")?;
    run(cluster, "volume update db --label-add weft.standby=1s")?;
    // The second update sends only changes, and has to find those that were made through mmap.
    let first = wait_for_spare(cluster, "db", "standby", standby, 0)?;
    wait_for_spare(cluster, "db", "standby", standby, first.max(now()))?;
    run(cluster, "volume update db --label-add weft.standby=1h")?;
    wait_idle(cluster, "db")?;
    ledger.wait_for_write(cluster)?;

    power_off(cluster, owner)?;
    wait_down(cluster, owner)?;
    let at = wait_for_spare(cluster, "db", "standby", standby, 0)?;
    let refused = cluster.first_manager().weft(&["volume", "promote", "db"])?;
    ensure!(!refused.success() && refused.stderr.contains("--force"), "{}", refused.combined());
    run(cluster, "volume promote db --force")?;
    wait_running_on(cluster, "db", standby)?;
    ledger.wait_for_write(cluster)?;

    power_on(cluster, owner)?;
    for name in VOLUMES {
        wait_for_spare(cluster, name, "diverged", owner, 0)?;
        let from = owner.name();
        retry(cluster, &format!("volume restore {name} --from-node {from} --as {name}-old"))?;
    }
    wait_running_on(cluster, "db", standby)?;
    ledger.stop_writing();

    let (old, new) = (Report::of_copies(owner, "old")?, Report::of_task(cluster)?);
    let acks = ledger.acks();
    old.found.iter().chain(&new.found).try_for_each(|found| is_of_one_instant(found, false))?;
    let last_owner = writer(old.chain.last().context("the diverged copy is empty")?);
    let inherited = new.chain.iter().rposition(|record| writer(record) == last_owner);
    let inherited = &new.chain[..=inherited.context("the standby was empty")?];
    is_a_point(inherited, at, &old.chain, &acks)?;
    ensure!(inherited.len() < old.chain.len(), "the owner wrote nothing after the last update");
    no_write_is_lost(&acks, &[&old.chain, &new.chain])?;
    never_two_writers(&acks)?;
    Ok(new)
}

#[test]
fn a_service_outlives_the_loss_of_its_node_and_then_of_all_nodes() -> anyhow::Result<()> {
    let mut cluster = Cluster::start("vlost", 1, 2)?;
    let (location, key) = add_directory_target(&cluster)?;
    let before = fail_over(&cluster, Ledger::start(&cluster, "node.hostname!=n1")?)?;
    let service = run(&cluster, "service ls -q")?;
    run(&cluster, "volume backup db")?;
    run(&cluster, &format!("cluster backup --to {TARGET}"))?;
    // The backup of the state does not list this one.
    run(&cluster, "volume backup db")?;
    let newest = newest_backup(&cluster, "db")?;

    for node in cluster.nodes() {
        power_off(&cluster, node)?;
    }
    let new = cluster.rig.host("n4")?;
    (cluster.managers, cluster.workers) = (vec![new.clone()], Vec::new());
    start_daemon(&cluster, &new)?;
    let key_file = new.dir().join("recovery.key");
    std::fs::write(&key_file, format!("{key}\n"))?;
    let (from, file, own) = (location.display(), key_file.display(), new.addr());
    let options = format!("--from dir://{from} --key-file {file} --advertise-addr {own}");
    run(&cluster, &format!("cluster restore {options}"))?;

    wait_running_on(&cluster, "db", &new)?;
    assert_eq!(run(&cluster, "service ls -q")?, service);
    assert_eq!(newest_backup(&cluster, "db")?, newest);
    let after = Report::of_task(&cluster)?;
    assert!(after.chain == before.chain, "{} of {} records", after.chain.len(), before.chain.len());
    after.found.iter().try_for_each(|found| is_of_one_instant(found, false))?;
    let targets = list(&cluster, "backup target ls")?;
    assert!(targets.len() == 1 && targets[0]["paused"] == true, "{targets:?}");
    cluster.down()
}
