//! Applies commands to the state, deterministically on every replica.

use crate::store::item::Item;
use crate::store::state::State;
use crate::store::unique_claims::{Claim, claims_of};
use crate::store::{route_conflicts, spec_version};
use weft_proto::VolumeId;
use weft_proto::command::{
    AppliedCommand, Change, Command, CommandResult, Conflict, ConflictKind, Precondition,
};
use weft_proto::object::{Meta, Network, Object, ObjectKey, SecretOrConfig, Task};
use weft_proto::protocol::ProtocolVersion;
use weft_proto::spec::TaskSpec;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

/// The first protocol with [`check_dropped_versions`]. It is a fixed number, and not the current one:
/// later releases must apply an entry as the release did that wrote it.
const KEEPS_RELEASED_VERSIONS: ProtocolVersion = ProtocolVersion::new(7);

/// Holds the result of applying a command.
#[derive(Clone, Debug)]
pub struct Applied {
    /// The new state. It is at the command's index even if the command was rejected.
    pub state: State,
    /// Result for the proposer.
    pub result: CommandResult,
    /// Changed objects, in order.
    pub changed: Vec<ObjectKey>,
}

/// Applies a command that is alone in the log entry at `index`; see [`State::transact`].
pub fn apply(state: &State, index: u64, command: &Command) -> Applied {
    let mut state = state.clone();
    let (result, steps, _) = state.transact(index, command.clone());
    state.advance(index);
    let changed = steps.iter().map(Step::key).collect();
    Applied { state, result, changed }
}

/// Describes the change of one object within a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// The object was created or updated to this version.
    Put(Item),
    /// The object was deleted; this was its last version.
    Deleted(Item),
}

impl Step {
    /// Returns the object.
    pub fn item(&self) -> &Item {
        let (Step::Put(item) | Step::Deleted(item)) = self;
        item
    }

    /// Returns the object's key.
    pub fn key(&self) -> ObjectKey {
        self.item().key()
    }
}

impl State {
    /// Applies a command of the log entry at `index` atomically: a rejected one changes nothing. It
    /// is idempotent: a command that was applied before changes nothing and returns its former
    /// result. Each applied command has a revision of its own, which is the version of everything
    /// it wrote, so two commands of one entry never give an object the same version.
    ///
    /// After the last command of an entry, [`State::advance`] ends it.
    ///
    /// Returns the result, the steps, and the updated objects as they were before.
    pub fn transact(
        &mut self,
        index: u64,
        command: Command,
    ) -> (CommandResult, Vec<Step>, Vec<Item>) {
        if let Some(outcome) = self.outcome(command.id) {
            return (outcome, Vec::new(), Vec::new());
        }
        let Command { id, at, changes, actor } = command;
        // A single change is checked before it is made; only several ones may need a rollback.
        let before = (changes.len() > 1).then(|| self.clone());
        let last = self.revision();
        let revision = self.next_revision(index);
        let mut steps = Vec::with_capacity(changes.len());
        let mut updated = Vec::new();
        for mut change in changes {
            date_new_epoch(&mut change, last);
            let old = match &change {
                Change::Put { .. } | Change::UpdateRelease(_) => self.item(change.key()),
                Change::Delete { .. } | Change::Guard { .. } => None,
            };
            match old {
                // Watchers see only the last of several versions in one transaction.
                Some(old) if old.meta().version == revision => {
                    steps.retain(|step: &Step| step.key() != old.key());
                }
                old => updated.extend(old),
            }
            match apply_change(self, revision, at, change) {
                Ok(step) => steps.extend(step),
                Err(conflict) => {
                    // Rejected commands are not remembered: the proposer decides again, with a new
                    // command.
                    match before {
                        Some(before) => *self = before,
                        None => self.set_revision(last),
                    }
                    return (Err(conflict), Vec::new(), Vec::new());
                }
            }
        }
        if let Some(actor) = actor {
            self.record_audit(revision, at, actor, steps.iter().map(Step::key));
        }
        self.drop_abandoned_parts(at);
        let result = Ok(revision);
        self.remember(AppliedCommand { id, at, result });
        (Ok(revision), steps, updated)
    }

