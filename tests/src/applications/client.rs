//! Uses an application from a machine outside, through its `check.sh`.

use super::outcome::Step;
use super::site::Site;
use super::{Application, Images, in_tests};
use anyhow::ensure;
use std::net::Ipv4Addr;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

/// Shortest and longest pause between two requests. A client that is slow to start pauses longer,
/// which leaves the processors to the applications.
const MIN_PAUSE: Duration = Duration::from_millis(500);
const MAX_PAUSE: Duration = Duration::from_secs(3);

/// Limit for a client that has no timeout of its own.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The fewest reads that must succeed in a row: one through each of Weft's machines.
const READS: usize = 3;

pub(super) struct Client<'a> {
    pub(super) site: &'a Site,
    pub(super) images: &'a Images,
    pub(super) application: &'a Application,
    pub(super) timeout: Duration,
}

impl Client<'_> {
    /// Waits until the record of this step can be written, and those of all steps so far be read.
    pub(super) fn check(&self, step: Step) -> anyhow::Result<()> {
        let start = Instant::now();
        loop {
            match self.write_and_read(step) {
                Err(_) if start.elapsed() < self.timeout => thread::sleep(MAX_PAUSE),
                result => return result,
            }
        }
    }

    fn write_and_read(&self, step: Step) -> anyhow::Result<()> {
        self.request("write", step, self.site.address(step as usize))?;
        let records = &Step::ALL[..=step as usize];
        for (turn, record) in records.iter().cycle().take(READS.max(records.len())).enumerate() {
            self.request("read", *record, self.site.address(turn))?;
        }
        Ok(())
    }

    /// Keeps reading the first record until `done`, and returns for how long that failed in total.
    pub(super) fn downtime(&self, done: impl Fn() -> bool) -> Duration {
        let mut down = Duration::ZERO;
        for turn in (0..).take_while(|_| !done()) {
            let start = Instant::now();
            let read = self.request("read", Step::Deploy, self.site.address(turn));
            thread::sleep((8 * start.elapsed()).clamp(MIN_PAUSE, MAX_PAUSE));
            if read.is_err() {
                down += start.elapsed();
            }
        }
        down
    }

    fn request(&self, verb: &str, record: Step, address: Ipv4Addr) -> anyhow::Result<()> {
        let key = record.name();
        let mut command = Command::new(in_tests("scripts/run-in-image.sh"));
        command
            .arg(self.images.layers(&self.application.settings.client))
            .arg(&self.application.folder)
            .args([format!("HOST={address}"), format!("KEY={key}")])
            .arg(format!("FIRST_HOST={}", self.site.address(0)))
            .args(["sh", "-eu", "check.sh", verb]);
        let output = self.site.client()?.run_within(REQUEST_TIMEOUT, command)?;
        ensure!(output.success(), "cannot {verb} {key:?} at {address}: {}", output.combined());
        Ok(())
    }
}
