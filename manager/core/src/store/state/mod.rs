//! Stores the tables and indexes of the state in persistent maps, which share structure between
//! versions.

mod address_runs;
mod change;
mod confined_stacks;
mod data_sources;
mod https_settings;
mod image_ports;
mod images;
mod ingress_slices;
mod lookups;
mod node_access;
mod node_cache;
mod node_index;
mod peers;
mod recent_commands;
mod releases;
mod route_references;
mod service_routes;
mod snapshot;
mod task_ports;
mod tombstones;
mod volume_jobs;

pub use data_sources::DataSources;
pub use images::task_specs;
pub use ingress_slices::FreeNumbers;
pub use peers::PeerScope;
pub use service_routes::ServiceRoutes;

use crate::store::item::Item;
use crate::store::unique_claims::Claim;
use rpds::{QueueSync, RedBlackTreeMapSync, RedBlackTreeSetSync};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use weft_proto::addr::Vni;
use weft_proto::audit::AuditRecord;
use weft_proto::command::{AppliedCommand, CommandPart, CommandResult};
use weft_proto::object::{
    BackupRepository, BackupTarget, Cluster, DataPorts, IssuedToken, KeyRing, Network, Node,
    Object, ObjectKey, RemovedNode, SecretOrConfig, Service, StackRelease, StoredImage, Task, User,
    Volume, VolumeJob,
};
use weft_proto::protocol::ProtocolVersion;
use weft_proto::spec::Protocol;
use weft_proto::{
    BackupRepositoryId, BackupTargetId, CommandId, ImageId, JoinTokenId, NetworkId, NodeId,
    ReleaseId, SecretOrConfigId, ServiceId, TaskId, UserId, VolumeId, VolumeJobId,
};

type Table<K, V> = RedBlackTreeMapSync<K, Arc<V>>;

/// Holds the whole state at one revision. Clones share everything.
#[derive(Clone, Debug, Default)]
pub struct State {
    index: u64,
    revision: u64,
    cluster: Option<Arc<Cluster>>,
    nodes: Table<NodeId, Node>,
    node_index: node_index::NodeIndex,
    node_cache: Arc<node_cache::NodeCache>,
    networks: Table<NetworkId, Network>,
    services: Table<ServiceId, Service>,
    service_routes: Table<ServiceId, ServiceRoutes>,
    route_references: route_references::ReferenceIndex,
    data_sources: DataSources,
    tasks: Table<TaskId, Task>,
    users: Table<UserId, User>,
    join_tokens: Table<JoinTokenId, IssuedToken>,
    secrets_and_configs: Table<SecretOrConfigId, SecretOrConfig>,
    key_ring: Option<Arc<KeyRing>>,
    volumes: Table<VolumeId, Volume>,
    images: Table<ImageId, StoredImage>,
    backup_targets: Table<BackupTargetId, BackupTarget>,
    backup_repositories: Table<BackupRepositoryId, BackupRepository>,
    releases: Table<ReleaseId, StackRelease>,
    /// The same, by stack and number.
    stack_releases: Table<(String, u64), StackRelease>,
    volume_jobs: Table<VolumeJobId, VolumeJob>,
    open_jobs: Table<VolumeJobId, VolumeJob>,
    tasks_by_service: RedBlackTreeSetSync<(ServiceId, TaskId)>,
    tasks_by_node: RedBlackTreeSetSync<(NodeId, TaskId)>,
    leaving: RedBlackTreeSetSync<TaskId>,
    lookups: lookups::Lookups,
    claims: RedBlackTreeMapSync<Claim, ObjectKey>,
    recent: recent_commands::RecentCommands,
    address_runs: address_runs::AddressRuns,
    removed: RedBlackTreeMapSync<NodeId, Arc<RemovedNode>>,
    removed_order: QueueSync<NodeId>,
    quarantined: RedBlackTreeMapSync<(NetworkId, IpAddr), NodeId>,
    pub(super) audit: QueueSync<Arc<AuditRecord>>,
    /// Parts of the commands that are not complete yet, oldest first.
    pub(super) parts: Arc<Vec<CommandPart>>,
}

