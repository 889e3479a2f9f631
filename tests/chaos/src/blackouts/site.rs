//! Runs the services of the trial: their servers on one worker, and their clients on the other and outside.

use crate::clients::connected::{self, CLIENTS, PYTHON, REDIS, REPORT_PORT, SERVERS};
use anyhow::{Context, ensure};
use std::fs;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use tempfile::TempDir;
use weft_rig::Host;
use weft_tests::{Cluster, http_request, postgres_dirs};

pub(super) const MANAGERS: usize = 3;
/// The services that get new versions. Only the first has data.
pub(super) const RELEASED: [&str; 2] = ["db", "app"];
/// Seconds without an answer after which a client counts as not served.
const SILENT_AFTER: f64 = 1.5;

const DATABASE: &str = r#"echo $VERSION >>/starts/db
    chown postgres /data
    as="setpriv --reuid postgres --regid postgres --clear-groups $0/bin"
    if [ ! -s /data/db/PG_VERSION ]; then
        $as/initdb -D /data/db -A trust --locale C --no-sync --wal-segsize 1
        echo 'host all all all trust' >>/data/db/pg_hba.conf
    fi
    # The machines share their process IDs, so the lock of a dead server may name a live process.
    rm -f /data/db/postmaster.pid
    exec $as/postgres -D /data/db -h '*' -k '' -c dynamic_shared_memory_type=mmap"#;

#[derive(Debug)]
pub(super) struct Site {
    pub(super) cluster: Cluster,
    /// Has a file for each released service, with the version of each of its starts.
    starts: TempDir,
    version: AtomicU64,
}

impl Site {
    pub(super) fn start() -> anyhow::Result<Self> {
        let cluster = Cluster::start("blackouts", MANAGERS, 2)?;
        let site = Site { cluster, starts: tempfile::tempdir()?, version: AtomicU64::new(1) };
        site.deploy()?;
        site.cluster.wait("the clients", || site.serves().ok())?;
        Ok(site)
    }

    pub(super) fn client_node(&self) -> &Host {
        &self.cluster.workers[1]
    }

    fn deploy(&self) -> anyhow::Result<()> {
        let cluster = &self.cluster;
        let create = |node: &Host, options: &str, command: &[&str]| {
            let line = format!(
                "service create --network net --update-monitor 1ms --stop-grace-period 2s \
                 --constraint node.hostname=={} --name {options} --",
                node.name()
            );
            let words = line.split_whitespace().chain(command.iter().copied());
            cluster.first_manager().weft_ok(&Vec::from_iter(words))
        };
        let (servers, clients) = (&cluster.workers[0], self.client_node());
        let versioned = format!(
            "--env VERSION=1 --mount type=bind,source={},target=/starts \
             --container-label weft.data.ignore=/starts",
            self.starts.path().display()
        );
        cluster.command("network create net", "")?;
        create(
            servers,
            &format!(
                "db {versioned} --mount source=db,target=/data -p 5432:5432 --stop-signal SIGINT"
            ),
            &["sh", "-ec", DATABASE, &postgres_dirs()?.0.display().to_string()],
        )?;
        let route = "--label weft.http.host=echo.test --label weft.http.port=8765";
        create(servers, &format!("echo -p 5051:50051 {route}"), &[PYTHON, "-c", SERVERS])?;
        create(servers, "redis", &["sh", "-c", REDIS])?;
        let app = "echo $VERSION >>/starts/app; exec weft whoami";
        create(clients, &format!("app {versioned} -p 8000:8000"), &["sh", "-c", app])?;
        let inside =
            ["grpc=echo:50051", "websocket=echo:8765", "postgres=db:5432", "redis=redis:6379"];
        create(
            clients,
            &format!("clients -p {REPORT_PORT}:{REPORT_PORT}"),
            &[[PYTHON, "-c", CLIENTS].as_slice(), &inside].concat(),
        )?;
        // No subscriber: nobody can reset an idle connection through a node that has rebooted.
        let outside = [("grpc", 5051), ("postgres", 5432), ("websocket", 80)]
            .map(|(kind, port)| format!("{kind}={}:{port}", clients.addr()));
        let mut python = Command::new(PYTHON);
        python.env_clear().args(["-c", CLIENTS]).args(outside).stderr(Stdio::null());
        // It ends with the rig.
        drop(cluster.client.spawn(&mut python)??);
        Ok(())
    }

    /// Returns the command that deploys the current version of a service.
    pub(super) fn update_command(&self, service: &str) -> String {
        format!(
            "service update {service} --env-add VERSION={}",
            self.version.load(Ordering::Relaxed)
        )
    }

    /// Releases the next version.
    pub(super) fn release(&self) -> anyhow::Result<()> {
        self.version.fetch_add(1, Ordering::Relaxed);
        for service in RELEASED {
            self.cluster.command(&self.update_command(service), "")?;
        }
        Ok(())
    }

    /// Does not wait for the daemon, which exits if it finds that its disk was put back.
    pub(super) fn power_on(&self, node: &Host) -> anyhow::Result<()> {
        node.heal()?;
        node.power_on()?;
        node.start_daemon()?;
        Ok(())
    }

    /// Checks that every node serves, and that all clients get answers.
    pub(super) fn serves(&self) -> anyhow::Result<()> {
        let cluster = &self.cluster;
        cluster.nodes().try_for_each(|node| cluster.get(node, 8000).map(drop))?;
        // A route counts as failing until later requests succeed, and a WebSocket counts when it closes.
        let response = http_request(&cluster.client, self.client_node(), "echo.test", &[])?;
        ensure!(response.status < 500, "the route answers with {}", response.status);
        for host in [self.client_node(), &cluster.client] {
            for (client, [silent, _]) in connected::report(cluster, host)? {
                ensure!(silent < SILENT_AFTER, "{client} has had no answer for {silent:.0} s");
            }
        }
        Ok(())
    }

    /// Checks that no older version has started after a newer one, and that the newest one runs.
    pub(super) fn check_versions(&self) -> anyhow::Result<()> {
        for service in RELEASED {
            let text = fs::read_to_string(self.starts.path().join(service))?;
            let versions: Result<Vec<u64>, _> = text.lines().map(str::parse).collect();
            let versions = versions.with_context(|| text.clone())?;
            let is_newest = versions.last() == Some(&self.version.load(Ordering::Relaxed));
            ensure!(versions.is_sorted() && is_newest, "{service} has started as {versions:?}");
        }
        Ok(())
    }

    /// Returns what a user would look at after a failure, and saves the logs of the daemons.
    pub(super) fn describe(&self) -> String {
        let logs = std::env::temp_dir().join(format!("weft-blackouts-{}", std::process::id()));
        let save = |node: &Host| fs::write(logs.join(format!("{}.log", node.name())), node.log());
        let saved =
            fs::create_dir_all(&logs).and_then(|()| self.cluster.nodes().try_for_each(save));
        let show = |args: &[&str]| Some(self.cluster.first_manager().weft(args).ok()?.combined());
        let commands = [&["status"][..], &["node", "ls"], &["service", "ls"]];
        let mut parts = Vec::from_iter(commands.into_iter().filter_map(show));
        parts.extend(saved.ok().map(|()| format!("the logs are in {}", logs.display())));
        parts.join("\n")
    }
}
