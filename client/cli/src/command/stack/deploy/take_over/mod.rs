//! Replaces the running containers of a Compose project by the stack of the same name.

mod data;
mod project;

pub(super) use data::keep_anonymous_volumes;

use crate::command::stack::deploy::args::DeployArgs;
use crate::command::stack::deploy::take_over::project::{Container, Project, Record};
use crate::command::stack::obstacles::Obstacles;
use crate::command::stack::requests::Requests;
use crate::command::stack::{members, rm};
use crate::error::Interrupted;
use crate::fetch::Deployed;
use crate::{fetch, output};
use anyhow::{Context, anyhow, bail, ensure};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_client::release;
use weft_proto::object::{Node, NodeState, ReleaseState, abbreviate_names};
use weft_proto::spec::ImageRef;
use weft_proto::{Name, wire};
use weft_stack::{Service, Stack};

const NOT_HERE: &str = "this machine is no node of the cluster that runs its tasks with Docker: run \
                        --take-over as root on the machine of the Compose project, once that has joined";

/// How long a container may fail to start, because its node has not yet released a port.
const START_TIMEOUT: Duration = Duration::from_secs(15);
const START_INTERVAL: Duration = Duration::from_millis(500);

/// A move that has been asked for, or has begun.
pub(super) struct TakeOver {
    project: Project,
    containers: Vec<Container>,
    record: Record,
    /// The node that this machine is.
    here: Node,
    has_other_nodes: bool,
}

/// Describes the Compose project of this node that a first deployment would run beside, or without
/// some of its data.
pub(super) async fn overlooked(
    requests: Requests<'_>,
    deployed: &Deployed,
    args: &DeployArgs,
) -> Option<String> {
    if args.take_over || has_services(deployed, &args.stack) {
        return None;
    }
    // On any other machine than a node of this cluster, the project is a copy for development.
    let project = Project::here(requests.context, &args.stack).await?;
    // A user who cannot ask Docker cannot move the project either. Tasks wait for its writers.
    let containers = project.containers().await.ok()?;
    containers.first()?;
    let nodes = fetch::nodes(requests.client).await.ok()?.all;
    nodes.iter().find(|node| node.id.as_str() == project.node_id)?;
    Some(format!(
        "this node has a Compose project {}, with {}: to replace it and keep its data, use --take-over",
        args.stack,
        abbreviate_names(containers.iter().map(Container::name))
    ))
}

fn has_services(deployed: &Deployed, stack: &Name) -> bool {
    deployed.services.iter().any(|(service, _)| members::is_member(&service.spec.labels, stack))
}

