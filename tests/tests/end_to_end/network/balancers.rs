//! Third-party load balancers: in front of the cluster, using the nodes' health checks; inside it,
//! as services that discover backends by DNS; and tasks that expect the PROXY protocol.

use anyhow::{Context, bail, ensure};
use std::net::{IpAddr, SocketAddr};
use std::process::{Child, Command, Stdio};
use weft_proto::defaults::HEALTH_PORT;
use weft_tests::{Cluster, Report};

const FRONT: u16 = 9000;

/// A child process that is killed when dropped.
struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn with_target(name: &str) -> anyhow::Result<Cluster> {
    let cluster = Cluster::start(name, 3, 1)?;
    cluster.first_manager().weft_ok(&["network", "create", "demo"])?;
    service(&cluster, "target", "8000:8000", &[], &["weft", "whoami"])?;
    Ok(cluster)
}

fn service(
    cluster: &Cluster,
    name: &str,
    publish: &str,
    more: &[&str],
    command: &[&str],
) -> anyhow::Result<()> {
    let mut args = vec!["service", "create", "--name", name, "--replicas", "2"];
    args.extend(["--network", "demo", "--publish", publish]);
    args.extend(more);
    args.push("--");
    args.extend(command);
    cluster.first_manager().weft_ok(&args)?;
    Ok(())
}

const UPDATE: &[&str] = &["service", "update", "target", "--force", "--update-monitor", "1s"];
const DRAIN: &[&str] = &["node", "update", "--availability", "drain", "n4"];

/// Sends load to `targets` while `target` is updated twice and a node is drained.
fn under_load(cluster: &Cluster, targets: &[SocketAddr]) -> anyhow::Result<Report> {
    let load = cluster.load(targets)?;
    let start_first = [UPDATE, &["--update-order", "start-first"]].concat();
    let done = [UPDATE, &start_first, DRAIN].into_iter().try_for_each(|change| {
        cluster.first_manager().weft_ok_within(4 * cluster.timeout(), change).map(drop)
    });
    let report = load.stop()?;
    done?;
    println!("{} requests succeeded", report.succeeded);
    ensure!(report.succeeded > 100, "only {}", report.succeeded);
    Ok(report)
}

/// Returns the status and body of a node's health endpoint.
fn health(cluster: &Cluster, node: &str, page: &str) -> anyhow::Result<String> {
    let url = format!("http://{}:{HEALTH_PORT}/{page}", cluster.node(node)?.addr());
    let args = ["curl", "-sS", "--max-time", "10", "-w", "%{http_code}", &url];
    let output = cluster.client.sh(&args)?;
    ensure!(output.success(), "{}", output.combined());
    Ok(output.stdout)
}

/// Without `timeout check`, a health check has only its interval to finish, and a stall of the
/// machine takes down every server at once.
const HAPROXY: &str = "\
defaults
  mode http
  timeout connect 3s
  timeout check 5s
  timeout client 20s
  timeout server 20s
  option redispatch 1
  retries 3
";