    /// Returns an object's kind and name, for messages.
    pub fn describe(&self, key: ObjectKey) -> String {
        match key {
            ObjectKey::Service(id) => {
                self.service(id).map(|service| format!("service {}", service.spec.name))
            }
            ObjectKey::Network(id) => {
                self.network(id).map(|network| format!("network {}", network.spec.name))
            }
            ObjectKey::Node(id) => {
                self.node(id).map(|node| format!("node {}", node.description.hostname))
            }
            ObjectKey::Task(id) => self.task(id).map(|task| format!("task {}", task.name())),
            ObjectKey::User(id) => self.user(id).map(|user| format!("user {}", user.name)),
            ObjectKey::SecretOrConfig(kind, id) => self
                .secret_or_config(id)
                .map(|secret_or_config| format!("{kind} {}", secret_or_config.spec.name)),
            ObjectKey::Volume(id) => {
                self.volume(id).map(|volume| format!("volume {}", volume.spec.name))
            }
            ObjectKey::Image(id) => self.image(id).map(|image| format!("image {}", image.name)),
            ObjectKey::VolumeJob(id) => {
                self.volume_job(id).map(|job| format!("the {}", job.describe()))
            }
            ObjectKey::Cluster
            | ObjectKey::KeyRing
            | ObjectKey::JoinToken(_)
            | ObjectKey::BackupTarget(_)
            | ObjectKey::BackupRepository(_)
            | ObjectKey::Release(_) => None,
        }
        .unwrap_or_else(|| key.to_string())
    }
}

fn apply_change(
    state: &mut State,
    revision: u64,
    at: Timestamp,
    change: Change,
) -> Result<Option<Step>, Conflict> {
    match change {
        Change::Guard { key, expect } => check(state, key, expect).map(|()| None),
        Change::Delete { key, expect } => {
            check(state, key, expect)?;
            check_removal(state, key)?;
            if let ObjectKey::Node(id) = key {
                state.add_tombstone(id, at);
            }
            Ok(state.delete(key).map(Step::Deleted))
        }
        Change::UpdateRelease(update) => {
            let (id, read) = (update.release.id, update.release.meta.version);
            let key = ObjectKey::Release(id);
            // If this transaction has written it already, that change has checked the version.
            if state.version(key) != Some(revision) {
                check(state, key, Precondition::Version(read))?;
            }
            let Some(release) = state.stack_release(id).and_then(|old| update.applied_to(old))
            else {
                let message = format!("{key} does not have the steps that were changed");
                return Err(Conflict { kind: ConflictKind::Invalid, message });
            };
            let put = Change::Put { object: release.into(), expect: Precondition::Any };
            apply_change(state, revision, at, put)
        }
        Change::Put { object, expect } => {
            let key = object.key();
            check(state, key, expect)?;
            let object = route_conflicts::settle(state, revision, object)?;
            let object = spec_version::settle(state, object);
            let created_at = state.item(key).map_or(at, |old| old.meta().created_at);
            let meta = Meta { version: revision, created_at, updated_at: at };
            let item = Item::from(stamped(state.share(object), at).with_meta(meta));
            let claims = claims_of(&item);
            check_claims(state, key, &claims)?;
            check_port_modes(state, key, &claims)?;
            check_rules(state, &item)?;
            if let ObjectKey::Node(id) = key {
                state.remove_tombstone(id);
            }
            state.put_claiming(item.clone(), claims);
            Ok(Some(Step::Put(item)))
        }
    }
}

/// Notes the `last` revision before a new epoch of the history, which its proposer cannot know.
fn date_new_epoch(change: &mut Change, last: u64) {
    if let Change::Put { object: Object::Cluster(cluster), .. } = change
        && let Some(epoch) = cluster.history.epochs.last_mut()
    {
        epoch.after.get_or_insert(last);
    }
}

