//! Runs Debian's PostgreSQL as a process task with a volume, and checks its rows.

use super::JOB_TIMEOUT;
use anyhow::{Context, ensure};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use weft_rig::Host;
use weft_tests::{Cluster, distinct, postgres_dirs};

/// Starts the server, whose programs are in `$0`. It maps files in the volume, which leaves
/// nothing in /dev/shm when it is killed.
const START: &str = r#"set -eu
as_postgres="setpriv --reuid postgres --regid postgres --clear-groups"
if [ ! -s /data/db/PG_VERSION ]; then
    chown postgres /data
    $as_postgres "$0/initdb" -D /data/db -U postgres -A trust --locale C --no-sync
    echo 'host all all all trust' >>/data/db/pg_hba.conf
fi
exec $as_postgres "$0/postgres" -D /data/db -c 'listen_addresses=*' \
    -c unix_socket_directories= -c dynamic_shared_memory_type=mmap -c max_wal_size=128MB
"#;

/// Every transaction of pgbench adds the same amount to each of these.
const SUMS: &str = "select (select sum(abalance) from pgbench_accounts), \
    (select sum(tbalance) from pgbench_tellers), (select sum(bbalance) from pgbench_branches), \
    (select sum(delta) from pgbench_history)";

/// A database, as a client outside of the cluster sees it.
pub(super) struct Database {
    pub(super) client: Host,
    pub(super) addr: SocketAddr,
    programs: PathBuf,
}

impl Database {
    /// Creates a service with the volume of the same name.
    pub(super) fn create(
        cluster: &Cluster,
        name: &str,
        port: u16,
        options: &str,
    ) -> anyhow::Result<Self> {
        let programs = postgres_dirs()?.0.join("bin").display().to_string();
        let create = format!(
            "service create --name {name} --mount source={name},target=/data -p {port}:5432 \
             --stop-signal SIGINT --stop-grace-period 60s --update-monitor 0s {options} -- sh -c"
        );
        let args: Vec<&str> = create.split_whitespace().chain([START, programs.as_str()]).collect();
        cluster.first_manager().weft_ok(&args)?;
        Database::connect(cluster, name, port)
    }

    /// Waits until the service responds on the first manager's published port.
    pub(super) fn connect(cluster: &Cluster, name: &str, port: u16) -> anyhow::Result<Self> {
        let database = Database {
            client: cluster.client.clone(),
            addr: SocketAddr::from((cluster.first_manager().addr(), port)),
            programs: postgres_dirs()?.0.join("bin"),
        };
        let responds =
            cluster.wait(&format!("database {name}"), || database.query("select 1").ok());
        responds.with_context(|| {
            let show = |verb: &str| cluster.first_manager().weft_ok(&["service", verb, name]);
            ["ps", "logs"].map(|verb| show(verb).unwrap_or_default()).concat()
        })?;
        Ok(database)
    }

    /// Runs one of PostgreSQL's clients.
    pub(super) fn run(&self, program: &str, args: &[&str]) -> anyhow::Result<String> {
        let (host, port) = (self.addr.ip(), self.addr.port());
        let mut command = Command::new(self.programs.join(program));
        command.args(args).arg(format!(
            "host={host} port={port} user=postgres connect_timeout=2 tcp_user_timeout=5000 \
             keepalives_idle=1 keepalives_interval=1"
        ));
        let output = self.client.run_within(JOB_TIMEOUT, command)?;
        ensure!(output.success(), "{program} {args:?}: {}", output.combined());
        Ok(output.stdout)
    }

    /// Returns the rows of a query, with `|` between the columns.
    pub(super) fn query(&self, sql: &str) -> anyhow::Result<String> {
        self.run("psql", &["--no-psqlrc", "-At", "-c", sql])
    }

    /// Creates the tables, and runs some transactions so that none of pgbench's is empty.
    pub(super) fn fill(&self, scale: usize) -> anyhow::Result<()> {
        self.run("pgbench", &["--initialize", "--quiet", "--scale", &scale.to_string()])?;
        self.run("pgbench", &["--no-vacuum", "--transactions", "100"])?;
        self.query("create table inserted (id bigint primary key)")?;
        self.query("checkpoint").map(drop)
    }

    /// Checks that the balances agree, and that the table `inserted` has these rows.
    pub(super) fn check(&self, acknowledged: &[u64]) -> anyhow::Result<()> {
        let sums = self.query(SUMS)?;
        ensure!(distinct(sums.trim().split('|')).len() == 1, "the balances differ: {sums}");
        let rows = self.query("select id from inserted")?;
        let found = rows.lines().map(str::parse).collect::<Result<BTreeSet<u64>, _>>()?;
        let lost: Vec<_> = acknowledged.iter().filter(|id| !found.contains(*id)).collect();
        ensure!(lost.is_empty(), "acknowledged rows are missing: {lost:?}");
        Ok(())
    }
}
