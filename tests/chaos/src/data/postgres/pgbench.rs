//! Keeps a database busy with pgbench, and remembers the transactions that it acknowledged.

use anyhow::{Context, ensure};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use weft_rig::{Host, Output};
use weft_tests::postgres_dirs;

/// Makes clients give up within seconds on a machine that has lost its power.
const CONNECTION: &str = "user=postgres connect_timeout=2 tcp_user_timeout=5000 \
    keepalives_idle=1 keepalives_interval=1";

/// Options of a run: 4 clients, 100 transactions per second, for 2 s. Runs are short because a
/// client that has lost its connection does not connect again.
const RUN: &str = "--no-vacuum --client 4 --rate 100 --time 2 --log --define number=0";

/// Clients outside of the cluster, which use the published port of each node in turn.
#[derive(Debug)]
pub(super) struct Clients {
    host: Host,
    nodes: Vec<Ipv4Addr>,
    programs: PathBuf,
    acknowledged: Mutex<Vec<String>>,
    stopped: AtomicBool,
}

impl Clients {
    pub(super) fn new(host: Host, nodes: Vec<Ipv4Addr>) -> anyhow::Result<Self> {
        let programs = postgres_dirs()?.0.join("bin");
        let (acknowledged, stopped) = Default::default();
        Ok(Clients { host, nodes, programs, acknowledged, stopped })
    }

    fn run(&self, program: &str, node: usize, args: &[&str]) -> anyhow::Result<Output> {
        let program = self.programs.join(program).display().to_string();
        let database = format!("host={} {CONNECTION}", self.nodes[node % self.nodes.len()]);
        Ok(self.host.sh(&[&[program.as_str()], args, &[&database]].concat())?)
    }

    pub(super) fn create_tables(&self) -> anyhow::Result<()> {
        let output = self.run("pgbench", 0, &["--initialize", "--quiet"])?;
        ensure!(output.success(), "pgbench cannot create its tables: {}", output.combined());
        Ok(())
    }

    /// Returns the rows of a query, with `|` between the columns.
    pub(super) fn query(&self, sql: &str) -> anyhow::Result<String> {
        let output = self.run("psql", 0, &["--no-psqlrc", "-At", "-c", sql])?;
        ensure!(output.success(), "{sql}: {}", output.combined());
        Ok(output.stdout)
    }

    /// Runs transactions until [`Clients::stop`].
    pub(super) fn work(&self) -> anyhow::Result<()> {
        let script = self.host.dir().join("transaction.sql");
        fs::write(&script, include_str!("transaction.sql"))?;
        for run in (0..).take_while(|_| !self.stopped.load(Ordering::Relaxed)) {
            let dir = self.host.dir().join("pgbench");
            fs::create_dir(&dir)?;
            let (script, logs) = (script.display(), dir.display());
            let args = format!("{RUN} --define run={run} --file {script} --log-prefix {logs}/log");
            // It fails whenever the server is away.
            self.run("pgbench", run, &args.split(' ').collect::<Vec<_>>())?;
            for file in fs::read_dir(&dir)? {
                let log = fs::read_to_string(file?.path())?;
                self.acknowledged.lock().extend(rows(run, &log)?);
            }
            fs::remove_dir_all(dir)?;
        }
        Ok(())
    }

    pub(super) fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }

    /// The keys of the rows that the server has acknowledged.
    pub(super) fn acknowledged(&self) -> Vec<String> {
        self.acknowledged.lock().clone()
    }
}

/// Returns the keys of the rows in a log of pgbench, which has a line for each committed
/// transaction: its client, a counter and its duration.
fn rows(run: usize, log: &str) -> anyhow::Result<Vec<String>> {
    let mut numbers: BTreeMap<&str, u32> = BTreeMap::new();
    let mut rows = Vec::new();
    for line in log.lines() {
        let mut words = line.split(' ');
        let (client, duration) = words.next().zip(words.nth(1)).context("a short line")?;
        ensure!(duration.parse::<u64>().is_ok(), "a transaction failed: {line}");
        let number = numbers.entry(client).or_default();
        *number += 1;
        rows.push(format!("{run}-{client}-{number}"));
    }
    Ok(rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_client_numbers_its_own_transactions() {
        let log = "0 1 812 0 1 1\n1 1 790 0 1 2\n0 2 655 0 1 3\n";
        assert_eq!(rows(7, log).unwrap(), ["7-0-1", "7-1-1", "7-0-2"]);
        assert!(rows(7, "0 1 failed 0 1 1\n").is_err());
    }
}
