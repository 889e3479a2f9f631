//! `weft console` and the API behind its page, with the permissions of the user who runs it.

use anyhow::{Context, ensure};
use serde_json::Value;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use weft_rig::{Host, poll};
use weft_tests::{Cluster, TIMEOUT, weft_binary};

/// A browser that opened the link of `weft console`, on the same machine.
pub(super) struct Page<'a> {
    host: &'a Host,
    console: Child,
    address: String,
    cookie: String,
}

impl<'a> Page<'a> {
    /// Runs the command with these options, and signs in with the link that it prints.
    pub(super) fn open(
        host: &'a Host,
        config: &Path,
        options: &[&str],
    ) -> anyhow::Result<Page<'a>> {
        let mut command = Command::new(weft_binary()?);
        command
            .args(options)
            .arg("console")
            .env("WEFT_CONFIG", config)
            .env_remove("WEFT_SOCKET")
            .env_remove("WEFT_CONTEXT")
            .stdin(Stdio::null())
            .stdout(Stdio::piped());
        let mut console = host.netns().run(move || command.spawn())??;
        let mut link = String::new();
        let reported = console.stdout.take().context("no output")?;
        BufReader::new(reported).read_line(&mut link)?;
        let (address, code) = link
            .trim()
            .split_once("/#sign-in=")
            .with_context(|| format!("no link but {link:?}"))?;
        let mut page = Page { host, console, address: address.to_owned(), cookie: String::new() };
        let entered = page.curl(&["-i", "-d", code], "/api/sign-in")?;
        let cookie = entered
            .lines()
            .find_map(|line| line.strip_prefix("set-cookie: "))
            .with_context(|| format!("no cookie in {entered}"))?;
        page.cookie = cookie.split(';').next().unwrap_or_default().to_owned();
        let again = page.curl(&["-d", code], "/api/sign-in")?;
        ensure!(again.contains("was already used"), "{again}");
        Ok(page)
    }

    /// Returns the response to a request.
    fn curl(&self, options: &[&str], path: &str) -> anyhow::Result<String> {
        let (origin, cookie) =
            (format!("origin: {}", self.address), format!("cookie: {}", self.cookie));
        let url = format!("{}{path}", self.address);
        let fixed = ["curl", "-sN", "-m", "30", "-H", &origin, "-H", &cookie, &url];
        Ok(self.host.sh(&[&fixed[..], options].concat())?.stdout)
    }

    /// Opens the dialog of a change and confirms it. Returns the response with its head.
    fn change(&self, path: &str, body: &str) -> anyhow::Result<String> {
        let checked = self.curl(&["-d", body], &format!("{path}?check=true"))?;
        self.curl(&["-i", "-d", body], &at_version(path, &checked))
    }

    /// Returns what arrives within two seconds, since streams stay open. That may be nothing.
    fn stream(&self, path: &str) -> anyhow::Result<String> {
        self.curl(&["-m", "2"], path)
    }

    /// Returns the first message, which has the whole cluster state.
    pub(super) fn first_message(&self) -> anyhow::Result<Value> {
        let first = poll::until(TIMEOUT, || {
            let reported = self.stream("/api/live").ok()?;
            reported.trim_start().split_once('\n').map(|(first, _)| first.to_owned())
        });
        Ok(serde_json::from_str(&first.context("no message")?)?)
    }
}

impl Drop for Page<'_> {
    fn drop(&mut self) {
        // Killing it leaves nothing behind.
        let _ = self.console.kill();
        let _ = self.console.wait();
    }
}

/// Adds the version from the body of a check to a path. If the check has failed, so will the change.
pub(super) fn at_version(path: &str, checked: &str) -> String {
    let checked: Value = serde_json::from_str(checked).unwrap_or_default();
    let version = checked["version"].as_str().unwrap_or_default();
    format!("{path}?version={}", version.replace(' ', "%20"))
}

