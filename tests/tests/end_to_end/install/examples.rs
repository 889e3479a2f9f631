//! Runs what is in `examples/`. The stacks get stand-ins for their images.

use anyhow::ensure;
use std::fs;
use std::path::Path;
use weft_tests::{Cluster, Docker, http_request};

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples");

/// Serves `/www` on the ports of all images.
const SERVE: &str = "#!/bin/sh\ntrap exit TERM\nfor port in 80 5432 8080; do httpd -p $port -h /www; done\n\
    [ ! -d /var/lib/postgresql/data ] || echo row >/var/lib/postgresql/data/table\nsleep 1000000 &\nwait\n";
/// Fails unless the database answers, and the password has reached the secret.
const MIGRATE: &str =
    "#!/bin/sh\nbusybox grep -q :hunter2@ $DATABASE_URL_FILE && wget -q -O - http://db:5432/\n";

fn import(docker: &Docker, image: &str) -> anyhow::Result<()> {
    let files = [
        ("bin/serve", SERVE),
        ("bin/miniflux", MIGRATE),
        ("bin/pg_isready", "#!/bin/sh\nwget -q -O - http://127.0.0.1:5432/\n"),
        ("www/index.html", image),
    ];
    docker.import(image, &files, &[r#"CMD ["serve"]"#, "ENV PATH=/bin"])
}

#[test]
fn the_example_stacks_are_deployed_and_do_what_they_say() -> anyhow::Result<()> {
    let cluster = Cluster::start("examples", 1, 0)?.with_short_releases()?;
    let node = cluster.first_manager();
    let docker = Docker::start(&cluster.rig, node)?;
    for image in
        ["miniflux/miniflux:2.3.3", "postgres:17.6-bookworm", "nginx:1.27", "traefik/whoami:v1.11"]
    {
        import(&docker, image)?;
    }
    for image in ["prom/prometheus:v3.5.0", "prom/node-exporter:v1.9.1"] {
        // The exporter shares the node's ports with the router.
        let idle = r#"ENTRYPOINT ["/bin/sh","-c","trap exit TERM; /bin/sleep 1000000 & wait"]"#;
        docker.import(image, &[], &[idle])?;
    }
    node.stop_daemon()?;
    node.start_daemon_with(&["--container-engine", &docker.socket().display().to_string()])?;
    node.wait_ready(cluster.timeout())?;
    let weft = |args: &[&str]| node.weft_ok_within(cluster.timeout(), args);
    let deploy = |dir: &Path, name: &str| {
        weft(&["stack", "deploy", "-c", &dir.join("compose.yaml").display().to_string(), name])
    };
    let serves = |url: &str, image: &str| {
        let page = || http_request(&cluster.client, node, url, &[]).ok();
        cluster.wait(url, || page().filter(|page| page.text.ends_with(image)))
    };

    let (examples, site) = (Path::new(EXAMPLES), tempfile::tempdir()?);
    fs::copy(examples.join("site/compose.yaml"), site.path().join("compose.yaml"))?;
    fs::write(
        site.path().join(".env"),
        "DOMAIN=feeds.test\nDB_PASSWORD=hunter2\nADMIN_PASSWORD=x\n",
    )?;
    // No certificate comes from there, so the site is asked without TLS.
    let acme = "cluster update --acme-email ops@a.test --acme-directory https://127.0.0.1:1/dir";
    weft(&acme.split(' ').collect::<Vec<_>>())?;
    weft(&["backup", "target", "add", "offsite", "node://n1"])?;
    deploy(site.path(), "site")?;
    serves("http://feeds.test/", "miniflux/miniflux:2.3.3")?;
    ensure!(weft(&["service", "logs", "site_migrate"])?.contains("postgres:17.6-bookworm"));
    cluster
        .wait("a backup", || weft(&["backup", "ls"]).ok().filter(|it| it.contains("site_data")))?;

    deploy(&examples.join("from-swarm"), "shop")?;
    serves("http://shop.example.com/", "nginx:1.27")?;
    serves("http://shop.example.com/api/", "traefik/whoami:v1.11")?;

    deploy(&examples.join("monitoring"), "monitoring")?;
    let inside = |line: &str| weft(&["exec", "monitoring_prometheus", "--", "/bin/sh", "-c", line]);
    let metrics = inside(&format!("/bin/wget -q -O - http://{}:2378/metrics", node.addr()))?;
    ensure!(metrics.contains("weft_"), "{metrics}");
    ensure!(inside("/bin/cat /etc/prometheus/weft.rules.yml")?.contains("alert:"));
    let config = examples.join("monitoring/prometheus.yml").display().to_string();
    let checked = node.sh(&["promtool", "check", "config", "--syntax-only", &config])?;
    ensure!(checked.success(), "{}", checked.combined());
    cluster.down()
}

#[test]
fn the_python_client_scales_a_service() -> anyhow::Result<()> {
    let cluster = Cluster::start("api-client", 1, 0)?;
    let node = cluster.first_manager();
    node.weft_ok(&["service", "create", "--name", "web", "--", "sleep", "1000"])?;
    let script = format!(
        "cd '{EXAMPLES}/..' && export PYTHONPATH='{}' && \
         protoc --proto_path=proto/proto --python_out=\"$PYTHONPATH\" proto/proto/weft/v1/*.proto && \
         /usr/bin/python3 -B examples/api/scale.py '{}' web 3",
        node.dir().display(),
        node.socket().display()
    );
    let ran = node.sh(&["sh", "-c", &script])?;
    ensure!(ran.success(), "{}", ran.combined());
    cluster.wait_running("web", 3)?;
    cluster.down()
}
