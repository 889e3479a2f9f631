//! Cuts the power under servers whose real clients keep their connections, and reports how long each
//! went without an answer.

use super::public_name::{self, PublicName};
use anyhow::{Context, ensure};
use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use weft_rig::Host;
use weft_tests::{Cluster, postgres_dirs};

/// Time that a client may go without an answer.
const GAP_MAX: Duration = Duration::from_secs(15);
/// Time that a public name may list a dead node.
const RECORDS_MAX: Duration = Duration::from_secs(30);
const VISITOR: &str = "visitor";
/// Time after which a client counts as hanging.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) const PYTHON: &str = "/usr/bin/python3";
pub(crate) const CLIENTS: &str = include_str!("clients.py");
pub(crate) const SERVERS: &str = include_str!("servers.py");
pub(crate) const REPORT_PORT: u16 = 9000;

pub(crate) const REDIS: &str =
    "until redis-cli -r -1 -i 0.2 publish news hello >/dev/null; do sleep 0.2; done &
    exec redis-server --save '' --protected-mode no";

const INITDB: &str = r#"chown postgres "$1"
    runuser -u postgres -- "$0/bin/initdb" -D "$1" -A trust --locale C --no-sync --wal-segsize 1
    echo 'host all all all trust' >>"$1/pg_hba.conf""#;

