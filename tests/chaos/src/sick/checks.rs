//! Checks service: what can run does run, what is shown as running answers, and nothing that works is
//! stopped.

use crate::sick::image::BUSYBOX;
use crate::sick::machine::is_of;
use crate::sick::plan::Sickness;
use crate::sick::site::{MANAGERS, NODES, Site, list, weft};
use anyhow::{Context, ensure};
use std::collections::BTreeSet;
use std::io::Read;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;
use weft_rig::{Host, contract};

/// Enough to meet every task of a service.
const CONNECTIONS: usize = 40;
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(2);

/// A service whose tasks answer each connection with their ID.
#[derive(Clone, Copy, Debug)]
pub(super) struct Responder {
    pub(super) name: &'static str,
    port: u16,
    replicas: usize,
    options: &'static str,
}

/// Can run anywhere.
pub(super) const WEB: Responder =
    Responder { name: "web", port: 8000, replicas: NODES, options: "" };
/// Is deployed while a machine is sick.
pub(super) const NEW: Responder =
    Responder { name: "new", port: 8001, replicas: NODES, options: "" };
/// Has data on every node.
pub(super) const TIED: Responder = Responder {
    name: "tied",
    port: 8002,
    replicas: NODES,
    options: "--replicas-max-per-node 1 --mount source=tied-{{.Task.Slot}},target=/data",
};

impl Responder {
    /// Creates it, unless an attempt that seemed to fail has done so.
    pub(super) fn create(self, manager: &Host) -> anyhow::Result<()> {
        let Responder { name, port, replicas, options } = self;
        if weft(manager, &format!("service inspect {name}")).is_ok() {
            return Ok(());
        }
        let line = format!(
            "service create -d --name {name} --image {BUSYBOX} --pull never --replicas {replicas} \
             -p {port}:80 --stop-signal KILL {options} -- sh -c"
        );
        let script = "exec busybox nc -ll -p 80 -e busybox echo $WEFT_TASK_ID";
        manager.weft_ok(&Vec::from_iter(line.split_whitespace().chain([script])))?;
        Ok(())
    }

    /// Checks that all its replicas are shown as running, and that exactly these answer every connection to
    /// the nodes that are not sick.
    pub(super) fn is_served(self, site: &Site, sick: &[usize]) -> anyhow::Result<()> {
        let tasks = list(site.manager_except(sick)?, &contract::service_ps(self.name))?;
        let running =
            tasks.iter().filter(|it| it["state"] == "running" && it["desired_state"] == "running");
        let shown = BTreeSet::from_iter(running.map(|it| contract::word(it, &["id"]).to_owned()));
        ensure!(shown.len() == self.replicas, "{} has {} running tasks", self.name, shown.len());
        let entries = (0..NODES).filter(|node| !sick.contains(node)).cycle().take(CONNECTIONS);
        let entries = Vec::from_iter(
            entries.map(|it| SocketAddr::from((site.nodes[it].host.addr(), self.port))),
        );
        let ask_all = || entries.iter().map(ask).collect::<anyhow::Result<BTreeSet<_>>>();
        let answered = site.cluster.client.netns().run(ask_all)??;
        ensure!(
            answered == shown,
            "{}: {shown:?} are shown as running, {answered:?} answer",
            self.name
        );
        Ok(())
    }
}

fn ask(addr: &SocketAddr) -> anyhow::Result<String> {
    let mut answer = String::new();
    TcpStream::connect_timeout(addr, CONNECTION_TIMEOUT)
        .and_then(|mut stream| {
            stream.set_read_timeout(Some(CONNECTION_TIMEOUT))?;
            stream.read_to_string(&mut answer)
        })
        .with_context(|| format!("a connection to {addr} failed"))?;
    Ok(answer.trim().to_owned())
}

/// Checks what must hold at every moment of a fault.
pub(super) fn nothing_is_worse(
    site: &Site,
    sickness: Sickness,
    sick: &[usize],
) -> anyhow::Result<()> {
    for (node, machine) in site.nodes.iter().enumerate() {
        let may_exit =
            sick.contains(&node) && matches!(sickness, Sickness::FullDisk | Sickness::OldState);
        ensure!(!machine.supervise()? || may_exit, "the daemon of {} has exited", machine.name());
    }
    if sickness == Sickness::Clone {
        site.spare.supervise()?;
        let running = site.spare.containers()?;
        ensure!(running.is_empty(), "the clone runs {running:?}");
    }
    // There may be no leader to ask for a moment.
    let nodes = site.manager_except(sick).and_then(|it| list(it, &contract::node_ls()));
    for node in nodes.unwrap_or_default().iter().filter(|it| it["status"] == "down") {
        let name = contract::word(node, &["hostname"]);
        let is_away = sick.contains(&site.index_of(name)?) && !sickness.spares_tasks();
        ensure!(is_away, "{name} could serve, and was marked down");
    }
    Ok(())
}

