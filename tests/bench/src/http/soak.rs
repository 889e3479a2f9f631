//! Sends requests to HTTP routes while everything behind them changes, and counts those that fail.

use anyhow::{Context, ensure};
use std::process::Command;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Mutex, PoisonError};
use std::thread::sleep;
use std::time::Duration;
use std::{fs, thread};
use weft_rig::Host;
use weft_tests::{
    Cluster, ROLLING_UPDATE_STEPS, RequestCounts, SLOW_TO_LISTEN, WEBSOCKET_SERVER, WebSocket,
    self_signed_certificate,
};

/// Connections of each kind to each node.
const CONNECTIONS: usize = 4;
/// Lifetime of a connection in seconds.
const CONNECTION_SECONDS: usize = 20;
/// Pause between two WebSocket messages.
const PAUSE: Duration = Duration::from_millis(100);
/// Lines of the access logs that are shown when requests have failed.
const REASONS: usize = 10;
/// Port of the WebSocket echo tasks.
const CHAT_PORT: &str = "2015";

/// Routes of the service that changes: balanced by tasks and by services (the two modes of Docker's Interlock),
/// and with a certificate.
const TARGET_LABELS: [&str; 7] = [
    "weft.http.host=tasks,tls.example.com",
    "weft.http.port=8000",
    "weft.http.tls=soak",
    "weft.http.https-only=false",
    "com.docker.lb.hosts=services",
    "com.docker.lb.port=8000",
    "com.docker.lb.backend_mode=vip",
];

/// Kinds of clients: an option of h2load, the URL, and the port of the nodes.
const CLIENTS: [(&str, &str, u16); 4] = [
    ("--h1", "http://tasks/", 80),
    ("--no-tls-proto=h2c", "http://services/", 80),
    ("--h1", "https://tls.example.com/", 443),
    ("--npn-list=h2", "https://tls.example.com/", 443),
];

/// Results of the clients.
#[derive(Debug, Default)]
pub(crate) struct SoakResult {
    /// Successful requests, and echoed WebSocket messages.
    pub(crate) succeeded: usize,
    /// Failed requests, and WebSockets that could not be opened.
    pub(crate) failed: usize,
    /// WebSockets that were closed because their tasks stopped.
    pub(crate) ended: usize,
    /// Updates, scalings, drains, certificates and kills.
    pub(crate) changes: usize,
    /// Why requests failed, as far as the routers know.
    pub(crate) reasons: Vec<String>,
}

/// Sends this many requests with HTTP/1.1, HTTP/2, TLS and WebSockets to all nodes of a cluster, at
/// `rate` per second, while services are updated and scaled, nodes drained, certificates replaced,
/// and tasks and the leader killed. Each of these changes happens at least once.
pub(crate) fn soak(cluster: &Cluster, requests: usize, rate: usize) -> anyhow::Result<SoakResult> {
    let first_manager = cluster.first_manager();
    let (_, certificate) = self_signed_certificate(first_manager, "soak")?;
    first_manager.weft_ok(&["secret", "create", "soak", &certificate])?;
    let target = ["service", "create", "--name", "target", "--replicas", "3"];
    let labels =
        TARGET_LABELS.iter().flat_map(|label| ["--label", label]).chain(["--"]).collect::<Vec<_>>();
    first_manager.weft_ok(&[&target[..], &labels, &SLOW_TO_LISTEN].concat())?;
    let chat = ["service", "create", "--name", "chat", "--replicas", "2"];
    let port = format!("weft.http.port={CHAT_PORT}");
    let route = ["--label", "weft.http.host=chat", "--label", &port, "--"];
    let server = ["python3", "-c", WEBSOCKET_SERVER, CHAT_PORT];
    first_manager.weft_ok(&[&chat[..], &route, &server].concat())?;
    let clients = Clients {
        cluster,
        enough: AtomicBool::new(false),
        succeeded: AtomicUsize::new(0),
        failed: AtomicUsize::new(0),
        ended: AtomicUsize::new(0),
    };
    let kinds = cluster.nodes().count() * CLIENTS.len();
    let each = rate.div_ceil(kinds * CONNECTIONS).max(1);
    let errors = Mutex::new(Vec::new());
    let note = |ended: anyhow::Result<()>| {
        let mut errors = errors.lock().unwrap_or_else(PoisonError::into_inner);
        errors.extend(ended.err());
        clients.enough.store(true, Relaxed);
    };
    let changes = thread::scope(|scope| {
        for node in cluster.nodes() {
            for client in CLIENTS {
                let (clients, note) = (&clients, &note);
                scope.spawn(move || {
                    if let Err(error) = clients.request(node, client, each) {
                        note(Err(error));
                    }
                });
            }
            let clients = &clients;
            scope.spawn(move || clients.chat(node));
        }
        let mut changes = 0;
        while !clients.enough.load(Relaxed) {
            let changed = change(cluster, changes);
            changes += 1;
            let all = clients.succeeded.load(Relaxed);
            eprintln!("{all} succeeded, {} failed", clients.failed.load(Relaxed));
            if changed.is_err() || all >= requests && changes >= CHANGES {
                note(changed);
            }
        }
        changes
    });
    let failed = clients.failed.load(Relaxed);
    let errors = errors.into_inner().unwrap_or_else(PoisonError::into_inner);
    if let Some(error) = errors.into_iter().next() {
        return Err(error.context(format!("{failed} requests had failed before")));
    }
    Ok(SoakResult {
        succeeded: clients.succeeded.load(Relaxed),
        failed,
        ended: clients.ended.load(Relaxed),
        changes,
        reasons: match failed {
            0 => Vec::new(),
            _ => reasons(cluster),
        },
    })
}

