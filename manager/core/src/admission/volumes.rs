//! Decides which volumes belong to a stack: by the label of one that exists, and otherwise by its
//! name and by who mounts it.

use crate::admission::names::fit;
use crate::admission::refusal::{Reach, Refusal};
use crate::admission::team::Team;
use crate::admission::{admins_only, names};
use crate::caller::Scope;
use crate::store::State;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::object::{Node, Service, Task};
use weft_proto::spec::{MountSource, ServiceSpec, VolumeSpec, is_volume_name, stack_of};
use weft_proto::template::{Field, Template, TemplateContext};
use weft_proto::{NodeId, ServiceId};

/// Slots whose volume names are checked; as many as a node reports. Later ones differ from these
/// only in a number of four digits or more.
const MAX_SLOTS: u32 = 1_000;

/// Checks a volume that a user creates.
///
/// # Errors
/// It would reach a node, or the data of another stack.
pub fn check_volume(state: &State, scope: &Scope, spec: &VolumeSpec) -> Result<(), Refusal> {
    let is_new = state.volume_named(&spec.name).is_none();
    let owners = Owners::new(state);
    let Some(team) = Team::of(state, scope) else {
        admins_only::check_volume(scope, spec)?;
        let stack = stack_of(&spec.labels).filter(|_| is_new);
        return stack.map_or(Ok(()), |stack| owners.check_free(&spec.name, stack, true));
    };
    team.check_labels("volume", &spec.labels)?;
    let reach = if spec.driver.is_some() || !spec.options.is_empty() {
        Some(Reach::of("options of a volume"))
    } else {
        owners.foreign(&team, &spec.name).filter(|_| is_new)
    };
    reach.map_or(Ok(()), |reach| Err(team.refuse(reach)))
}

/// Lists the volumes of a spec that are not the team's.
pub(super) fn foreign(team: &Team<'_>, id: ServiceId, spec: &ServiceSpec) -> Vec<Reach> {
    let owners = Owners::new(team.state);
    // Conditions can depend on the IDs of future tasks, so no list of the results is complete.
    let computed = spec.task.mounts.iter().filter_map(|mount| {
        let MountSource::Volume(volume) = &mount.source else { return None };
        let name = volume.name.as_ref()?;
        Template::is_program(name, TemplateContext::Spec).then(|| {
            let what = format!("volume {name}, which could be any volume,");
            Reach::with_remedy(what, "use placeholders without conditions or functions")
        })
    });
    let names = mounted(team.state, id, spec);
    let named =
        names.keys().filter_map(|it| owners.foreign(team, it).or_else(|| on_node(team, it)));
    computed.chain(named).collect()
}

/// Describes a volume whose options name a directory or a disk of the node, which is treated like a
/// bind mount. A mount gets the options of an existing volume without naming them.
pub(super) fn on_node(team: &Team<'_>, name: &str) -> Option<Reach> {
    let volume = team.state.volume_named(name).filter(|it| it.is_kept_by_node())?;
    let path = volume.spec.options.get("device")?;
    Some(Reach::of(format!("{path} of the node, as volume {name},")))
}

/// Keeps any caller from storing a stack's data under a name that the users of another stack took
/// before the first one existed.
pub(super) fn check_not_taken_first(
    state: &State,
    id: ServiceId,
    old: Option<&ServiceSpec>,
    spec: &ServiceSpec,
) -> Result<(), Refusal> {
    let Some(stack) = stack_of(&spec.labels) else {
        return Ok(());
    };
    let owners = Owners::new(state);
    let held = old.map(|old| mounted(state, id, old)).unwrap_or_default();
    let mut added =
        mounted(state, id, spec).into_iter().filter(|(name, _)| !held.contains_key(name));
    added.try_for_each(|(name, labeled)| owners.check_free(&name, stack, labeled))
}

/// Maps the named volumes of a spec, with placeholders filled in for each slot and node, to whether
/// the mount gives the volume a stack's label.
pub(super) fn mounted(state: &State, id: ServiceId, spec: &ServiceSpec) -> BTreeMap<String, bool> {
    let mut names = BTreeMap::new();
    for mount in &spec.task.mounts {
        let MountSource::Volume(volume) = &mount.source else { continue };
        let Some(name) = &volume.name else { continue };
        let labeled = stack_of(&volume.labels).is_some();
        if name.contains("{{") {
            names.extend(expansions(state, id, spec, name).into_iter().map(|name| (name, labeled)));
        } else {
            names.insert(name.clone(), labeled);
        }
    }
    names
}

