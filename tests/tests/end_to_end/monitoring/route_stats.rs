//! `weft route stats` names the slow and the failing path, whichever nodes their requests came through.

use anyhow::ensure;
use serde_json::Value;
use weft_tests::Cluster;

const BACKEND: &str = r#"
import http.server, time

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if "/report" in self.path:
            time.sleep(1.5)
        self.send_response(503 if self.path == "/checkout" else 200)
        self.end_headers()
        if self.path == "/events":
            time.sleep(3)

    def log_message(self, *args):
        pass

http.server.ThreadingHTTPServer(("", 8000), Handler).serve_forever()
"#;

/// What curl expands to 130 paths that are fine, a stream, one that is slow and one that fails twice.
const PATHS: [&str; 4] =
    ["/page/[a-z][a-e]", "/events", "/users/17/report?key=hunter2", "/{checkout,checkout}"];

#[test]
fn the_slow_and_the_failing_path_are_found_among_many_on_two_nodes() -> anyhow::Result<()> {
    let cluster = Cluster::start("route-stats", 1, 1)?;
    let (manager, worker) = (cluster.first_manager(), cluster.node("n2")?);
    let create = "service create --name web --label weft.http.host=web.test \
                  --label weft.http.port=8000 -- /usr/bin/python3 -c";
    manager.weft_ok(&create.split_whitespace().chain([BACKEND]).collect::<Vec<_>>())?;
    for node in cluster.nodes() {
        let curl = |option: &str, path: &str| {
            let url = format!("http://{}{path}", node.addr());
            cluster.client.sh_ok(&["curl", option, "--noproxy", "*", "-H", "Host: web.test", &url])
        };
        cluster.wait("the route", || curl("-sSf", "/").ok())?;
        for path in PATHS {
            curl("-sS", path)?;
        }
    }

    let stats = || manager.weft_json(&["route", "stats", "web", "--format", "json"]).ok();
    let checkout = |stats: &Value| {
        let mut paths = stats[0]["failing_paths"].as_array()?.iter();
        paths.find(|path| path["path"] == "GET /checkout").cloned()
    };
    let both = cluster.wait("the requests of both nodes", || {
        stats().filter(|stats| checkout(stats).is_some_and(|path| path["errors"] == 4))
    })?;
    let slowest = &both[0]["slowest_paths"][0];
    ensure!(slowest["path"] == "GET /users/*/report" && slowest["requests"] == 2, "{both}");
    ensure!(both[0]["requests"].as_u64() >= Some(268), "{both}");
    ensure!(both[0]["history"].as_array().is_some_and(|points| !points.is_empty()), "{both}");
    let text = manager.weft_ok(&["route", "stats"])?;
    ensure!(text.contains("GET /users/*/report") && text.contains("GET /checkout"), "{text}");
    ensure!(!text.contains("hunter2"), "{text}");

    cluster.power_off(worker)?;
    let output = manager.weft(&["route", "stats", "web"])?;
    let notes = &output.stderr;
    ensure!(output.success() && notes.contains("no measurements from node n2"), "{notes}");
    cluster.down()
}
