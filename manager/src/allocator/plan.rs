//! Plans allocations: addresses for new tasks, virtual IPs and ports for services that lack them.

use crate::allocator::ipam::choose_address_after;
use crate::allocator::service::{is_incomplete, step};
use crate::allocator::{AllocateError, GivenPorts, check_address};
use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use weft_proto::command::Change;
use weft_proto::object::{Network, ObjectKey, Service, Task};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;
use weft_proto::{NetworkId, ServiceId, TaskId};

/// Moves the new tasks of a state to pending, with an address on each of their networks, or records
/// why there is none. One-shot form of [`Allocator`].
pub fn plan(state: &State, now: Timestamp) -> Vec<Change> {
    let mut allocator = Allocator::default();
    allocator.sync(state, None);
    let tasks = allocator.plan(Vec::new(), &BTreeSet::new(), now);
    tasks.into_iter().map(Change::update).collect()
}

/// Allocates the missing addresses and ports of services. Unavailable ones stay missing until the
/// state changes.
pub fn plan_services(state: &State) -> Vec<Change> {
    let mut allocator = Allocator::default();
    allocator.sync(state, None);
    let services = allocator.plan_services(&BTreeSet::new());
    services.into_iter().map(Change::update).collect()
}

/// Allocates incrementally, and remembers its position in each network between plans.
#[derive(Clone, Debug, Default)]
pub struct Allocator {
    seen: State,
    /// All new tasks in the state.
    new: BTreeSet<TaskId>,
    /// New tasks that no plan has processed yet.
    fresh: BTreeSet<TaskId>,
    /// Addresses may have become free, so all new tasks are retried.
    room: bool,
    /// Services that may lack something.
    services: BTreeSet<ServiceId>,
    networks: BTreeMap<NetworkId, Pool>,
}

/// Allocations from one network.
#[derive(Clone, Debug, Default)]
struct Pool {
    /// Last allocated address.
    last: Option<IpAddr>,
    /// Allocated, but not in the state yet.
    given: BTreeSet<IpAddr>,
    /// Set if the network has no free address in this state.
    exhausted: Option<AllocateError>,
}