const NGINX: &str = r#"echo 'daemon off; pid /tmp/pid; error_log stderr; events {}
    http {
        access_log off; client_body_temp_path /tmp/b; proxy_temp_path /tmp/p;
        fastcgi_temp_path /tmp/f; uwsgi_temp_path /tmp/u; scgi_temp_path /tmp/s;
        upstream kept { server web:8000; keepalive 4; }
        server { location / { proxy_pass http://kept; proxy_http_version 1.1; proxy_set_header Connection ""; } }
    }' >/tmp/nginx.conf; exec nginx -c /tmp/nginx.conf"#;

/// Creates a database of which every task gets a copy, as from an image: one on a volume could not move.
fn create_database() -> anyhow::Result<TempDir> {
    // Tasks and guests have temporary directories of their own.
    let dir = TempDir::with_prefix_in("weft-database-", "/var/cache")?;
    let mut initdb = Command::new("sh");
    let output = initdb.args(["-ec", INITDB]).arg(postgres_dirs()?.0).arg(dir.path()).output()?;
    ensure!(output.status.success(), "initdb: {}", String::from_utf8_lossy(&output.stderr));
    Ok(dir)
}

/// Starts the servers on the second node, and their clients on the first and outside.
fn deploy(cluster: &Cluster, database: &Path) -> anyhow::Result<()> {
    let create = |options: &str, command: &[&str]| {
        let line = format!(
            "service create --network net --update-monitor 1ms --stop-grace-period 1s --name {options} --"
        );
        cluster
            .first_manager()
            .weft_ok(&Vec::from_iter(line.split_whitespace().chain(command.iter().copied())))
    };
    let [moves, stays] = ["!=", "=="].map(|is| format!("--constraint node.hostname{is}n1"));
    cluster.command("network create net", "")?;
    cluster.command("node update --availability pause n3", "")?;
    let route = "--label weft.http.host=echo.test --label weft.http.port=8765";
    create(&format!("echo {moves} -p 5051:50051 {route}"), &[PYTHON, "-c", SERVERS])?;
    create(&format!("redis {moves} -p 6379:6379"), &["sh", "-c", REDIS])?;
    let postgres = format!(
        "{}/bin/postgres -D {} -h * -k /tmp -c dynamic_shared_memory_type=mmap",
        postgres_dirs()?.0.display(),
        database.display()
    );
    create(&format!("db {moves} --user postgres"), &Vec::from_iter(postgres.split(' ')))?;
    let route = format!("--label weft.http.host={} --label weft.http.port=8000", public_name::NAME);
    create(&format!("web {moves} -p 8000:8000 {route}"), &["weft", "whoami"])?;
    create(&format!("nginx {stays}"), &["sh", "-c", NGINX])?;
    cluster.command("node update --availability active n3", "")?;

    let inside = [
        "grpc=echo:50051",
        "websocket=echo:8765",
        "postgres=db:5432",
        "redis=redis:6379",
        "redis=tasks.redis:6379",
        "http=nginx:80",
    ];
    create(
        &format!("clients {stays} -p {REPORT_PORT}:{REPORT_PORT}"),
        &[[PYTHON, "-c", CLIENTS].as_slice(), &inside].concat(),
    )?;
    let node = cluster.first_manager().addr();
    let outside = [("grpc", 5051), ("redis", 6379), ("websocket", 80)]
        .map(|(kind, port)| format!("{kind}={node}:{port}"));
    let mut python = Command::new(PYTHON);
    python.env_clear().args(["-c", CLIENTS]).args(outside).stderr(Stdio::null());
    // It ends with the rig.
    drop(cluster.client.spawn(&mut python)??);
    cluster.wait_for_responses([cluster.first_manager(), &cluster.client].into_iter(), REPORT_PORT)
}

/// Returns the seconds since the last answer of each client behind a host, and its longest gap since the
/// last call.
pub(crate) fn report(cluster: &Cluster, host: &Host) -> anyhow::Result<BTreeMap<String, [f64; 2]>> {
    Ok(serde_json::from_str(&cluster.get(host, REPORT_PORT)?)?)
}

/// Waits until all clients work, and returns the longest gap of each since the last call.
fn gaps(cluster: &Cluster) -> anyhow::Result<BTreeMap<String, f64>> {
    let (begun, mut gaps) = (Instant::now(), BTreeMap::<String, f64>::new());
    loop {
        sleep(Duration::from_secs(2));
        let mut waiting = Vec::new();
        for host in [cluster.first_manager(), &cluster.client] {
            for (client, [open, closed]) in report(cluster, host)? {
                waiting.extend((open > 1.0).then(|| client.clone()));
                let gap = gaps.entry(client).or_default();
                *gap = gap.max(closed);
            }
        }
        if waiting.is_empty() {
            return Ok(gaps);
        }
        ensure!(
            begun.elapsed() < ANSWER_TIMEOUT,
            "no answer for {ANSWER_TIMEOUT:?}: {}",
            waiting.join(", ")
        );
    }
}

/// Makes `cuts` power cuts, each of the manager that has all servers.
///
/// # Errors
/// A client waits for too long, or the cluster does not recover.
pub fn through_power_cuts(cuts: u64) -> anyhow::Result<()> {
    let database = create_database()?;
    let cluster = Cluster::start("clients", 3, 0)?;
    deploy(&cluster, database.path())?;
    let public = PublicName::start(&cluster)?;
    let clients = Vec::from_iter(gaps(&cluster)?.into_keys());
    println!("seconds without an answer: {} {VISITOR}", clients.join(" "));
    let mut all: BTreeMap<String, Vec<Duration>> = BTreeMap::new();
    for cut in 1..=cuts {
        let (_, name) = cluster.wait_running("db", 1)?.remove(0);
        let node = cluster.node(&name)?;
        // The clients' node is never cut, and would lead for ever.
        if cut % 3 == 0 && cluster.leader()?.name() == cluster.first_manager().name() {
            cluster.restart(cluster.first_manager())?;
            cluster.wait_for_nodes(3)?;
        }
        public.wait_for_visit(node)?;
        gaps(&cluster)?;

        let role = if cluster.leader()?.name() == name { "leader" } else { "follower" };
        let cut_at = Instant::now();
        cluster.power_off(node)?;
        let mut gaps = Vec::from_iter(gaps(&cluster).with_context(|| format!("cut {cut}"))?);
        gaps.push((VISITOR.to_owned(), public.outage(cut_at)?.as_secs_f64()));

        println!("cut {cut}, {name}, {role}: {:.1?}", Vec::from_iter(gaps.iter().map(|it| it.1)));
        for (client, gap) in gaps {
            all.entry(client).or_default().push(Duration::from_secs_f64(gap));
        }

        public_name::unpublish(&cluster, node)?;
        cluster.power_on(node)?;
        cluster.wait_for_nodes(3)?;
        cluster.wait_for_responses([node].into_iter(), 8000)?;
        public_name::publish(&cluster, node)?;
    }
    for (client, gaps) in &all {
        println!("{client}, {}", crate::report::spread(gaps));
    }
    for (client, gaps) in &all {
        let limit = if client == VISITOR { RECORDS_MAX + public_name::TTL } else { GAP_MAX };
        ensure!(gaps.iter().all(|gap| *gap <= limit), "{client} waited for over {limit:?}");
    }
    drop(public);
    cluster.down()
}