impl State {
    /// Returns the revision. It rises with every applied transaction, is never less than the log
    /// index, and identifies the same state on every manager. Several transactions of one log entry
    /// have a revision each.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns the index of the last applied log entry.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// Returns the cluster object; `None` only before the first entry.
    pub fn cluster(&self) -> Option<&Arc<Cluster>> {
        self.cluster.as_ref()
    }

    /// Checks whether all nodes have this program's protocol, so that its new fields may be stored.
    pub fn is_finalized(&self) -> bool {
        self.cluster().is_some_and(|cluster| cluster.protocol >= ProtocolVersion::CURRENT)
    }

    /// Checks whether users may sign in to the console with a password.
    pub fn accepts_passwords(&self) -> bool {
        self.cluster().is_none_or(|cluster| !cluster.settings.passwords_off)
    }

    /// Returns the ports on which nodes receive overlay traffic.
    pub fn data_ports(&self) -> DataPorts {
        let cluster = self.cluster.as_ref();
        cluster.map_or_else(DataPorts::default, |cluster| cluster.settings.data_ports)
    }

    /// Returns the data-plane keys; `None` until something needs them.
    pub fn key_ring(&self) -> Option<&Arc<KeyRing>> {
        self.key_ring.as_ref()
    }

    /// Returns a node.
    pub fn node(&self, id: NodeId) -> Option<&Arc<Node>> {
        self.nodes.get(&id)
    }

    /// Returns the tombstones of removed nodes.
    pub fn removed_nodes(&self) -> impl Iterator<Item = &Arc<RemovedNode>> {
        self.removed.values()
    }

    /// Returns the tombstones, oldest first.
    pub(in crate::store) fn tombstones(&self) -> impl Iterator<Item = &Arc<RemovedNode>> {
        self.removed_order.iter().filter_map(|id| self.removed.get(id))
    }

    /// Returns the tombstone of a removed node.
    pub fn removed_node(&self, id: NodeId) -> Option<&Arc<RemovedNode>> {
        self.removed.get(&id)
    }

    /// Checks whether a task of a removed node may still use an address, although no object holds
    /// it.
    pub fn is_quarantined(&self, network: NetworkId, addr: IpAddr) -> bool {
        self.quarantined.contains_key(&(network, addr))
    }

    /// Returns all networks, by ID.
    pub fn networks(&self) -> impl Iterator<Item = &Arc<Network>> {
        self.networks.values()
    }

    /// Returns a network.
    pub fn network(&self, id: NetworkId) -> Option<&Arc<Network>> {
        self.networks.get(&id)
    }

    /// Returns all volumes, by ID.
    pub fn volumes(&self) -> impl Iterator<Item = &Arc<Volume>> {
        self.volumes.values()
    }

    /// Returns a volume.
    pub fn volume(&self, id: VolumeId) -> Option<&Arc<Volume>> {
        self.volumes.get(&id)
    }

    /// Returns the volume of this name.
    pub fn volume_named(&self, name: &str) -> Option<&Arc<Volume>> {
        let ObjectKey::Volume(id) = self.holder(&Claim::VolumeName(name.to_owned()))? else {
            return None;
        };
        self.volume(id)
    }

    /// Returns all services, by ID.
    pub fn services(&self) -> impl Iterator<Item = &Arc<Service>> {
        self.services.values()
    }

    /// Returns a service.
    pub fn service(&self, id: ServiceId) -> Option<&Arc<Service>> {
        self.services.get(&id)
    }

