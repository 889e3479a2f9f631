//! Deploys stacks on a cluster of four nodes that share a container engine, and checks that they
//! work.

use crate::node_paths;
use crate::prepare::{PreparedStack, STACK};
use crate::stub_server::PORTS;
use anyhow::ensure;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::Command;
use std::time::Duration;
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::wire;
use weft_rig::contract;
use weft_tests::{Cluster, Docker, get_from};

/// Timeout for a stack to start. No images have to be pulled.
const TIMEOUT: &str = "60s";
/// Timeout of a whole command, which waits for several services.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);
/// Traps the stop signals, since PID 1 of a container ignores signals without a handler.
const SERVE: &str = "#!/bin/sh\ntrap exit TERM INT QUIT USR1\nstacks &\nwait\n";
/// BusyBox applets that health checks use.
const BUSYBOX: [&str; 3] = ["sh", "wget", "cat"];

/// A cluster to deploy stacks on.
pub(crate) struct Stacks {
    cluster: Cluster,
    docker: Docker,
}

impl Stacks {
    /// Starts a manager and three workers, since some files require three tasks on separate nodes.
    pub(crate) fn start() -> anyhow::Result<Stacks> {
        let cluster = Cluster::start("stacks", 1, 3)?;
        let docker = Docker::start(&cluster.rig, cluster.first_manager())?;
        node_paths::link_socket(&docker.socket())?;
        let socket = docker.socket().display().to_string();
        for node in cluster.nodes() {
            node.stop_daemon()?;
            node.start_daemon_with(&["--container-engine", &socket])?;
            node.wait_ready(cluster.timeout())?;
        }
        cluster.wait_for_nodes(4)?;
        Ok(Stacks { cluster, docker })
    }

    pub(crate) fn down(self) -> anyhow::Result<()> {
        self.cluster.down()
    }

    /// Builds one image with everything that the files expect in their images, and tags it with all
    /// their names.
    pub(crate) fn build_images(&self, prepared: &[PreparedStack]) -> anyhow::Result<()> {
        let specs = prepared
            .iter()
            .filter_map(|prepared| prepared.stack.as_ref())
            .flat_map(|stack| stack.services.iter().map(|service| &service.spec));
        let (mut names, mut ports) = (BTreeSet::new(), BTreeSet::new());
        let (mut users, mut programs) = (BTreeSet::from(["root"]), BTreeSet::new());
        for spec in specs {
            let Some(task) = &spec.task else { continue };
            let Some(image) = &task.image else { continue };
            names.insert(image.reference.as_str());
            ports.extend(spec.ports.iter().chain(&task.host_ports).map(|port| port.target));
            let routed = spec.labels.iter().filter(|label| label.key.ends_with("port"));
            ports.extend(routed.filter_map(|label| label.value.parse::<u32>().ok()));
            let words = task.health.iter().flat_map(|health| &health.command);
            let checked = words.flat_map(|word| word.split(':').skip(1));
            ports.extend(
                checked.filter_map(|rest| rest.split(['/', ' ']).next()?.parse::<u32>().ok()),
            );
            users.extend(task.user.split(':').next().filter(|user| !user.is_empty()));
            let check =
                task.health.iter().map(|health| health.command.as_slice()).filter_map(|command| {
                    match command {
                        [_, flag, line] if flag == "-c" => line.split_whitespace().next(),
                        command => command.first().map(String::as_str),
                    }
                });
            programs.extend(check.map(|program| (program, "exit 0")));
            let entry = image.entrypoint.as_ref().and_then(|entry| entry.words.first());
            programs.extend(entry.map(|program| (program.as_str(), "exec serve")));
        }
        programs.retain(|(program, _)| !BUSYBOX.contains(program));
        let users = (0..).zip(users).map(|(id, user)| format!("{user}:x:{id}:{id}::/:/bin/sh\n"));
        let mut files = vec![
            ("etc/passwd".to_owned(), users.collect::<String>()),
            ("bin/serve".to_owned(), SERVE.to_owned()),
        ];
        files.extend(programs.into_iter().map(|(program, line)| {
            let path = match program.strip_prefix('/') {
                Some(path) => path.to_owned(),
                None => format!("bin/{program}"),
            };
            (path, format!("#!/bin/sh\n{line}\n"))
        }));
        let files: Vec<_> =
            files.iter().map(|(path, text)| (path.as_str(), text.as_str())).collect();
        let ports: Vec<String> = ports.iter().map(u32::to_string).collect();
        let ports = format!("ENV {PORTS}={}", ports.join(","));
        let settings = ["ENTRYPOINT [\"serve\"]", "ENV PATH=/bin", &ports];
        self.docker.add_program(&std::env::current_exe()?)?;
        self.docker.import("stand-in:1", &files, &settings)?;
        for name in names.iter().filter(|name| !name.contains('@')) {
            self.docker.run(&["tag", "stand-in:1", name])?;
        }
        Ok(())
    }

