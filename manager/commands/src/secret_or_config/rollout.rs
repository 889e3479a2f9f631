//! Gives a new version of a secret or config to all that have an older one.
//!
//! Those are services, and the releases that have not ended. A release is rewritten as if it had had
//! the new version from the start. So its waiting steps and its automatic rollback keep that, and it
//! does not take the update for another command's.

use crate::error::ApiError;
use crate::secret_or_config::placeholders::resolve_placeholders;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use weft_core::caller::Scope;
use weft_core::secret_or_config::{set_versions, users, version_of};
use weft_core::store::{State, release_update};
use weft_core::transaction::{BYTES, chunks};
use weft_core::{admission, orchestrator};
use weft_proto::command::Change;
use weft_proto::convert::encode_changes;
use weft_proto::object::{ReleaseStep, SecretOrConfig, Service, StackRelease};
use weft_proto::spec::ServiceSpec;
use weft_proto::{Name, ServiceId};

/// A version on its way to the services.
pub(super) struct Rollout<'a> {
    pub(super) state: &'a State,
    /// With the data of that version.
    pub(super) secret_or_config: &'a SecretOrConfig,
    pub(super) version: u64,
    /// Names of the services that keep their version, until a deployment updates them.
    pub(super) deferred: &'a BTreeSet<String>,
}

/// Checks whether the leader has a version to roll out.
pub(crate) fn is_under_way(state: &State) -> bool {
    state.secret_records().any(|it| !it.rollouts.is_empty())
}

/// Returns the leader's next transactions, which do not depend on each other.
pub(crate) fn advance(state: &State) -> Vec<Vec<Change>> {
    // One at a time, since several would write the same services.
    let mut all = state.secret_records();
    let Some((secret_or_config, (version, deferred))) =
        all.find_map(|it| Some((it, it.rollouts.first_key_value()?)))
    else {
        return Vec::new();
    };
    let rollout = Rollout { state, secret_or_config, version: *version, deferred };
    // One that has changed since the request, so that it cannot have the version, keeps its own.
    let services = rollout.services().flatten().filter(|service| !rollout.has_had(service.id));
    let mut transactions = rollout.transactions(services.collect(), BYTES);
    if transactions.is_empty() {
        let mut done = SecretOrConfig::clone(secret_or_config).without_data();
        done.rollouts.remove(version);
        transactions.push(vec![Change::update(done)]);
    }
    transactions
}

