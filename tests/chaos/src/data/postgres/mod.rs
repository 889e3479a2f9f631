//! Puts PostgreSQL under load through updates and power cuts: `make data TRIAL=postgres`.

mod pgbench;
mod server_log;

use crate::data::docker_cluster::DockerCluster;
use crate::data::observation::Node;
use anyhow::{Context, anyhow, bail, ensure};
use pgbench::Clients;
use std::collections::BTreeSet;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::{fs, thread};
use weft_rig::{Host, contract};
use weft_tests::{DebianImage, Docker, postgres_dirs};

const UPDATES: u32 = 10;
const IMAGE: &str = "postgres:1";
const SERVICE: &str = "trial_db";
const VOLUME: &str = "trial_data";

const STACK: &str = r#"
services:
  db:
    image: IMAGE
    pull_policy: never
    environment: {REVISION: "NUMBER"}
    ports: ["5432:5432"]
    volumes: ["data:/data"]
    stop_signal: SIGINT
    deploy:
      update_config: {order: start-first, monitor: 1s}
      restart_policy: {delay: 1s}
volumes: {data: {}}
"#;

/// Every transaction adds the same amount to each of these.
const SUMS: &str = "select (select sum(abalance) from pgbench_accounts), \
    (select sum(tbalance) from pgbench_tellers), (select sum(bbalance) from pgbench_branches), \
    (select sum(delta) from pgbench_history)";

/// Runs the trial with the binary `weft`. Keeps the logs of a failure in `logs`.
///
/// # Errors
/// A row was lost, two servers had the files open, or the database did not come back.
pub fn run(weft: &Path, logs: &Path) -> anyhow::Result<()> {
    let mut cluster = DockerCluster::start("postgres", weft, import_image)?;
    let nodes = cluster.cluster.nodes().map(Host::addr).collect();
    let clients = Clients::new(cluster.cluster.client.clone(), nodes)?;
    let mut trial = Trial { cluster: &mut cluster, clients: &clients };
    let result = trial.start().and_then(|()| {
        thread::scope(|scope| {
            let load = scope.spawn(|| clients.work());
            let result = trial.steps();
            clients.stop();
            load.join().map_err(|_| anyhow!("the clients panicked"))?.and(result)
        })
    });
    if let Err(error) = result {
        trial.cluster.keep_logs(logs)?;
        for (node, file) in trial.server_logs() {
            fs::copy(file, logs.join(format!("{node}-postgres.log")))?;
        }
        let tasks = cluster.weft(&format!("service ps {SERVICE}")).unwrap_or_default();
        bail!("{error:#}\n{tasks}the logs are in {}", logs.display());
    }
    cluster.down()
}

fn import_image(engine: &Docker) -> anyhow::Result<()> {
    let (postgres, shared) = postgres_dirs()?;
    let [bin, libs, shared] =
        [postgres.join("bin"), postgres.join("lib"), shared].map(|dir| dir.display().to_string());
    let [server, initdb] = ["postgres", "initdb"].map(|name| format!("{bin}/{name}"));
    let users = "root:x:0:0::/:/bin/sh\npostgres:x:70:70::/:/bin/sh\n";
    let env = format!("ENV PATH=/usr/bin:/bin:{bin} PGDATA=/data/db");
    let image = DebianImage {
        programs: &["/bin/sh", "/bin/busybox", "/usr/bin/setpriv", &server, &initdb],
        dirs: &[&libs, &shared, "/usr/share/zoneinfo"],
        files: &[("start", include_str!("start.sh")), ("etc/passwd", users)],
        changes: &[&env, r#"CMD ["/start"]"#],
    };
    engine.import_debian(IMAGE, &image)
}

struct Trial<'a> {
    cluster: &'a mut DockerCluster,
    clients: &'a Clients,
}

