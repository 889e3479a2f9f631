//! Provides the machines, the files and the database that the guides' examples name.

use anyhow::{Context, ensure};
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use weft_rig::{Host, Rig, contract};
use weft_tests::{Cluster, Machines, QuickRestic, TIMEOUT, weft_binary};

/// Timeout of a block. On a busy machine restic is slow, because it yields to other programs.
const BLOCK_TIMEOUT: Duration = Duration::from_secs(240);

/// Runs the statement `$2` on the SQLite database `$1`, and prints the first column.
const SQL: &str = "python3 -c 'import sqlite3, sys; \
    rows = sqlite3.connect(sys.argv[1], isolation_level=None).execute(sys.argv[2]); \
    print(*(row[0] for row in rows))'";

/// A cluster with the service `db`, whose volume is on `n2`.
pub(super) struct Site {
    pub(super) cluster: Cluster,
    pub(super) restic: QuickRestic,
    /// Number of rows that were inserted.
    rows: u32,
}

impl Site {
    pub(super) fn start(name: &str, managers: usize, workers: usize) -> anyhow::Result<Self> {
        let restic = QuickRestic::new(&weft_binary()?)?;
        let rig = Rig::new(name, &restic.weft())?;
        let cluster = Cluster::start_on_rig(rig, &Machines::Namespaces, managers, workers, &[])?;
        let mut site = Site { cluster, restic, rows: 0 };
        fs::write(site.home().join("s3.env"), QuickRestic::credentials())?;
        site.run(
            "weft service create --name db --mount source=db,target=/data --update-monitor 0s \
             --constraint node.hostname==n2 --stop-signal SIGKILL -- sleep infinity
             weft service update db --constraint-rm node.hostname==n2",
        )?;
        site.query(site.manager(), "create table orders (id integer)")?;
        site.insert()?;
        Ok(site)
    }

    /// The directory of every shell. It stands for the place where the user keeps the key.
    fn home(&self) -> PathBuf {
        self.cluster.client.dir()
    }

    pub(super) fn manager(&self) -> &Host {
        self.cluster.first_manager()
    }

    /// Types lines into a shell, and returns all that they print. Each must succeed.
    pub(super) fn run_on(&self, host: &Host, lines: &str) -> anyhow::Result<String> {
        let mut shell = Command::new("bash");
        shell
            .args(["-e", "-o", "pipefail", "-c", lines])
            .current_dir(self.home())
            .env("PATH", format!("{}:/usr/bin:/bin", self.restic.dir().display()))
            .env("HOME", self.home())
            .env(contract::SOCKET_ENV, host.socket());
        let output = host.run_within(BLOCK_TIMEOUT, shell)?;
        let shown = format!("{}# {}\n{}", host.name(), lines.trim(), output.combined());
        ensure!(output.success(), "{shown}");
        println!("{shown}");
        Ok(output.combined())
    }

    pub(super) fn run(&self, lines: &str) -> anyhow::Result<String> {
        self.run_on(self.manager(), lines)
    }

    /// Runs a statement in the database's task, once that runs.
    fn query(&self, manager: &Host, statement: &str) -> anyhow::Result<String> {
        self.wait_for_database(manager)?;
        self.run_on(manager, &format!("weft exec db -- {SQL} /data/shop '{statement}'"))
    }

    /// Returns the node of the database's task.
    pub(super) fn wait_for_database(&self, manager: &Host) -> anyhow::Result<Host> {
        let node = self.cluster.wait("the database to run", || {
            let tasks = manager.weft_json(&contract::service_ps("db")).ok()?;
            let mut running = contract::rows(&tasks).iter().filter(|it| it["state"] == "running");
            let task = running.find(|task| task["desired_state"] == "running")?;
            Some(task["node"].as_str()?.to_owned())
        });
        let node = node.with_context(|| {
            self.run_on(manager, "weft service ps db; weft volume jobs").unwrap_or_default()
        })?;
        Ok(self.cluster.rig.host(&node)?)
    }

    pub(super) fn insert(&mut self) -> anyhow::Result<()> {
        self.rows += 1;
        self.query(self.manager(), &format!("insert into orders values ({})", self.rows)).map(drop)
    }

    /// Checks that the database of a cluster has every row.
    pub(super) fn check_rows(&self, manager: &Host) -> anyhow::Result<()> {
        self.compare(&self.query(manager, "select id from orders")?)
    }

    /// Checks that a copy of the database has every row.
    pub(super) fn check_file(&self, path: &str) -> anyhow::Result<()> {
        let query = format!("{SQL} {path} 'select id from orders'");
        self.compare(&self.run_on(&self.cluster.client, &query)?)
    }

    fn compare(&self, found: &str) -> anyhow::Result<()> {
        let expected: Vec<String> = (1..=self.rows).map(|row| row.to_string()).collect();
        ensure!(found.trim() == expected.join(" "), "found the rows {found} of {}", self.rows);
        Ok(())
    }

    /// Cuts a machine's power, and erases its disk.
    pub(super) fn destroy(&mut self, host: &Host) -> anyhow::Result<()> {
        self.cluster.rig.cut_power(host)?;
        weft_rig::mounts::unmount_below(&host.state_dir())?;
        fs::remove_dir_all(host.state_dir())?;
        self.cluster.managers.retain(|other| other.name() != host.name());
        self.cluster.workers.retain(|other| other.name() != host.name());
        Ok(())
    }

    /// Starts a machine that is in no cluster. It has the address of a destroyed one of that name.
    pub(super) fn new_machine(&self, name: &str) -> anyhow::Result<Host> {
        let host = self.cluster.rig.host(name)?;
        host.heal()?;
        host.start_daemon()?;
        host.wait_ready(TIMEOUT)?;
        Ok(host)
    }

    pub(super) fn join(&mut self, name: &str, role: &str) -> anyhow::Result<()> {
        self.cluster.rig.host(name)?.heal()?;
        self.cluster.join(name, role, &self.manager().clone())?;
        self.cluster.wait_for_nodes(self.cluster.nodes().count())?;
        self.cluster.wait_for_voters(self.cluster.managers.len())
    }
}