    /// Deploys a stack, checks it, and removes it. Returns a summary, or why it does not run.
    pub(crate) fn deploy(
        &self,
        prepared: &PreparedStack,
    ) -> anyhow::Result<Result<String, String>> {
        self.create_external(prepared)?;
        let result = match self.weft_deploy(prepared) {
            Ok(_) => self.verify(prepared).map_err(|error| format!("{error:#}")),
            Err(output) => Err(output),
        };
        let removed = self.weft(&["stack", "rm", "--volumes", STACK]);
        Ok(match (result, removed) {
            (Ok(_), Err(output)) => Err(format!("cannot be removed: {output}")),
            (result, _) => result.and_then(|text| self.check_leftovers().map(|()| text)),
        })
    }

    fn weft(&self, args: &[&str]) -> Result<String, String> {
        self.cluster.first_manager().weft_ok_within(COMMAND_TIMEOUT, args).map_err(|error| {
            let text = error.to_string();
            if let weft_rig::RigError::Failed { output, .. } = error {
                return output;
            }
            text
        })
    }

    fn weft_deploy(&self, prepared: &PreparedStack) -> Result<String, String> {
        let files: Vec<String> =
            prepared.files.iter().map(|file| file.display().to_string()).collect();
        let mut args = vec!["stack", "deploy", "--quiet", "--wait-timeout", TIMEOUT];
        args.extend(files.iter().flat_map(|file| ["-c", file.as_str()]));
        args.push(STACK);
        self.weft(&args)
    }

    /// Creates the external objects of the files, and adds the node labels that their services
    /// require.
    fn create_external(&self, prepared: &PreparedStack) -> anyhow::Result<()> {
        let Some(stack) = &prepared.stack else {
            return Ok(());
        };
        let word = self.cluster.first_manager().dir().join("word");
        fs::write(&word, "made up\n")?;
        let word = word.display().to_string();
        // Objects that exist from an earlier file are reused.
        for network in stack.networks.iter().filter(|network| network.external) {
            let _ = self.weft(&["network", "create", &network.spec.name]);
        }
        for volume in stack.volumes.iter().filter(|volume| volume.external) {
            let _ = self.weft(&["volume", "create", &volume.spec.name]);
        }
        for file in stack.files.iter().filter(|file| file.data.is_none()) {
            let kind = match file.kind {
                SecretOrConfigKind::Secret => "secret",
                SecretOrConfigKind::Config => "config",
            };
            let _ = self.weft(&[kind, "create", &file.spec.name, &word]);
        }
        let labels = stack
            .services
            .iter()
            .filter_map(|service| service.spec.task.as_ref())
            .flat_map(|task| &task.constraints)
            .filter_map(|text| text.strip_prefix("node.labels."));
        for (key, value) in labels.filter_map(|text| text.split_once("==")) {
            for node in self.cluster.nodes() {
                let label = format!("{}={}", key.trim(), value.trim());
                node_label(self.cluster.first_manager(), node.name(), &label)?;
            }
        }
        Ok(())
    }