/// Checks that a node is listed with a condition.
pub(super) fn is_shown(site: &Site, node: usize, condition: &str) -> anyhow::Result<()> {
    let nodes = list(site.manager_except(&[node])?, &contract::node_ls())?;
    let row = nodes
        .iter()
        .find(|it| it["hostname"] == site.nodes[node].name())
        .context("no such node")?;
    let conditions = contract::rows(&row["conditions"]);
    ensure!(conditions.iter().any(|it| it == condition), "{condition} is not shown: {row}");
    Ok(())
}

/// Checks that all nodes are shown as healthy, and all managers as voting.
pub(super) fn all_are_healthy(site: &Site) -> anyhow::Result<()> {
    let nodes = list(site.manager_except(&[])?, &contract::node_ls())?;
    let is_healthy = |node: &&serde_json::Value| {
        node["status"] == "ready"
            // It stays for minutes, so that somebody sees it.
            && contract::rows(&node["conditions"]).iter().all(|it| it == "duplicate-identity")
    };
    let votes =
        |node: &&serde_json::Value| node["manager"] == "leader" || node["manager"] == "reachable";
    let counts = (nodes.iter().filter(is_healthy).count(), nodes.iter().filter(votes).count());
    ensure!(counts == (NODES, MANAGERS), "not all nodes are healthy: {nodes:?}");
    Ok(())
}

/// Running containers, each with its node.
pub(super) type Containers = BTreeSet<(String, usize)>;

/// Returns the slot of a container, such as `web.1`.
fn slot(container: &str) -> &str {
    container.rsplit_once('.').map_or(container, |(slot, _)| slot)
}

/// Checks that each slot has one container again, and no other runs.
pub(super) fn same_slots(before: &Containers, after: &Containers) -> anyhow::Result<()> {
    let [before, after] =
        [before, after].map(|it| Vec::from_iter(it.iter().map(|(name, _)| slot(name))));
    ensure!(before == after, "these ran before: {before:?}, and these run now: {after:?}");
    Ok(())
}

/// Checks that a fault cost only the containers that it ended itself, and those that can run anywhere
/// and were on a node that could not serve.
pub(super) fn nothing_was_stopped(
    (before, after): (&Containers, &Containers),
    sickness: Sickness,
    sick: &[usize],
) -> anyhow::Result<()> {
    let can_move = |name: &str| is_of(name, WEB.name) || is_of(name, crate::sick::patroni::PROXY);
    for (name, node) in before.difference(after) {
        let was_killed = matches!(sickness, Sickness::HungEngine | Sickness::HungContainerd)
            && is_of(name, WEB.name);
        let had_to_move = can_move(name) && !sickness.spares_tasks();
        // The databases may crash; the others do not write.
        let crashed =
            sickness == Sickness::FullDisk && !is_of(name, WEB.name) && !is_of(name, TIED.name);
        let may_end =
            sick.contains(node) && (sickness.cuts_power() || crashed || was_killed || had_to_move);
        ensure!(may_end, "{name} on n{} worked, and was stopped", node + 1);
        let stayed = after.iter().any(|(next, at)| slot(next) == slot(name) && at == node);
        ensure!(stayed || can_move(name), "{} has left its data on n{}", slot(name), node + 1);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn containers(all: &[(&str, usize)]) -> Containers {
        all.iter().map(|(name, node)| ((*name).to_owned(), *node)).collect()
    }

    #[test]
    fn only_a_sick_node_loses_containers_and_data_stays_where_it_is() {
        let before = containers(&[("web.1.a", 0), ("tied.1.b", 0)]);
        let passes = |after: &[_], sickness, sick| {
            nothing_was_stopped((&before, &containers(after)), sickness, &[sick]).is_ok()
        };
        let moved = [("web.1.c", 1), ("tied.1.b", 0)];
        assert!(passes(&moved, Sickness::Pause, 0));
        assert!(!passes(&moved, Sickness::Pause, 1));
        assert!(!passes(&moved, Sickness::StalledDisk, 0));
        let restarted = [("web.1.a", 0), ("tied.1.c", 0)];
        assert!(!passes(&restarted, Sickness::Pause, 0));
        assert!(passes(&restarted, Sickness::OldState, 0));
        assert!(!passes(&[("web.1.a", 0), ("tied.1.c", 1)], Sickness::OldState, 0));
    }

    #[test]
    fn a_second_container_in_a_slot_is_found() {
        let before = containers(&[("tied.1.a", 0)]);
        assert!(same_slots(&before, &containers(&[("tied.1.b", 0)])).is_ok());
        assert!(same_slots(&before, &containers(&[("tied.1.a", 0), ("tied.1.b", 1)])).is_err());
    }
}
