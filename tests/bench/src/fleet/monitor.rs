//! Counts elections and nodes that were declared down, by a manager's API and metrics.

use crate::fleet::retry::retried;
use crate::peers::{TIMEOUT, Weft};
use anyhow::{Context, ensure};
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::time::Duration;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep};
use weft_proto::defaults::HEALTH_PORT;
use weft_proto::wire::{self, NodeState};
use weft_rig::Host;

/// Limits of the time between two lists of the nodes while they join. A node is ready for at least
/// 5 s before it can be down, so a list has its first state.
const MIN_POLL: Duration = Duration::from_millis(100);
const MAX_POLL: Duration = Duration::from_secs(4);

/// What has happened since the monitor was started.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    /// Times that a live node was declared down.
    pub(crate) down: usize,
    /// Raft terms, which include elections that nobody won.
    pub(crate) terms: usize,
    /// Leaders that the manager has seen since its own start.
    pub(crate) leaders: usize,
}

/// Watches a cluster through one of its managers.
pub(crate) struct Monitor<'a> {
    weft: &'a Weft,
    member: usize,
    /// Host name of the manager that may be down.
    killed: Option<String>,
    first_term: usize,
    /// The last state of each node, and since when it had it.
    states: BTreeMap<String, (NodeState, i64)>,
    down: usize,
}

impl<'a> Monitor<'a> {
    pub(crate) async fn start(weft: &'a Weft) -> anyhow::Result<Monitor<'a>> {
        let states = BTreeMap::new();
        let mut monitor = Monitor { weft, member: 0, killed: None, first_term: 0, states, down: 0 };
        monitor.first_term = monitor.counts().await?.terms;
        Ok(monitor)
    }

    /// Asks another manager from now on.
    pub(crate) fn ask(&mut self, member: usize) {
        self.member = member;
    }

    /// Ignores the state of a manager that is about to be killed.
    pub(crate) fn ignore(&mut self, manager: &Host) {
        self.killed = Some(manager.name().to_owned());
    }

    /// Waits until this many nodes are ready. Must run while they join.
    pub(crate) async fn until_ready(&mut self, all: usize, limit: Duration) -> anyhow::Result<()> {
        let start = Instant::now();
        loop {
            let ready = self.list_nodes().await?;
            if ready >= all {
                return Ok(());
            }
            ensure!(start.elapsed() < limit, "{ready} of {all} nodes are ready after {limit:?}");
            sleep((start.elapsed() / 4).clamp(MIN_POLL, MAX_POLL)).await;
        }
    }

    /// Costs the manager a scan of all tasks, so it belongs between measurements.
    pub(crate) async fn counts(&mut self) -> anyhow::Result<Counts> {
        // After a linearizable read, the manager knows the current term.
        self.list_nodes().await?;
        let (host, start) = (self.weft.manager(self.member)?, Instant::now());
        let (term, leaders) = loop {
            match block_in_place(|| term_and_leaders(host)) {
                Err(_) if start.elapsed() < TIMEOUT => sleep(MIN_POLL).await,
                read => break read?,
            }
        };
        Ok(Counts { down: self.down, terms: term.saturating_sub(self.first_term), leaders })
    }

    /// Records the states of all nodes, and returns how many are ready.
    async fn list_nodes(&mut self) -> anyhow::Result<usize> {
        let control = self.weft.control(self.member).await?;
        let list = async || control.clone().list_nodes(wire::ListNodesRequest::default()).await;
        let mut ready = 0;
        for node in retried(list).await.context("list the nodes")?.into_inner().nodes {
            if Some(node.description.unwrap_or_default().hostname) == self.killed {
                continue;
            }
            let status = node.status.unwrap_or_default();
            let now = (status.state(), status.since_ms);
            ready += usize::from(now.0 == NodeState::Ready);
            self.down += usize::from(went_down(self.states.insert(node.id, now), now));
        }
        Ok(ready)
    }
}

fn went_down(before: Option<(NodeState, i64)>, now: (NodeState, i64)) -> bool {
    let was_ready = matches!(before, Some((NodeState::Ready, _)));
    before != Some(now) && (was_ready || now.0 == NodeState::Down)
}

fn term_and_leaders(manager: &Host) -> anyhow::Result<(usize, usize)> {
    let scrape = || -> io::Result<String> {
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, HEALTH_PORT))?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
        io::read_to_string(stream)
    };
    let page = manager.netns().run(scrape)?.context("read the metrics")?;
    let value = |name: &str| {
        page.lines()
            .find_map(|line| line.strip_prefix(name)?.trim().parse::<usize>().ok())
            .with_context(|| format!("the metrics of {} lack {name}", manager.name()))
    };
    Ok((value("weft_raft_term")?, value("weft_raft_leader_changes_total")?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::wire::NodeState::{Down, Ready, Unknown};

    #[test]
    fn a_node_that_was_down_counts_once_even_if_no_list_showed_it() {
        assert!(went_down(Some((Ready, 1)), (Ready, 9)));
        assert!(went_down(Some((Ready, 1)), (Down, 7)));
        assert!(went_down(None, (Down, 7)));
        assert!(!went_down(Some((Down, 7)), (Down, 7)));
        assert!(!went_down(Some((Down, 7)), (Ready, 9)));
        assert!(!went_down(Some((Unknown, 0)), (Ready, 1)));
        assert!(!went_down(Some((Ready, 1)), (Ready, 1)));
    }
}
