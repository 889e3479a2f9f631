//! Replaces the running containers of a Compose project by the stack of the same name.

mod data;
mod directory;
mod mirror;
mod project;
mod system;

pub(super) use data::keep_anonymous_volumes;

use crate::command::stack::binds::{TakenOver, is_shown_by, resolve};
use crate::command::stack::deploy::args::DeployArgs;
use crate::command::stack::deploy::take_over::directory::{Attempt, Directory, Returned};
use crate::command::stack::deploy::take_over::mirror::ChangeTime;
use crate::command::stack::deploy::take_over::project::{Container, Project, Record};
use crate::command::stack::deploy::volumes;
use crate::command::stack::obstacles::Obstacles;
use crate::command::stack::requests::Requests;
use crate::command::stack::{members, move_label, rm};
use crate::error::Interrupted;
use crate::fetch::Deployed;
use crate::{fetch, output};
use anyhow::{Context, anyhow, bail, ensure};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use weft_client::release;
use weft_proto::label::KnownLabel;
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
    attempt: Attempt,
    /// What containers outside the project mount.
    paths_of_others: Vec<PathBuf>,
    /// Those that are copied into volumes.
    directories: Vec<Directory>,
    /// The node that this machine is.
    here: Node,
    has_other_nodes: bool,
}

/// Describes the Compose project of this node that a first deployment would run beside, or without
/// some of its data. One of another name gets only a hint, since the stack may be meant as its copy.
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
    let nodes = fetch::nodes(requests.client).await.ok()?.all;
    nodes.iter().find(|node| node.id.as_str() == project.node_id)?;
    if containers.is_empty() {
        let dir = std::env::current_dir().ok()?;
        for name in project.names(Some(dir.as_path())).await.ok()? {
            eprintln!(
                "weft: this directory has the Compose project {name}, whose data stack {} does not \
                 get: to move that project in, run \"weft stack deploy --take-over {name}\"",
                args.stack
            );
        }
        return None;
    }
    Some(format!(
        "this node has a Compose project {}, with {}: to replace it and keep its data, use --take-over",
        args.stack,
        abbreviate_names(containers.iter().map(Container::name))
    ))
}

/// Gives new services the anonymous volumes that they had taken over before their stack was removed.
pub(super) async fn return_anonymous_volumes(
    requests: Requests<'_>,
    stack: &mut Stack,
    deployed: &Deployed,
) -> anyhow::Result<()> {
    if stack.services.iter().any(|it| deployed.service(&stack.name, &it.spec.name).is_none()) {
        let listings = members::volume_listings(requests.client).await?;
        data::return_anonymous_volumes(stack, deployed, &listings);
    }
    Ok(())
}

fn has_services(deployed: &Deployed, stack: &Name) -> bool {
    deployed.services.iter().any(|(service, _)| members::is_member(&service.spec.labels, stack))
}

