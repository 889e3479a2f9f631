//! Deploys `examples/patroni`, writes to it without a pause, and checks every acknowledged row.

use crate::sick::site::{Site, eventually};
use anyhow::{Context, ensure};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::fs;
use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use weft_rig::{Host, Output};
use weft_tests::postgres_dirs;

/// The service that leads to the primary.
pub(super) const PROXY: &str = "pg_primary";
const SERVERS: &str = "pg_db";
const EXAMPLE: &str = include_str!("../../../../examples/patroni/compose.yaml");
const PUBLISHED: &str = "services: {primary: {ports: [\"5432:5432\"]}}\n";
const PASSWORD: &str = "sick";
/// Rows per connection, each a transaction of its own.
const BATCH: u64 = 100;

/// A client outside of the cluster, which uses the published port of each node in turn.
#[derive(Debug)]
pub(super) struct Patroni {
    client: Host,
    nodes: Vec<Ipv4Addr>,
    acknowledged: Mutex<Vec<u64>>,
    stopped: AtomicBool,
}

impl Patroni {
    pub(super) fn deploy(site: &Site) -> anyhow::Result<Patroni> {
        let manager = site.manager_except(&[])?;
        let file = |name: &str, text: &str| {
            let path = manager.dir().join(name);
            fs::write(&path, text).map(|()| path.display().to_string())
        };
        file(".env", &format!("DB_PASSWORD={PASSWORD}\nREPLICATION_PASSWORD=other\n"))?;
        let example = file("compose.yaml", &EXAMPLE.replace("build: .", "pull_policy: never"))?;
        let published = file("published.yaml", PUBLISHED)?;
        manager
            .weft_ok(&["stack", "deploy", "--detach", "-c", &example, "-c", &published, "pg"])?;
        let patroni = Patroni {
            client: site.cluster.client.clone(),
            nodes: site.cluster.nodes().map(Host::addr).collect(),
            acknowledged: Mutex::default(),
            stopped: AtomicBool::default(),
        };
        eventually(
            || Ok(()),
            || patroni.query("create table if not exists rows (id bigint primary key)"),
        )?;
        Ok(patroni)
    }

    fn psql(
        &self,
        node: Ipv4Addr,
        statements: impl Iterator<Item = String>,
    ) -> anyhow::Result<Output> {
        let psql = postgres_dirs()?.0.join("bin/psql").display().to_string();
        let server = format!("host={node} user=postgres password={PASSWORD} connect_timeout=2");
        let statements = Vec::from_iter(statements.map(|sql| format!("--command={sql}")));
        let fixed = [
            "timeout",
            "-s",
            "KILL",
            "8",
            &psql,
            "--no-psqlrc",
            "-qAt",
            "-v",
            "ON_ERROR_STOP=1",
            &server,
        ];
        Ok(self
            .client
            .sh(&Vec::from_iter(fixed.into_iter().chain(statements.iter().map(String::as_str))))?)
    }

    fn query(&self, sql: &str) -> anyhow::Result<String> {
        let output = self.psql(self.nodes[0], [sql.to_owned()].into_iter())?;
        ensure!(output.success(), "{sql}: {}", output.combined());
        Ok(output.stdout)
    }

    /// Inserts rows until [`Patroni::stop`]. psql prints the ID of each once it is committed.
    pub(super) fn write(&self) -> anyhow::Result<()> {
        let batches = (0..).zip(self.nodes.iter().cycle());
        for (batch, node) in batches.take_while(|_| !self.stopped.load(Ordering::Relaxed)) {
            let insert =
                |id| format!("insert into rows select {id} from pg_sleep(0.02) returning id");
            let output = self.psql(*node, (batch * BATCH..(batch + 1) * BATCH).map(insert))?;
            let ids = output.stdout.lines().map(str::parse).collect::<Result<Vec<u64>, _>>()?;
            self.acknowledged.lock().extend(ids);
            if !output.success() {
                std::thread::sleep(Duration::from_millis(300));
            }
        }
        Ok(())
    }

    pub(super) fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }

    /// Number of acknowledged rows.
    pub(super) fn rows(&self) -> usize {
        self.acknowledged.lock().len()
    }

    /// Checks that it has taken writes since it had `rows`, and that both other servers replicate again.
    /// Returns the timeline, which counts the failovers.
    pub(super) fn has_recovered(&self, rows: usize) -> anyhow::Result<u32> {
        ensure!(self.rows() > rows, "the database takes no writes");
        let streaming =
            self.query("select count(*) from pg_stat_replication where state = 'streaming'")?;
        ensure!(streaming.trim() == "2", "{} of 2 standby databases replicate", streaming.trim());
        let timeline = self.query("select left(pg_walfile_name(pg_current_wal_lsn()), 8)")?;
        Ok(u32::from_str_radix(timeline.trim(), 16)?)
    }

    /// Returns the number of acknowledged rows that the primary lacks.
    pub(super) fn lost_rows(&self) -> anyhow::Result<usize> {
        let acknowledged = self.acknowledged.lock().clone();
        let stored = self.query("select id from rows")?;
        let stored = stored.lines().map(str::parse).collect::<Result<BTreeSet<u64>, _>>()?;
        Ok(acknowledged.iter().filter(|id| !stored.contains(id)).count())
    }

    /// Returns the node of the primary.
    pub(super) fn primary(site: &Site) -> anyhow::Result<usize> {
        let roles = site.in_each(
            SERVERS,
            &["sh", "-c", "[ -e /data/postgres/standby.signal ] || echo primary"],
        )?;
        roles.iter().find(|(_, role)| !role.is_empty()).map(|(node, _)| *node).context("no primary")
    }
}