/// Sets the creation time of new versions of a secret or config.
fn stamped(mut object: Object, now: Timestamp) -> Object {
    if let Object::SecretOrConfig(secret_or_config) = &mut object {
        let new = secret_or_config.versions.values_mut();
        for version in new.filter(|version| version.at == Timestamp::default()) {
            version.at = now;
        }
    }
    object
}

fn check(state: &State, key: ObjectKey, expect: Precondition) -> Result<(), Conflict> {
    match (expect, state.version(key)) {
        (Precondition::Any, _) | (Precondition::Absent, None) => Ok(()),
        (Precondition::Session(number), _) => {
            let user = if let ObjectKey::User(id) = key { state.user(id) } else { None };
            if user.is_some_and(|user| user.sessions.iter().any(|it| it.number() == number)) {
                return Ok(());
            }
            Err(Conflict {
                kind: ConflictKind::Invalid,
                message: "your session has ended: sign in again".to_owned(),
            })
        }
        (Precondition::Absent, Some(_)) => {
            Err(Conflict { kind: ConflictKind::Exists, message: format!("{key} exists already") })
        }
        (Precondition::Version(_), None) => {
            Err(Conflict { kind: ConflictKind::Missing, message: format!("{key} is gone") })
        }
        (Precondition::Version(expected), Some(found)) if expected == found => Ok(()),
        (Precondition::Version(expected), Some(found)) => Err(Conflict {
            kind: ConflictKind::Version,
            message: format!("{key} changed meanwhile: version {found}, not {expected}"),
        }),
    }
}

fn check_claims(state: &State, key: ObjectKey, claims: &[Claim]) -> Result<(), Conflict> {
    for claim in claims {
        if let Some(holder) = state.holder(claim)
            && holder != key
        {
            return Err(Conflict {
                kind: ConflictKind::Taken,
                message: format!("{claim} belongs to {}", state.describe(holder)),
            });
        }
    }
    Ok(())
}

/// Rejects a port that is published in both modes, ingress and host. An existing service may still
/// return to such a port by a rollback, which must not be blocked; a node then prefers its own
/// task. That must not block the service that has the port on the routing mesh either.
fn check_port_modes(state: &State, key: ObjectKey, claims: &[Claim]) -> Result<(), Conflict> {
    for claim in claims {
        let other = match claim {
            Claim::PublishedPort(protocol, port) if state.holder(claim) != Some(key) => {
                state.host_port_users(*protocol, *port).find(|user| *user != key)
            }
            Claim::HostPort(protocol, port, _) if state.item(key).is_none() => {
                let mesh = Claim::PublishedPort(*protocol, *port);
                state.holder(&mesh).filter(|holder| *holder != key)
            }
            Claim::PublishedPort(..)
            | Claim::HostPort(..)
            | Claim::NetworkName(_)
            | Claim::ServiceName(_)
            | Claim::Vni(_)
            | Claim::Address(..)
            | Claim::NodeNumber(_)
            | Claim::RaftId(_)
            | Claim::IngressAddress(_)
            | Claim::UserName(_)
            | Claim::TunnelKey(_)
            | Claim::SecretOrConfigName(..)
            | Claim::ImageName(_)
            | Claim::BackupTargetName(_)
            | Claim::VolumeJob(_)
            | Claim::VolumeName(_) => None,
        };
        if let Some(other) = other {
            return Err(Conflict {
                kind: ConflictKind::Taken,
                message: format!("{claim} belongs to {}", state.describe(other)),
            });
        }
    }
    Ok(())
}