/// Changes of one round.
const CHANGES: usize = ROLLING_UPDATE_STEPS.len() + 4;

/// Applies the change with this number.
fn change(cluster: &Cluster, number: usize) -> anyhow::Result<()> {
    let at = number % CHANGES;
    // The first manager may be restarting.
    let run = |args: &[&str]| -> anyhow::Result<()> {
        cluster
            .leader()?
            .weft_ok_within(4 * cluster.timeout(), args)
            .map(drop)
            .with_context(|| format!("{args:?}"))
    };
    if let Some(step) = ROLLING_UPDATE_STEPS.get(at) {
        return run(step);
    }
    match at - ROLLING_UPDATE_STEPS.len() {
        0 => run(&["service", "update", "chat", "--force"]),
        1 => {
            let (_, certificate) = self_signed_certificate(cluster.first_manager(), "soak")?;
            run(&["secret", "update", "soak", &certificate])
        }
        2 => {
            let tasks = cluster.wait_running("target", 3)?;
            let before = cluster.processes(&tasks)?;
            let (task, _) = tasks.get(number % tasks.len()).context("a task")?;
            cluster.kill_task(task)?;
            cluster.wait("a replacement for the killed task", || {
                let tasks = cluster.running("target").ok()?;
                let now = cluster.processes(&tasks).ok()?;
                (now.len() == before.len() && now != before).then_some(())
            })
        }
        _ => {
            cluster.restart(cluster.leader()?)?;
            cluster.wait_for_nodes(cluster.nodes().count())
        }
    }
}

struct Clients<'a> {
    cluster: &'a Cluster,
    enough: AtomicBool,
    succeeded: AtomicUsize,
    failed: AtomicUsize,
    ended: AtomicUsize,
}

impl Clients<'_> {
    /// Sends requests to a node, at `rate` per second on each connection.
    fn request(&self, node: &Host, how: (&str, &str, u16), rate: usize) -> anyhow::Result<()> {
        let (protocol, url, port) = how;
        let count = CONNECTIONS * rate * CONNECTION_SECONDS;
        let mut command = Command::new("h2load");
        command
            .arg(format!("--connect-to={}:{port}", node.addr()))
            .arg(format!("--clients={CONNECTIONS}"))
            .arg(format!("--requests={count}"))
            .arg(format!("--rps={rate}"))
            .args([protocol, url]);
        while !self.enough.load(Relaxed) {
            let output = self.cluster.client.netns().run(|| command.output())??;
            let reported = String::from_utf8_lossy(&output.stdout);
            let counts = RequestCounts::parse(&reported)
                .with_context(|| format!("h2load says {reported}"))?;
            ensure!(counts.succeeded > 0, "no response from {}: {reported}", node.name());
            self.succeeded.fetch_add(counts.succeeded, Relaxed);
            // h2load's own count omits requests that were never sent.
            self.failed.fetch_add(count - counts.succeeded, Relaxed);
        }
        Ok(())
    }

    /// Sends messages over a WebSocket, and reconnects when its task stops.
    fn chat(&self, node: &Host) {
        let at = (node.addr(), 80).into();
        while !self.enough.load(Relaxed) {
            let Ok(mut socket) = WebSocket::open(&self.cluster.client, at, "chat", "/") else {
                self.failed.fetch_add(1, Relaxed);
                sleep(PAUSE);
                continue;
            };
            while !self.enough.load(Relaxed) {
                if socket.echo("still there?").is_err() {
                    self.ended.fetch_add(1, Relaxed);
                    break;
                }
                self.succeeded.fetch_add(1, Relaxed);
                sleep(PAUSE);
            }
        }
    }
}

/// Returns the newest lines of the access logs about failed requests.
fn reasons(cluster: &Cluster) -> Vec<String> {
    let failed = |line: &&str| line.contains("\"status\":5") || line.contains("\"error\":");
    let of_node = |node: &Host| {
        let log = node.run_dir().join("http-router/access.log");
        let log = fs::read_to_string(log).unwrap_or_default();
        log.lines()
            .rev()
            .filter(failed)
            .take(REASONS)
            .map(|line| format!("{}: {line}", node.name()))
            .collect::<Vec<_>>()
    };
    cluster.nodes().flat_map(of_node).take(REASONS).collect()
}