#[test]
fn haproxy_in_front_sends_nothing_to_a_drained_node_and_loses_no_request() -> anyhow::Result<()> {
    let cluster = with_target("front")?;
    for node in ["n1", "n4"] {
        assert_eq!(health(&cluster, node, "readyz")?, "ready\n200");
    }
    let manual = include_str!("../../../../docs/guides/published-ports.md");
    let recipe =
        manual.split("```").find_map(|it| it.split_once("  server n1 ")).context("no recipe")?.0;
    let mut config =
        format!("{HAPROXY}frontend f\n  bind :{FRONT}\n  default_backend nodes{recipe}");
    for node in cluster.nodes() {
        config.push_str(&format!("  server {} {}:8000\n", node.name(), node.addr()));
    }
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("haproxy.cfg");
    std::fs::write(&file, config)?;
    let mut haproxy = Command::new("haproxy");
    haproxy.arg("-db").arg("-f").arg(&file);
    haproxy.stdout(Stdio::null()).stderr(Stdio::null());
    let haproxy = KillOnDrop(cluster.client.spawn(&mut haproxy)?.context("haproxy")?);
    let front: SocketAddr = (cluster.client.addr(), FRONT).into();
    let url = format!("http://{front}/");
    cluster
        .wait("a response through haproxy", || weft_tests::get_from(&cluster.client, &url).ok())?;

    let report = under_load(&cluster, &[front])?;
    assert_eq!(report.failed, Vec::<String>::new());
    let drained = cluster.wait("the drained node's health status", || {
        let page = health(&cluster, "n4", "readyz").ok()?;
        page.ends_with("503").then_some(page)
    })?;
    assert_eq!(drained, "this node should get no traffic: it is drained\n503");
    assert_eq!(health(&cluster, "n4", "healthz")?, "ok\n200");
    assert_eq!(health(&cluster, "n1", "readyz")?, "ready\n200");

    // A node without tasks is drained at once, sooner than HAProxy checks it again.
    cluster.command("node update --availability active n4", "")?;
    let (load, checks) = (cluster.load(&[front])?, std::time::Duration::from_secs(3));
    std::thread::sleep(checks);
    cluster.command("node drain n4 --wait", "")?;
    cluster.power_off(cluster.node("n4")?)?;
    std::thread::sleep(checks);
    assert_eq!(load.stop()?.failed, Vec::<String>::new());
    drop(haproxy);
    cluster.down()
}

/// Discovers the tasks of a service by DNS, and health-checks each. Stopping tasks leave DNS first,
/// so the checks can be lenient: with one task left, a single late response would otherwise take
/// down the whole backend.
const INSIDE_HAPROXY: &str = "\
resolvers weft
  nameserver dns 127.0.0.11:53
  hold valid 500ms
  timeout retry 200ms
  timeout resolve 200ms
frontend f
  bind :9000
  default_backend tasks
backend tasks
  retry-on conn-failure empty-response
  server-template task 10 tasks.target:8000 check inter 1s fall 2 rise 1 resolvers weft init-addr none
";

/// HAProxy listens before it has found a backend, and rejects requests until then.
const PROXY_IS_READY: &[&str] = &[
    "--health-cmd",
    "curl -fsS -o /dev/null http://127.0.0.1:9000/",
    "--health-interval",
    "500ms",
    "--health-start-period",
    "2m",
];

/// Configuration for running nginx as a task. The caller appends a server and closes `http`.
const NGINX: &str = "\
pid /tmp/nginx.pid;
error_log stderr;
events {}
http {
  access_log off;
  client_body_temp_path /tmp/body; proxy_temp_path /tmp/proxy;
  fastcgi_temp_path /tmp/fastcgi; uwsgi_temp_path /tmp/uwsgi; scgi_temp_path /tmp/scgi;
";

/// Proxies to the service's virtual IP, by its name.
const INSIDE_NGINX: &str = "\
  server {
    listen 9000;
    resolver 127.0.0.11 valid=1s;
    location / { set $up http://target:8000; proxy_pass $up; }
  }
}
";

#[test]
fn haproxy_and_nginx_inside_find_tasks_and_services_by_name_and_lose_no_request()
-> anyhow::Result<()> {
    let cluster = with_target("inside")?;
    let dir = cluster.first_manager().dir();
    let proxies = [
        ("haproxy", format!("{HAPROXY}{INSIDE_HAPROXY}"), "9001:9000"),
        ("nginx", format!("{NGINX}{INSIDE_NGINX}"), "9002:9000"),
    ];
    for (name, text, publish) in &proxies {
        let file = dir.join(name);
        std::fs::write(&file, text)?;
        let file = file.display().to_string();
        cluster.first_manager().weft_ok(&["config", "create", name, &file])?;
        let config = format!("source={name},target=/run/proxy.conf");
        let command: &[&str] = match *name {
            "haproxy" => &["haproxy", "-db", "-f", "/run/proxy.conf"],
            _ => &["nginx", "-c", "/run/proxy.conf", "-g", "daemon off;"],
        };
        let more = [&["--config", &config], PROXY_IS_READY].concat();
        service(&cluster, name, publish, &more, command)?;
    }
    // Use nodes that are not drained: balancers in front of the cluster have their own test.
    let through: SocketAddr = (cluster.node("n1")?.addr(), 0).into();
    let targets = [9001, 9002].map(|port| SocketAddr::new(through.ip(), port));
    for target in targets {
        let url = format!("http://{target}/");
        cluster.wait("a response through a proxy", || {
            weft_tests::get_from(&cluster.client, &url).ok()
        })?;
    }
    let report = under_load(&cluster, &targets)?;
    if !report.failed.is_empty() {
        let reported = ["service", "logs", "--timestamps", "haproxy"];
        let reported = cluster.first_manager().weft(&reported)?.combined();
        bail!("{:#?}\nHAProxy output:\n{reported}", report.failed);
    }
    cluster.down()
}

