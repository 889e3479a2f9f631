//! Cuts the power under servers whose real clients keep their connections, and reports how long each
//! went without an answer.

use super::public_name::{self, PublicName};
use anyhow::{Context, bail, ensure};
use std::collections::BTreeMap;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};
use weft_rig::Host;
use weft_tests::{Cluster, postgres_dirs};

/// Time that a client may go without an answer.
const GAP_MAX: Duration = Duration::from_secs(15);
/// Time that a public name may list a dead node.
const RECORDS_MAX: Duration = Duration::from_secs(30);
const VISITOR: &str = "visitor";
/// Time after which a client counts as hanging.
const PATIENCE: Duration = Duration::from_secs(60);

const PYTHON: &str = "/usr/bin/python3";
const CLIENTS: &str = include_str!("clients.py");
const REPORT_PORT: u16 = 9000;

const REDIS: &str =
    "until redis-cli -r -1 -i 0.2 publish news hello >/dev/null; do sleep 0.2; done &
    exec redis-server --save '' --protected-mode no";

/// Without data, so that it can move.
const POSTGRES: &str = "initdb -D /tmp/db -U postgres -A trust --locale C --no-sync
    echo 'host all all all trust' >>/tmp/db/pg_hba.conf
    exec postgres -D /tmp/db -h '*' -k '' -c dynamic_shared_memory_type=mmap";

const NGINX: &str = r#"echo 'daemon off; pid /tmp/pid; error_log stderr; events {}
    http {
        access_log off; client_body_temp_path /tmp/b; proxy_temp_path /tmp/p;
        fastcgi_temp_path /tmp/f; uwsgi_temp_path /tmp/u; scgi_temp_path /tmp/s;
        upstream kept { server web:8000; keepalive 4; }
        server { location / { proxy_pass http://kept; proxy_http_version 1.1; proxy_set_header Connection ""; } }
    }' >/tmp/nginx.conf; exec nginx -c /tmp/nginx.conf"#;

/// Starts the servers on the second node, and their clients on the first and outside.
fn deploy(cluster: &Cluster) -> anyhow::Result<()> {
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
    create(
        &format!("echo {moves} -p 5051:50051 {route}"),
        &[PYTHON, "-c", include_str!("servers.py")],
    )?;
    create(&format!("redis {moves} -p 6379:6379"), &["sh", "-c", REDIS])?;
    let path = format!("PATH={}/bin:/usr/bin", postgres_dirs()?.0.display());
    create(&format!("db {moves} --user postgres -e {path}"), &["sh", "-ec", POSTGRES])?;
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

/// Waits until all clients work, and returns the longest gap of each since the last call.
fn gaps(cluster: &Cluster) -> anyhow::Result<BTreeMap<String, f64>> {
    let (begun, mut gaps) = (Instant::now(), BTreeMap::<String, f64>::new());
    loop {
        sleep(Duration::from_secs(2));
        let mut waiting = Vec::new();
        for host in [cluster.first_manager(), &cluster.client] {
            let report: BTreeMap<String, [f64; 2]> =
                serde_json::from_str(&cluster.get(host, REPORT_PORT)?)?;
            for (client, [open, closed]) in report {
                waiting.extend((open > 1.0).then(|| client.clone()));
                let gap = gaps.entry(client).or_default();
                *gap = gap.max(closed);
            }
        }
        if waiting.is_empty() {
            return Ok(gaps);
        }
        ensure!(begun.elapsed() < PATIENCE, "no answer for {PATIENCE:?}: {}", waiting.join(", "));
    }
}

/// Restarts leaders until a node `leads` or does not.
fn arrange_leader(cluster: &Cluster, node: &Host, leads: bool) -> anyhow::Result<()> {
    for _ in 0..20 {
        let leader = cluster.leader()?;
        if (leader.name() == node.name()) == leads {
            return Ok(());
        }
        cluster.restart(leader)?;
        cluster.wait_for_nodes(3)?;
    }
    bail!("the leadership does not come to {}", node.name())
}

/// Makes `cuts` power cuts, each of the manager that has all servers. Every third time it is the leader.
///
/// # Errors
/// A client waits for too long, or the cluster does not recover.
pub fn through_power_cuts(cuts: u64) -> anyhow::Result<()> {
    let cluster = Cluster::start("clients", 3, 0)?;
    deploy(&cluster)?;
    let public = PublicName::start(&cluster)?;
    let clients = Vec::from_iter(gaps(&cluster)?.into_keys());
    println!("seconds without an answer: {} {VISITOR}", clients.join(" "));
    let mut all: BTreeMap<String, Vec<Duration>> = BTreeMap::new();
    for cut in 1..=cuts {
        let (_, name) = cluster.wait_running("db", 1)?.remove(0);
        let (node, leads) = (cluster.node(&name)?, cut % 3 == 0);
        arrange_leader(&cluster, node, leads)?;
        public.wait_for_visit(node)?;
        gaps(&cluster)?;

        let cut_at = Instant::now();
        cluster.power_off(node)?;
        let mut gaps = Vec::from_iter(gaps(&cluster).with_context(|| format!("cut {cut}"))?);
        gaps.push((VISITOR.to_owned(), public.outage(cut_at)?.as_secs_f64()));
        let role = if leads { "leader" } else { "follower" };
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
