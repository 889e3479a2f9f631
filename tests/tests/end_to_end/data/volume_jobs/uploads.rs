//! A release of a site with uploads loses no request, and a database beside them keeps one writer.

use super::commands::{run, words};
use super::containers::Machine;
use anyhow::{Context, anyhow, ensure};
use std::path::Path;
use std::{fs, thread};
use weft_tests::{Cluster, DebianImage, Docker};

const PYTHON: &str = "/usr/bin/python3";

/// Stores an upload for each request. It starts slowly, so that stopping first would lose some.
const PROGRAM: &str = r#"
import http.server, os, signal, time, uuid

def note(event):
    if "STORE" in os.environ:
        with open(os.environ["STORE"], "a") as store:
            store.write(event + "\n")

def stop(*_):
    note("end")
    os._exit(0)

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        with open(f"/up/{uuid.uuid4()}.png", "w") as upload:
            upload.write("image")
        self.send_response(200)
        self.end_headers()
        self.wfile.write(os.environ["RELEASE"].encode())

signal.signal(signal.SIGTERM, stop)
note("start")
time.sleep(3)
http.server.HTTPServer(("", 80), Handler).serve_forever()
"#;

const STACK: &str = r#"
services:
  web:
    image: site:1
    pull_policy: never
    environment: {RELEASE: NUMBER}
    ports: ["8000:80"]
    volumes: ["./uploads:/up"]
  wiki:
    image: site:1
    pull_policy: never
    environment: {RELEASE: NUMBER, STORE: /up/wiki.sqlite}
    ports: ["8001:80"]
    volumes: ["wiki:/up"]
volumes:
  wiki:
"#;

fn import(docker: &Docker) -> anyhow::Result<()> {
    let python = fs::canonicalize(PYTHON)?;
    let library = Path::new("/usr/lib").join(python.file_name().context("cannot find Python")?);
    let command = format!(r#"CMD ["{PYTHON}", "/serve"]"#);
    let image = DebianImage {
        programs: &[PYTHON, "/usr/bin/cat", "/usr/bin/ls"],
        dirs: &[&library.display().to_string()],
        files: &[("serve", PROGRAM)],
        changes: &[&command],
    };
    docker.import_debian("site:1", &image)
}

#[test]
fn a_release_loses_no_request_for_uploads_and_gives_a_database_one_writer() -> anyhow::Result<()> {
    let cluster = Cluster::start("voverlap", 1, 1)?.with_short_releases()?;
    let worker = Machine::start(&cluster, &cluster.workers[0])?;
    import(&worker.docker)?;
    let (manager, dir) = (cluster.first_manager(), cluster.client.dir().join("shop"));
    fs::create_dir_all(dir.join("uploads"))?;
    let file = dir.join("compose.yaml");
    let deploy = format!("stack deploy -c {} shop", file.display());
    fs::write(&file, STACK.replace("NUMBER", "1"))?;
    run(&cluster, &deploy)?;
    for port in [8000, 8001] {
        cluster.wait_for_responses([manager].into_iter(), port)?;
    }

    fs::write(&file, STACK.replace("NUMBER", "2"))?;
    let dry_run = format!("{deploy} --dry-run");
    let reason = "\"wiki.sqlite\" belongs to a database";
    cluster.wait("the node to report on the files", || {
        let said = manager.weft(&words(&dry_run)).ok()?.stderr;
        (said.contains(reason) && !said.contains("shop_web stops")).then_some(())
    })?;

    let mut answered = 0_usize;
    let deployed = thread::scope(|scope| {
        let deployment = scope.spawn(|| manager.weft(&words(&deploy)));
        while !deployment.is_finished() {
            cluster.get(manager, 8000).context("a request during the release")?;
            answered += 1;
        }
        let output = deployment.join().map_err(|_| anyhow!("the deployment panicked"))??;
        anyhow::Ok(output)
    })?;
    ensure!(deployed.success() && deployed.stderr.contains(reason), "{}", deployed.combined());
    assert_eq!(cluster.get(manager, 8000)?.trim(), "2");
    let uploads = run(&cluster, "exec shop_web /usr/bin/ls /up")?.lines().count();
    assert!(answered > 0 && uploads > answered, "{uploads} uploads of {answered} requests");

    cluster
        .wait("the new wiki", || cluster.get(manager, 8001).ok().filter(|it| it.trim() == "2"))?;
    let store = run(&cluster, "exec shop_wiki /usr/bin/cat /up/wiki.sqlite")?;
    assert_eq!(store, "start\nend\nstart\n");
    drop(worker);
    cluster.down()
}
