//! Uses an application from a machine outside, through its `check.sh`.

use super::outcome::Step;
use super::site::Site;
use super::{Application, Images};
use anyhow::ensure;
use std::net::Ipv4Addr;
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

/// Records that one start of the client's image reads, well within [`REQUEST_TIMEOUT`].
const BATCH: usize = 40;
const PRINT_UNREADABLE: &str =
    r#"for key; do KEY=$key sh -eu check.sh read >/dev/null 2>&1 || echo "$key"; done"#;

pub(super) struct Client<'a> {
    pub(super) site: &'a Site,
    pub(super) images: &'a Images,
    pub(super) application: &'a Application,
    pub(super) timeout: Duration,
}

impl Client<'_> {
    /// Waits until the record of this step can be written, and those of all steps so far be read.
    pub(super) fn check(&self, step: Step) -> anyhow::Result<()> {
        self.check_records(&Vec::from_iter(Step::ALL[..=step as usize].iter().map(|it| it.name())))
    }

    /// Waits until the last of these records can be written, and all be read.
    pub(super) fn check_records(&self, keys: &[&str]) -> anyhow::Result<()> {
        let start = Instant::now();
        loop {
            match self.write_and_read(keys) {
                Err(_) if start.elapsed() < self.timeout => thread::sleep(MAX_PAUSE),
                result => return result,
            }
        }
    }

    fn write_and_read(&self, keys: &[&str]) -> anyhow::Result<()> {
        let [earlier @ .., last] = keys else { return Ok(()) };
        self.request("write", last, self.site.address(earlier.len()))?;
        for (turn, key) in keys.iter().cycle().take(READS.max(keys.len())).enumerate() {
            self.request("read", key, self.site.address(turn))?;
        }
        Ok(())
    }

    /// Tries once to write a record, and returns whether the application has acknowledged it.
    pub(super) fn write(&self, key: &str) -> bool {
        self.request("write", key, self.site.address(0)).is_ok()
    }

    /// Tries once to read each record, and returns those for which that fails.
    pub(super) fn unreadable(&self, keys: &[String]) -> anyhow::Result<Vec<String>> {
        let mut failed = Vec::new();
        for batch in keys.chunks(BATCH) {
            let mut command = self.site.in_client_image(self.images, self.application)?;
            command.arg(format!("HOST={}", self.site.address(0)));
            command.args(["sh", "-c", PRINT_UNREADABLE, "sh"]).args(batch);
            let output = self.site.client()?.run_within(REQUEST_TIMEOUT, command)?;
            ensure!(output.success(), "cannot read the records: {}", output.combined());
            failed.extend(output.stdout.lines().map(str::to_owned));
        }
        Ok(failed)
    }

    /// Returns what another verb of the check prints.
    pub(super) fn ask(&self, verb: &str) -> anyhow::Result<String> {
        self.request(verb, "", self.site.address(0))
    }

    /// Keeps reading the first record until `done`, and returns for how long that failed in total.
    pub(super) fn downtime(&self, done: impl Fn() -> bool) -> Duration {
        let mut down = Duration::ZERO;
        for turn in (0..).take_while(|_| !done()) {
            let start = Instant::now();
            let read = self.request("read", Step::Deploy.name(), self.site.address(turn));
            thread::sleep((8 * start.elapsed()).clamp(MIN_PAUSE, MAX_PAUSE));
            if read.is_err() {
                down += start.elapsed();
            }
        }
        down
    }

    fn request(&self, verb: &str, key: &str, address: Ipv4Addr) -> anyhow::Result<String> {
        let mut command = self.site.in_client_image(self.images, self.application)?;
        command.args([format!("HOST={address}"), format!("KEY={key}")]);
        command.args(["sh", "-eu", "check.sh", verb]);
        let output = self.site.client()?.run_within(REQUEST_TIMEOUT, command)?;
        ensure!(output.success(), "cannot {verb} {key:?} at {address}: {}", output.combined());
        Ok(output.combined())
    }
}