    /// Checks that a stack responds, and that redeploying it with either tool changes nothing.
    fn verify(&self, prepared: &PreparedStack) -> anyhow::Result<String> {
        let listed = self.cluster.query_json(&["stack", "services", STACK, "--format", "json"])?;
        let count = contract::rows(&listed).len();
        let stack = prepared.stack.iter().flat_map(|stack| &stack.services);
        let mut ports = 0;
        for service in stack.map(|service| &service.spec) {
            let host = service.task.iter().flat_map(|task| &task.host_ports);
            let tcp = |port: &&wire::Port| {
                let open = port.published != 0 && port.address.is_empty();
                open && port.protocol() == wire::Protocol::Tcp
            };
            for port in service.ports.iter().chain(host).filter(tcp) {
                let (name, from, to) = (&service.name, port.published, port.target);
                let output = format!("port {to}\n");
                self.cluster.wait(&format!("a response from {name} on port {from}"), || {
                    let responses = |node: &weft_rig::Host| {
                        get_from(&self.cluster.client, &format!("http://{}:{from}/", node.addr()))
                    };
                    self.cluster
                        .nodes()
                        .filter_map(|node| responses(node).ok())
                        .any(|text| text == output)
                        .then_some(())
                })?;
                ports += 1;
            }
        }
        let again = self.weft_deploy(prepared).map_err(anyhow::Error::msg)?;
        ensure!(again.trim().is_empty(), "a second deployment changes it: {again}");
        let docker = self.docker_deploy(prepared)?;
        Ok(format!("{count} services, {ports} published ports respond; {docker}"))
    }

    /// Deploys the same files with the Docker CLI, which must not restart anything.
    fn docker_deploy(&self, prepared: &PreparedStack) -> anyhow::Result<String> {
        let before = self.tasks()?;
        let manager = self.cluster.first_manager();
        let mut command = Command::new("docker");
        let socket = manager.run_dir().join("docker.sock");
        command
            .env("DOCKER_HOST", format!("unix://{}", socket.display()))
            .env("DOCKER_CONFIG", manager.run_dir())
            .envs(&prepared.variables)
            .args(["stack", "deploy", "--detach=true", "--resolve-image=never"]);
        for file in &prepared.files {
            command.arg("-c").arg(file);
        }
        command.arg(STACK);
        let done = manager.run_within(COMMAND_TIMEOUT, command)?;
        if !done.success() {
            let output = done.stderr.trim().lines().last().unwrap_or_default().to_owned();
            return Ok(format!("docker rejects it: {output}"));
        }
        let after = self.tasks()?;
        let new: Vec<&str> = after
            .iter()
            .filter(|(id, _)| !before.contains_key(*id))
            .map(|(_, name)| name.as_str())
            .collect();
        Ok(if new.is_empty() {
            "unchanged by docker".to_owned()
        } else {
            format!("docker restarts {}", new.join(", "))
        })
    }

    /// Returns the names of all tasks, by ID.
    fn tasks(&self) -> anyhow::Result<BTreeMap<String, String>> {
        let tasks = self.cluster.query_json(&["stack", "ps", STACK, "--format", "json"])?;
        let rows = contract::rows(&tasks).iter();
        let text = |value: &serde_json::Value| value.as_str().unwrap_or_default().to_owned();
        Ok(rows.map(|task| (text(&task["id"]), text(&task["name"]))).collect())
    }

    /// Checks that nothing of the stack is left.
    fn check_leftovers(&self) -> Result<(), String> {
        for kind in ["service", "network", "secret", "config"] {
            let listed = self.weft(&[kind, "ls"])?;
            if let Some(line) = listed.lines().find(|line| line.contains("demo_")) {
                return Err(format!("{kind} is left behind: {line}"));
            }
        }
        // The nodes share the engine, and some have not yet noticed that another node deleted a
        // volume.
        let volumes = || {
            let check_leftovers = self.docker.run(&["volume", "ls", "-q"]).ok()?;
            (!check_leftovers.contains("demo_")).then_some(())
        };
        self.cluster
            .wait("all volumes to be removed", volumes)
            .map_err(|error| format!("a volume is left behind: {error}"))
    }
}

fn node_label(manager: &weft_rig::Host, node: &str, label: &str) -> anyhow::Result<()> {
    manager.weft_ok(&["node", "update", node, "--label-add", label])?;
    Ok(())
}
