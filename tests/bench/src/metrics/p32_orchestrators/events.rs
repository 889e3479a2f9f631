//! Follows which containers run, by the events of their engine.

use crate::peers::Machine;
use anyhow::{Context, ensure};
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::{Child, Stdio};

/// A `docker events` that writes to a file. It runs on no host, so no system is charged for it.
pub(super) struct Events {
    file: PathBuf,
    process: Child,
}

impl Events {
    pub(super) fn follow(machine: &Machine) -> anyhow::Result<Events> {
        let file = machine.host.dir().join("events");
        // With `--since`, it also gets what happens before it has connected.
        let process = machine
            .command(&["events", "--since", "1h", "--filter", "type=container"])
            .args(["--format", "{{.Action}} {{.Actor.ID}} {{.TimeNano}}"])
            .stdin(Stdio::null())
            .stdout(fs::File::create(&file)?)
            .stderr(Stdio::null())
            .spawn()
            .context("start docker events")?;
        Ok(Events { file, process })
    }

    /// Returns when each running container started, in milliseconds since 1970.
    pub(super) fn running(&mut self) -> anyhow::Result<Vec<i64>> {
        ensure!(self.process.try_wait()?.is_none(), "docker events has ended");
        Ok(running(&fs::read_to_string(&self.file)?))
    }
}

impl Drop for Events {
    fn drop(&mut self) {
        drop(self.process.kill().and_then(|()| self.process.wait()));
    }
}

fn running(events: &str) -> Vec<i64> {
    let mut started = BTreeMap::new();
    // The last line may be half written.
    for line in events.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[..] {
            ["start", id, nanos] => started.insert(id, nanos),
            ["die", id, _] => started.remove(id),
            _ => None,
        };
    }
    started.values().filter_map(|nanos| Some(nanos.parse::<i64>().ok()? / 1_000_000)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_containers_that_have_started_and_not_died_count() {
        let events = "start a 1000000\nstart b 2000000\ncreate c 3000000\ndie a 4000000\nstart c 5";
        assert_eq!(running(events), [2]);
    }
}
