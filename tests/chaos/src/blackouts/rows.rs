//! Inserts rows all the time, and checks that the acknowledged ones stay.

use anyhow::ensure;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread::sleep;
use std::time::Duration;
use weft_tests::{Cluster, postgres_dirs};

const PAUSE: Duration = Duration::from_millis(200);

pub(super) struct Writer<'a> {
    cluster: &'a Cluster,
    psql: String,
    acknowledged: Mutex<BTreeSet<u64>>,
    is_stopped: AtomicBool,
}

impl<'a> Writer<'a> {
    /// Creates the table.
    pub(super) fn new(cluster: &'a Cluster) -> anyhow::Result<Self> {
        let psql = postgres_dirs()?.0.join("bin/psql").display().to_string();
        let (acknowledged, is_stopped) = Default::default();
        let writer = Writer { cluster, psql, acknowledged, is_stopped };
        writer.query(0, "create table rows (number bigint)")?;
        Ok(writer)
    }

    /// Inserts through all nodes in turn, until [`stop`](Self::stop).
    pub(super) fn work(&self) {
        for (number, turn) in
            (0..).zip(0..).take_while(|_| !self.is_stopped.load(Ordering::Relaxed))
        {
            if self.query(turn, &format!("insert into rows values ({number})")).is_ok() {
                self.acknowledged.lock().unwrap_or_else(PoisonError::into_inner).insert(number);
            }
            sleep(PAUSE);
        }
    }

    pub(super) fn stop(&self) {
        self.is_stopped.store(true, Ordering::Relaxed);
    }

    /// Waits for another insert, and checks that the table has all. Returns their number.
    pub(super) fn check(&self) -> anyhow::Result<usize> {
        let now = || self.acknowledged.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let before = now().len();
        let acknowledged =
            self.cluster.wait("another row", || Some(now()).filter(|it| it.len() > before))?;
        let stored = self.query(0, "select number from rows")?;
        let stored: BTreeSet<u64> = stored.lines().map(str::parse).collect::<Result<_, _>>()?;
        let lost = acknowledged.difference(&stored).count();
        ensure!(lost == 0, "{lost} of {} acknowledged rows are lost", acknowledged.len());
        Ok(acknowledged.len())
    }

    fn query(&self, turn: usize, sql: &str) -> anyhow::Result<String> {
        let nodes = Vec::from_iter(self.cluster.nodes());
        let url =
            format!("postgresql://postgres@{}?connect_timeout=2", nodes[turn % nodes.len()].addr());
        Ok(self.cluster.client.sh_ok(&["timeout", "10", &self.psql, "-XAtq", &url, "-c", sql])?)
    }
}
