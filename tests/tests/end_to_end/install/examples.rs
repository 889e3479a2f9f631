//! Runs what is in `examples/`. The stacks' images have Debian's builds of their programs.

use anyhow::ensure;
use std::fs;
use std::path::Path;
use weft_tests::applications::Images;
use weft_tests::{Cluster, Docker, http_request};

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples");

/// Recipes, and the names under which the examples use them.
const IMAGES: [(&str, &str); 6] = [
    ("miniflux", "miniflux/miniflux:2.3.3"),
    ("postgres", "postgres:17.6-bookworm"),
    ("nginx-site", "nginx:1.27"),
    ("caddy", "caddy:2"),
    ("prometheus", "prom/prometheus:v3.5.0"),
    ("node-exporter", "prom/node-exporter:v1.9.1"),
];

#[test]
fn the_example_stacks_are_deployed_and_do_what_they_say() -> anyhow::Result<()> {
    let cluster = Cluster::start("examples", 1, 0)?.with_short_releases()?;
    let node = cluster.first_manager();
    let docker = Docker::start(&cluster.rig, node)?;
    Images::from_recipes(IMAGES.map(|(recipe, _)| recipe))?.load(IMAGES, &docker)?;
    node.stop_daemon()?;
    node.start_daemon_with(&["--container-engine", &docker.socket().display().to_string()])?;
    node.wait_ready(cluster.timeout())?;
    let weft = |args: &[&str]| node.weft_ok_within(cluster.timeout(), args);
    let deploy = |dir: &Path, name: &str| {
        weft(&["stack", "deploy", "-c", &dir.join("compose.yaml").display().to_string(), name])
    };
    let serves = |url: &str, options: &[&str], text: &str| {
        let page = || http_request(&cluster.client, node, url, options).ok();
        cluster.wait(url, || page().filter(|page| page.text.contains(text)))
    };

    let (examples, site) = (Path::new(EXAMPLES), tempfile::tempdir()?);
    fs::copy(examples.join("site/compose.yaml"), site.path().join("compose.yaml"))?;
    fs::write(
        site.path().join(".env"),
        "DOMAIN=feeds.test\nDB_PASSWORD=hunter2\nADMIN_PASSWORD=letmein\n",
    )?;
    // No certificate comes from there, so the site is asked without TLS.
    let acme = "cluster update --acme-email ops@a.test --acme-directory https://127.0.0.1:1/dir";
    weft(&acme.split(' ').collect::<Vec<_>>())?;
    weft(&["backup", "target", "add", "offsite", "node://n1"])?;
    deploy(site.path(), "site")?;
    serves("http://feeds.test/v1/me", &["--user", "admin:letmein"], r#""is_admin":true"#)?;
    let tasks = weft(&["service", "ps", "site_web"])?;
    ensure!(!tasks.contains("Failed"), "{tasks}");
    cluster
        .wait("a backup", || weft(&["backup", "ls"]).ok().filter(|it| it.contains("site_data")))?;

    deploy(&examples.join("from-swarm"), "shop")?;
    serves("http://shop.example.com/", &[], "Welcome to nginx")?;
    serves("http://shop.example.com/api/cart", &[], "path=/cart")?;

    deploy(&examples.join("monitoring"), "monitoring")?;
    for query in ["up{job='weft',instance='n1'} == 1", "node_filesystem_size_bytes{instance='n1'}"]
    {
        let ask = [
            "exec",
            "monitoring_prometheus",
            "--",
            "promtool",
            "query",
            "instant",
            "http://localhost:9090",
            query,
        ];
        cluster.wait(query, || weft(&ask).ok().filter(|samples| samples.contains("=>")))?;
    }
    let rules = weft(&[
        "exec",
        "monitoring_prometheus",
        "--",
        "curl",
        "-fsS",
        "localhost:9090/api/v1/rules",
    ])?;
    ensure!(rules.contains("WeftKernelTableFull"), "{rules}");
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
