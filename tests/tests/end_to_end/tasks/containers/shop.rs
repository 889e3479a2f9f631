//! A database, a cache, an application and a web server run from images, and survive machine
//! failures.

use super::{restart_daemon, start_daemon};
use anyhow::{Context, ensure};
use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};
use std::thread;
use weft_rig::{Host, Output};
use weft_tests::{Cluster, DebianImage, Docker, Workstation, get_from, postgres_dirs};

/// Starts as root like the official PostgreSQL image, so that any volume works.
const DATABASE: &str = r#"#!/bin/sh
set -e
if test "$(busybox id -u)" = 0; then
    busybox mkdir -p "$PGDATA"
    busybox chown postgres "$PGDATA"
    exec setpriv --reuid postgres --regid 70 --clear-groups sh "$0"
fi
test -s "$PGDATA/PG_VERSION" || {
    initdb -U postgres -A trust --locale C --no-sync
    echo 'host all all all trust' >>"$PGDATA/pg_hba.conf"
}
exec postgres -c 'listen_addresses=*' -c unix_socket_directories=
"#;
const USERS: &str = "root:x:0:0::/:/bin/sh\npostgres:x:70:70::/:/bin/sh\n";

/// Stores each request as a note, and responds with all notes and the number of visits.
const APPLICATION: &str = r#"#!/bin/sh
echo
sql() { psql -h db -U postgres -qAtc "$1" 2>&1; }
test -z "$QUERY_STRING" || sql "insert into notes values ('$QUERY_STRING')"
echo "notes: $(sql 'select note from notes')"
echo "visits: $(redis-cli -h cache incr visits)"
"#;

