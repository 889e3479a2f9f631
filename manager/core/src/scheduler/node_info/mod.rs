//! Tracks a node's free resources, tasks, ports and recent failures, as the scheduler plans with
//! them.

mod handovers;
mod recent_failures;

pub(super) use recent_failures::FAILURE_WINDOW;

use handovers::Handovers;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use weft_proto::addr::IngressSlice;
use weft_proto::ingress_pool::MAX_NODE_TASKS;
use weft_proto::object::{Node, Task};
use weft_proto::reason::TaskReason;
use weft_proto::spec::{GenericResources, Gpu, GpuRequest, Protocol, Resources, TaskSpec};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_proto::{ServiceId, Shared, TaskId};

/// Task that failed on the node.
#[derive(Clone, Debug)]
struct Failure {
    task: TaskId,
    spec: Shared<TaskSpec>,
    at: Timestamp,
    /// Its image does not support the node's architecture.
    wrong_architecture: bool,
}

#[derive(Clone, Debug)]
pub(super) struct NodeInfo {
    pub(super) node: Arc<Node>,
    reserved: Resources,
    reserved_generic: GenericResources,
    /// CDI names of the GPUs that tasks have reserved. A replacement may have those of its
    /// predecessor.
    reserved_gpus: BTreeMap<TaskId, Vec<String>>,
    /// Number of tasks that are to run, by service.
    services: BTreeMap<ServiceId, usize>,
    total: usize,
    /// What the fields above count twice.
    handovers: Handovers,
    failures: BTreeMap<ServiceId, Vec<Failure>>,
    /// Ordered by address.
    slices: Vec<IngressSlice>,
    taken: BTreeSet<Ipv4Addr>,
    /// Number of tasks that have not ended, and of standalone containers.
    held: usize,
    /// Number of tasks per host port: one, except while a task is being replaced.
    ports: BTreeMap<(Protocol, u16), usize>,
}

impl NodeInfo {
    /// Creates a node without tasks.
    pub(super) fn new(node: Arc<Node>, mut slices: Vec<IngressSlice>) -> NodeInfo {
        slices.sort();
        NodeInfo {
            node,
            reserved: Resources::default(),
            reserved_generic: GenericResources::new(),
            reserved_gpus: BTreeMap::new(),
            services: BTreeMap::new(),
            total: 0,
            handovers: Handovers::default(),
            failures: BTreeMap::new(),
            slices,
            held: 0,
            taken: BTreeSet::new(),
            ports: BTreeMap::new(),
        }
    }

    /// Updates the node's description; keeps its tasks.
    pub(super) fn describe(&mut self, node: Arc<Node>) {
        self.node = node;
    }

    /// Adds a task of this node.
    pub(super) fn add(&mut self, task: &Task) {
        if task.has_failed() {
            self.failures.entry(task.service).or_default().push(Failure {
                task: task.id,
                spec: task.spec.clone(),
                at: task.status.at,
                wrong_architecture: task.status.reason == Some(TaskReason::WrongArchitecture),
            });
        }
        if NodeInfo::holds(task) {
            self.taken.extend(task.ingress_addr);
            self.held += 1;
        }
        self.reserve(task);
    }

    /// Counts a task, with its reservations and host ports.
    pub(super) fn reserve(&mut self, task: &Task) {
        if !NodeInfo::reserves(task) {
            return;
        }
        self.handovers.add(task);
        if task.spec.options.gpus.as_ref().is_some_and(GpuRequest::reserves) {
            self.reserved_gpus.insert(task.id, task.gpus.clone());
        }
        let wanted = task.spec.reservations;
        self.reserved.nano_cpus = self.reserved.nano_cpus.saturating_add(wanted.nano_cpus);
        self.reserved.memory_bytes = self.reserved.memory_bytes.saturating_add(wanted.memory_bytes);
        for (name, wanted) in &task.spec.reserved_generic {
            let reserved = self.reserved_generic.entry(name.clone()).or_default();
            *reserved = reserved.saturating_add(*wanted);
        }
        for port in &task.spec.host_ports {
            *self.ports.entry((port.protocol, port.published)).or_default() += 1;
        }
        // A task that is stopping still holds its resources, but does not count for the spread.
        if task.is_wanted() {
            *self.services.entry(task.service).or_default() += 1;
            self.total += 1;
        }
    }

    /// Removes a task. It must be as it was added.
    pub(super) fn remove(&mut self, task: &Task) {
        if task.has_failed() {
            self.forget_failure(task.service, task.id);
        }
        if let Some(addr) = task.ingress_addr.filter(|_| NodeInfo::holds(task)) {
            self.taken.remove(&addr);
        }
        self.held = self.held.saturating_sub(NodeInfo::holds(task).into());
        self.unreserve(task);
    }

