//! Compares the downtime of moves with that of restarts, and checks every row after each.

use super::database::Database;
use super::load::Load;
use super::weft;
use anyhow::{Context, ensure};
use std::fs;
use std::time::{Duration, Instant};
use weft_tests::Cluster;

const RESTARTS: usize = 3;

pub(super) fn run(cluster: &Cluster, count: usize, scale: usize) -> anyhow::Result<()> {
    // Clients use the manager's port, so that their way is equally long to both workers.
    let database = Database::create(cluster, "db", 5432, "--constraint node.role==worker")?;
    database.fill(scale)?;
    let size = database.query("select pg_size_pretty(pg_database_size('postgres'))")?;
    println!("the database has {}", size.trim());

    let backed_up = Load::during(&database, |load| {
        let mut restarts = Vec::new();
        for number in 1..=RESTARTS {
            let down = load.downtime(cluster, || weft(cluster, "service update --force db"))?;
            println!("restart {number}: down for {down:.2?}");
            restarts.push(down);
        }
        database.check(&load.rows()).context("after the restarts")?;
        let mut moves = Vec::new();
        for number in 1..=count {
            let moved = move_once(cluster, &database, load, number);
            moves.push(moved.with_context(|| format!("move {number}"))?);
        }
        println!("downtime of a restart: {}", summary(restarts));
        println!("downtime of a move: {}", summary(moves));
        back_up(cluster, load)
    })?;

    weft(cluster, "volume restore db --from local --as copy")?;
    Database::create(cluster, "copy", 5433, "")?
        .check(&backed_up)
        .context("the restored backup")?;
    println!("the restored backup has right balances and all {} rows", backed_up.len());
    Ok(())
}

/// Moves the database to the other worker, and returns its downtime.
fn move_once(
    cluster: &Cluster,
    database: &Database,
    load: &Load,
    number: usize,
) -> anyhow::Result<Duration> {
    let node = || anyhow::Ok(cluster.wait_running("db", 1)?.remove(0).1);
    let transactions = || database.query("select count(*) from pgbench_history");
    let (from, before) = (node()?, transactions()?);
    let to = cluster.workers.iter().find(|host| host.name() != from).context("one worker")?.name();
    let start = Instant::now();
    let down = load.downtime(cluster, || weft(cluster, &format!("volume move db {to}")))?;
    println!("move {number} to {to}: took {:.1?}, down for {down:.2?}", start.elapsed());
    ensure!(node()? == to, "the task does not run on {to}");
    database.check(&load.rows())?;
    cluster.wait("pgbench to commit", || transactions().ok().filter(|now| *now != before))?;
    Ok(down)
}

/// Backs the running database up, and returns the rows that the backup must have.
fn back_up(cluster: &Cluster, load: &Load) -> anyhow::Result<Vec<u64>> {
    let dir = cluster.client.state_dir().join("backups");
    fs::create_dir_all(&dir)?;
    weft(cluster, "volume update db --label-add weft.backup.schedule=manual")?;
    weft(cluster, &format!("backup target add local dir://{}", dir.display()))?;
    weft(cluster, "volume update db --label-add weft.copy.max-pause=60s")?;
    let rows = load.rows();
    let paused = load.downtime(cluster, || weft(cluster, "volume backup db --to local"))?;
    println!("longest gap during a backup: {paused:.2?}");
    Ok(rows)
}

fn summary(mut times: Vec<Duration>) -> String {
    times.sort();
    let (Some(least), Some(most)) = (times.first(), times.last()) else {
        return "not measured".to_owned();
    };
    let count = times.len();
    let median = (times[(count - 1) / 2] + times[count / 2]) / 2;
    format!("median {median:.2?}, from {least:.2?} to {most:.2?}, {count} times")
}
