//! The console that a team shares: behind an HTTPS route, with passwords, sessions and a shell.

use super::console::at_version;
use anyhow::{Context, ensure};
use serde_json::json;
use weft_rig::Host;
use weft_tests::{Cluster, HttpResponse, http_request, self_signed_certificate};

const SITE: &str = "https://ops.example.com";

/// Opens a WebSocket, types its last argument, and prints what arrives until it is closed.
const SHELL_CLIENT: &str = r#"
import socket, ssl, sys
addr, root, path, origin, cookie, keys = sys.argv[1:]
tls = ssl.create_default_context(cafile=root)
server = tls.wrap_socket(socket.create_connection((addr, 443), 30), server_hostname="ops.example.com")
server.sendall(f"GET {path} HTTP/1.1\r\nHost: ops.example.com\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
    f"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
    f"Origin: {origin}\r\nCookie: {cookie}\r\n\r\n".encode())
seen = server.recv(1 << 16)
if seen.startswith(b"HTTP/1.1 101"):
    for kind, data in [(0x81, b'{"rows":30,"columns":90}'), (0x82, keys.encode())]:
        server.sendall(bytes([kind, 0x80 | len(data), 0, 0, 0, 0]) + data)
    while b'"ended"' not in seen and (more := server.recv(1 << 16)):
        seen += more
print(seen.decode(errors="replace"))
"#;

fn weft(cluster: &Cluster, command: &str) -> anyhow::Result<String> {
    let args: Vec<_> = command.split_whitespace().collect();
    Ok(cluster.first_manager().weft_ok(&args)?.trim().to_owned())
}

/// A browser outside of the cluster, whose DNS leads to a worker.
#[derive(Clone)]
struct Browser<'a> {
    cluster: &'a Cluster,
    root: String,
    origin: &'a str,
    cookie: String,
}

impl Browser<'_> {
    fn node(&self) -> &Host {
        &self.cluster.workers[0]
    }

    fn send(&self, path: &str, options: &[&str]) -> anyhow::Result<HttpResponse> {
        let (origin, cookie) =
            (format!("origin: {}", self.origin), format!("cookie: {}", self.cookie));
        let options = [&["--cacert", &self.root, "-H", &origin, "-H", &cookie], options].concat();
        http_request(&self.cluster.client, self.node(), &format!("{SITE}{path}"), &options)
    }

    fn status(&self, path: &str) -> anyhow::Result<u16> {
        Ok(self.send(path, &[])?.status)
    }

    fn scale(&self, service: &str) -> anyhow::Result<u16> {
        let path = format!("/api/services/{service}/scale");
        // Over HTTP/2, curl fails if a refusal ends the stream before it has sent the body.
        let options = ["--http1.1", "-d", r#"{"replicas": 2}"#];
        let checked = self.send(&format!("{path}?check=true"), &options)?.text;
        let body = checked.lines().last().unwrap_or_default();
        Ok(self.send(&at_version(&path, body), &options)?.status)
    }

    fn sign_in(&self, user: &str, password: &str) -> anyhow::Result<Self> {
        let body = json!({"user": user, "password": password}).to_string();
        // The audit log must have the real address.
        let response =
            self.send("/api/sign-in/password", &["-d", &body, "-H", "x-real-ip: 192.0.2.1"])?;
        let cookie = response.header("set-cookie").with_context(|| response.text.clone())?;
        Ok(Browser {
            cookie: cookie.split(';').next().unwrap_or_default().to_owned(),
            ..self.clone()
        })
    }

    /// Creates a user with these options, and signs in.
    fn new_user(&self, name: &str, options: &str) -> anyhow::Result<(Self, String)> {
        let dir = self.cluster.first_manager().dir();
        weft(self.cluster, &format!("user create {name} {options} --out {}", dir.display()))?;
        let password = weft(self.cluster, &format!("user password {name}"))?;
        // The manager of this browser may be another one, and a moment behind.
        let browser = self.cluster.wait("a session", || self.sign_in(name, &password).ok())?;
        Ok((browser, password))
    }

    fn shell(&self, task: &str, keys: &str) -> anyhow::Result<String> {
        let (addr, path) =
            (self.node().addr().to_string(), format!("/api/tasks/{task}/shell?rows=24&columns=80"));
        let args = [
            "python3",
            "-c",
            SHELL_CLIENT,
            &addr,
            &self.root,
            &path,
            self.origin,
            &self.cookie,
            keys,
        ];
        Ok(self.cluster.client.sh(&args)?.combined())
    }

    fn wait_signed_out(&self) -> anyhow::Result<()> {
        self.cluster.wait("the end of a session", || {
            (self.status("/api/routes").ok()? == 401).then_some(())
        })
    }
}