fn expansions(state: &State, id: ServiceId, spec: &ServiceSpec, name: &str) -> BTreeSet<String> {
    let expand = |slot, node, hostname| Task::planned(id, spec, slot).expand(name, node, hostname);
    let template = Template::parse(name, TemplateContext::Spec).ok();
    let reads =
        |these: [Field; 2]| template.iter().flat_map(Template::fields).any(|f| these.contains(f));
    let by_node = reads([Field::NodeId, Field::NodeHostname]);
    let nodes = state.nodes().filter(|_| by_node);
    let mut places: Vec<_> = nodes.map(|node| (node.id, &*node.description.hostname)).collect();
    if places.is_empty() {
        places.push((NodeId::FIRST, "node"));
    }
    let slots: Vec<u32> = match spec.mode.slots() {
        _ if !reads([Field::TaskSlot, Field::TaskName]) => Vec::new(),
        Some(slots) => (2..=slots.min(MAX_SLOTS)).collect(),
        // Those of global services are the numbers of nodes.
        None => state.nodes().map(|node| node.number.get().into()).collect(),
    };
    let on_nodes = |slot| places.iter().map(move |(node, hostname)| expand(slot, *node, hostname));
    slots.into_iter().chain([1]).flat_map(on_nodes).collect()
}

/// Finds the owners of volumes. The indexes are built only for volumes without a stack's label.
struct Owners<'a> {
    state: &'a State,
    stacks: OnceCell<BTreeSet<&'a str>>,
    mounts: OnceCell<BTreeMap<String, Vec<&'a Service>>>,
}

impl<'a> Owners<'a> {
    fn new(state: &'a State) -> Self {
        Owners { state, stacks: OnceCell::new(), mounts: OnceCell::new() }
    }

    /// Lists the services that mount a volume, also those that never had a task.
    fn services_with(&self, name: &str) -> &[&'a Service] {
        let mounts = self.mounts.get_or_init(|| {
            let mut mounts: BTreeMap<String, Vec<&Service>> = BTreeMap::new();
            for service in self.state.services() {
                for name in mounted(self.state, service.id, &service.spec).into_keys() {
                    mounts.entry(name).or_default().push(service);
                }
            }
            mounts
        });
        mounts.get(name).map_or(&[], Vec::as_slice)
    }

    /// Describes a volume that is not the team's, and would not become it.
    fn foreign(&self, team: &Team<'_>, name: &str) -> Option<Reach> {
        let stack = &team.stack;
        let foreign = || Some(Reach::of(format!("volume {name}")));
        let recorded = self.state.volume_named(name);
        if let Some(volume) = recorded.filter(|volume| stack_of(&volume.spec.labels).is_some()) {
            return foreign().filter(|_| !team.owns(&volume.spec.labels));
        }
        if !name.starts_with(&format!("{stack}_")) {
            return Some(Reach::of(format!(
                "volume {name}, whose name does not start with {stack}_,"
            )));
        }
        let stacks = self.stacks.get_or_init(|| names::stacks(self.state));
        let users = self.services_with(name);
        if !is_volume_name(name)
            || names::is_of_other_stack(team, stacks, name)
            || users.iter().any(|service| !team.owns(&service.spec.labels))
        {
            return foreign();
        }
        if !users.is_empty() {
            return None;
        }
        if recorded.is_some() {
            return foreign();
        }
        // Nodes do not report labels, and `shop_eu_data` may be left from a stack `shop_eu`.
        self.state.nodes().any(|node| has(node, name)).then(|| {
            Reach::with_remedy(
                format!("volume {name}, which a node already has,"),
                format!(
                    "ask an admin for \"weft volume create --label weft.stack={stack} {name}\""
                ),
            )
        })
    }

    /// Refuses a volume that is meant to be of `stack`, by its name or because it is `labeled` so,
    /// but that another stack with limited users has.
    fn check_free(&self, name: &str, stack: &str, labeled: bool) -> Result<(), Refusal> {
        if !self.state.has_confined_stacks() {
            return Ok(());
        }
        let holders: Vec<&str> = match self.state.volume_named(name) {
            Some(volume) => stack_of(&volume.spec.labels).into_iter().collect(),
            None => {
                let users = self.services_with(name).iter();
                users.filter_map(|service| stack_of(&service.spec.labels)).collect()
            }
        };
        let took_it = |holder: &&str| {
            *holder != stack
                && (labeled || fit(name, stack) > fit(name, holder))
                && self.state.is_confined(holder)
        };
        holders.into_iter().find(took_it).map_or(Ok(()), |holder| {
            Err(Refusal::VolumeTaken { volume: name.to_owned(), holder: holder.to_owned() })
        })
    }
}

/// Checks whether a node has a volume, and is not about to delete it.
fn has(node: &Node, name: &str) -> bool {
    node.description.volumes.contains(name) && !node.is_deleting(name)
}
