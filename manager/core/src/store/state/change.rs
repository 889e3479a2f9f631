//! Writes and deletes objects, and maintains the indexes.

use super::State;
use crate::store::item::Item;
use crate::store::unique_claims::{Claim, claims_of};
use std::sync::Arc;
use weft_proto::object::{ObjectKey, Task};
use weft_proto::task_state::DesiredState;

impl State {
    /// Writes an object with everything it `claims`, replacing its last version. Only touches
    /// indexes that change, since most updates are of a status.
    pub(in crate::store) fn put_claiming(&mut self, item: Item, claims: Vec<Claim>) {
        let key = item.key();
        self.release(key, &claims);
        for claim in claims {
            if self.holder(&claim) != Some(key) {
                self.address_runs.insert(&claim);
                self.claims.insert_mut(claim, key);
            }
        }
        self.index_lookups(&item, true);
        match item {
            Item::Cluster(cluster) => self.put_cluster(cluster),
            Item::Node(node) => self.put_node(node),
            Item::Network(network) => self.networks.insert_mut(network.id, network),
            Item::Service(service) => self.put_service(service),
            Item::Task(task) => self.put_task(task),
            Item::User(user) => self.put_user(user),
            Item::JoinToken(token) => self.join_tokens.insert_mut(token.id, token),
            Item::SecretOrConfig(secret_or_config) => {
                self.secrets_and_configs.insert_mut(secret_or_config.id, secret_or_config)
            }
            Item::KeyRing(ring) => self.key_ring = Some(ring),
            Item::Volume(volume) => self.volumes.insert_mut(volume.id, volume),
            Item::Image(image) => self.images.insert_mut(image.id, image),
            Item::BackupTarget(target) => self.backup_targets.insert_mut(target.id, target),
            Item::BackupRepository(repository) => {
                self.backup_repositories.insert_mut(repository.id, repository)
            }
            Item::VolumeJob(job) => self.put_volume_job(job),
            Item::Release(release) => self.put_release(release),
        }
    }

    fn put_task(&mut self, task: Arc<Task>) {
        let old = self.tasks.get(&task.id);
        let (service, node) = (old.map(|old| old.service), old.and_then(|old| old.node));
        if service != Some(task.service) {
            if let Some(service) = service {
                self.tasks_by_service.remove_mut(&(service, task.id));
            }
            self.tasks_by_service.insert_mut((task.service, task.id));
        }
        if node != task.node {
            if let Some(node) = node {
                self.tasks_by_node.remove_mut(&(node, task.id));
            }
            if let Some(node) = task.node {
                self.tasks_by_node.insert_mut((node, task.id));
            }
        }
        if is_leaving(&task) {
            self.leaving.insert_mut(task.id);
        } else if old.is_some_and(|old| is_leaving(old)) {
            self.leaving.remove_mut(&task.id);
        }
        let port = old.and_then(|old| old.status.image_port);
        let port_changed = (port != task.status.image_port).then_some(task.service);
        self.tasks.insert_mut(task.id, task);
        if let Some(service) = port_changed {
            self.index_image_port(service);
        }
    }

    /// Deletes and returns an object.
    pub(in crate::store) fn delete(&mut self, key: ObjectKey) -> Option<Item> {
        let item = self.item(key)?;
        self.release(key, &[]);
        self.index_lookups(&item, false);
        match &item {
            Item::Cluster(_) => self.cluster = None,
            Item::Node(node) => self.remove_node(node.id),
            Item::Network(network) => _ = self.networks.remove_mut(&network.id),
            Item::Service(service) => self.remove_service(service),
            Item::Task(task) => {
                self.tasks_by_service.remove_mut(&(task.service, task.id));
                if let Some(node) = task.node {
                    self.tasks_by_node.remove_mut(&(node, task.id));
                }
                self.leaving.remove_mut(&task.id);
                self.tasks.remove_mut(&task.id);
                if task.status.image_port.is_some() {
                    self.index_image_port(task.service);
                }
            }
            Item::User(user) => self.remove_user(user),
            Item::JoinToken(token) => _ = self.join_tokens.remove_mut(&token.id),
            Item::SecretOrConfig(secret_or_config) => {
                _ = self.secrets_and_configs.remove_mut(&secret_or_config.id)
            }
            Item::KeyRing(_) => self.key_ring = None,
            Item::Volume(volume) => _ = self.volumes.remove_mut(&volume.id),
            Item::Image(image) => _ = self.images.remove_mut(&image.id),
            Item::BackupTarget(target) => _ = self.backup_targets.remove_mut(&target.id),
            Item::BackupRepository(repository) => {
                _ = self.backup_repositories.remove_mut(&repository.id)
            }
            Item::Release(release) => self.remove_release(release),
            Item::VolumeJob(job) => {
                self.volume_jobs.remove_mut(&job.id);
                self.open_jobs.remove_mut(&job.id);
            }
        }
        Some(item)
    }

    /// Releases the claims of an object, except those to `keep`.
    fn release(&mut self, key: ObjectKey, keep: &[Claim]) {
        let Some(item) = self.item(key) else {
            return;
        };
        for claim in claims_of(&item) {
            if !keep.contains(&claim) && self.holder(&claim) == Some(key) {
                self.address_runs.remove(&claim);
                self.claims.remove_mut(&claim);
            }
        }
    }
}

fn is_leaving(task: &Task) -> bool {
    task.desired != DesiredState::Running && !task.released && !task.status.state.is_terminal()
}
