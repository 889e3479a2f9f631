//! Looks up the releases of stacks.

use crate::store::state::State;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use weft_proto::ReleaseId;
use weft_proto::object::{ReleaseStep, Service, StackRelease};
use weft_proto::spec::{ServiceSpec, TaskSpec, stack_of};

impl State {
    /// Returns all releases, by stack and number.
    pub fn releases(&self) -> impl Iterator<Item = &Arc<StackRelease>> {
        self.stack_releases.values()
    }

    /// Returns a release.
    pub fn stack_release(&self, id: ReleaseId) -> Option<&Arc<StackRelease>> {
        self.releases.get(&id)
    }

    /// Returns the releases of a stack, oldest first.
    pub fn releases_of(&self, stack: &str) -> Vec<&Arc<StackRelease>> {
        let numbers = (stack.to_owned(), 0)..=(stack.to_owned(), u64::MAX);
        self.stack_releases.range(numbers).map(|(_, release)| release).collect()
    }

    /// Returns the releases of a stack that have not ended. Only the first can have started.
    pub fn open_releases(&self, stack: &str) -> Vec<&Arc<StackRelease>> {
        let mut releases = self.releases_of(stack);
        releases.retain(|release| !release.state.has_ended());
        releases
    }

    /// Returns the releases that keep their images. Those of a removed stack do not: they stay only
    /// until their outcome was read.
    pub fn lasting_releases(&self) -> impl Iterator<Item = &Arc<StackRelease>> {
        let deployed = self.services().filter_map(|service| stack_of(&service.spec.labels));
        let open = self.releases().filter(|release| !release.state.has_ended());
        let stacks: BTreeSet<&str> = deployed.chain(open.map(|it| it.stack.as_str())).collect();
        self.releases().filter(move |release| stacks.contains(release.stack.as_str()))
    }

    /// Returns the specs whose versions of secrets are kept for releases.
    pub fn released_specs(&self) -> impl Iterator<Item = &TaskSpec> {
        self.releases().flat_map(|release| release.specs()).map(|(_, spec)| &*spec.task)
    }

    /// Returns how many tasks of a service may be updated before its release is promoted.
    pub fn canary(&self, service: &Service) -> Option<usize> {
        usize::try_from(self.updating_release(service)?.0.canary?).ok()
    }

    /// Returns how long an old task serves beside the first new one. A release that cannot go back
    /// by itself would otherwise have nothing left if that fails.
    pub fn overlap(&self, service: &Service) -> Option<Duration> {
        let (release, step) = self.updating_release(service)?;
        (step.rolls_back && release.services.any_is_one_way()).then_some(step.monitor)
    }

    /// Checks whether an open release waits for a job to complete.
    pub fn is_awaited(&self, job: &Service) -> bool {
        let open = stack_of(&job.spec.labels).map(|stack| self.open_releases(stack));
        open.iter().flatten().any(|it| it.step(&job.spec.name).is_some_and(|step| step.awaited))
    }

    /// Checks whether another service depends on this one, in the current release of their stack.
    pub(crate) fn has_dependents(&self, service: &Service) -> bool {
        let releases =
            stack_of(&service.spec.labels).map(|stack| self.releases_of(stack)).unwrap_or_default();
        let current = releases.iter().rfind(|it| it.started);
        current.is_some_and(|it| it.services.has_dependents(&service.spec.name))
    }

    /// Returns the release and the step that have begun the update of a service.
    pub(crate) fn updating_release(
        &self,
        service: &Service,
    ) -> Option<(&StackRelease, &ReleaseStep)> {
        service.update.as_ref().filter(|update| !update.state.is_rollback())?;
        let release = *self.open_releases(stack_of(&service.spec.labels)?).first()?;
        Some((release, release.step(&service.spec.name).filter(|step| step.has_acted())?))
    }

    /// Returns the spec with the ports and routes that a release is about to give a service.
    pub(crate) fn staged_spec(&self, service: &Service) -> Option<&ServiceSpec> {
        let release = *self.open_releases(stack_of(&service.spec.labels)?).first()?;
        release.step(&service.spec.name).filter(|step| step.staged).map(|step| &step.spec)
    }

    pub(super) fn put_release(&mut self, release: Arc<StackRelease>) {
        self.releases.insert_mut(release.id, Arc::clone(&release));
        self.stack_releases.insert_mut((release.stack.to_string(), release.number), release);
    }

    pub(super) fn remove_release(&mut self, release: &StackRelease) {
        self.releases.remove_mut(&release.id);
        self.stack_releases.remove_mut(&(release.stack.to_string(), release.number));
    }
}
