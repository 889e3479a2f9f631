//! Runs `ledger.py` as the service `db` with the volumes `db` and `log`, and clients that write to it.

use super::checkers::{self, Ack, Found};
use super::commands::{TARGET, files, now, on_guests, run, volume, words};
use anyhow::{Context, ensure};
use serde_json::Value;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;
use weft_rig::Host;
use weft_tests::Cluster;

const PYTHON: &str = "/usr/bin/python3";
const PROGRAM: &str = include_str!("ledger.py");
const PORT: u16 = 7000;
pub(super) const VOLUMES: [&str; 2] = ["db", "log"];

/// Short, so that a client soon finds the next task. A write that times out is not acknowledged.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause between the writes of one client, which leaves the cluster CPU time.
const WRITE_PAUSE: Duration = Duration::from_millis(20);
/// How far the clock of a guest, which is set at boot, may be ahead of the test's.
const GUEST_CLOCK_ERROR_MS: i64 = 1_000;

/// What a ledger's files hold.
#[derive(Debug)]
pub(super) struct Report {
    pub(super) chain: Vec<String>,
    /// Their state at each start of a task; for a copy, their state now.
    pub(super) found: Vec<Found>,
}

impl Report {
    fn parse(text: &str) -> anyhow::Result<Report> {
        let mut report: Value = serde_json::from_str(text)?;
        let found = |one: &Value| -> anyhow::Result<Found> {
            Ok(Found {
                positions: serde_json::from_value(one["positions"].clone())?,
                damaged: serde_json::from_value(one["damaged"].clone())?,
            })
        };
        let chain = serde_json::from_value(report["chain"].take())?;
        let all = report["found"].as_array().context("a report without findings")?;
        Ok(Report { chain, found: all.iter().map(found).collect::<anyhow::Result<_>>()? })
    }

    /// Asks the running task, and waits until there is one.
    pub(super) fn of_task(cluster: &Cluster) -> anyhow::Result<Report> {
        let address = SocketAddr::from((cluster.first_manager().addr(), PORT));
        Report::parse(&cluster.wait("the ledger's report", || {
            cluster.client.netns().run(|| ask(address, "report\n")).ok()?
        })?)
    }

    /// Reads copies of the two volumes in directories of a host.
    pub(super) fn of_directories(host: &Host, db: &Path, log: &Path) -> anyhow::Result<Report> {
        let mut command = Command::new(PYTHON);
        command.args(["-c", PROGRAM, "inspect"]).arg(db).arg(log);
        let output = host.run(command)?;
        ensure!(output.success(), "{}", output.combined());
        Report::parse(&output.stdout)
    }

    /// Reads the volumes `db-SUFFIX` and `log-SUFFIX` on a node.
    pub(super) fn of_copies(node: &Host, suffix: &str) -> anyhow::Result<Report> {
        let [db, log] = VOLUMES.map(|name| files(node, &format!("{name}-{suffix}")));
        Report::of_directories(node, &db, &log)
    }
}

/// Returns the answer, if all of it arrives.
fn ask(address: SocketAddr, request: &str) -> Option<String> {
    let mut stream = TcpStream::connect_timeout(&address, REQUEST_TIMEOUT).ok()?;
    stream.set_read_timeout(Some(REQUEST_TIMEOUT)).ok()?;
    stream.write_all(request.as_bytes()).ok()?;
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line).ok()?;
    line.strip_suffix('\n').map(str::to_owned)
}

/// What the clients share.
#[derive(Debug, Default)]
struct History {
    acks: Vec<Ack>,
    stopped: bool,
}

fn write_until_stopped(address: SocketAddr, history: &Mutex<History>) {
    let lock = || history.lock().unwrap_or_else(PoisonError::into_inner);
    while !lock().stopped {
        let sent = now();
        if let Some(record) = ask(address, "append\n") {
            let answered = now();
            lock().acks.push(Ack { record, sent, answered });
        }
        thread::sleep(WRITE_PAUSE);
    }
}