fn check_rules(state: &State, item: &Item) -> Result<(), Conflict> {
    match item {
        Item::Network(network) => check_overlap(state, network),
        Item::Task(task) => match state.task(task.id) {
            Some(old) if task.status.state < old.status.state => Err(Conflict {
                kind: ConflictKind::Invalid,
                message: format!(
                    "task {} cannot go back from {} to {}",
                    task.id, old.status.state, task.status.state
                ),
            }),
            Some(old) if task.desired < old.desired && !old.is_suspended() => Err(Conflict {
                kind: ConflictKind::Invalid,
                message: format!("task {} is stopping and cannot be resumed", task.id),
            }),
            old => check_placement(state, old.map(|old| &**old), task),
        },
        Item::SecretOrConfig(secret_or_config) => check_secret_or_config(state, secret_or_config),
        Item::Service(service) => match service.spec.task.stored_image() {
            Some(id) if state.image(id).is_none() => Err(Conflict {
                kind: ConflictKind::Version,
                message: format!("the image of service {} was removed", service.spec.name),
            }),
            Some(_) | None => Ok(()),
        },
        Item::Cluster(_)
        | Item::Node(_)
        | Item::Image(_)
        | Item::BackupTarget(_)
        | Item::BackupRepository(_)
        | Item::Release(_)
        | Item::VolumeJob(_)
        | Item::KeyRing(_)
        | Item::User(_)
        | Item::JoinToken(_)
        | Item::Volume(_) => Ok(()),
    }
}

/// Rejects a task that was placed while a volume was removed: its node is about to delete what it
/// would use.
fn check_placement(state: &State, old: Option<&Task>, task: &Task) -> Result<(), Conflict> {
    let assigned = |task: &Task| task.status.state >= TaskState::Assigned;
    if !assigned(task) || !task.is_wanted() || old.is_some_and(assigned) {
        return Ok(());
    }
    let node = task.node.and_then(|node| state.node(node));
    match node.and_then(|node| task.doomed_volume(node)) {
        None => Ok(()),
        Some(volume) => Err(Conflict {
            kind: ConflictKind::Version,
            message: format!(
                "volume {volume} was removed, and the node of task {} has not deleted it yet",
                task.name()
            ),
        }),
    }
}

/// Checks that each version has data, and that all users of a secret or config move to a new
/// version together: a service that started to use it in the meantime must not be left behind. A
/// version that is stored for the leader to roll out reaches those too.
fn check_secret_or_config(
    state: &State,
    secret_or_config: &SecretOrConfig,
) -> Result<(), Conflict> {
    let refuse = |kind, message| Err(Conflict { kind, message });
    let mut versions = secret_or_config.versions.iter();
    if let Some((number, _)) = versions.find(|(_, version)| version.data.bytes().is_empty()) {
        let message = format!("version {number} of {} has no data", secret_or_config.key());
        return refuse(ConflictKind::Invalid, message);
    }
    let old = state.secret_or_config(secret_or_config.id);
    let has_rule = state.cluster().is_some_and(|it| it.protocol >= KEEPS_RELEASED_VERSIONS);
    if let Some(old) = old.filter(|_| has_rule) {
        check_dropped_versions(state, old, secret_or_config)?;
    }
    if old.is_none_or(|old| old.current() == secret_or_config.current())
        || secret_or_config.rollouts.contains_key(&secret_or_config.current())
    {
        return Ok(());
    }
    let behind = state.services().find(|service| {
        service.spec.task.files.iter().any(|file| {
            file.secret_or_config == secret_or_config.id
                && file.version != secret_or_config.current()
        })
    });
    match behind {
        None => Ok(()),
        Some(service) => refuse(
            ConflictKind::Version,
            format!("service {} started using it meanwhile", service.spec.name),
        ),
    }
}