/// Requires a PROXY protocol header, and responds with the client address in it.
const PROXY_PROTOCOL_SERVER: &str = "\
  server {
    listen [::]:80 proxy_protocol ipv6only=off;
    location / { return 200 \"$proxy_protocol_addr\"; }
  }
}
";

/// Sends a large response to its first client, and exits.
const ONE_SHOT_SERVER: &str = "\
my $door = IO::Socket::INET->new(LocalPort => 80, Listen => 1) or die $!;
my $caller = $door->accept;
sysread $caller, my $header, 28;
print $caller 'x' x 3_000_000;
";

#[test]
fn tasks_that_expect_the_proxy_protocol_get_the_client_address() -> anyhow::Result<()> {
    let cluster = Cluster::start("introduced", 1, 1)?;
    let first_manager = cluster.first_manager();
    first_manager.weft_ok(&["network", "create", "demo"])?;
    let file = first_manager.dir().join("nginx.conf");
    std::fs::write(&file, format!("{NGINX}{PROXY_PROTOCOL_SERVER}"))?;
    let file = file.display().to_string();
    first_manager.weft_ok(&["config", "create", "nginx", &file])?;
    let config = ["--config", "source=nginx,target=/run/nginx.conf"];
    let nginx = ["nginx", "-c", "/run/nginx.conf", "-g", "daemon off;"];
    let port = "published=8000,target=80,proxy-protocol=v2";
    service(&cluster, "web", port, &config, &nginx)?;
    service(&cluster, "asker", "8001:8000", &[], &["weft", "whoami"])?;
    cluster.wait_running("web", 2)?;
    let tasks = cluster.wait_running("asker", 2)?;

    let client = &cluster.client;
    for node in cluster.nodes() {
        for (at, own) in [
            (IpAddr::from(node.addr()), IpAddr::from(client.addr())),
            (IpAddr::from(node.addr6()), IpAddr::from(client.addr6())),
        ] {
            let url = format!("http://{}/", SocketAddr::new(at, 8000));
            let seen = cluster.wait(&format!("a response from {url}"), || {
                weft_tests::get_from(client, &url).ok()
            })?;
            ensure!(seen == own.to_string(), "{url} saw {seen}");
        }
    }
    // Connections from inside the cluster get the header too.
    for (task, _) in &tasks {
        let own = cluster.in_task_ok(task, &["hostname", "-I"])?;
        let seen = cluster.in_task_ok(task, &["curl", "-sS", "-4", "http://web/"])?;
        ensure!(own.split_whitespace().any(|addr| addr == seen), "{seen} is none of {own}");
    }

    // The last data that a task sends arrives even though the task has exited.
    let port = "published=8002,target=80,proxy-protocol=v2";
    let once = ["--restart-condition", "none"];
    let talker = ["perl", "-MIO::Socket::INET", "-e", ONE_SHOT_SERVER];
    service(&cluster, "talker", port, &once, &talker)?;
    cluster.wait_running("talker", 2)?;
    let listen = format!("exec 3<>/dev/tcp/{}/8002 && wc -c <&3", first_manager.addr());
    let heard = client.sh(&["bash", "-c", &listen])?;
    ensure!(heard.stdout.trim() == "3000000", "{}", heard.combined());
    cluster.down()
}
