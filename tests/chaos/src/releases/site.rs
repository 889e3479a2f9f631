//! Holds the cluster that all stacks share, and runs commands on it.

use crate::data::docker_cluster::DockerCluster;
use crate::releases::plan::IMAGE;
use chrono::Utc;
use parking_lot::Mutex;
use serde::Deserialize;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Instant;
use tempfile::NamedTempFile;
use weft_rig::contract;

pub(super) const MANAGERS: usize = 3;
const FILES: [(&str, &str); 2] = [
    ("app", include_str!("app.sh")),
    (
        "www/cgi-bin/index.cgi",
        "#!/bin/sh\nprintf 'Status: 500 Broken\\r\\nContent-Length: 0\\r\\n\\r\\n'\n",
    ),
];

/// A row of `weft stack history`.
#[derive(Debug, Deserialize)]
pub(super) struct Row {
    pub(super) number: u64,
    pub(super) state: State,
    pub(super) message: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum State {
    Waiting,
    Running,
    Canary,
    RollingBack,
    Succeeded,
    RolledBack,
    Paused,
    Superseded,
    Cancelled,
}

impl Row {
    pub(super) fn is_moving(&self) -> bool {
        matches!(self.state, State::Waiting | State::Running | State::RollingBack)
    }
}

#[derive(Debug)]
pub(super) struct Site {
    pub(super) nodes: DockerCluster,
    /// False for a binary without `stack history` and the commands that came with it.
    pub(super) has_releases: bool,
    weft: PathBuf,
    /// When the cluster had recovered from the last kill. Locked during a kill.
    recovered: Mutex<Option<Instant>>,
}

impl Site {
    pub(super) fn start(weft: &Path) -> anyhow::Result<Site> {
        let nodes = DockerCluster::with_managers("releases", weft, MANAGERS, |engine| {
            engine.import(IMAGE, &FILES, &["ENV PATH=/bin"])
        })?;
        let has_releases = nodes.weft("stack history --help").is_ok();
        if has_releases {
            nodes.weft("cluster update --release-monitor 6s")?;
        } else {
            println!(
                "this binary has no releases: plain deployments replace rollbacks and canaries"
            );
        }
        Ok(Site { nodes, has_releases, weft: weft.to_owned(), recovered: Mutex::default() })
    }

    pub(super) fn kill_leader(&self) -> anyhow::Result<()> {
        let (mut recovered, cluster) = (self.recovered.lock(), &self.nodes.cluster);
        let leader = cluster.leader()?;
        println!("{} killing the leader, {}", Utc::now().format("%T"), leader.name());
        cluster.restart(leader)?;
        cluster.wait("the old leader to respond", || leader.weft_ok(&["node", "ls"]).ok())?;
        cluster.wait_for_nodes(MANAGERS)?;
        *recovered = Some(Instant::now());
        Ok(())
    }

    pub(super) fn leader_killed_since(&self, start: Instant) -> bool {
        self.recovered.lock().is_some_and(|at| at > start)
    }

    /// Oldest first.
    pub(super) fn history(&self, stack: &str) -> anyhow::Result<Vec<Row>> {
        if !self.has_releases {
            return Ok(Vec::new());
        }
        let cluster = &self.nodes.cluster;
        let ask = || cluster.query_json(&["stack", "history", stack, "--format", "json"]);
        let rows = cluster.wait("the history", || ask().ok()).or_else(|_| ask())?;
        Ok(serde_json::from_value(rows)?)
    }

    /// Starts `weft` on a manager, with arguments that are separated by whitespace.
    pub(super) fn spawn(&self, manager: usize, line: &str) -> anyhow::Result<Client> {
        let _all_are_up = self.recovered.lock();
        let (host, output) = (&self.nodes.cluster.managers[manager], NamedTempFile::new()?);
        let mut command = Command::new(&self.weft);
        command.args(contract::socket_option(&host.socket())).args(line.split_whitespace());
        command.stdout(output.as_file().try_clone()?).stderr(output.as_file().try_clone()?);
        let prompt = format!("{} {}$ weft {line}", Utc::now().format("%T"), host.name());
        Ok(Client { child: host.spawn(command.stdin(Stdio::null()))??, prompt, output })
    }
}

/// A command that has been started.
#[derive(Debug)]
pub(super) struct Client {
    child: Child,
    prompt: String,
    output: NamedTempFile,
}

impl Client {
    pub(super) fn has_exited(&mut self) -> bool {
        !matches!(self.child.try_wait(), Ok(None))
    }

    /// Kills it if it still runs. Returns whether it has succeeded, and a transcript.
    pub(super) fn end(mut self) -> anyhow::Result<(bool, String)> {
        self.child.kill()?;
        let (status, output) = (self.child.wait()?, fs::read_to_string(&self.output)?);
        let now = Utc::now().format("%T%.3f");
        Ok((status.success(), format!("{}\n{output}{now} {status}\n", self.prompt)))
    }
}
