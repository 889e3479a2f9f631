//! Deploys a stack with HTTP routes in its labels, using a stub image.

use anyhow::{Context, ensure};
use std::fs;
use std::path::Path;
use weft_tests::{Cluster, DebianImage, Docker, WEBSOCKET_SERVER, WebSocket, http_request};

const PYTHON: &str = "/usr/bin/python3";
/// PID 1 of a container ignores signals that it has no handler for.
const EXIT_ON_SIGTERM: &str =
    "import os, signal; signal.signal(signal.SIGTERM, lambda *_: os._exit(0))";

fn import(docker: &Docker) -> anyhow::Result<()> {
    let python = fs::canonicalize(PYTHON)?;
    let library = Path::new("/usr/lib").join(python.file_name().context("cannot find Python")?);
    let command = format!(r#"CMD ["{PYTHON}", "/serve", "2015"]"#);
    let serve = [EXIT_ON_SIGTERM, WEBSOCKET_SERVER].concat();
    let image = DebianImage {
        programs: &[PYTHON],
        dirs: &[&library.display().to_string()],
        files: &[("serve", &serve)],
        changes: &[&command],
    };
    docker.import_debian("dockersuccess/webserver", &image)
}

/// Deploys the stack with its default host name, and then with another one. The worker uses this
/// Docker.
pub(crate) fn is_served_under_its_host_name(
    cluster: &Cluster,
    docker: &Docker,
) -> anyhow::Result<()> {
    import(docker)?;
    let manager = cluster.first_manager();
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("counter.yml").display().to_string();
    fs::write(&file, include_str!("counter.yml"))?;
    let (own, other) = ("app.dockerdemos.com", "count.example.com");
    for (variables, host, unknown) in [("", own, other), (&format!("DOMAIN={other}"), other, own)] {
        fs::write(dir.path().join(".env"), variables)?;
        let deploy = ["stack", "deploy", "-c", &file, "counter"];
        manager.weft_ok_within(cluster.timeout(), &deploy)?;
        for node in cluster.nodes() {
            let ask = |host| http_request(&cluster.client, node, &format!("http://{host}/"), &[]);
            let page = ask(host)?.text;
            ensure!(page.ends_with("counter\n"), "{}: {page}", node.name());
            assert_eq!(ask(unknown)?.status, 404);
            let at = (node.addr(), 80).into();
            let mut socket = WebSocket::open(&cluster.client, at, host, "/total")?;
            assert_eq!(socket.echo("one more")?, "one more");
        }
    }
    manager.weft_ok_within(cluster.timeout(), &["stack", "rm", "counter"])?;
    Ok(())
}