fn resolve(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

impl TakeOver {
    /// Returns the move that is left to do; `None` if none is asked for, or it is done.
    pub(super) async fn find(
        requests: Requests<'_>,
        deployed: &Deployed,
        args: &DeployArgs,
    ) -> anyhow::Result<Option<TakeOver>> {
        if !args.take_over {
            return Ok(None);
        }
        let name = &args.stack;
        ensure!(
            deployed.migration.is_none(),
            "--take-over needs a finalized upgrade: upgrade all nodes first"
        );
        let nodes = fetch::nodes(requests.client).await?.all;
        let project = Project::here(requests.context, name).await.context(NOT_HERE)?;
        let here = nodes.iter().find(|node| node.id.as_str() == project.node_id);
        let here = here.context(NOT_HERE)?;
        let containers = project.containers().await?;
        let record = project.record().await?;
        if has_services(deployed, name) {
            let releases = release::history(requests.client, name.as_str()).await?.releases;
            let has_succeeded =
                releases.iter().any(|it| release::state(it) == Some(ReleaseState::Succeeded));
            // Only a stack that this move has created may be removed if its release fails.
            if record.is_none() || has_succeeded {
                ensure!(
                    !containers.iter().any(Container::is_running),
                    "both the stack {name} and the Compose project run: stop the project with \
                     \"docker compose -p {name} stop\", or remove the stack with \"weft stack rm \
                     {name}\" and try again"
                );
                if record.is_some() && !args.dry_run {
                    project.end_record().await?;
                }
                return Ok(None);
            }
        }
        ensure!(
            !containers.is_empty(),
            "this machine has no Compose project {name}: give the stack the name that \"docker \
             compose ls\" shows, or deploy without --take-over"
        );
        let mut record = record.unwrap_or_default();
        record.add(&containers);
        let is_other = |node: &Node| node.id != here.id && node.status.state != NodeState::Down;
        let has_other_nodes = nodes.iter().any(is_other);
        Ok(Some(TakeOver { project, containers, record, here: here.clone(), has_other_nodes }))
    }

    /// Returns the relative sources that stay on this node.
    pub(super) fn written_sources(&self, stack: &Stack) -> BTreeSet<PathBuf> {
        data::written_sources(stack, &self.containers, &resolve)
    }

    /// Gives the services the data and the images of the containers.
    pub(super) async fn adapt(
        &self,
        stack: &mut Stack,
        obstacles: &mut Obstacles,
    ) -> anyhow::Result<()> {
        data::adopt(stack, &self.containers, &resolve, obstacles);
        for container in self.containers.iter().filter(|it| self.record.was_running(it)) {
            if !stack.services.iter().any(|it| container.service() == Some(it.name.as_str())) {
                obstacles.mistakes.push(format!(
                    "container {} would be stopped, and no service replaces it: stop it first, or \
                     deploy with its files and profiles",
                    container.name()
                ));
            }
        }
        for service in &mut stack.services {
            self.keep_here(service, obstacles);
            self.keep_image(service).await?;
        }
        Ok(())
    }

    /// Until a task has run on its data, nothing else tells the scheduler where that is.
    fn keep_here(&self, service: &mut Service, obstacles: &mut Obstacles) {
        let is_global = service.spec.global.is_some() || service.spec.global_job.is_some();
        let needs_pin = self.has_other_nodes && !is_global && !service.is_pinned();
        let has_container = self.container_of(service).is_some();
        let Some(task) = &mut service.spec.task else { return };
        if !has_container || task.mounts.iter().all(|it| it.kind() == wire::mount::Kind::Tmpfs) {
            return;
        }
        let mut constraints = task.constraints.iter().filter_map(|text| text.parse().ok());
        if !constraints.all(|constraint| self.here.meets(&constraint)) {
            obstacles.errors.push(format!(
                "{}: the constraints of {} exclude this node, which has its data: move it afterwards",
                service.place, service.name
            ));
        } else if needs_pin {
            task.constraints.push(format!("node.id=={}", self.here.id));
        }
    }

    /// A tag may have moved since, and the old container could not read data that was upgraded.
    async fn keep_image(&self, service: &mut Service) -> anyhow::Result<()> {
        let Some(reference) = pulled_image(service) else { return Ok(()) };
        let Some(container) = self.container_of(service).filter(|it| it.has_image(&reference))
        else {
            return Ok(());
        };
        let repository = |name: &ImageRef| name.short_name().repository().to_owned();
        let digests = self.project.digests(container).await?;
        let digest = digests.iter().find(|name| repository(name) == repository(&reference));
        if let Some(digest) = digest.and_then(ImageRef::digest)
            && reference.digest().is_none()
            && let Some(image) = service.spec.task.as_mut().and_then(|task| task.image.as_mut())
        {
            image.digest = digest.to_string();
        }
        Ok(())
    }

    fn container_of(&self, service: &Service) -> Option<&Container> {
        self.containers.iter().find(|it| it.service() == Some(service.name.as_str()))
    }

    /// Stops the containers, and awaits the `deployment`. If that fails, they run again.
    pub(super) async fn run(
        &self,
        requests: Requests<'_>,
        stack: &Stack,
        args: &DeployArgs,
        deployment: impl Future<Output = anyhow::Result<()>>,
    ) -> anyhow::Result<()> {
        let name = &args.stack;
        if args.dry_run {
            for container in self.containers.iter().filter(|it| it.is_running()) {
                output::text(&format!("would stop container {}", container.name()))?;
            }
            return deployment.await;
        }
        self.pull(stack).await;
        self.project.begin_record(&self.record).await?;
        let moved = async {
            self.stop(stack).await?;
            deployment.await
        };
        let Err(error) = moved.await else {
            self.project.end_record().await?;
            eprintln!(
                "weft: the containers of the Compose project stay stopped: remove them with \
                 \"docker compose -p {name} down\", without --volumes"
            );
            return Ok(());
        };
        if error.is::<Interrupted>() {
            let note = "the Compose project is stopped: repeat the command to finish the move";
            return Err(Interrupted(format!("{error}\n{note}")).into());
        }
        eprintln!("{}", crate::error::message(&error));
        self.go_back(requests, stack, name).await.context(
            "the move has failed, and the Compose project cannot be started again (repeat the \
             command to try both anew)",
        )?;
        Err(anyhow!("the move has failed, and the Compose project runs again, with all its data"))
    }

    /// Pulls the images that no container has, so that they do not lengthen the pause.
    async fn pull(&self, stack: &Stack) {
        for service in &stack.services {
            let Some(image) = pulled_image(service) else { continue };
            if self.containers.iter().any(|container| container.has_image(&image)) {
                continue;
            }
            eprintln!("weft: pulling {image}");
            // The node may have a login that this user lacks.
            if let Err(error) = self.project.pull(&image).await {
                eprintln!("weft: {error:#}");
            }
        }
    }

    async fn stop(&self, stack: &Stack) -> anyhow::Result<()> {
        for container in &self.containers {
            // Otherwise the engine starts it at the next boot.
            self.project.set_restart_policy(container, "no").await?;
        }
        for mut group in self.in_start_order(stack).into_iter().rev() {
            group.retain(|container| container.is_running());
            for container in &group {
                output::text(&format!("stop container {}", container.name()))?;
            }
            self.project.switch("stop", &group).await?;
        }
        Ok(())
    }

    async fn go_back(
        &self,
        requests: Requests<'_>,
        stack: &Stack,
        name: &Name,
    ) -> anyhow::Result<()> {
        rm::remove_if_deployed(requests, name).await?;
        // The removal does not wait for a node whose daemon is down.
        for service in &stack.services {
            if self.project.runs_task(&service.spec.name).await? {
                bail!("a task of {} still runs on this machine", service.spec.name);
            }
        }
        for mut group in self.in_start_order(stack) {
            for container in &group {
                let Some(before) = self.record.0.get(&container.id) else { continue };
                self.project.set_restart_policy(container, &before.restart_policy).await?;
            }
            group.retain(|container| self.record.was_running(container));
            self.start(&group).await?;
        }
        self.project.end_record().await
    }

    async fn start(&self, containers: &[&Container]) -> anyhow::Result<()> {
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            match self.project.switch("start", containers).await {
                Err(_) if Instant::now() < deadline => sleep(START_INTERVAL).await,
                started => return started,
            }
        }
    }

    /// Groups the containers, so that each comes after those that it depends on.
    fn in_start_order(&self, stack: &Stack) -> Vec<Vec<&Container>> {
        let mut groups = Vec::new();
        let mut waiting: Vec<&Container> = self.containers.iter().collect();
        while !waiting.is_empty() {
            let pending: BTreeSet<&str> = waiting.iter().filter_map(|it| it.service()).collect();
            let is_ready = |container: &&Container| {
                let own = stack.services.iter().filter(|it| container.service() == Some(&it.name));
                own.flat_map(|it| &it.after).all(|it| !pending.contains(it.service.as_str()))
            };
            let (ready, rest): (Vec<_>, Vec<_>) = waiting.into_iter().partition(is_ready);
            if ready.is_empty() {
                groups.push(rest);
                break;
            }
            groups.push(ready);
            waiting = rest;
        }
        groups
    }
}

/// Returns the image of a service, if it comes from a registry.
fn pulled_image(service: &Service) -> Option<ImageRef> {
    let image = service.spec.task.as_ref()?.image.as_ref()?;
    let is_pulled = service.build.is_none() && image.pull() != wire::PullPolicy::Never;
    image.reference.parse().ok().filter(|_| is_pulled)
}
