//! Deploys a stack whose labels give its containers a host name, with an image that stands in for theirs.

use anyhow::{Context, ensure};
use std::fs;
use std::path::Path;
use weft_tests::{Cluster, DebianImage, Docker, WEBSOCKET_SERVER, WebSocket, http_request};

const PYTHON: &str = "/usr/bin/python3";
/// The first process of a container ignores signals that it has no handler for.
const ENDS: &str = "import os, signal; signal.signal(signal.SIGTERM, lambda *_: os._exit(0))";

fn import(docker: &Docker) -> anyhow::Result<()> {
    let python = fs::canonicalize(PYTHON)?;
    let library = Path::new("/usr/lib").join(python.file_name().context("which Python?")?);
    let command = format!(r#"CMD ["{PYTHON}", "/serve", "2015"]"#);
    let serve = [ENDS, WEBSOCKET_SERVER].concat();
    let image = DebianImage {
        programs: &[PYTHON],
        dirs: &[&library.display().to_string()],
        files: &[("serve", &serve)],
        changes: &[&command],
    };
    docker.import_debian("dockersuccess/webserver", &image)
}

/// Deploys the stack under its own name and then under another one. The worker has this Docker.
pub(crate) fn answers_under_its_name(cluster: &Cluster, docker: &Docker) -> anyhow::Result<()> {
    import(docker)?;
    let manager = cluster.founder();
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("counter.yml").display().to_string();
    fs::write(&file, include_str!("counter.yml"))?;
    let (own, other) = ("app.dockerdemos.com", "count.example.com");
    for (variables, host, unknown) in [("", own, other), (&format!("DOMAIN={other}"), other, own)] {
        fs::write(folder.path().join(".env"), variables)?;
        let deploy = ["stack", "deploy", "-c", &file, "counter"];
        manager.weft_ok_within(cluster.ceiling(), &deploy)?;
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
    manager.weft_ok_within(cluster.ceiling(), &["stack", "rm", "counter"])?;
    Ok(())
}
