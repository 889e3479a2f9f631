//! Deploys the Traefik labels that self-hosted applications recommend, with stand-ins for them.
//!
//! Each file names its source. Only the host names are changed, and the labels are under `deploy`,
//! as Swarm mode needs them, with `traefik.enable`. Where they name no port, it is the one that the
//! stand-in's image exposes.

mod checks;

use anyhow::{Context, ensure};
use checks::{ALONE, Check, HTTPS_ONLY, REFUSED, WORKING};
use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;
use std::{fs, thread};
use weft_tests::{Cluster, Docker, http_request, self_signed_certificate, weft_binary};

const FILES: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/end_to_end/http/traefik_applications");

/// All stacks are deployed at once, so one may wait for the containers of all others.
const DEPLOY_TIMEOUT: Duration = Duration::from_secs(240);

/// What the static configuration of Traefik would have: TLS, and entry points of unusual names.
const SETTINGS: &str = "cluster update --http-tls example.pem \
                        --http-entrypoint-add web_secure=https --http-entrypoint-add secure=https";

#[test]
fn the_labels_that_applications_recommend_work_or_are_refused_by_name() -> anyhow::Result<()> {
    let cluster = Cluster::start("apps", 1, 0)?;
    let manager = cluster.first_manager();
    let _docker = start_docker(&cluster)?;
    let (root, bundle) = self_signed_certificate(manager, "example")?;
    manager.weft_ok(&["secret", "create", "example.pem", &bundle])?;
    manager.weft_ok(&SETTINGS.split_whitespace().collect::<Vec<_>>())?;

    // Alone, a route that asks for a certificate resolver cannot borrow from another route.
    deploy(&cluster, "gotify")?;
    ALONE.run(&cluster, &root)?;

    let outputs = deploy_all(&cluster)?;
    assert_eq!(outputs.len(), WORKING.len() + REFUSED.len(), "a file has no checks");
    let mut failures = Vec::new();
    for (name, checks) in WORKING {
        if let Err(error) = checks.iter().try_for_each(|check| check.run(&cluster, &root)) {
            failures.push(format!("{name}: {error:#}\n{}", outputs[*name]));
        }
    }
    ensure!(failures.is_empty(), "{} do not work:\n\n{}", failures.len(), failures.join("\n"));
    for (name, label, check) in REFUSED {
        ensure!(outputs[*name].contains(label), "{label} is not named: {}", outputs[*name]);
        check.run(&cluster, &root)?;
    }

    manager.weft_ok(&["cluster", "update", "--https-only", "true"])?;
    for check in HTTPS_ONLY {
        let redirect = cluster.wait(check.url, || check.run(&cluster, &root).ok());
        redirect.or_else(|_| check.run(&cluster, &root))?;
    }
    cluster.down()
}

/// Gives the node an engine with the images `stand-in:PORT`, which expose that port.
fn start_docker(cluster: &Cluster) -> anyhow::Result<Docker> {
    let node = cluster.first_manager();
    let docker = Docker::start(&cluster.rig, node)?;
    let files = [("stand-in", include_str!("stand-in.sh"))];
    for port in [3000, 8080, 9000, 9091] {
        let (expose, command) = (format!("EXPOSE {port}"), format!(r#"CMD ["{port}"]"#));
        let changes = [r#"ENTRYPOINT ["/stand-in"]"#, "ENV PATH=/bin", &expose, &command];
        docker.import(&format!("stand-in:{port}"), &files, &changes)?;
    }
    node.stop_daemon()?;
    node.start_daemon_with(&["--container-engine", &docker.socket().display().to_string()])?;
    node.wait_ready(cluster.timeout())?;
    Ok(docker)
}

/// Deploys each file as a stack. Returns what the commands printed, by the name of the stack.
fn deploy_all(cluster: &Cluster) -> anyhow::Result<BTreeMap<String, String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(FILES)? {
        let file = entry?.file_name();
        names.extend(file.to_string_lossy().strip_suffix(".yaml").map(str::to_owned));
    }
    let one = |name: String| Ok((name.clone(), deploy(cluster, &name)?));
    thread::scope(|scope| {
        let running: Vec<_> = names.into_iter().map(|name| scope.spawn(|| one(name))).collect();
        running.into_iter().map(|one| one.join().ok().context("a thread panicked")?).collect()
    })
}

fn deploy(cluster: &Cluster, name: &str) -> anyhow::Result<String> {
    let file = format!("{FILES}/{name}.yaml");
    let manager = cluster.first_manager();
    let mut command = Command::new(weft_binary()?);
    command.arg("--socket").arg(manager.socket()).args(["stack", "deploy", "-c", &file, name]);
    let output = manager.run_within(DEPLOY_TIMEOUT, command)?;
    ensure!(output.success(), "{name}: {}", output.combined());
    Ok(output.combined())
}

impl Check {
    /// `root` is the file of the certificate that the router must present.
    fn run(&self, cluster: &Cluster, root: &str) -> anyhow::Result<()> {
        let parts = self.url.splitn(4, '/').collect::<Vec<_>>();
        let url = format!("{}//{}.example.com/{}", parts[0], parts[2], parts[3]);
        let options = [&["--cacert", root], self.options].concat();
        let response = http_request(&cluster.client, cluster.first_manager(), &url, &options)?;
        let text = &response.text;
        ensure!(self.status.contains(&response.status), "{url}: not {:?}: {text}", self.status);
        for part in self.parts {
            ensure!(
                with_lowercase_names(text).contains(&with_lowercase_names(part)),
                "{url}: no {part:?} in {text}"
            );
        }
        Ok(())
    }
}

/// The case of header names depends on the version of HTTP.
fn with_lowercase_names(text: &str) -> String {
    let lowered = |line: &str| match line.split_once(": ") {
        Some((name, value)) if !name.contains(' ') => format!("{}: {value}", name.to_lowercase()),
        Some(_) | None => line.to_owned(),
    };
    text.split_inclusive('\n').map(lowered).collect()
}