/// Rejects dropping a version that a release has named in the meantime.
fn check_dropped_versions(
    state: &State,
    old: &SecretOrConfig,
    new: &SecretOrConfig,
) -> Result<(), Conflict> {
    if old.versions.keys().all(|number| new.versions.contains_key(number)) {
        return Ok(());
    }
    let is_dropped =
        |number| old.versions.contains_key(&number) && !new.versions.contains_key(&number);
    let open = state.releases().filter(|release| !release.state.has_ended());
    let mut files = open.flat_map(|release| release.specs()).flat_map(|(_, spec)| &spec.task.files);
    match files.find(|file| file.secret_or_config == new.id && is_dropped(file.version)) {
        None => Ok(()),
        Some(file) => Err(Conflict {
            kind: ConflictKind::Version,
            message: format!("a release started using version {} meanwhile", file.version),
        }),
    }
}

fn check_overlap(state: &State, network: &Network) -> Result<(), Conflict> {
    let mut overlaps =
        state.networks().filter(|other| other.id != network.id).filter_map(|other| {
            let (subnet, theirs) = network.overlap(other)?;
            let name = &other.spec.name;
            Some(format!("subnet {subnet} overlaps {theirs} of network {name}"))
        });
    match overlaps.next() {
        None => Ok(()),
        Some(message) => Err(Conflict { kind: ConflictKind::Taken, message }),
    }
}

fn check_removal(state: &State, key: ObjectKey) -> Result<(), Conflict> {
    let invalid = |message: String| Conflict { kind: ConflictKind::Invalid, message };
    match key {
        ObjectKey::Cluster => Err(invalid("the cluster itself cannot be removed".to_owned())),
        ObjectKey::KeyRing => Err(invalid("the key ring cannot be removed".to_owned())),
        ObjectKey::Network(id) => {
            let uses = |spec: &TaskSpec| spec.networks.iter().any(|net| net.id == id);
            user(state, uses).map_or(Ok(()), |user| Err(invalid(user)))
        }
        ObjectKey::SecretOrConfig(_, id) => {
            let uses = |spec: &TaskSpec| spec.files.iter().any(|file| file.secret_or_config == id);
            user(state, uses).map_or(Ok(()), |user| Err(invalid(user)))
        }
        ObjectKey::Image(id) if state.images_in_use().contains(&id) => {
            Err(invalid("a service has started to use the image".to_owned()))
        }
        ObjectKey::Image(_)
        | ObjectKey::BackupTarget(_)
        | ObjectKey::BackupRepository(_)
        | ObjectKey::Release(_)
        | ObjectKey::VolumeJob(_)
        | ObjectKey::Node(_)
        | ObjectKey::Service(_)
        | ObjectKey::Task(_)
        | ObjectKey::User(_)
        | ObjectKey::JoinToken(_) => Ok(()),
        // A task that was placed in the meantime needs it.
        ObjectKey::Volume(id) => match volume_user(state, id) {
            Some(user) => Err(invalid(user)),
            None => Ok(()),
        },
    }
}

/// Describes a task that is to run with a volume.
fn volume_user(state: &State, id: VolumeId) -> Option<String> {
    let volume = state.volume(id)?;
    volume
        .copies
        .keys()
        .filter_map(|node| state.node(*node))
        .flat_map(|node| {
            state
                .tasks_of_node(node.id)
                // Old logs were applied with a suspended task taken for one that is to run.
                .filter(|task| task.is_wanted() || task.is_suspended())
                .map(move |task| (node, task))
        })
        .find(|(node, task)| {
            let place = (node.id, node.description.hostname.as_str());
            task.uses_volume(&volume.spec.name, place)
        })
        .map(|(_, task)| format!("it is used by task {}", task.name()))
}

/// Describes an object that uses something.
fn user(state: &State, uses: impl Fn(&TaskSpec) -> bool) -> Option<String> {
    let service = state.services().find(|service| uses(&service.spec.task));
    if let Some(service) = service {
        return Some(format!("it is used by service {}", service.spec.name));
    }
    let mut tasks = state.tasks();
    let task = tasks.find(|task| !task.status.state.is_terminal() && uses(&task.spec))?;
    Some(format!("it is used by task {}, which is still stopping", task.name()))
}
