//! A service with `network_mode: service:NAME` runs in that service's network, and nowhere else.

use anyhow::ensure;
use std::fs;
use std::process::Command;
use tempfile::TempDir;
use weft_rig::{Host, Rig};
use weft_tests::{Cluster, Docker};

/// `vpn` is healthy after a while, and has then changed its hosts file, as a VPN client does. `app`
/// serves what that file had at its start, and outlives a stop signal on request.
const STACK: &str = r#"
services:
  vpn:
    image: box:1
    pull_policy: never
    stop_signal: KILL
    cap_add: [NET_ADMIN]
    dns: RESOLVER
    ports: ["8080:80"]
    environment: [VERSION=vpn-1]
    command: [sh, -c, "sleep 1; echo 192.0.2.9 $$VERSION >>/etc/hosts; : >/up; exec sleep 1000"]
    healthcheck: {test: "test -e /up", interval: 200ms, retries: 100}
    deploy: {restart_policy: {delay: 100ms}}
  app:
    image: box:1
    pull_policy: never
    network_mode: service:vpn
    depends_on: {vpn: {condition: service_healthy}}
    stop_grace_period: 5m
    environment: [VERSION=app-1]
    command:
      - sh
      - -c
      - |
        trap 'test -e /linger || exit 0' TERM
        echo $$VERSION $$(busybox hostname) $$(busybox tail -1 /etc/hosts) >/index.html
        httpd -p 80 -h /
        while :; do sleep 0.1; done
    deploy: {restart_policy: {delay: 100ms}}
"#;

/// A manager, a worker with an engine, and a resolver outside that only records its queries.
struct Site {
    // Dropped before the cluster, whose rig removes its files.
    engine: Docker,
    cluster: Cluster,
    resolver: Host,
    dir: TempDir,
}

impl Site {
    fn start(
        name: &str,
        engine: fn(&Rig, &Host) -> anyhow::Result<Docker>,
    ) -> anyhow::Result<Self> {
        let cluster = Cluster::start(name, 1, 1)?.with_short_releases()?;
        let worker = &cluster.workers[0];
        let engine = engine(&cluster.rig, worker)?;
        engine.import("box:1", &[("etc/passwd", "root:x:0:0::/:/bin/sh\n")], &["ENV PATH=/bin"])?;
        worker.stop_daemon()?;
        worker
            .start_daemon_with(&["--container-engine", &engine.socket().display().to_string()])?;
        worker.wait_ready(cluster.timeout())?;
        let resolver = cluster.rig.host("resolver")?;
        Ok(Site { engine, cluster, resolver, dir: tempfile::tempdir()? })
    }

    fn deploy(&self, vpn: &str, app: &str) -> anyhow::Result<String> {
        let text = STACK.replace("RESOLVER", &self.resolver.addr().to_string());
        let file = self.dir.path().join("compose.yaml");
        fs::write(&file, text.replace("vpn-1", vpn).replace("app-1", app))?;
        let line = format!("stack deploy -c {} shop", file.display());
        self.cluster.command(&line, "")
    }

    /// Returns the running container of a service.
    fn container(&self, service: &str) -> anyhow::Result<String> {
        let filter = format!("label=weft.service=shop_{service}");
        let ids = self.engine.run(&["ps", "-q", "--filter", &filter])?;
        ensure!(ids.lines().count() == 1, "{service} has the containers {ids:?}");
        Ok(ids.trim().to_owned())
    }

    fn exec(&self, container: &str, script: &str) -> anyhow::Result<String> {
        self.engine.run(&["exec", container, "sh", "-c", script])
    }

    fn page(&self) -> anyhow::Result<String> {
        Ok(self.cluster.get(&self.cluster.workers[0], 8080)?.trim().to_owned())
    }

    /// Kills a container, and waits until another `app` serves the same page.
    fn kill(
        &self,
        service: &str,
        meanwhile: impl FnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let (app, page) = (self.container("app")?, self.page()?);
        self.engine.run(&["kill", &self.container(service)?])?;
        meanwhile()?;
        self.cluster.wait(&format!("the page after the kill of {service}"), || {
            let is_new = self.container("app").is_ok_and(|new| new != app);
            (is_new && self.page().is_ok_and(|new| new == page)).then_some(())
        })
    }
}

fn lookups_take_the_owners_routes(site: &Site) -> anyhow::Result<()> {
    let log = site.dir.path().join("queries");
    let mut socat = Command::new("socat");
    socat.args(["-u", "UDP4-RECV:53", &format!("CREATE:{}", log.display())]);
    let mut recorder = site.resolver.spawn(&mut socat)??;
    let (vpn, app) = (site.container("vpn")?, site.container("app")?);
    let arrives = |name: &str| {
        let _ = site.exec(&app, &format!("busybox timeout 1 busybox nslookup {name}.test"));
        fs::read(&log).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(name))
    };
    let route = |verb| format!("busybox ip route {verb} blackhole {}", site.resolver.addr());
    site.cluster.wait("a query", || arrives("direct").then_some(()))?;
    site.exec(&vpn, &route("add"))?;
    ensure!(!arrives("leaked"), "a lookup went around the owner's routes");
    site.exec(&vpn, &route("del"))?;
    recorder.kill()?;
    Ok(recorder.wait().map(drop)?)
}

fn promises_hold(site: Site) -> anyhow::Result<()> {
    site.deploy("vpn-1", "app-1")?;
    assert_eq!(site.page()?, "app-1 shop-vpn-1 192.0.2.9 vpn-1");
    let tasks = site.cluster.command("service ps shop_app", "")?;
    ensure!(tasks.contains("in the network of shop_vpn.1"), "{tasks}");
    lookups_take_the_owners_routes(&site)?;

    // The owner stays through a crash and a release of the joiner.
    let vpn = site.container("vpn")?;
    site.kill("app", || Ok(()))?;
    site.deploy("vpn-1", "app-2")?;
    assert_eq!(site.page()?, "app-2 shop-vpn-1 192.0.2.9 vpn-1");
    assert_eq!(site.container("vpn")?, vpn);

    // The release of the owner ends only once the joiner serves again.
    site.deploy("vpn-2", "app-2")?;
    assert_eq!(site.page()?, "app-2 shop-vpn-1 192.0.2.9 vpn-2");

    let app = site.container("app")?;
    site.exec(&app, ": >/linger")?;
    site.kill("vpn", || {
        site.cluster.wait("the loss of the links", || {
            let links = site.exec(&app, "cat /proc/net/dev").ok()?;
            (!links.contains("eth") && !links.contains("ext")).then_some(())
        })?;
        site.engine.run(&["kill", &app]).map(drop)
    })?;

    // Without managers, a node restarts only the tasks that it has seen recorded as running. The
    // update returns once the worker has a later revision than that record.
    site.cluster.wait_running("shop_app", 1)?;
    site.cluster.command("service update --label-add seen=yes shop_vpn", "")?;
    site.cluster.first_manager().kill_daemon()?;
    site.kill("vpn", || Ok(()))?;
    site.cluster.first_manager().start_daemon()?;
    site.cluster.wait_running("shop_app", 1)?;
    site.cluster.command("stack rm shop", "")?;
    let Site { engine, cluster, .. } = site;
    drop(engine);
    cluster.down()
}

#[test]
fn a_joiner_follows_its_owner_in_docker() -> anyhow::Result<()> {
    promises_hold(Site::start("joindocker", Docker::start)?)
}

#[test]
fn a_joiner_follows_its_owner_in_podman() -> anyhow::Result<()> {
    promises_hold(Site::start("joinpodman", Docker::start_podman)?)
}