fn service<'a>(seen: &'a Value, name: &str) -> Option<&'a Value> {
    seen["services"]["put"].as_array()?.iter().find(|service| service["name"] == name)
}

fn an_admin_sees_everything_and_scales(cluster: &Cluster, config: &Path) -> anyhow::Result<()> {
    let host = cluster.first_manager();
    let socket = host.socket().display().to_string();
    let page = Page::open(host, config, &["--socket", &socket])?;
    let html = page.curl(&["-i"], "/")?;
    ensure!(html.contains("content-security-policy: default-src 'none'"), "{html}");
    let foreign = host.sh(&["curl", "-s", "-m", "30", &format!("{}/api/live", page.address)])?;
    ensure!(foreign.stdout.contains("not signed in"), "{}", foreign.combined());

    let seen = page.first_message()?;
    assert_eq!(seen["me"]["role"], "admin");
    assert_eq!(seen["nodes"]["put"].as_array().map(Vec::len), Some(2));
    assert_eq!(seen["problems"], serde_json::json!([]), "{seen}");
    let web = service(&seen, "web").context("no service")?;
    assert_eq!(web["running"], 2);
    assert_eq!(web["health"], "good");
    let id = web["id"].as_str().context("no ID")?;
    let scaled = page.change(&format!("/api/services/{id}/scale"), "{\"replicas\": 3}")?;
    ensure!(scaled.contains("200 OK"), "{scaled}");
    cluster.wait("the page to show the third task", || {
        let seen = page.first_message().ok()?;
        (service(&seen, "web")?["running"] == 3).then_some(())
    })?;
    let logs = page.stream("/api/logs?target=web&tail=9")?;
    ensure!(logs.lines().all(|line| line.starts_with('{')), "{logs}");
    let audit = page.curl(&[], "/api/audit")?;
    ensure!(audit.contains("web"), "{audit}");
    an_admin_restarts_stops_and_starts(cluster, &page, id)?;
    an_admin_sees_and_removes_a_volume(cluster, &page)
}

fn an_admin_restarts_stops_and_starts(
    cluster: &Cluster,
    page: &Page<'_>,
    id: &str,
) -> anyhow::Result<()> {
    let act = |action: &str| -> anyhow::Result<()> {
        let path = format!("/api/services/{id}/{action}");
        let done = page.change(&path, "{}")?;
        ensure!(done.contains("200 OK"), "{action}: {done}");
        Ok(())
    };
    let wait_for_running = |count: u32| {
        cluster.wait("the page to show the number of tasks", || {
            let seen = page.first_message().ok()?;
            (service(&seen, "web")?["running"] == count).then_some(())
        })
    };
    act("restart")?;
    let spec: Value = serde_json::from_str(&page.curl(&[], &format!("/api/services/{id}/spec"))?)?;
    ensure!(spec["settings"].to_string().contains("weft whoami"), "{spec}");
    assert_eq!(spec["rollback"], serde_json::json!({"replaces_tasks": true, "changes": []}));
    act("stop")?;
    wait_for_running(0)?;
    act("start")?;
    wait_for_running(3)
}

fn an_admin_sees_and_removes_a_volume(cluster: &Cluster, page: &Page<'_>) -> anyhow::Result<()> {
    cluster.first_manager().weft_ok(&["volume", "create", "scratch"])?;
    for list in ["routes", "volumes", "images", "secrets", "configs"] {
        let listed = page.curl(&["-i"], &format!("/api/{list}"))?;
        ensure!(listed.contains("200 OK"), "{list}: {listed}");
        ensure!(listed.contains("scratch") == (list == "volumes"), "{list}: {listed}");
    }
    let removed = page.change("/api/volumes/scratch/remove", "{}")?;
    ensure!(removed.contains("200 OK"), "{removed}");
    let left = cluster.first_manager().weft_ok(&["volume", "ls"])?;
    ensure!(!left.contains("scratch"), "{left}");
    Ok(())
}