/// The service, and a client for the published port of each node.
#[derive(Debug)]
pub(super) struct Ledger {
    history: Arc<Mutex<History>>,
    clients: Vec<thread::JoinHandle<()>>,
    /// Number of the task's starts that have been checked.
    checked_starts: usize,
    /// A machine has lost what was not synced, since the last of those.
    pub(super) cache_lost: bool,
}

impl Ledger {
    /// Starts it in a cluster that has the backup target.
    pub(super) fn start(cluster: &Cluster, constraint: &str) -> anyhow::Result<Ledger> {
        for name in VOLUMES {
            // The pause is long enough for a busy machine.
            let labels = format!(
                "--label weft.copy.max-pause=30s --label weft.backup.to={TARGET} \
                 --label weft.backup.schedule=manual"
            );
            run(cluster, &format!("volume create {labels} {name}"))?;
        }
        let create = format!(
            "service create --name db --constraint {constraint} --publish {PORT}:{PORT} \
             --mount source=db,target=/data --mount source=log,target=/log \
             --restart-delay 100ms --env TASK={{{{.Task.ID}}}} -- {PYTHON} -c"
        );
        let serve = format!("serve /data /log {PORT}");
        cluster
            .first_manager()
            .weft_ok(&[words(&create), vec![PROGRAM], words(&serve)].concat())?;
        let mut ledger = Ledger {
            history: Arc::default(),
            clients: Vec::new(),
            checked_starts: 0,
            cache_lost: false,
        };
        for node in cluster.nodes() {
            let (address, history) = ((node.addr(), PORT).into(), Arc::clone(&ledger.history));
            // A thread inherits the network namespace of the one that starts it.
            let spawn = move || thread::spawn(move || write_until_stopped(address, &history));
            ledger.clients.push(cluster.client.netns().run(spawn)?);
        }
        ledger.wait_for_write(cluster)?;
        cluster.wait("the node to report the data", || {
            let has_data =
                |name| volume(cluster, name).is_ok_and(|it| it["copies"][0]["state"] == "current");
            VOLUMES.into_iter().all(has_data).then_some(())
        })?;
        Ok(ledger)
    }

    pub(super) fn acks(&self) -> Vec<Ack> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner).acks.clone()
    }

    /// Waits until a write that is sent from now on is acknowledged.
    pub(super) fn wait_for_write(&self, cluster: &Cluster) -> anyhow::Result<()> {
        let start = now();
        cluster.wait("an acknowledged write", || {
            (self.history.lock().ok()?.acks.last()?.sent > start).then_some(())
        })
    }

    pub(super) fn stop_writing(&mut self) {
        self.history.lock().unwrap_or_else(PoisonError::into_inner).stopped = true;
        for client in self.clients.drain(..) {
            // A client that has panicked has printed why.
            let _ = client.join();
        }
    }

    /// Checks that the task has every acknowledged write, that each task found its files
    /// consistent, and that no two have written at once.
    pub(super) fn check(&mut self, cluster: &Cluster) -> anyhow::Result<Report> {
        let acks = self.acks();
        let report = Report::of_task(cluster)?;
        checkers::never_two_writers(&acks)?;
        checkers::no_write_is_lost(&acks, &[&report.chain])?;
        for found in report.found.iter().skip(self.checked_starts) {
            checkers::is_of_one_instant(found, self.cache_lost)?;
        }
        (self.checked_starts, self.cache_lost) = (report.found.len(), false);
        Ok(report)
    }

    /// Checks that a copy is what `original` was at the time `at`.
    pub(super) fn check_copy(
        &self,
        cluster: &Cluster,
        copy: &Report,
        at: i64,
        original: &Report,
    ) -> anyhow::Result<()> {
        let found = copy.found.last().context("a report without findings")?;
        checkers::is_of_one_instant(found, self.cache_lost)?;
        let at = if on_guests(cluster) { at - GUEST_CLOCK_ERROR_MS } else { at };
        checkers::is_a_point(&copy.chain, at, &original.chain, &self.acks())
    }
}

impl Drop for Ledger {
    fn drop(&mut self) {
        self.stop_writing();
    }
}