const WEB: &str = r#"
daemon off; user root; worker_processes 1; pid /tmp/pid; error_log stderr;
events {}
http {
    access_log off;
    client_body_temp_path /tmp/b; proxy_temp_path /tmp/p; fastcgi_temp_path /tmp/f;
    uwsgi_temp_path /tmp/u; scgi_temp_path /tmp/s;
    server { listen 80; location / { proxy_pass http://app; proxy_connect_timeout 2s; } }
}
"#;

const ENV: &str = "ENV PATH=/usr/bin:/usr/sbin:/bin";

/// Builds the four images in an engine.
fn import(docker: &Docker) -> anyhow::Result<()> {
    let (postgres, shared) = postgres_dirs()?;
    let bin = postgres.join("bin").display().to_string();
    let path = format!("{ENV}:{bin} PGDATA=/data/db PGCONNECT_TIMEOUT=2");
    let [server, initdb, psql] = ["postgres", "initdb", "psql"].map(|name| format!("{bin}/{name}"));
    let [libs, shared] = [postgres.join("lib"), shared].map(|dir| dir.display().to_string());
    let (sh, busybox) = ("/bin/sh", "/bin/busybox");
    let database = DebianImage {
        programs: &[sh, busybox, "/usr/bin/setpriv", &server, &initdb, &psql],
        dirs: &[&libs, &shared, "/usr/share/zoneinfo"],
        files: &[("start", DATABASE), ("etc/passwd", USERS), ("tmp/.keep", "")],
        changes: &[
            &path,
            "VOLUME /data",
            "HEALTHCHECK --interval=1s --start-period=1m CMD psql -h 127.0.0.1 -U postgres -c ''",
            "CMD [\"sh\", \"/start\"]",
        ],
    };
    let cache = DebianImage {
        programs: &["/usr/bin/redis-server"],
        dirs: &[],
        files: &[],
        changes: &[ENV, "CMD [\"redis-server\", \"--protected-mode\", \"no\"]"],
    };
    let application = DebianImage {
        programs: &[sh, busybox, "/usr/bin/redis-cli", &psql],
        dirs: &[],
        files: &[("www/cgi-bin/page", APPLICATION)],
        changes: &[&path, "CMD [\"busybox\", \"httpd\", \"-f\", \"-p\", \"80\", \"-h\", \"/www\"]"],
    };
    let web = DebianImage {
        programs: &["/usr/sbin/nginx"],
        dirs: &[],
        files: &[
            ("web.conf", WEB),
            ("etc/passwd", USERS),
            ("etc/group", "root:x:0:\n"),
            ("tmp/.keep", ""),
        ],
        changes: &[ENV, "CMD [\"nginx\", \"-e\", \"stderr\", \"-c\", \"/web.conf\"]"],
    };
    for (name, image) in
        [("db:1", database), ("cache:1", cache), ("app:1", application), ("web:1", web)]
    {
        docker.import_debian(name, &image)?;
    }
    Ok(())
}

/// The shop on its cluster, and the engines of both workers.
struct Shop {
    cluster: Cluster,
    engines: Vec<Docker>,
}

impl Shop {
    /// Three managers, and two workers that run images.
    fn open() -> anyhow::Result<Shop> {
        let cluster = Cluster::start("shop", 3, 2)?;
        let start = |worker: &Host| {
            let docker = Docker::start(&cluster.rig, worker)?;
            import(&docker)?;
            restart_daemon(&cluster, worker, &docker)?;
            anyhow::Ok(docker)
        };
        let engines = thread::scope(|scope| {
            let starts: Vec<_> =
                cluster.workers.iter().map(|worker| scope.spawn(move || start(worker))).collect();
            starts
                .into_iter()
                .map(|start| {
                    start.join().map_err(|_| anyhow::anyhow!("an engine's start panicked"))?
                })
                .collect::<anyhow::Result<Vec<_>>>()
        })?;
        let manager = cluster.first_manager();
        manager.weft_ok(&["network", "create", "inner"])?;
        for args in [
            "--name db --image db:1 --mount source=notes,target=/data --stop-signal INT",
            "--name cache --image cache:1",
            "--name app --image app:1 --replicas 2 --init",
            "--name web --image web:1 --replicas 2 --publish 8080:80",
        ] {
            let create = "service create -d --pull never --network inner --restart-delay 100ms";
            let create = create.split(' ').chain(args.split(' '));
            manager.weft_ok(&create.collect::<Vec<_>>())?;
        }
        Ok(Shop { cluster, engines })
    }

    /// Waits until each of these nodes shows the page with the note.
    fn shows<'a>(
        &self,
        nodes: impl IntoIterator<Item = &'a Host>,
        after: &str,
    ) -> anyhow::Result<()> {
        for node in nodes {
            let what = format!("the note at {} after {after}", node.name());
            self.cluster.wait(&what, || {
                let page = self.page(node, "").ok()?;
                (page.contains("notes: kept\n") && page.contains("visits: ")).then_some(())
            })?;
        }
        Ok(())
    }

    fn page(&self, node: &Host, query: &str) -> anyhow::Result<String> {
        let url = format!("http://{}:8080/cgi-bin/page{query}", node.addr());
        get_from(&self.cluster.client, &url)
    }

    /// Index of the worker that runs the database.
    fn home(&self) -> anyhow::Result<usize> {
        let tasks = self.cluster.wait_running("db", 1)?;
        self.cluster
            .workers
            .iter()
            .position(|worker| worker.name() == tasks[0].1)
            .context("a manager runs the database")
    }

    /// Waits until `service ps` reports why the database is pending.
    fn database_waits(&self, why: &str) -> anyhow::Result<()> {
        self.cluster.wait(&format!("the database to wait for a node that is {why}"), || {
            let tasks = self.cluster.query_json(&["service", "ps", "db", "--format", "json"]);
            let args = format!("which has volume notes and is {why}");
            tasks.ok()?.to_string().contains(&args).then_some(())
        })
    }
}

/// A user outside of the cluster queries the database directly.
fn a_remote_user_reaches_the_database(shop: &Shop) -> anyhow::Result<()> {
    let workstation = Workstation::new(&shop.cluster.client)?;
    workstation.add_user(&shop.cluster, "ada", &["--role", "operator"])?;
    let ask = ["psql", "-h", "127.0.0.1", "-U", "postgres", "-Atc", "select note from notes"];
    let exec = [&["exec", "db", "--"], &ask[..]].concat();
    assert_eq!(workstation.ok(&exec)?, "kept\n");

    let mut forward = workstation.command("ada", &["forward", "db", "0:5432"])?;
    forward.stderr(Stdio::inherit());
    let mut forward = workstation.spawn(forward)?;
    let requested = query_through(&mut forward, &workstation, &ask[1..]);
    forward.kill()?;
    forward.wait()?;
    let requested = requested?;
    ensure!(requested.stdout == "kept\n", "{}", requested.combined());
    Ok(())
}

/// Runs `psql` outside of the cluster, against the local port that the forwarding command prints.
fn query_through(
    forward: &mut Child,
    workstation: &Workstation,
    args: &[&str],
) -> anyhow::Result<Output> {
    let mut line = String::new();
    let reported = forward.stdout.as_mut().context("no output")?;
    BufReader::new(reported).read_line(&mut line)?;
    let local = line.split_once(" -> ").map(|(local, _)| local);
    let port = local
        .and_then(|local| Some(local.rsplit_once(':')?.1))
        .with_context(|| format!("no port in {line:?}"))?;
    let psql = postgres_dirs()?.0.join("bin/psql").display().to_string();
    Ok(workstation.host.sh(&[&[psql.as_str(), "-p", port], args].concat())?)
}

/// Deploys the shop, and subjects its machines to each kind of failure.
pub(crate) fn survives_machine_failures() -> anyhow::Result<()> {
    let mut shop = Shop::open()?;
    let at = shop.home()?;
    let home = shop.cluster.workers[at].clone();
    let first_manager = shop.cluster.first_manager().clone();
    let create = "create table notes (note text)";
    first_manager.weft_ok(&[
        "exec",
        "db",
        "--",
        "psql",
        "-h",
        "127.0.0.1",
        "-U",
        "postgres",
        "-c",
        create,
    ])?;
    shop.cluster.wait("the first note", || {
        let page = shop.page(&first_manager, "?kept").ok()?;
        page.contains("notes: kept").then_some(())
    })?;
    shop.shows(shop.cluster.nodes(), "the opening")?;
    a_remote_user_reaches_the_database(&shop)?;

    // None of this stops a task.
    for (service, replicas) in [("cache", 1), ("app", 2), ("web", 2)] {
        shop.cluster.wait_running(service, replicas)?;
    }
    let tasks = first_manager.weft_ok(&["service", "ps", "-q", "db", "cache", "app", "web"])?;
    shop.engines[at].restart(&shop.cluster.rig)?;
    shop.shows([&home], "a restart of Docker")?;
    home.kill_daemon()?;
    shop.engines[at].kill()?;
    shop.shows([&first_manager], "crashes of the daemon and of Docker")?;
    shop.engines[at].start_again(&shop.cluster.rig)?;
    start_daemon(&shop.cluster, &home, &shop.engines[at])?;
    shop.shows(shop.cluster.nodes(), "the return of both")?;
    let now = first_manager.weft_ok(&["service", "ps", "-q", "db", "cache", "app", "web"])?;
    assert_eq!(now, tasks);

    first_manager.weft_ok(&["service", "update", "db", "--env-add", "A=1"])?;
    shop.shows([&first_manager], "an update")?;
    // The filter is a regular expression, which may also match the ID in the name of another task.
    let running = ["ps", "--format", "{{.Names}}", "--filter", "name=db[.]1[.]"];
    let container = shop.engines[at].run(&running)?;
    assert_eq!(container.lines().count(), 1, "the database does not run once: {container}");
    shop.engines[at].run(&["kill", container.trim()])?;
    shop.shows([&first_manager], "a crash of the database")?;
    first_manager.weft_ok(&["node", "update", "--availability", "drain", home.name()])?;
    shop.database_waits("drained")?;
    first_manager.weft_ok(&["node", "update", "--availability", "active", home.name()])?;
    shop.shows(shop.cluster.nodes(), "a drain and back")?;

    // The machine loses power, and comes back.
    home.cut()?;
    home.kill_all()?;
    shop.engines[at].kill()?;
    shop.database_waits("down")?;
    shop.cluster.wait("the page without the database", || shop.page(&first_manager, "").ok())?;
    home.heal()?;
    shop.engines[at].start_again(&shop.cluster.rig)?;
    start_daemon(&shop.cluster, &home, &shop.engines[at])?;
    shop.shows(shop.cluster.nodes(), "the loss and return of its machine")?;
    drop(shop.engines);
    shop.cluster.down()
}
