//! Prints what a release would do to the services of a stack, for `--dry-run`.

use crate::command::stack::deploy::deployment::Deployment;
use crate::command::stack::deploy::release::stopped_hint;
use crate::command::stack::deploy::{build, order};
use crate::command::stack::diff::{Cluster, Predecessor, ServiceChange};
use crate::command::stack::files;
use weft_proto::object::Service;
use weft_proto::wire;

/// What a dry run has to say after the changes.
#[derive(Debug, Default)]
pub(super) struct Preview {
    /// Services that keep the digest of their image, wherever its tag points now.
    pub(super) pinned: Vec<Service>,
    /// About the services that do not have the image which their `build` would give them.
    pub(super) unbuilt_hints: Vec<String>,
}

impl Deployment<'_> {
    /// Prints the changes of services, in the order of a release.
    pub(super) async fn preview(&mut self) -> anyhow::Result<Preview> {
        let mut preview = Preview::default();
        // Printing a change records it in `self`.
        let cluster = std::mem::take(&mut self.cluster);
        let stack = self.stack;
        let mut predecessors = cluster.predecessors(stack);
        if self.args.prune {
            for service in cluster.leftovers(stack) {
                let predecessor = predecessors.iter().find(|it| it.service.id == service.id);
                let what = predecessor.map_or_else(|| service.spec.name.to_string(), describe);
                self.announce("remove", "service", &what)?;
            }
            predecessors.clear();
        }
        for service in order::sequence(stack, &cluster) {
            while let Some(first) = predecessors.iter().find(|it| it.successor.name == service.name)
            {
                self.announce("stop", "service", &describe(first))?;
                let stopped = first.service.id;
                predecessors.retain(|it| it.service.id != stopped);
            }
            self.preview_service(&cluster, service, &mut preview).await?;
        }
        self.cluster = cluster;
        Ok(preview)
    }

    async fn preview_service(
        &mut self,
        cluster: &Cluster,
        service: &weft_stack::Service,
        preview: &mut Preview,
    ) -> anyhow::Result<()> {
        let name = &service.spec.name;
        let follows_tag = self.follows_tag(&service.spec);
        match cluster.change(service) {
            ServiceChange::Keep(old, false) if self.has_failed(service, old).await? => {
                let what = format!("{name}\n  it has failed, and is not restarted by itself");
                self.announce("restart", "service", &what)?;
            }
            ServiceChange::Keep(old, _) => {
                if !follows_tag {
                    preview.pinned.push(old.clone());
                } else if self.moved_image(old).await.is_some() {
                    let what = format!("{name}\n  image (newer content)");
                    self.announce("update", "service", &what)?;
                }
                files::print_hints(stopped_hint(old).as_slice());
                preview.unbuilt_hints.extend(build::unbuilt_hint(service, old));
            }
            ServiceChange::Resume(_) => {
                self.announce("resume", "the paused update of service", name)?;
            }
            ServiceChange::Update(old, update) => {
                if !follows_tag && keeps_digest(old, &update.spec) {
                    preview.pinned.push(old.clone());
                }
                let keys: String = update.keys.iter().flat_map(|key| ["\n  ", key]).collect();
                self.announce("update", "service", &format!("{name}{keys}"))?;
            }
            ServiceChange::Replace(old) => {
                let becomes =
                    if old.spec.mode.is_job() { "is no longer a job" } else { "becomes a job" };
                self.announce("replace", "service", &format!("{name}\n  it {becomes}"))?;
            }
            ServiceChange::Create => {
                self.announce("create", "service", name)?;
            }
        }
        Ok(())
    }
}

fn keeps_digest(old: &Service, new: &wire::ServiceSpec) -> bool {
    let old = old.spec.task.image.as_ref().and_then(|image| image.digest.as_ref());
    let new = new.task.as_ref().and_then(|task| task.image.as_ref());
    old.zip(new).is_some_and(|(old, new)| old.as_str() == new.digest)
}

fn describe(Predecessor { service, successor, data }: &Predecessor<'_>) -> String {
    format!(
        "{}\n  it is no longer in the files, and {} takes over {}",
        service.spec.name,
        successor.spec.name,
        data.describe()
    )
}
