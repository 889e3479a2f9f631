//! `weft console` and the API behind its page, with the permissions of the user who runs it.

use anyhow::{Context, ensure};
use serde_json::Value;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use weft_rig::Host;
use weft_tests::{Cluster, weft_binary};

/// A browser that opened the link of `weft console`, on the same machine.
struct Page<'a> {
    host: &'a Host,
    console: Child,
    address: String,
    cookie: String,
}

impl<'a> Page<'a> {
    /// Runs the command with these options, and signs in with the link that it prints.
    fn open(host: &'a Host, config: &Path, options: &[&str]) -> anyhow::Result<Page<'a>> {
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

    /// Returns what arrives within two seconds, since streams stay open.
    fn curl(&self, options: &[&str], path: &str) -> anyhow::Result<String> {
        let (origin, cookie) =
            (format!("origin: {}", self.address), format!("cookie: {}", self.cookie));
        let url = format!("{}{path}", self.address);
        let fixed = ["curl", "-sN", "-m", "2", "-H", &origin, "-H", &cookie, &url];
        Ok(self.host.sh(&[&fixed[..], options].concat())?.stdout)
    }

    /// Returns the first message, which has the whole cluster state.
    fn first_message(&self) -> anyhow::Result<Value> {
        let reported = self.curl(&[], "/api/live")?;
        let first = reported.lines().next().context("no message")?;
        Ok(serde_json::from_str(first)?)
    }
}

impl Drop for Page<'_> {
    fn drop(&mut self) {
        // Killing it leaves nothing behind.
        let _ = self.console.kill();
        let _ = self.console.wait();
    }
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
    let foreign = host.sh(&["curl", "-s", "-m", "2", &format!("{}/api/live", page.address)])?;
    ensure!(foreign.stdout.contains("not signed in"), "{}", foreign.combined());

    let seen = page.first_message()?;
    assert_eq!(seen["me"]["role"], "admin");
    assert_eq!(seen["nodes"]["put"].as_array().map(Vec::len), Some(2));
    assert_eq!(seen["problems"], serde_json::json!([]), "{seen}");
    let web = service(&seen, "web").context("no service")?;
    assert_eq!(web["running"], 2);
    assert_eq!(web["health"], "good");
    let id = web["id"].as_str().context("no ID")?;
    let scaled =
        page.curl(&["-i", "-d", "{\"replicas\": 3}"], &format!("/api/services/{id}/scale"))?;
    ensure!(scaled.contains("204"), "{scaled}");
    cluster.wait("the page to show the third task", || {
        let seen = page.first_message().ok()?;
        (service(&seen, "web")?["running"] == 3).then_some(())
    })?;
    let logs = page.curl(&[], "/api/logs?target=web&tail=9")?;
    ensure!(logs.lines().all(|line| line.starts_with('{')), "{logs}");
    let audit = page.curl(&[], "/api/audit")?;
    ensure!(audit.contains("web"), "{audit}");
    Ok(())
}

fn a_viewer_can_only_read(cluster: &Cluster, config: &Path) -> anyhow::Result<()> {
    let host = cluster.first_manager();
    let bundle = config.join("vera.weft").display().to_string();
    host.weft_ok(&["user", "create", "vera", "--role", "viewer", "--out", &bundle])?;
    let mut import = Command::new(weft_binary()?);
    import.args(["context", "import", &bundle, "--name", "vera"]).env("WEFT_CONFIG", config);
    let imported = host.run(import)?;
    ensure!(imported.success(), "{}", imported.combined());
    let page = Page::open(host, config, &["--context", "vera"])?;
    let seen = page.first_message()?;
    assert_eq!(seen["me"]["role"], "viewer");
    let id = service(&seen, "web").context("no service")?["id"].to_string();
    let scale = format!("/api/services/{}/scale", id.trim_matches('"'));
    for refused in
        [page.curl(&["-i", "-d", "{\"replicas\": 0}"], &scale)?, page.curl(&["-i"], "/api/audit")?]
    {
        ensure!(refused.contains("403") && refused.contains("not permitted"), "{refused}");
    }
    // The page is notified when the user's permissions are revoked.
    host.weft_ok(&["user", "rm", "vera"])?;
    cluster.wait("the page to deny access", || {
        let reported = page.curl(&[], "/api/live").ok()?;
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
    let top = first_manager.weft_ok(&["top"])?;
    ensure!(top.starts_with("1/1 managers, leader n1; 2/2 nodes ready"), "{top}");
    ensure!(top.contains("web.3"), "{top}");
    cluster.down()
}
