//! Kills the tasks of a site in turn while no manager runs.

use anyhow::{Context, ensure};
use std::net::SocketAddr;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};
use weft_rig::contract;
use weft_tests::{Cluster, Load, LoadOptions};

/// Time after a kill in which requests may fail.
const GRACE: Duration = Duration::from_secs(1);

/// Makes `kills` kills, one in each `interval`, under requests by published port, route and virtual IP.
///
/// # Errors
/// A request fails that began after the grace, or the managers replace a task at their return.
pub fn without_managers(kills: usize, interval: Duration) -> anyhow::Result<()> {
    let cluster = Cluster::start("unmanaged", 1, 3)?;
    cluster.command("node update --availability drain n1", "")?;
    cluster.command("network create net", "")?;
    let create = "service create --network net --update-monitor 1ms --stop-grace-period 1ms --name";
    let route = "--label traefik.enable=true --label traefik.http.routers.web.rule=PathPrefix(`/`) \
     --label traefik.http.services.web.loadbalancer.server.port=8000";
    cluster.command(
        &format!("{create} web --replicas 2 -p 8000:8000 {route} -- sh -c"),
        "weft whoami & echo $! >/tmp/pid; wait $!",
    )?;
    cluster.command(
        &format!("{create} proxy -p 8001:80 -- socat TCP-LISTEN:80,fork TCP:web:8000"),
        "",
    )?;
    let ids = || {
        let tasks = cluster.query_json(&["service", "ps", "web", "--format", "json"])?;
        ["web.1", "web.2"]
            .iter()
            .map(|name| contract::task_id(&tasks, name).context("no task"))
            .collect::<anyhow::Result<Vec<_>>>()
    };
    let (before, mut targets) = (ids()?, Vec::new());
    for port in [80, 8000, 8001] {
        cluster.wait_for_responses(cluster.workers.iter(), port)?;
        targets.extend(cluster.workers.iter().map(|node| SocketAddr::from((node.addr(), port))));
    }

    cluster.power_off(cluster.first_manager())?;
    for id in before.iter().cycle().take(kills) {
        // Slow enough that a client cannot reach its limit of failures within the grace.
        let options = LoadOptions { pause: GRACE / 10, ..LoadOptions::default() };
        let load = Load::start(cluster.client.netns(), &targets, options)?;
        sleep(GRACE);
        let killed = cluster
            .workers
            .iter()
            .find_map(|node| {
                let mut kill = Command::new("sh");
                kill.args(["-c", "kill -9 $(cat /tmp/pid)"]);
                node.run_in_task(id, kill).ok()?.map(|_| Instant::now())
            })
            .context("the task was not restarted")?;
        sleep(interval.saturating_sub(GRACE));
        let report = load.stop()?;
        let last =
            report.last_failed.map(|at| at.saturating_duration_since(killed)).unwrap_or_default();
        println!(
            "{} requests succeeded and {} failed, the last {last:.2?} after the kill",
            report.succeeded,
            report.failed.len()
        );
        ensure!(last <= GRACE, "{:#?}", report.failed);
    }
    cluster.power_on(cluster.first_manager())?;
    cluster.wait_for_nodes(4)?;
    // Agents send their reports before they start anything.
    cluster.command(&format!("{create} later --mode global -- sleep 999"), "")?;
    ensure!(ids()? == before, "the managers have replaced a task that worked");
    cluster.down()
}