    /// Reverts [`NodeInfo::reserve`].
    pub(super) fn unreserve(&mut self, task: &Task) {
        if !NodeInfo::reserves(task) {
            return;
        }
        self.handovers.remove(task);
        self.reserved_gpus.remove(&task.id);
        let wanted = task.spec.reservations;
        self.reserved.nano_cpus = self.reserved.nano_cpus.saturating_sub(wanted.nano_cpus);
        self.reserved.memory_bytes = self.reserved.memory_bytes.saturating_sub(wanted.memory_bytes);
        for (name, wanted) in &task.spec.reserved_generic {
            if let Some(reserved) = self.reserved_generic.get_mut(name) {
                *reserved = reserved.saturating_sub(*wanted);
            }
        }
        for port in &task.spec.host_ports {
            let key = (port.protocol, port.published);
            match self.ports.get_mut(&key) {
                Some(count) if *count > 1 => *count -= 1,
                Some(_) | None => _ = self.ports.remove(&key),
            }
        }
        if task.is_wanted() {
            self.total = self.total.saturating_sub(1);
            if let Some(count) = self.services.get_mut(&task.service) {
                *count = count.saturating_sub(1);
                if *count == 0 {
                    self.services.remove(&task.service);
                }
            }
        }
    }

    /// Returns true if the task holds resources: it is assigned and has not ended.
    pub(super) fn holds(task: &Task) -> bool {
        task.status.state >= TaskState::Assigned && !task.status.state.is_terminal()
    }

    /// Returns true if the task may use what it reserves. A canceled replacement never starts.
    fn reserves(task: &Task) -> bool {
        NodeInfo::holds(task) && (task.is_wanted() || task.replaces.is_none())
    }

    fn reserved(&self) -> Resources {
        let twice =
            |amount: fn(Resources) -> u64| self.handovers.shared(|spec| amount(spec.reservations));
        Resources {
            nano_cpus: self.reserved.nano_cpus.saturating_sub(twice(|of| of.nano_cpus)),
            memory_bytes: self.reserved.memory_bytes.saturating_sub(twice(|of| of.memory_bytes)),
        }
    }

    /// Returns the resources that are not reserved.
    pub(super) fn free(&self) -> Resources {
        let (all, reserved) = (self.node.description.resources, self.reserved());
        Resources {
            nano_cpus: all.nano_cpus.saturating_sub(reserved.nano_cpus),
            memory_bytes: all.memory_bytes.saturating_sub(reserved.memory_bytes),
        }
    }

    /// Returns the unreserved amount of a generic resource.
    pub(super) fn free_generic(&self, name: &str) -> u64 {
        let of = |amounts: &GenericResources| amounts.get(name).copied().unwrap_or_default();
        let twice = self.handovers.shared(|spec| of(&spec.reserved_generic));
        let reserved = of(&self.reserved_generic).saturating_sub(twice);
        of(&self.node.description.generic).saturating_sub(reserved)
    }

    /// Chooses the GPUs for a task; none if it needs none, or too few are free.
    pub(super) fn choose_gpus(&self, spec: &TaskSpec) -> Vec<String> {
        let gpus = &self.node.description.gpus;
        let chosen = spec
            .options
            .gpus
            .as_ref()
            .and_then(|request| request.choose(gpus, |gpu| self.is_free(gpu)));
        chosen.unwrap_or_default()
    }

    /// Returns the number of unreserved GPUs that would suit a request.
    pub(super) fn free_gpus(&self, request: &GpuRequest) -> u64 {
        let candidates = request.candidates(&self.node.description.gpus);
        candidates.map(|gpu| u64::from(self.is_free(gpu))).sum()
    }

    fn is_free(&self, gpu: &Gpu) -> bool {
        !self.reserved_gpus.values().any(|taken| gpu.names().any(|name| taken.contains(name)))
    }

    /// Returns true if a task uses this host port.
    pub(super) fn has_port(&self, port: (Protocol, u16)) -> bool {
        self.ports.contains_key(&port)
    }

    /// Returns the reserved share of CPU or memory, whichever is scarcer, in thousandths.
    pub(super) fn load(&self) -> u64 {
        let all = self.node.description.resources;
        let share = |reserved: u64, all: u64| {
            let share = u128::from(reserved) * 1000 / u128::from(all.max(1));
            u64::try_from(share).unwrap_or(u64::MAX)
        };
        let reserved = self.reserved();
        let cpu = share(reserved.nano_cpus, all.nano_cpus);
        cpu.max(share(reserved.memory_bytes, all.memory_bytes))
    }

    /// Returns a free ingress address. Reuses released ones as late as possible.
    pub(super) fn ingress_addr(&self) -> Option<Ipv4Addr> {
        let greatest = self.taken.last().copied();
        let addresses =
            |slice: IngressSlice| IngressSlice::TASK_OFFSETS.map(move |at| slice.at(at));
        let all = || self.slices.iter().copied();
        all()
            .filter(|slice| Some(slice.host()) > greatest)
            .flat_map(addresses)
            .filter(|addr| Some(*addr) > greatest)
            .chain(all().flat_map(addresses))
            .find(|addr| !self.taken.contains(addr))
    }

    /// Returns true if it has as many tasks as a node can have.
    pub(super) fn has_most_tasks(&self) -> bool {
        self.held >= MAX_NODE_TASKS
    }

    /// Returns true if tasks have all addresses of its slices.
    pub(super) fn lacks_ingress_addr(&self) -> bool {
        self.taken.len() >= self.slices.len() * IngressSlice::TASKS
    }

    /// Returns the number of tasks that are to run.
    pub(super) fn total(&self) -> usize {
        self.total.saturating_sub(self.handovers.both_wanted().count())
    }

    /// Returns the number of the service's tasks that are to run.
    pub(super) fn of_service(&self, service: ServiceId) -> usize {
        let twice = self.handovers.both_wanted().filter(|of| *of == service).count();
        self.services.get(&service).copied().unwrap_or_default().saturating_sub(twice)
    }
}
