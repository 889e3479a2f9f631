//! Keeps a database busy, and records which inserts it acknowledged, and when.

use super::database::Database;
use anyhow::{Context, bail};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};
use weft_tests::Cluster;

/// Runs are short, because a client of pgbench that has lost its connection does not connect again.
const PGBENCH: [&str; 4] = ["--no-vacuum", "--client=4", "--rate=100", "--time=2"];
/// Pause between two runs of pgbench, which fail at once while the server is away.
const PGBENCH_PAUSE: Duration = Duration::from_millis(100);
/// Pause between two inserts, and so the resolution of a downtime.
const INSERT_PAUSE: Duration = Duration::from_millis(10);
/// Far below the second after which TCP repeats a lost SYN, which would count as downtime.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(100);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// pgbench, and one client that inserts numbered rows.
#[derive(Default)]
pub(super) struct Load {
    acknowledged: Mutex<Vec<(u64, Instant)>>,
    stopped: AtomicBool,
}

impl Load {
    /// Calls `work` while the clients run.
    pub(super) fn during<T>(
        database: &Database,
        work: impl FnOnce(&Load) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let load = Load::default();
        thread::scope(|scope| {
            scope.spawn(|| {
                while load.is_running() {
                    drop(database.run("pgbench", &PGBENCH));
                    thread::sleep(PGBENCH_PAUSE);
                }
            });
            scope.spawn(|| database.client.netns().run(|| load.insert(database.addr)));
            let result = work(&load);
            load.stopped.store(true, Ordering::Relaxed);
            result
        })
    }

    /// The rows that the server has acknowledged so far.
    pub(super) fn rows(&self) -> Vec<u64> {
        self.acknowledged().iter().map(|(id, _)| *id).collect()
    }

    /// Returns the longest gap between two successful inserts, from before `change` until after it.
    pub(super) fn downtime(
        &self,
        cluster: &Cluster,
        change: impl FnOnce() -> anyhow::Result<String>,
    ) -> anyhow::Result<Duration> {
        let first = self.next_insert(cluster)?;
        change()?;
        let last = self.next_insert(cluster)?;
        let acknowledged = self.acknowledged();
        let gaps = acknowledged[first..=last].windows(2).map(|pair| pair[1].1 - pair[0].1);
        gaps.max().context("no insert succeeded")
    }

    /// Waits for another successful insert, and returns its index.
    fn next_insert(&self, cluster: &Cluster) -> anyhow::Result<usize> {
        let next = self.acknowledged().len();
        cluster.wait("an insert", || (self.acknowledged().len() > next).then_some(next))
    }

    fn acknowledged(&self) -> MutexGuard<'_, Vec<(u64, Instant)>> {
        self.acknowledged.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_running(&self) -> bool {
        !self.stopped.load(Ordering::Relaxed)
    }

    fn insert(&self, addr: SocketAddr) {
        let mut open: Option<TcpStream> = None;
        for id in (0_u64..).take_while(|_| self.is_running()) {
            let stream = open.take().map_or_else(|| connect(addr), Ok);
            let sql = format!("insert into inserted values ({id})\0");
            open = stream.and_then(|stream| request(stream, b"Q", sql.as_bytes())).ok();
            if open.is_some() {
                self.acknowledged().push((id, Instant::now()));
            }
            thread::sleep(INSERT_PAUSE);
        }
    }
}

/// Speaks version 3.0 of PostgreSQL's protocol, since psql waits at least 2 s for a connection.
fn connect(addr: SocketAddr) -> anyhow::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&addr, CONNECT_TIMEOUT)?;
    stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
    request(stream, b"", b"\0\x03\0\0user\0postgres\0\0")
}

/// Sends a message, and waits until the server is ready for the next one.
fn request(mut stream: TcpStream, kind: &[u8], body: &[u8]) -> anyhow::Result<TcpStream> {
    let length = u32::try_from(body.len() + 4)?.to_be_bytes();
    stream.write_all(&[kind, length.as_slice(), body].concat())?;
    loop {
        let mut header = [0_u8; 5];
        stream.read_exact(&mut header)?;
        let [kind, length @ ..] = header;
        let mut body = vec![0; usize::try_from(u32::from_be_bytes(length))?.saturating_sub(4)];
        stream.read_exact(&mut body)?;
        match kind {
            b'Z' => return Ok(stream),
            b'E' => bail!("{}", String::from_utf8_lossy(&body)),
            _ => {}
        }
    }
}
