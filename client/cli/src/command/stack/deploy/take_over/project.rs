//! Reads, stops and starts the containers of a Compose project, in the Docker of this machine's node.

use crate::cli_context::CliContext;
use anyhow::{Context, ensure};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tokio::process::Command;
use weft_client::Client;
use weft_proto::spec::{ImageRef, Labels};
use weft_proto::{Name, wire};

const PROJECT_LABEL: &str = "com.docker.compose.project";
const DIRECTORY_LABEL: &str = "com.docker.compose.project.working_dir";
const SERVICE_LABEL: &str = "com.docker.compose.service";
const ONE_OFF_LABEL: &str = "com.docker.compose.oneoff";
/// Only containers have it. They inherit the others from an image that Compose has built.
const CONFIG_LABEL: &str = "com.docker.compose.config-hash";
const TASK_SERVICE_LABEL: &str = "com.docker.swarm.service.name";
/// The label that holds a [`Record`].
const RECORD_LABEL: &str = "record";

/// A container, as `docker inspect` describes it.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Container {
    pub(super) id: String,
    name: String,
    /// The ID of its image.
    image: String,
    state: State,
    config: Config,
    host_config: HostConfig,
    pub(super) mounts: Vec<Mount>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct State {
    running: bool,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Config {
    /// The reference, as written.
    image: String,
    labels: Labels,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HostConfig {
    restart_policy: RestartPolicy,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct RestartPolicy {
    name: String,
    maximum_retry_count: u32,
}

/// A mount of a container.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Mount {
    /// Only volumes have one.
    #[serde(default)]
    pub(super) name: String,
    #[serde(default)]
    pub(super) source: PathBuf,
    pub(super) destination: String,
    #[serde(rename = "RW")]
    pub(super) is_writable: bool,
}

impl Container {
    pub(super) fn name(&self) -> &str {
        self.name.trim_start_matches('/')
    }

    pub(super) fn is_running(&self) -> bool {
        self.state.running
    }

    /// Returns its service; `None` if `docker compose run` has started it.
    pub(super) fn service(&self) -> Option<&str> {
        let labels = &self.config.labels;
        let is_one_off = labels.get(ONE_OFF_LABEL).is_some_and(|value| value == "True");
        labels.get(SERVICE_LABEL).filter(|_| !is_one_off).map(String::as_str)
    }

    /// Checks whether it was created from this reference, in any spelling.
    pub(super) fn has_image(&self, reference: &ImageRef) -> bool {
        let own = self.config.image.parse::<ImageRef>();
        own.is_ok_and(|own| own.short_name() == reference.short_name())
    }

    /// Returns its restart policy, as `docker update` takes it.
    fn restart_policy(&self) -> String {
        match &self.host_config.restart_policy {
            RestartPolicy { name, .. } if name.is_empty() => "no".to_owned(),
            RestartPolicy { name, maximum_retry_count: 0 } => name.clone(),
            RestartPolicy { name, maximum_retry_count } => format!("{name}:{maximum_retry_count}"),
        }
    }
}

/// How the containers were before the move, by their IDs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Record(pub(super) BTreeMap<String, Before>);

/// How one container was before the move.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Before {
    pub(super) was_running: bool,
    pub(super) restart_policy: String,
}

impl Record {
    /// Adds the containers that it does not know, as they are now.
    pub(super) fn add(&mut self, containers: &[Container]) {
        for container in containers {
            self.0.entry(container.id.clone()).or_insert_with(|| Before {
                was_running: container.is_running(),
                restart_policy: container.restart_policy(),
            });
        }
    }

    pub(super) fn was_running(&self, container: &Container) -> bool {
        self.0.get(&container.id).is_some_and(|before| before.was_running)
    }
}

/// A Compose project on the node that this machine is.
#[derive(Debug)]
pub(super) struct Project {
    name: Name,
    pub(super) node_id: String,
    /// That of the node's Docker. The user's context may name another one, with other volumes.
    socket: String,
}

impl Project {
    /// Returns `None` if this machine is no node with Docker, or the user may not ask it.
    pub(super) async fn here(context: &CliContext, name: &Name) -> Option<Project> {
        let local = Client::connect(&context.socket()).await.ok()?;
        let info = local.local().info(wire::InfoRequest {}).await.ok()?.into_inner();
        let socket = Some(info.docker_socket).filter(|socket| !socket.is_empty())?;
        Some(Project { name: name.clone(), node_id: info.node_id, socket })
    }

    /// Runs a command of Docker, and returns its standard output.
    async fn docker(
        &self,
        verb: &str,
        args: impl IntoIterator<Item = impl AsRef<OsStr>>,
    ) -> anyhow::Result<String> {
        let mut command = Command::new("docker");
        command.arg(format!("--host=unix://{}", self.socket)).arg(verb).args(args);
        let output = command.stdin(Stdio::null()).output().await.context("cannot run docker")?;
        let why = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "\"docker {verb}\" failed: {}", why.trim());
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    pub(super) async fn pull(&self, image: &ImageRef) -> anyhow::Result<()> {
        self.docker("pull", [image.as_str()]).await?;
        Ok(())
    }

    /// Lists its containers, including the stopped ones.
    pub(super) async fn containers(&self) -> anyhow::Result<Vec<Container>> {
        let of_project = format!("--filter=label={PROJECT_LABEL}={}", self.name);
        let of_compose = format!("--filter=label={CONFIG_LABEL}");
        let ids = self.docker("ps", ["--all", "--quiet", &of_project, &of_compose]).await?;
        if ids.trim().is_empty() {
            return Ok(Vec::new());
        }
        let args = ["inspect"].into_iter().chain(ids.split_whitespace());
        let json = self.docker("container", args).await?;
        serde_json::from_str(&json).context("cannot read the engine's description of a container")
    }

    /// Lists the names of the machine's Compose projects: all, or those of one directory.
    pub(super) async fn names(&self, dir: Option<&Path>) -> anyhow::Result<BTreeSet<String>> {
        let mut args = vec![
            "--all".to_owned(),
            format!("--format={{{{.Label \"{PROJECT_LABEL}\"}}}}"),
            format!("--filter=label={CONFIG_LABEL}"),
        ];
        args.extend(dir.map(|dir| format!("--filter=label={DIRECTORY_LABEL}={}", dir.display())));
        Ok(self.docker("ps", args).await?.split_whitespace().map(str::to_owned).collect())
    }

    /// Lists the paths of this machine that running containers outside the project mount.
    pub(super) async fn paths_of_others(&self) -> anyhow::Result<Vec<PathBuf>> {
        let format = format!("--format={{{{.Label \"{PROJECT_LABEL}\"}}}},{{{{.Mounts}}}}");
        let listed = self.docker("ps", ["--no-trunc", &format]).await?;
        let containers = listed.lines().filter_map(|line| line.split_once(','));
        let others = containers.filter(|(project, _)| *project != self.name.as_str());
        let sources = others.flat_map(|(_, mounts)| mounts.split(',')).map(PathBuf::from);
        Ok(sources.filter(|source| source.is_absolute()).collect())
    }

    /// Returns the directory in which each volume has one of its own.
    pub(super) async fn volumes_dir(&self) -> anyhow::Result<PathBuf> {
        let root = self.docker("info", ["--format={{.DockerRootDir}}"]).await?;
        Ok(Path::new(root.trim()).join("volumes"))
    }

    /// Creates a volume, unless it exists.
    pub(super) async fn create_volume(&self, spec: &wire::VolumeSpec) -> anyhow::Result<()> {
        let mut args = vec!["create".to_owned()];
        args.extend(spec.labels.iter().map(|it| format!("--label={}={}", it.key, it.value)));
        args.push(spec.name.clone());
        self.docker("volume", args).await?;
        Ok(())
    }

    /// Lists the names with a digest that registries know the image of a container by.
    pub(super) async fn digests(&self, container: &Container) -> anyhow::Result<Vec<ImageRef>> {
        let args = ["inspect", "--format={{range .RepoDigests}}{{.}} {{end}}", &container.image];
        let names = self.docker("image", args).await?;
        Ok(names.split_whitespace().filter_map(|name| name.parse().ok()).collect())
    }

    /// Checks whether a task of this service runs on this machine.
    pub(super) async fn runs_task(&self, service: &str) -> anyhow::Result<bool> {
        let filter = format!("--filter=label={TASK_SERVICE_LABEL}={service}");
        Ok(!self.docker("ps", ["--quiet", &filter]).await?.trim().is_empty())
    }

    /// An empty volume keeps the record, since any user's next attempt finds it there.
    fn record_volume(&self) -> String {
        format!("weft-take-over-{}", self.name)
    }

    /// Returns the record of a move that has begun.
    pub(super) async fn record(&self) -> anyhow::Result<Option<Record>> {
        let volume = self.record_volume();
        let volumes = self.docker("volume", ["ls", "--quiet"]).await?;
        if !volumes.lines().any(|name| name == volume) {
            return Ok(None);
        }
        let format = format!("--format={{{{.Labels.{RECORD_LABEL}}}}}");
        let json = self.docker("volume", ["inspect", &format, &volume]).await?;
        let record = serde_json::from_str(&json);
        record.map(Some).with_context(|| format!("cannot read the label of volume {volume}"))
    }

    /// Stores the record, unless there is one.
    pub(super) async fn begin_record(&self, record: &Record) -> anyhow::Result<()> {
        let label = format!("--label={RECORD_LABEL}={}", serde_json::to_string(record)?);
        self.docker("volume", ["create", &label, &self.record_volume()]).await?;
        Ok(())
    }

    pub(super) async fn end_record(&self) -> anyhow::Result<()> {
        self.docker("volume", ["rm", &self.record_volume()]).await?;
        Ok(())
    }

    pub(super) async fn set_restart_policy(
        &self,
        container: &Container,
        policy: &str,
    ) -> anyhow::Result<()> {
        self.docker("update", [&format!("--restart={policy}"), &container.id]).await?;
        Ok(())
    }

    /// Runs `stop` or `start` for several containers at once.
    pub(super) async fn switch(&self, verb: &str, containers: &[&Container]) -> anyhow::Result<()> {
        if !containers.is_empty() {
            self.docker(verb, containers.iter().map(|container| &container.id)).await?;
        }
        Ok(())
    }
}