impl Trial<'_> {
    fn start(&self) -> anyhow::Result<()> {
        self.deploy(IMAGE, 0, "")?;
        self.cluster.cluster.wait("the database", || self.clients.query("select 1").ok())?;
        self.clients.create_tables()
    }

    fn steps(&mut self) -> anyhow::Result<()> {
        self.check("the first deployment")?;
        for revision in 1..=UPDATES {
            let before = self.task()?;
            self.deploy(IMAGE, revision, "")?;
            self.check(&format!("update {revision}"))?;
            ensure!(self.task()? != before, "update {revision} did not replace the task");
        }
        self.wrong_tag()?;

        // As a backup job leaves them behind.
        for node in Node::ALL {
            self.cluster.engine(node).run(&["volume", "create", VOLUME])?;
        }
        for remove in ["stack rm trial", &format!("service rm -d {SERVICE}")] {
            self.cluster.weft(remove)?;
            self.deploy(IMAGE, UPDATES, "")?;
            self.check(&format!("\"{remove}\" and a new deployment"))?;
        }
        Node::ALL.into_iter().try_for_each(|node| self.power_cut(node))
    }

    fn wrong_tag(&self) -> anyhow::Result<()> {
        let before = self.task()?;
        self.deploy("postgres:latset", UPDATES, "--detach")?;
        self.cluster.cluster.wait("the update to pause", || {
            let services = self.cluster.manager().weft_json(&contract::service_ls()).ok()?;
            (services[0]["update"] == "paused").then_some(())
        })?;
        ensure!(self.task().ok().as_ref() == Some(&before), "a wrong tag stopped the database");
        self.check("a wrong tag")?;
        self.deploy(IMAGE, UPDATES, "")?;
        self.check("the right tag")
    }

    fn power_cut(&mut self, node: Node) -> anyhow::Result<()> {
        self.cluster.power_off(node)?;
        for (_, file) in self.server_logs().into_iter().filter(|(home, _)| *home == node) {
            let mut log = fs::File::options().append(true).open(file)?;
            writeln!(log, "\n{}", server_log::POWER_CUT)?;
        }
        if node != Node::MANAGER {
            // Only now would the task be started elsewhere.
            self.cluster.cluster.wait_for_nodes(Node::ALL.len() - 1)?;
        }
        self.cluster.power_on(node)?;
        self.cluster.cluster.wait_for_nodes(Node::ALL.len())?;
        self.check(&format!("a power cut of {node}"))
    }

    fn deploy(&self, image: &str, revision: u32, options: &str) -> anyhow::Result<()> {
        let file = self.cluster.manager().dir().join("compose.yaml");
        fs::write(&file, STACK.replace("IMAGE", image).replace("NUMBER", &revision.to_string()))?;
        let deployed =
            self.cluster.weft(&format!("stack deploy {options} -c {} trial", file.display()));
        // The log has the better explanation, if it has one.
        self.check_log().and(deployed).map(drop)
    }

    fn task(&self) -> anyhow::Result<String> {
        let tasks = self.cluster.manager().weft_json(&contract::service_ps(SERVICE))?;
        contract::task_id(&tasks, &format!("{SERVICE}.1")).context("the database does not run")
    }

    /// Waits until the database commits again, and checks its rows and its log.
    fn check(&self, after: &str) -> anyhow::Result<()> {
        let check = || {
            let cluster = &self.cluster.cluster;
            cluster.wait("the database", || self.clients.query("select 1").ok())?;
            self.check_log()?;
            let before = self.clients.acknowledged().len();
            let acknowledged = cluster.wait("more transactions", || {
                Some(self.clients.acknowledged()).filter(|now| now.len() > before)
            })?;
            self.check_rows(&acknowledged)?;
            Ok::<_, anyhow::Error>((acknowledged.len(), self.check_log()?))
        };
        let (rows, log) = check().with_context(|| format!("after {after}"))?;
        let server_log::Summary { servers, recoveries } = log;
        println!(
            "after {after}: all {rows} acknowledged rows; {servers} servers, {recoveries} recoveries"
        );
        Ok(())
    }

    fn check_rows(&self, acknowledged: &[String]) -> anyhow::Result<()> {
        let stored = self.clients.query("select filler from pgbench_history")?;
        let stored: BTreeSet<&str> = stored.lines().map(str::trim).collect();
        let lost = acknowledged.iter().filter(|row| !stored.contains(row.as_str())).count();
        ensure!(lost == 0, "{lost} of {} acknowledged rows are lost", acknowledged.len());
        let sums = self.clients.query(SUMS)?;
        let distinct: BTreeSet<&str> = sums.trim().split('|').collect();
        ensure!(distinct.len() == 1, "the sums of the four tables differ: {sums}");
        Ok(())
    }

    fn check_log(&self) -> anyhow::Result<server_log::Summary> {
        match self.server_logs().as_slice() {
            [(_, file)] => server_log::check(&fs::read_to_string(file)?).map_err(|it| anyhow!(it)),
            logs => bail!("{} nodes have a database", logs.len()),
        }
    }

    fn server_logs(&self) -> Vec<(Node, PathBuf)> {
        let file =
            |node| self.cluster.engine(node).volumes_dir().join(VOLUME).join("_data/server.log");
        Node::ALL.into_iter().map(|node| (node, file(node))).filter(|it| it.1.exists()).collect()
    }
}