impl Rollout<'_> {
    pub(super) fn defers(&self, spec: &ServiceSpec) -> bool {
        self.deferred.contains(spec.name.as_str())
    }

    fn is_behind(&self, spec: &ServiceSpec) -> bool {
        let id = self.secret_or_config.id;
        let mut files = spec.task.files.iter().filter(|file| file.secret_or_config == id);
        files.any(|file| file.version < self.version) && !self.defers(spec)
    }

    /// Checks whether a service has got tasks with the version since the request. If it is behind all
    /// the same, it was rolled back. To give it a wrong value again and again would never end.
    fn has_had(&self, service: ServiceId) -> bool {
        let SecretOrConfig { id, meta, .. } = self.secret_or_config;
        self.state.tasks_of_service(service).any(|task| {
            task.meta.created_at >= meta.updated_at
                && version_of(&task.spec, *id) == Some(self.version)
        })
    }

    pub(super) fn with_version(&self, spec: &ServiceSpec) -> ServiceSpec {
        let mut spec = spec.clone();
        let id = self.secret_or_config.id;
        set_versions(&mut spec, |file| (file.secret_or_config == id).then_some(self.version));
        spec
    }

    /// Returns a spec with the version, and with the labels that its placeholders need.
    fn given_to(&self, spec: &ServiceSpec) -> Result<ServiceSpec, ApiError> {
        let mut spec = self.with_version(spec);
        resolve_placeholders(self.state, &mut spec, Some(self.secret_or_config))?;
        Ok(spec)
    }

    fn open_releases(&self) -> impl Iterator<Item = &Arc<StackRelease>> {
        self.state.releases().filter(|release| !release.state.has_ended())
    }

    /// Checks that the caller may change the files of all that get the version, now or later.
    pub(super) fn check_access(&self, scope: &Scope) -> Result<(), ApiError> {
        let services = users(self.state, self.secret_or_config.id).map(|service| &service.spec);
        let services = services.filter(|spec| self.is_behind(spec) || self.defers(spec));
        let released = self.open_releases().flat_map(|it| it.specs()).map(|(_, spec)| spec);
        for spec in services.chain(released.filter(|spec| self.is_behind(spec))) {
            admission::check_access(self.state, scope, spec)?;
        }
        Ok(())
    }

    /// Returns the services that have an older version, each with this one.
    pub(super) fn services(&self) -> impl Iterator<Item = Result<Service, ApiError>> {
        let behind = self.state.services().filter(|service| self.is_behind(&service.spec));
        behind.map(|service| {
            // The rights of the caller were checked with the request.
            let spec = self.given_to(&service.spec)?;
            let spec = admission::new_version(self.state, &Scope::Root, spec)?;
            Ok(orchestrator::refreshed(self.state, service, spec))
        })
    }

    /// Returns the transactions that write these services and the open releases. What does not fit
    /// into `limit` bytes with its steps is left for the next call.
    pub(super) fn transactions(&self, services: Vec<Service>, limit: usize) -> Vec<Vec<Change>> {
        let mut services: BTreeMap<ServiceId, Service> =
            services.into_iter().map(|service| (service.id, service)).collect();
        let releases = self.open_releases();
        let mut transactions: Vec<_> =
            releases.filter_map(|it| self.with_release(it, &mut services, limit)).collect();
        let others = services.into_values().map(Change::update).collect();
        transactions.extend(chunks(others, Change::clone));
        transactions
    }

    /// Rewrites a release. One that has started compares its services with its steps, so those that it
    /// takes from `services` change in the same transaction.
    fn with_release(
        &self,
        old: &StackRelease,
        services: &mut BTreeMap<ServiceId, Service>,
        limit: usize,
    ) -> Option<Vec<Change>> {
        // The specs of a service are written again in its step, and in that of the rollback.
        let size = |change: &Change| 3 * encode_changes(std::slice::from_ref(change)).len();
        let mut room = limit;
        let mut changes = Vec::new();
        let mut later: BTreeSet<&Name> = BTreeSet::new();
        for step in old.steps().iter().chain(&old.services).filter(|_| old.started) {
            let Some(change) = services.remove(&step.id).map(Change::update) else { continue };
            if changes.is_empty() || size(&change) <= room {
                room = room.saturating_sub(size(&change));
                changes.push(change);
            } else {
                later.insert(&step.spec.name);
            }
        }
        let mut release = old.clone();
        for steps in [&mut release.services, &mut release.undo] {
            steps.update_all(|step| {
                if !later.contains(&step.spec.name) {
                    self.rewrite(step);
                }
            });
        }
        if release == *old && changes.is_empty() {
            return None;
        }
        changes.push(release_update(self.state, release));
        Some(changes)
    }

    fn rewrite(&self, step: &mut ReleaseStep) {
        let specs = [&mut step.spec].into_iter().chain(&mut step.before);
        for spec in specs.filter(|spec| self.is_behind(spec)) {
            // If the step cannot have it, it is refused when its turn comes.
            *spec = self.given_to(spec).unwrap_or_else(|_| self.with_version(spec));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::{TaskFixture, after, file, secret, service, state, task};
    use weft_proto::task_state::TaskState;
    use weft_proto::time::Timestamp;

    /// Lets the leader roll out version 2, which was requested at the time 10. The service has these
    /// versions, and a task with version 2 that was created at `tried`. Returns its versions afterwards.
    fn rolled_out(versions: &[u64], tried: i64) -> Vec<u64> {
        let mut password = secret(1, 2);
        let with = |versions: &[u64]| {
            let mut web = service(1, 1);
            for version in versions {
                let mut mounted = file(&password, *version);
                mounted.target = format!("/run/secrets/{version}");
                web.spec.task.files.push(mounted);
            }
            web
        };
        let (web, failed) = (with(versions), task(1, &with(&[2])).state(TaskState::Failed));
        let id = web.id;
        password.rollouts.insert(2, BTreeSet::new());
        let mut now = state(vec![web.into()]);
        now = after(&now, Timestamp::from_millis(10), vec![Change::create(password)]);
        now = after(&now, Timestamp::from_millis(tried), vec![Change::create(failed)]);
        for _ in 0..2 {
            now = after(&now, Timestamp::from_millis(30), advance(&now).concat());
        }
        assert!(!is_under_way(&now));
        now.service(id).unwrap().spec.task.files.iter().map(|file| file.version).collect()
    }

    #[test]
    fn a_service_that_goes_back_during_a_rollout_gets_the_version_only_by_a_later_request() {
        assert_eq!(rolled_out(&[1], 20), [1]);
        assert_eq!(rolled_out(&[1], 5), [2]);
    }

    #[test]
    fn every_mount_of_a_secret_gets_the_version() {
        assert_eq!(rolled_out(&[1, 2], 5), [2, 2]);
    }
}
