//! Remembers the ports that other programs have had, so that the router does not take one while its
//! program restarts. A proxy that finds its port taken stays down.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tracing::warn;

/// File in the router's directory, with one port per line. The daemon makes it a link to a file that
/// survives reboots.
pub(crate) const FILE: &str = "http-ports-in-use";
/// How long such a port must be free: long enough for Swarm to pull an image, or to recover from a
/// reboot.
const HOLD: Duration = Duration::from_secs(300);

/// The ports of other programs. The file is read each time, since removing it releases them.
#[derive(Debug)]
pub(crate) struct PortsInUse {
    file: PathBuf,
    free_since: BTreeMap<u16, Instant>,
}

impl PortsInUse {
    pub(crate) fn new(dir: &Path) -> Self {
        Self { file: dir.join(FILE), free_since: BTreeMap::new() }
    }

    /// Records that another program has a port.
    pub(crate) fn record(&mut self, port: u16) {
        self.free_since.remove(&port);
        let mut ports = self.read();
        if ports.insert(port) {
            self.write(&ports);
        }
    }

    /// Forgets for how long the ports have been free that are no longer `watched`.
    pub(crate) fn retain(&mut self, watched: impl Fn(u16) -> bool) {
        self.free_since.retain(|port, _| watched(*port));
    }

    /// Asks for a port that is free at the moment.
    ///
    /// # Errors
    /// Says why the router has to wait.
    pub(crate) fn claim(&mut self, port: u16, now: Instant) -> Result<(), String> {
        let mut ports = self.read();
        if ports.remove(&port) {
            if now.duration_since(*self.free_since.entry(port).or_insert(now)) < HOLD {
                let file = fs::canonicalize(&self.file).unwrap_or_else(|_| self.file.clone());
                return Err(format!(
                    "port {port} is left to another program, which may be restarting: the router \
                     takes it when it has been free for {} minutes, or when you remove {}",
                    HOLD.as_secs() / 60,
                    file.display()
                ));
            }
            self.write(&ports);
        }
        self.free_since.remove(&port);
        Ok(())
    }

    fn read(&self) -> BTreeSet<u16> {
        let lines = fs::read_to_string(&self.file).unwrap_or_default();
        lines.lines().filter_map(|line| line.parse().ok()).collect()
    }

    fn write(&self, ports: &BTreeSet<u16>) {
        let lines: String = ports.iter().map(|port| format!("{port}\n")).collect();
        if let Err(error) = fs::write(&self.file, lines) {
            warn!(%error, "cannot record which ports other programs use");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_taken_only_after_it_has_been_free_without_a_break() {
        let dir = tempfile::tempdir().unwrap();
        let (mut ports, start) = (PortsInUse::new(dir.path()), Instant::now());
        ports.record(80);
        assert_eq!(ports.claim(443, start), Ok(()));
        assert!(ports.claim(80, start).unwrap_err().contains("may be restarting"));
        ports.record(80);
        assert!(ports.claim(80, start + HOLD).is_err(), "the program was back");
        assert_eq!(ports.claim(80, start + HOLD * 2), Ok(()));
        assert_eq!(PortsInUse::new(dir.path()).claim(80, start), Ok(()), "it is forgotten");
    }

    #[test]
    fn a_router_that_starts_before_the_other_program_waits_too() {
        let dir = tempfile::tempdir().unwrap();
        PortsInUse::new(dir.path()).record(80);
        assert!(PortsInUse::new(dir.path()).claim(80, Instant::now()).is_err());
    }
}