/// Runs work on files beside the runtime, which has to keep the connection to the managers alive.
async fn on_files<T: Send + 'static>(
    directory: &Directory,
    work: impl FnOnce(&Directory) -> anyhow::Result<T> + Send + 'static,
) -> anyhow::Result<T> {
    let directory = directory.clone();
    spawn_blocking(move || work(&directory)).await?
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
        if containers.is_empty() {
            let others = Vec::from_iter(project.names(None).await?).join(", ");
            let rename = match others.as_str() {
                "" => String::new(),
                others => format!("give the stack the name of its project ({others}), or "),
            };
            bail!("this machine has no Compose project {name}: {rename}deploy without --take-over");
        }
        let attempt = match (&record, has_services(deployed, name)) {
            (None, _) => Attempt::First,
            (Some(_), false) => Attempt::Repeated,
            (Some(_), true) => Attempt::RepeatedWithStack,
        };
        let paths_of_others = project.paths_of_others().await?;
        let mut record = record.unwrap_or_default();
        record.add(&containers);
        let is_other = |node: &Node| node.id != here.id && node.status.state != NodeState::Down;
        let has_other_nodes = nodes.iter().any(is_other);
        Ok(Some(TakeOver {
            project,
            containers,
            record,
            attempt,
            paths_of_others,
            directories: Vec::new(),
            here: here.clone(),
            has_other_nodes,
        }))
    }

    /// Decides about the relative sources that the containers write to.
    pub(super) fn sources(&self, stack: &Stack) -> TakenOver {
        let is_shared = |dir: &Path| self.paths_of_others.iter().any(|path| is_shown_by(dir, path));
        TakenOver::of(stack, data::written_sources(stack, &self.containers, &resolve), &is_shared)
    }

    /// Gives the services the data and the images of the containers.
    pub(super) async fn adapt(
        &mut self,
        stack: &mut Stack,
        sources: &TakenOver,
        obstacles: &mut Obstacles,
    ) -> anyhow::Result<()> {
        let attempt = self.attempt;
        for (path, name, volume) in sources.volumes(stack) {
            let volumes_dir = self.project.volumes_dir().await?;
            let directory = Directory::new(name, resolve(path), volume.clone(), &volumes_dir);
            obstacles.record(on_files(&directory, move |it| it.check(attempt)).await)?;
            self.directories.push(directory);
        }
        let copies: data::Copies = (self.directories.iter())
            .map(|it| (it.original.clone(), it.volume.spec.name.clone()))
            .collect();
        data::adopt(stack, &self.containers, &copies, &resolve, obstacles);
        for container in self.containers.iter().filter(|it| self.record.was_running(it)) {
            if !stack.services.iter().any(|it| container.service() == Some(it.name.as_str())) {
                let remedy = match container.service() {
                    Some(_) => "deploy with its files and profiles",
                    None => "wait until its \"docker compose run\" has ended",
                };
                obstacles.mistakes.push(format!(
                    "container {} would be stopped, and no service replaces it: stop it first, or \
                     {remedy}",
                    container.name()
                ));
            }
        }
        for service in &mut stack.services {
            self.keep_here(service, obstacles);
            self.keep_image(service).await;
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
            let constraint = format!("node.id=={}", self.here.id);
            task.constraints.push(constraint.clone());
            let key = KnownLabel::TakeOverConstraint.key().to_owned();
            service.spec.labels.push(wire::Label { key, value: constraint });
        }
    }

    /// A tag may have moved since, and the old container could not read data that was upgraded.
    async fn keep_image(&self, service: &mut Service) {
        let Some(reference) = pulled_image(service) else { return };
        let Some(container) = self.container_of(service).filter(|it| it.has_image(&reference))
        else {
            return;
        };
        let repository = |name: &ImageRef| name.short_name().repository().to_owned();
        // With containerd's store, an image that has lost its tag is gone while its container runs.
        let digests = self.project.digests(container).await.unwrap_or_else(|error| {
            eprintln!(
                "weft: {} gets the image that {reference} names now: {error:#}",
                service.name
            );
            Vec::new()
        });
        let digest = digests.iter().find(|name| repository(name) == repository(&reference));
        if let Some(digest) = digest.and_then(ImageRef::digest)
            && reference.digest().is_none()
            && let Some(image) = service.spec.task.as_mut().and_then(|task| task.image.as_mut())
        {
            image.digest = digest.to_string();
        }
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
            for directory in &self.directories {
                output::text(&format!("would copy {directory}"))?;
            }
            return deployment.await;
        }
        self.pull(stack).await;
        self.label_volumes(requests).await?;
        let began = self.copy_ahead().await?;
        self.project.begin_record(&self.record).await?;
        let moved = async {
            self.stop(stack).await?;
            self.copy_rest(began).await?;
            deployment.await
        };
        let Err(error) = moved.await else {
            self.project.end_record().await?;
            eprintln!(
                "weft: the containers of the Compose project stay stopped: remove them with \
                 \"docker compose -p {name} down\", without --volumes"
            );
            for Directory { name, .. } in &self.directories {
                eprintln!("weft: {name} is no longer used: remove it once the stack works");
            }
            return Ok(());
        };
        if error.is::<Interrupted>() {
            let note = "the Compose project is stopped: repeat the command to finish the move";
            return Err(Interrupted(format!("{error}\n{note}")).into());
        }
        eprintln!("{}", crate::error::message(&error));
        let has_all = self.go_back(requests, stack, name).await.context(
            "the move has failed, and the Compose project cannot be started again (repeat the \
             command to try both anew)",
        )?;
        let data = if has_all { "with all its data" } else { "without some of the stack's files" };
        Err(anyhow!("the move has failed, and the Compose project runs again, {data}"))
    }

    /// Keeps other deployments from the volumes of the directories, until this one has succeeded.
    async fn label_volumes(&self, requests: Requests<'_>) -> anyhow::Result<()> {
        for Directory { volume, .. } in &self.directories {
            let name = &volume.spec.name;
            let update = move_label::update(name, move_label::UNFINISHED);
            volumes::apply(requests, volume, false, update)
                .await
                .with_context(|| format!("cannot label volume {name}"))?;
        }
        Ok(())
    }

    /// Copies the directories while the containers serve, so that the pause has only their changes.
    /// Returns when each copy began.
    async fn copy_ahead(&self) -> anyhow::Result<Vec<Option<ChangeTime>>> {
        let (attempt, mut began) = (self.attempt, Vec::new());
        for directory in &self.directories {
            output::text(&format!("copy {directory}"))?;
            self.project.create_volume(&directory.volume.spec).await?;
            began.push(on_files(directory, move |it| it.copy_ahead(attempt)).await?);
        }
        Ok(began)
    }

    async fn copy_rest(&self, began: Vec<Option<ChangeTime>>) -> anyhow::Result<()> {
        let attempt = self.attempt;
        for (directory, began) in self.directories.iter().zip(began) {
            on_files(directory, move |it| it.copy_rest(attempt, began)).await?;
        }
        Ok(())
    }

    /// Returns whether the directories have got all that the tasks have written.
    async fn copy_back(&self) -> anyhow::Result<bool> {
        let mut has_all = true;
        for directory in &self.directories {
            let (name, volume) = (&directory.name, &directory.volume.spec.name);
            match on_files(directory, Directory::copy_back).await? {
                Returned::Nothing | Returned::All => eprintln!(
                    "weft: volume {volume} stays for the next move of {name}: to discard it, {}",
                    move_label::removal(volume)
                ),
                Returned::Conflict => {
                    has_all = false;
                    eprintln!("weft: {}", directory.describe_conflict());
                }
            }
        }
        Ok(has_all)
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
        for container in self.containers.iter().filter(|it| it.service().is_some()) {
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
        // A timer may have started one during the builds. No task would wait for one that writes to
        // the original of a directory.
        if let Some(late) = self.project.containers().await?.iter().find(|it| it.is_running()) {
            bail!("container {} has started during the move: let it end first", late.name());
        }
        Ok(())
    }

    /// Returns whether the containers have all that the tasks have written.
    async fn go_back(
        &self,
        requests: Requests<'_>,
        stack: &Stack,
        name: &Name,
    ) -> anyhow::Result<bool> {
        // The deployment may have failed after its release had succeeded.
        self.label_volumes(requests).await?;
        rm::remove_if_deployed(requests, name).await?;
        // The removal does not wait for a node whose daemon is down.
        for service in &stack.services {
            if self.project.runs_task(&service.spec.name).await? {
                bail!("a task of {} still runs on this machine", service.spec.name);
            }
        }
        let has_all = self.copy_back().await?;
        for mut group in self.in_start_order(stack) {
            // The command of `docker compose run` must not run twice, and with --rm it is gone.
            group.retain(|container| container.service().is_some());
            for container in &group {
                let Some(before) = self.record.0.get(&container.id) else { continue };
                self.project.set_restart_policy(container, &before.restart_policy).await?;
            }
            group.retain(|container| self.record.was_running(container));
            self.start(&group).await?;
        }
        self.project.end_record().await?;
        Ok(has_all)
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