    /// Returns all tasks, by ID.
    pub fn tasks(&self) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.values()
    }

    /// Returns the number of objects of those kinds that a large cluster has many of.
    pub fn count_objects(&self) -> usize {
        self.tasks.size() + self.services.size() + self.networks.size() + self.count_nodes()
    }

    /// Returns the number of tasks.
    pub fn count_tasks(&self) -> usize {
        self.tasks.size()
    }

    /// Returns a task.
    pub fn task(&self, id: TaskId) -> Option<&Arc<Task>> {
        self.tasks.get(&id)
    }

    /// Returns all users, by ID.
    pub fn users(&self) -> impl Iterator<Item = &Arc<User>> {
        self.users.values()
    }

    /// Returns a user.
    pub fn user(&self, id: UserId) -> Option<&Arc<User>> {
        self.users.get(&id)
    }

    /// Returns all join tokens with limits of their own, by ID.
    pub fn join_tokens(&self) -> impl Iterator<Item = &Arc<IssuedToken>> {
        self.join_tokens.values()
    }

    /// Returns such a join token.
    pub fn join_token(&self, id: JoinTokenId) -> Option<&Arc<IssuedToken>> {
        self.join_tokens.get(&id)
    }

    /// Returns the secrets and configs of users, by ID.
    pub fn secrets_and_configs(&self) -> impl Iterator<Item = &Arc<SecretOrConfig>> {
        self.secret_records().filter(|found| !found.is_internal())
    }

    /// Also returns the records that the cluster keeps as secrets, which users must not see.
    pub fn secret_records(&self) -> impl Iterator<Item = &Arc<SecretOrConfig>> {
        self.secrets_and_configs.values()
    }

    /// Returns a secret or config.
    pub fn secret_or_config(&self, id: SecretOrConfigId) -> Option<&Arc<SecretOrConfig>> {
        self.secrets_and_configs.get(&id)
    }

    /// Returns the tasks of a service, even of a removed one.
    pub fn tasks_of_service(&self, service: ServiceId) -> impl Iterator<Item = &Arc<Task>> {
        let (first, last) = (TaskId::FIRST, TaskId::LAST);
        self.tasks_by_service
            .range((service, first)..=(service, last))
            .filter_map(|(_, task)| self.tasks.get(task))
    }

    /// Returns the tasks assigned to a node.
    pub fn tasks_of_node(&self, node: NodeId) -> impl Iterator<Item = &Arc<Task>> {
        let (first, last) = (TaskId::FIRST, TaskId::LAST);
        self.tasks_by_node
            .range((node, first)..=(node, last))
            .filter_map(|(_, task)| self.tasks.get(task))
    }

    /// Returns the draining tasks, which stop as soon as no node sends traffic to them.
    pub fn leaving(&self) -> impl Iterator<Item = &Arc<Task>> {
        self.leaving.iter().filter_map(|task| self.tasks.get(task))
    }

    /// Returns the object that holds a name, port, address or number.
    pub fn holder(&self, claim: &Claim) -> Option<ObjectKey> {
        self.claims.get(claim).copied()
    }

    /// Returns the services that publish a port in mode `host`.
    pub fn host_port_users(
        &self,
        protocol: Protocol,
        port: u16,
    ) -> impl Iterator<Item = ObjectKey> + '_ {
        let claim = |service| Claim::HostPort(protocol, port, service);
        let all = claim(ServiceId::FIRST)..=claim(ServiceId::LAST);
        self.claims.range(all).map(|(_, holder)| *holder)
    }

    /// Returns the VXLAN identifiers that networks hold, in ascending order.
    pub fn held_vnis(&self) -> impl Iterator<Item = Vni> {
        let claims = self.claims.range(Claim::Vni(Vni::FIRST)..);
        claims.map_while(|(claim, _)| if let Claim::Vni(vni) = claim { Some(*vni) } else { None })
    }

    /// Returns the tasks that hold an address on a network, by address. Ended tasks hold none.
    pub fn tasks_of_network(&self, network: NetworkId) -> impl Iterator<Item = &Arc<Task>> {
        let (first, last) = addresses(network);
        let held = self.claims.range(first..=last);
        held.filter_map(|(_, holder)| match holder {
            ObjectKey::Task(id) => self.tasks.get(id),
            ObjectKey::Cluster
            | ObjectKey::Node(_)
            | ObjectKey::Network(_)
            | ObjectKey::Service(_)
            | ObjectKey::SecretOrConfig(..)
            | ObjectKey::KeyRing
            | ObjectKey::User(_)
            | ObjectKey::JoinToken(_)
            | ObjectKey::Image(_)
            | ObjectKey::BackupTarget(_)
            | ObjectKey::BackupRepository(_)
            | ObjectKey::Release(_)
            | ObjectKey::VolumeJob(_)
            | ObjectKey::Volume(_) => None,
        })
    }

    /// Deduplicates the content of an object before it is stored. A task shares the spec of its
    /// service instead of having a copy, so a hundred thousand tasks hold one. A version of a
    /// secret or config that arrives without its data keeps the stored data, which therefore never
    /// has to be sent twice.
    pub(in crate::store) fn share(&self, object: Object) -> Object {
        match object {
            Object::Task(mut task) => {
                let service = self.services.get(&task.service);
                let before = self.tasks.get(&task.id);
                let sibling = || self.tasks_of_service(task.service).next();
                let shared = service
                    .map(|service| &service.spec.task)
                    .into_iter()
                    .chain(before.map(|before| &before.spec))
                    .into_iter()
                    .find(|spec| **spec == task.spec)
                    .cloned()
                    .or_else(|| {
                        let spec = &sibling()?.spec;
                        (*spec == task.spec).then(|| spec.clone())
                    });
                if let Some(spec) = shared {
                    task.spec = spec;
                }
                Object::Task(task)
            }
            Object::Cluster(_)
            | Object::Node(_)
            | Object::Network(_)
            | Object::Service(_)
            | Object::KeyRing(_)
            | Object::User(_)
            | Object::JoinToken(_)
            | Object::Image(_)
            | Object::BackupTarget(_)
            | Object::BackupRepository(_)
            | Object::Release(_)
            | Object::VolumeJob(_)
            | Object::Volume(_) => object,
            Object::SecretOrConfig(mut secret_or_config) => {
                let known = self.secrets_and_configs.get(&secret_or_config.id);
                for (number, version) in &mut secret_or_config.versions {
                    let known = known.and_then(|known| known.versions.get(number));
                    if let (true, Some(known)) = (version.data.bytes().is_empty(), known) {
                        version.data = known.data.clone();
                    }
                }
                Object::SecretOrConfig(secret_or_config)
            }
        }
    }

    /// Returns the result of a recently applied command.
    pub fn outcome(&self, command: CommandId) -> Option<CommandResult> {
        self.recent.result(command)
    }

    /// Returns any object.
    pub fn item(&self, key: ObjectKey) -> Option<Item> {
        match key {
            ObjectKey::Cluster => self.cluster.clone().map(Item::Cluster),
            ObjectKey::Node(id) => self.nodes.get(&id).cloned().map(Item::Node),
            ObjectKey::Network(id) => self.networks.get(&id).cloned().map(Item::Network),
            ObjectKey::Service(id) => self.services.get(&id).cloned().map(Item::Service),
            ObjectKey::Task(id) => self.tasks.get(&id).cloned().map(Item::Task),
            ObjectKey::User(id) => self.users.get(&id).cloned().map(Item::User),
            ObjectKey::JoinToken(id) => self.join_tokens.get(&id).cloned().map(Item::JoinToken),
            ObjectKey::SecretOrConfig(kind, id) => self
                .secrets_and_configs
                .get(&id)
                .filter(|found| found.kind == kind)
                .cloned()
                .map(Item::SecretOrConfig),
            ObjectKey::KeyRing => self.key_ring.clone().map(Item::KeyRing),
            ObjectKey::Volume(id) => self.volumes.get(&id).cloned().map(Item::Volume),
            ObjectKey::Image(id) => self.images.get(&id).cloned().map(Item::Image),
            ObjectKey::BackupTarget(id) => {
                self.backup_targets.get(&id).cloned().map(Item::BackupTarget)
            }
            ObjectKey::BackupRepository(id) => {
                self.backup_repositories.get(&id).cloned().map(Item::BackupRepository)
            }
            ObjectKey::VolumeJob(id) => self.volume_jobs.get(&id).cloned().map(Item::VolumeJob),
            ObjectKey::Release(id) => self.releases.get(&id).cloned().map(Item::Release),
        }
    }

    /// Returns all objects, by kind and ID.
    pub fn items(&self) -> impl Iterator<Item = Item> + '_ {
        self.cluster
            .iter()
            .cloned()
            .map(Item::Cluster)
            .chain(self.nodes.values().cloned().map(Item::Node))
            .chain(self.networks.values().cloned().map(Item::Network))
            .chain(self.services.values().cloned().map(Item::Service))
            .chain(self.tasks.values().cloned().map(Item::Task))
            .chain(self.users.values().cloned().map(Item::User))
            .chain(self.join_tokens.values().cloned().map(Item::JoinToken))
            .chain(self.secrets_and_configs.values().cloned().map(Item::SecretOrConfig))
            .chain(self.key_ring.iter().cloned().map(Item::KeyRing))
            .chain(self.volumes.values().cloned().map(Item::Volume))
            .chain(self.images.values().cloned().map(Item::Image))
            .chain(self.backup_targets.values().cloned().map(Item::BackupTarget))
            .chain(self.backup_repositories.values().cloned().map(Item::BackupRepository))
            .chain(self.volume_jobs.values().cloned().map(Item::VolumeJob))
            .chain(self.releases.values().cloned().map(Item::Release))
    }

    /// Returns the recently applied commands, oldest first.
    pub(in crate::store) fn recent(&self) -> impl Iterator<Item = AppliedCommand> {
        self.recent.iter()
    }

    pub(in crate::store) fn remember(&mut self, applied: AppliedCommand) {
        self.recent.push(applied);
    }

    /// Returns the version of an object; `None` when there is none.
    pub fn version(&self, key: ObjectKey) -> Option<u64> {
        match key {
            ObjectKey::Cluster => self.cluster.as_ref().map(|o| o.meta.version),
            ObjectKey::Node(id) => self.nodes.get(&id).map(|o| o.meta.version),
            ObjectKey::Network(id) => self.networks.get(&id).map(|o| o.meta.version),
            ObjectKey::Service(id) => self.services.get(&id).map(|o| o.meta.version),
            ObjectKey::Task(id) => self.tasks.get(&id).map(|o| o.meta.version),
            ObjectKey::User(id) => self.users.get(&id).map(|o| o.meta.version),
            ObjectKey::JoinToken(id) => self.join_tokens.get(&id).map(|o| o.meta.version),
            ObjectKey::SecretOrConfig(..) => self.item(key).map(|item| item.meta().version),
            ObjectKey::KeyRing => self.key_ring.as_ref().map(|o| o.meta.version),
            ObjectKey::Volume(id) => self.volumes.get(&id).map(|o| o.meta.version),
            ObjectKey::Image(id) => self.images.get(&id).map(|o| o.meta.version),
            ObjectKey::BackupTarget(id) => self.backup_targets.get(&id).map(|o| o.meta.version),
            ObjectKey::BackupRepository(id) => {
                self.backup_repositories.get(&id).map(|o| o.meta.version)
            }
            ObjectKey::VolumeJob(id) => self.volume_jobs.get(&id).map(|o| o.meta.version),
            ObjectKey::Release(id) => self.releases.get(&id).map(|o| o.meta.version),
        }
    }

    /// Advances the log index. The revision follows where it is behind.
    pub fn advance(&mut self, index: u64) {
        self.index = index;
        self.revision = self.revision.max(index);
    }

    /// Like [`State::advance`], but for a restored state, whose index may be less than its
    /// revision.
    pub fn at_index(mut self, index: u64) -> State {
        self.advance(index);
        self
    }

    pub(in crate::store) fn set_revision(&mut self, revision: u64) {
        self.revision = revision;
    }

    /// Starts a transaction at `index` and returns its revision.
    pub(in crate::store) fn next_revision(&mut self, index: u64) -> u64 {
        self.revision = (self.revision + 1).max(index);
        self.revision
    }
}

/// Returns the bounds of the range of all addresses on a network.
fn addresses(network: NetworkId) -> (Claim, Claim) {
    let (first, last) = (Ipv4Addr::UNSPECIFIED, Ipv6Addr::from(u128::MAX));
    (Claim::Address(network, first.into()), Claim::Address(network, last.into()))
}