#[test]
fn a_team_signs_in_over_https_with_their_own_permissions_until_their_sessions_end()
-> anyhow::Result<()> {
    let cluster = Cluster::start("team", 2, 1)?;
    let (root, pem) = self_signed_certificate(cluster.first_manager(), "site")?;
    weft(&cluster, &format!("secret create site {pem}"))?;
    weft(&cluster, "service create --name web -- sleep 1000")?;
    weft(&cluster, "service create --name shop_api --label weft.stack=shop -- sleep 1000")?;
    weft(&cluster, "console enable typo.example.com --tls site")?;
    ensure!(weft(&cluster, "console enable ops.example.com --tls site")?.ends_with(SITE));
    let stranger = Browser { cluster: &cluster, root, origin: SITE, cookie: String::new() };
    cluster.wait("the page", || (stranger.status("/").ok()? == 200).then_some(()))?;
    let plain = http_request(&cluster.client, stranger.node(), "http://ops.example.com/", &[])?;
    assert_eq!(plain.status, 308);
    assert_eq!((stranger.status("/api/routes")?, stranger.scale("web")?), (401, 401));

    let (ada, password) = stranger.new_user("ada", "--role admin")?;
    ensure!(stranger.sign_in("ada", "wrong").is_err());
    each_user_has_their_own_permissions(&stranger, &ada)?;
    let audit = weft(&cluster, "audit --actor user/ada")?;
    let from = format!("console {}", cluster.client.addr());
    for change in ["signed in", "changed service web", "exec"] {
        let is_it = |line: &str| line.contains(change) && line.contains(&from);
        ensure!(audit.lines().any(is_it), "no {change} in {audit}");
    }

    for manager in &cluster.managers {
        manager.kill_daemon()?;
        manager.start_daemon()?;
    }
    cluster.wait("the session after restarts", || {
        (ada.status("/api/audit").ok()? == 200).then_some(())
    })?;
    sessions_end(&stranger, &ada, &password)?;
    weft(&cluster, "console disable")?;
    cluster
        .wait("the end of the route", || (stranger.status("/").ok() != Some(200)).then_some(()))?;
    cluster.down()
}

fn each_user_has_their_own_permissions(
    stranger: &Browser<'_>,
    ada: &Browser<'_>,
) -> anyhow::Result<()> {
    let (vera, _) = stranger.new_user("vera", "--role viewer")?;
    let (sam, _) = stranger.new_user("sam", "--role operator --stack shop")?;
    let foreign = Browser { origin: "https://shop.example.com", ..ada.clone() };
    assert_eq!(
        [&foreign, &vera, &sam].map(|user| user.scale("web").ok()),
        [403, 403, 404].map(Some)
    );
    assert_eq!(
        [ada, &vera, &sam].map(|user| user.status("/api/audit").ok()),
        [200, 403, 403].map(Some)
    );
    assert_eq!((ada.scale("web")?, sam.scale("shop_api")?), (200, 200));

    let keys = "echo $((6 * 7))-$WEFT_SERVICE_NAME; stty size; exit 3\r";
    let screen = ada.shell("web.1", keys)?;
    for text in ["42-web", "30 90", "exited with code 3"] {
        ensure!(screen.contains(text), "no {text} in {screen}");
    }
    for (user, refusal) in
        [(&foreign, " 403 "), (stranger, " 401 "), (&vera, "not permitted"), (&sam, "web.1")]
    {
        let screen = user.shell("web.1", keys)?;
        ensure!(screen.contains(refusal) && !screen.contains("42-web"), "{screen}");
    }
    Ok(())
}

fn sessions_end(
    stranger: &Browser<'_>,
    laptop: &Browser<'_>,
    password: &str,
) -> anyhow::Result<()> {
    let cluster = stranger.cluster;
    let phone = cluster.wait("a second session", || stranger.sign_in("Ada ", password).ok())?;
    let sessions = cluster.query_json(&["user", "sessions", "ada", "--format", "json"])?;
    let first = sessions[0]["id"].as_str().context("no session")?;
    // An open shell ends with its session.
    let screen = std::thread::scope(|scope| {
        let shell = scope.spawn(|| laptop.shell("web.1", "touch /tmp/open\r"));
        cluster.wait("the shell", || weft(cluster, "exec web.1 ls /tmp/open").ok())?;
        weft(cluster, &format!("user sign-out ada {first}"))?;
        shell.join().ok().context("it panicked")?
    })?;
    ensure!(screen.contains("\"ended\""), "{screen}");
    laptop.wait_signed_out()?;
    assert_eq!(phone.status("/api/routes")?, 200);
    assert_eq!(phone.send("/api/sign-out", &["-d", ""])?.status, 204);
    phone.wait_signed_out()?;

    let again = stranger.sign_in("ada", password)?;
    weft(cluster, "user password ada")?;
    again.wait_signed_out()?;
    ensure!(stranger.sign_in("ada", password).is_err());
    let logs = cluster.first_manager().weft(&["service", "logs", "weft-console"])?.combined();
    let logs = cluster.rig.log_tails() + &logs;
    ensure!(!logs.contains(password) && logs.contains("wrong username or password from"), "{logs}");
    Ok(())
}
