//! Runs Traefik. Its Swarm provider reads the labels from a mock of Docker's API.

use super::answer::Answer;
use super::cases::Deployment;
use super::client::Client;
use super::labels::{Labels, PRIVATE_ENTRY_POINTS};
use super::middlewares::OF_CLUSTER;
use super::requests::{Request, TRUSTED_PROXY};
use super::servers::{self, AUTH, Head, task_address};
use crate::tests::fixture::TIMEOUT;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::net::UnixListener;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};

/// How often Traefik lists the services, and how often the test checks whether it has.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) async fn version(program: &Path) -> String {
    let output = Command::new(program).arg("version").output().await.unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().find_map(|line| line.strip_prefix("Version:")).unwrap().trim().to_owned()
}

/// Returns Traefik's answers to all requests.
pub(super) async fn ask(program: &Path, deployments: &[Deployment]) -> Vec<Answer> {
    let mut answers = Vec::new();
    for same in deployments.chunk_by(|one, next| one.default_tls == next.default_tls) {
        let mut traefik = Traefik::start(program, same[0].default_tls);
        for (number, deployment) in same.iter().enumerate() {
            traefik.deploy(number, deployment).await;
            for request in &deployment.requests {
                let answer = traefik.client.ask(request).await;
                assert!((200..500).contains(&answer.status), "{answer:?}\n{deployment}{request}");
                answers.push(answer);
            }
        }
        traefik.process.kill().await.unwrap();
    }
    answers
}

struct Traefik {
    dir: TempDir,
    process: Child,
    services: Arc<Mutex<Vec<Labels>>>,
    client: Client,
}

impl Traefik {
    fn start(program: &Path, default_tls: bool) -> Self {
        let (dir, client) = (tempfile::tempdir().unwrap(), Client::new());
        let path = |name: &str| dir.path().join(name).display().to_string();
        fs::write(path("tls.pem"), client.certificate.bundle()).unwrap();
        // JSON is YAML.
        fs::write(path("file.yaml"), file_provider(&path("tls.pem")).to_string()).unwrap();
        let services = Arc::default();
        tokio::spawn(docker(UnixListener::bind(path("api.sock")).unwrap(), Arc::clone(&services)));
        let mut command = Command::new(program);
        command.env_clear().current_dir(&dir).kill_on_drop(true).stdin(Stdio::null()).args([
            "--global.checkNewVersion=false",
            "--global.sendAnonymousUsage=false",
            "--log.level=ERROR",
            "--log.noColor=true",
            "--providers.providersThrottleDuration=1ms",
            &format!("--providers.file.filename={}", path("file.yaml")),
            &format!("--providers.swarm.endpoint=unix://{}", path("api.sock")),
            &format!("--providers.swarm.refreshSeconds={}ms", POLL_INTERVAL.as_millis()),
        ]);
        let private = PRIVATE_ENTRY_POINTS.iter().map(|(name, _)| *name).zip(9000..);
        for (name, port) in [("web", 80), ("websecure", 443)].into_iter().chain(private) {
            command.arg(format!("--entrypoints.{name}.address=127.0.0.1:{port}"));
            command
                .arg(format!("--entrypoints.{name}.forwardedHeaders.trustedIPs={TRUSTED_PROXY}"));
        }
        command.args(default_tls.then_some("--entrypoints.websecure.http.tls=true"));
        let log = fs::File::create(path("log")).unwrap();
        let process = command.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap();
        Self { dir, process, services, client }
    }

    /// Replaces all services, and waits until Traefik routes to the new ones on both ports.
    async fn deploy(&mut self, number: usize, deployment: &Deployment) {
        let host = format!("deployment-{number}.invalid");
        let mut marker = Labels::new();
        let mut set = |key: &str, value: &str| {
            marker.insert(format!("traefik.http.{key}"), value.to_owned());
        };
        for (router, entry_point) in [("plain", "web"), ("secure", "websecure")] {
            set(&format!("routers.{router}.rule"), &format!("Host(`{host}`)"));
            set(&format!("routers.{router}.priority"), "100000");
            set(&format!("routers.{router}.entrypoints"), entry_point);
            // The second one makes the router wait for the file provider.
            set(&format!("routers.{router}.middlewares"), "marker,password@file");
        }
        set("routers.secure.tls", "true");
        set("middlewares.marker.redirectregex.regex", ".+");
        set("middlewares.marker.redirectregex.replacement", "/deployed");
        set("services.marker.loadbalancer.server.port", "1");
        *self.services.lock() = deployment.services.iter().cloned().chain([marker]).collect();
        let log = || fs::read_to_string(self.dir.path().join("log")).unwrap();
        let (begun, known) = (Instant::now(), log().len());
        for tls in [false, true] {
            let request = Request::get(&host, tls);
            while self.client.ask(&request).await.field("location") != Some("/deployed") {
                assert!(begun.elapsed() < TIMEOUT, "Traefik has not read the labels: {}", log());
                sleep(POLL_INTERVAL).await;
            }
        }
        // Traefik drops a router that it cannot read, and the cases would test less than it seems.
        // At its start, one provider's routers may briefly lack the other's middlewares.
        let errors = log().split_off(known);
        assert!(errors.is_empty() || number == 0, "Traefik rejects\n{deployment}{errors}");
    }
}

/// Traefik has no name server here.
fn resolve(value: &str) -> String {
    value.replace("//auth:", &format!("//{AUTH}:"))
}

fn file_provider(certificate: &str) -> Value {
    let mut middlewares = json!({});
    for (name, labels) in OF_CLUSTER {
        for (key, value) in *labels {
            let (kind, option) = key.split_once('.').unwrap();
            middlewares[name][kind][option] = match option {
                "address" | "realm" => json!(resolve(value)),
                _ => json!(value.split(',').collect::<Vec<_>>()),
            };
        }
    }
    let default =
        json!({ "defaultCertificate": { "certFile": certificate, "keyFile": certificate } });
    json!({ "http": { "middlewares": middlewares }, "tls": { "stores": { "default": default } } })
}

async fn docker(socket: UnixListener, services: Arc<Mutex<Vec<Labels>>>) {
    while let Ok((stream, _)) = socket.accept().await {
        let services = Arc::clone(&services);
        tokio::spawn(servers::serve(stream, move |request| respond(request, &services.lock())));
    }
}

fn respond(request: &Head, services: &[Labels]) -> String {
    let target = request.second_word();
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let body = match path.rsplit('/').next().unwrap() {
        "version" => json!({ "ApiVersion": "1.44" }).to_string(),
        "networks" => json!([{ "Id": "net", "Name": "net" }]).to_string(),
        "services" => services.iter().enumerate().map(service).collect::<Value>().to_string(),
        "tasks" => {
            let number = (0..).find(|number| query.contains(&format!("service-{number}"))).unwrap();
            let address = format!("{}/16", task_address(number));
            let networks = json!([{ "Network": { "ID": "net" }, "Addresses": [address] }]);
            let status = json!({ "State": "running" });
            json!([{ "ID": "task", "Status": status, "NetworksAttachments": networks }]).to_string()
        }
        _ => String::new(),
    };
    let length = body.len();
    format!("HTTP/1.1 200 OK\r\napi-version: 1.44\r\ncontent-length: {length}\r\n\r\n{body}")
}

fn service((number, labels): (usize, &Labels)) -> Value {
    let labels: Value = labels.iter().map(|(key, value)| (key, resolve(value))).collect();
    json!({ "ID": format!("service-{number}"), "Spec": { "Name": format!("s{number}"), "Labels": labels } })
}
