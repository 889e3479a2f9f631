//! Updates of a site with one replica and default settings lose no request, good or bad.

use anyhow::ensure;
use std::net::SocketAddr;
use weft_tests::{Cluster, Load, LoadOptions};

const SERVER: &str =
    "[ $BIND ] && exec python3 -m http.server --bind $BIND $PORT; exec weft whoami --port $PORT";

#[test]
fn a_task_that_binds_loopback_fails_and_a_changed_port_loses_no_request() -> anyhow::Result<()> {
    let cluster = Cluster::start("listens", 1, 1)?;
    let manager = cluster.first_manager();
    let weft = |line: &str, more: &[&str]| {
        manager.weft(&line.split_whitespace().chain(more.iter().copied()).collect::<Vec<_>>())
    };
    let succeeds = |line: &str, more: &[&str]| {
        let output = weft(line, more)?;
        ensure!(output.success(), "{line}: {}", output.combined());
        Ok(output.combined())
    };
    succeeds(
        "service create --name web -e PORT=8000 -p 9080:8000 -l traefik.enable=true \
         -l traefik.http.routers.web.rule=PathPrefix(`/`) \
         --update-monitor 1s --rollback-monitor 1s --stop-grace-period 1s",
        &["--", "sh", "-c", SERVER],
    )?;
    let targets = [80, 9080].map(|port| SocketAddr::from((manager.addr(), port)));
    let load = Load::start(cluster.client.netns(), &targets, LoadOptions::default())?;

    // The route follows the target of the published port.
    let moved = "service update web --env-add PORT=8001 --publish-rm 8000 --publish-add 9080:8001";
    let bad =
        weft(moved, &["--env-add", "BIND=127.0.0.1", "--health-cmd=true", "--health-interval=1s"])?;
    let text = bad.combined();
    ensure!(!bad.success() && text.contains("it listens on 127.0.0.1:8001"), "{text}");
    succeeds("service rollback web", &[])?;

    succeeds(moved, &[])?;
    succeeds("service restart web", &[])?;
    let text = succeeds("service rollback web", &[])?;
    ensure!(text.contains("Rolling back web: environment.PORT"), "{text}");

    let report = load.stop()?;
    ensure!(report.succeeded > 0 && report.failed.is_empty(), "{report:?}");
    cluster.down()
}