/// Creates a user with these options, and opens the console as that user.
fn open_as<'a>(
    host: &'a Host,
    config: &Path,
    name: &str,
    options: &[&str],
) -> anyhow::Result<Page<'a>> {
    let bundle = config.join(format!("{name}.weft")).display().to_string();
    let create = ["user", "create", name, "--out", bundle.as_str()];
    host.weft_ok(&[&create[..], options].concat())?;
    let mut import = Command::new(weft_binary()?);
    import.args(["context", "import", bundle.as_str(), "--name", name]).env("WEFT_CONFIG", config);
    let imported = host.run(import)?;
    ensure!(imported.success(), "{}", imported.combined());
    Page::open(host, config, &["--context", name])
}

fn a_user_of_a_stack_cannot_reach_other_services(
    cluster: &Cluster,
    config: &Path,
) -> anyhow::Result<()> {
    let options = ["--role", "operator", "--stack", "shop"];
    let page = open_as(cluster.first_manager(), config, "sam", &options)?;
    ensure!(service(&page.first_message()?, "web").is_none());
    let mut refusals = vec![page.curl(&["-i"], "/api/services/web/spec")?];
    for action in ["restart", "run", "stop", "start", "rollback", "remove"] {
        refusals.push(page.change(&format!("/api/services/web/{action}"), "{}")?);
    }
    let mut disable = Command::new(weft_binary()?);
    disable.args(["--context", "sam", "console", "disable"]).env("WEFT_CONFIG", config);
    let refused = page.host.run(disable)?.combined();
    ensure!(refused.contains("limited to stack shop"), "{refused}");
    for refused in refusals {
        ensure!(refused.starts_with("HTTP/1.1 4"), "{refused}");
    }
    Ok(())
}

fn a_viewer_can_only_read(cluster: &Cluster, config: &Path) -> anyhow::Result<()> {
    let host = cluster.first_manager();
    let page = open_as(host, config, "vera", &["--role", "viewer"])?;
    let seen = page.first_message()?;
    assert_eq!(seen["me"]["role"], "viewer");
    let id = service(&seen, "web").context("no service")?["id"].to_string();
    let scale = format!("/api/services/{}/scale", id.trim_matches('"'));
    let mut refusals = vec![page.change(&scale, "{\"replicas\": 0}")?];
    for path in ["/api/audit", "/api/secrets", "/api/configs"] {
        refusals.push(page.curl(&["-i"], path)?);
    }
    for action in ["restart", "run", "stop", "start", "rollback", "remove"] {
        refusals.push(page.change(&format!("/api/services/web/{action}"), "{}")?);
    }
    for refused in refusals {
        ensure!(refused.contains("403") && refused.contains("not permitted"), "{refused}");
    }
    // The page is notified when the user's permissions are revoked.
    host.weft_ok(&["user", "rm", "vera"])?;
    cluster.wait("the page to deny access", || {
        let reported = page.stream("/api/live").ok()?;
        reported.contains("\"trouble\"").then_some(())
    })
}

#[test]
fn users_see_the_cluster_with_their_own_permissions() -> anyhow::Result<()> {
    let cluster = Cluster::start("console", 1, 1)?;
    let config = tempfile::tempdir()?;
    let create = ["service", "create", "--replicas", "2", "--name", "web"];
    let first_manager = cluster.first_manager();
    first_manager.weft_ok(&[&create[..], &["--", "weft", "whoami"]].concat())?;
    an_admin_sees_everything_and_scales(&cluster, config.path())?;
    a_viewer_can_only_read(&cluster, config.path())?;
    a_user_of_a_stack_cannot_reach_other_services(&cluster, config.path())?;
    let top = first_manager.weft_ok(&["top"])?;
    ensure!(top.starts_with("1/1 managers, leader n1; 2/2 nodes ready"), "{top}");
    ensure!(top.contains("web.3"), "{top}");
    cluster.down()
}