impl Allocator {
    /// Advances to a newer state. `changed` lists all objects changed since the last one; `None` if
    /// unknown, or on the first call. Discards allocations that were not committed.
    pub fn sync(&mut self, state: &State, changed: Option<&BTreeSet<ObjectKey>>) {
        let is_new = |id: &TaskId| state.task(*id).is_some_and(|task| is_new(task));
        for pool in self.networks.values_mut() {
            pool.given.clear();
        }
        match changed {
            None => {
                let tasks = state.tasks().filter(|task| self::is_new(task));
                self.new = tasks.map(|task| task.id).collect();
                self.room = true;
                self.services = state.services().map(|service| service.id).collect();
                self.networks.retain(|id, _| state.network(*id).is_some());
            }
            Some(changed) => {
                for key in changed {
                    #[expect(
                        clippy::wildcard_enum_match_arm,
                        reason = "other kinds hold no addresses"
                    )]
                    match key {
                        ObjectKey::Task(id) if is_new(id) => {
                            self.new.insert(*id);
                            self.fresh.insert(*id);
                        }
                        ObjectKey::Task(id) => {
                            self.new.remove(id);
                            self.fresh.remove(id);
                            self.room |= holds(&self.seen, *id) && !holds(state, *id);
                        }
                        ObjectKey::Network(id) => {
                            self.room = true;
                            if state.network(*id).is_none() {
                                self.networks.remove(id);
                            }
                        }
                        // A service that is removed or changed may release its virtual IP.
                        ObjectKey::Service(id) => {
                            self.room = true;
                            self.services.insert(*id);
                        }
                        _ => {}
                    }
                }
            }
        }
        self.seen = state.clone();
    }

    /// Retries all new tasks next time: the last plan was not committed.
    pub fn resync(&mut self) {
        self.room = true;
    }

    /// Returns services with their missing addresses and ports allocated. `others` are services
    /// that the same transaction already changes.
    pub fn plan_services(&mut self, others: &BTreeSet<ServiceId>) -> Vec<Service> {
        let state = self.seen.clone();
        self.services.retain(|id| state.service(*id).is_some_and(|service| is_incomplete(service)));
        let ready: Vec<_> =
            self.services.difference(others).filter_map(|id| state.service(*id)).collect();
        let networks = &mut self.networks;
        let mut give = |network: &Network, requested: Option<IpAddr>| {
            let pool = networks.entry(network.id).or_default();
            let addr = match requested {
                Some(requested) if pool.given.contains(&requested) => return None,
                Some(requested) => {
                    check_address(&state, network, requested).ok().map(|()| requested)?
                }
                None => {
                    let addr =
                        choose_address_after(&state, network, &pool.given, pool.last).ok()?;
                    *pool.last.insert(addr)
                }
            };
            pool.given.insert(addr);
            Some(addr)
        };
        let mut ports = GivenPorts::new();
        ready
            .into_iter()
            .filter_map(|service| step(&state, service, &mut give, &mut ports))
            .collect()
    }

    /// Returns tasks that received addresses, or whose failure reason changed. `drafts` are new
    /// tasks that are not in the state yet, or differ from it. `others` are tasks that the same
    /// transaction already changes.
    pub fn plan(
        &mut self,
        drafts: Vec<Task>,
        others: &BTreeSet<TaskId>,
        now: Timestamp,
    ) -> Vec<Task> {
        if self.room {
            self.room = false;
            for pool in self.networks.values_mut() {
                pool.exhausted = None;
            }
            self.fresh.clone_from(&self.new);
        }
        let state = self.seen.clone();
        let fresh = std::mem::take(&mut self.fresh);
        let mut tasks: Vec<Task> = fresh
            .iter()
            .filter(|id| !others.contains(id))
            .filter_map(|id| state.task(*id).map(|task| Task::clone(task)))
            .chain(drafts)
            .filter(is_new)
            .collect();
        // While its predecessor serves, a replacement can wait for a scarce address.
        tasks.sort_by_key(|task| task.replaces.is_some());
        tasks.into_iter().filter_map(|task| self.step(&state, task, now)).collect()
    }

    fn step(&mut self, state: &State, mut task: Task, now: Timestamp) -> Option<Task> {
        match self.addresses(state, &task) {
            Ok(addresses) => {
                task.addresses = addresses;
                task.status.state = TaskState::Pending;
                task.status.at = now;
                task.status.message = "waiting for a node".to_owned();
                Some(task)
            }
            Err(reason) if reason == task.status.message => None,
            Err(reason) => {
                task.status.message = reason;
                Some(task)
            }
        }
    }

    /// Allocates an address on each of the task's networks, or none at all.
    fn addresses(
        &mut self,
        state: &State,
        task: &Task,
    ) -> Result<BTreeMap<NetworkId, IpAddr>, String> {
        let mut chosen = BTreeMap::new();
        for attachment in &task.spec.networks {
            let id = attachment.id;
            let network = state.network(id).ok_or_else(|| format!("network {id} is gone"))?;
            let pool = self.networks.entry(id).or_default();
            if let Some(exhausted) = &pool.exhausted {
                return Err(exhausted.to_string());
            }
            match choose_address_after(state, network, &pool.given, pool.last) {
                Ok(addr) => chosen.insert(id, addr),
                Err(exhausted) => {
                    let reason = exhausted.to_string();
                    pool.exhausted = Some(exhausted);
                    return Err(reason);
                }
            };
        }
        for (network, addr) in &chosen {
            let pool = self.networks.entry(*network).or_default();
            pool.given.insert(*addr);
            pool.last = Some(*addr);
        }
        Ok(chosen)
    }
}

fn is_new(task: &Task) -> bool {
    task.status.state == TaskState::New && task.desired == DesiredState::Running
}

fn holds(state: &State, task: TaskId) -> bool {
    let task = state.task(task);
    task.is_some_and(|task| !task.status.state.is_terminal() && !task.addresses.is_empty())
}
