//! Places the owner of a shared network where its joiners fit too, and the joiners beside it.

use super::Round;
use crate::orchestrator::may_run_on;
use crate::scheduler::node_info::NodeInfo;
use crate::shared_network::{owner_of_task, planned_joiners, task_to_join};
use crate::store::State;
use crate::volumes::{Home, Wait};
use std::collections::BTreeSet;
use weft_proto::NodeId;
use weft_proto::object::{ObjectKey, Task};
use weft_proto::reason::TaskReason;
use weft_proto::spec::Resources;

type Nodes = BTreeSet<NodeId>;

/// Checks whether a change of this object may let an owner or a joiner be placed.
pub(super) fn is_concerned(state: &State, key: ObjectKey) -> bool {
    if let ObjectKey::Task(id) = key {
        state.task(id).is_some_and(|task| task.spec.options.shares_network)
    } else if let ObjectKey::Service(id) = key {
        state.service(id).is_some_and(|it| it.spec.task.options.is_in_shared_network())
    } else if let ObjectKey::Release(id) = key {
        let mut steps = state.stack_release(id).into_iter().flat_map(|release| release.steps());
        steps.any(|step| step.spec.task.options.is_in_shared_network())
    } else {
        false
    }
}

impl Round<'_> {
    /// Places an owner within the `home` of its own data.
    pub(super) fn place_owner(&mut self, task: &Task, mut home: Home) {
        let joiners = planned_joiners(self.state, task);
        let own = self.suited(task, &home);
        let mut nodes = own.clone();
        if nodes.is_empty() {
            return self.place_at_home(task, &home);
        }
        let mut demands = vec![self.describe(task, &home, &nodes)];
        for joiner in &joiners {
            let its_home = match self.home_of(joiner) {
                Ok(home) => home,
                Err(mut wait) => {
                    wait.reason.text = format!("{} is {}", joiner.service_name, wait.reason.text);
                    return self.wait_for_data(task, &wait);
                }
            };
            let suited = self.suited(joiner, &its_home);
            demands.push(self.describe(joiner, &its_home, &suited));
            nodes = &nodes & &suited;
            home.preferred.extend(its_home.preferred);
            home.avoided.extend(its_home.avoided);
            home.cause = home.cause.or(its_home.cause);
            // What is still empty may get data before the joiner has stopped.
            let running = self.state.tasks_of_service(joiner.service).filter(|it| it.is_wanted());
            home.preferred.extend(running.filter_map(|it| it.node));
        }
        if nodes.is_empty() {
            let demands = demands.join("; ");
            return self.wait(task, format!("no node suits all that share its network: {demands}"));
        }
        // Without room for all, the joiner that does not fit says what it lacks.
        let has_room =
            |id: &NodeId| self.index.get(*id).is_some_and(|it| self.fits(it, task, &joiners));
        let with_room: Nodes = nodes.iter().copied().filter(has_room).collect();
        let nodes = if with_room.is_empty() { nodes } else { with_room };
        // As an exclusion, since a preference among required nodes would hold against any failure.
        // The nodes that do not suit the owner itself are left to the filters, which say why.
        home.excluded.extend(own.difference(&nodes));
        self.place_at_home(task, &home);
    }

    /// Binds a joiner to the task of its owner, on that task's node.
    pub(super) fn place_joiner(&mut self, task: &Task) {
        let Some(name) = task.spec.options.network_owner.as_ref().map(|it| &it.service) else {
            return;
        };
        let Some((owner, node)) =
            task_to_join(self.state, task).and_then(|it| Some((it, it.node?)))
        else {
            let message = match owner_of_task(self.state, task) {
                Some(owner) if owner.spec.task.options.shares_network => TaskReason::Queued
                    .with(format!("waiting for a task of {name}, whose network it uses")),
                Some(_) | None => format!(
                    "its stack has no service {name} that shares its network: deploy the stack again"
                )
                .into(),
            };
            return self.wait(task, message);
        };
        let home = match self.home_of(task) {
            Ok(home) => home,
            Err(wait) => return self.wait_for_data(task, &wait),
        };
        if !home.allows(node) {
            let own = self.describe(task, &home, &self.suited(task, &home));
            let host = self.hostnames(&Nodes::from([node]));
            return self.wait(
                task,
                format!(
                    "it uses the network of {} on {host}, but {own}: move the data there, or \
                     schedule {name} again with \"weft service update --force {name}\"",
                    owner.name()
                ),
            );
        }
        let placed = self.placement.tasks.len();
        self.place_on(task, node);
        for task in self.placement.tasks[placed..].iter_mut().filter(|it| it.node.is_some()) {
            task.network_task = Some(owner.id);
        }
    }

    fn home_of(&self, task: &Task) -> Result<Home, Wait> {
        self.volumes.as_ref().map_or(Ok(Home::default()), |volumes| volumes.home(task, self.now))
    }

    /// Returns the nodes that its spec and its data allow, whatever their load.
    fn suited(&self, task: &Task, home: &Home) -> Nodes {
        let nodes =
            self.state.nodes().filter(|it| home.allows(it.id) && may_run_on(it, &task.spec));
        nodes.map(|node| node.id).collect()
    }

    /// Checks whether the reservations of an owner and its joiners fit. The joiners' present tasks
    /// stop before the new ones start.
    fn fits(&self, info: &NodeInfo, owner: &Task, joiners: &[Task]) -> bool {
        let is_joiner = |task: &Task| joiners.iter().any(|it| it.service == task.service);
        let present = || {
            self.state.tasks_of_node(info.node.id).filter(|it| NodeInfo::holds(it) && is_joiner(it))
        };
        let fits = |amount: fn(Resources) -> u64| {
            let of = |task: &Task| u128::from(amount(task.spec.reservations));
            let wanted: u128 = joiners.iter().chain([owner]).map(of).sum();
            wanted <= u128::from(amount(info.free())) + present().map(|it| of(it)).sum::<u128>()
        };
        fits(|it| it.nano_cpus) && fits(|it| it.memory_bytes)
    }

    /// Says where a task can run, and which data decides that.
    fn describe(&self, task: &Task, home: &Home, nodes: &Nodes) -> String {
        let data = home.cause.as_ref().map(|it| format!(" because of {}", it.source.describe()));
        let (name, data) = (&task.service_name, data.unwrap_or_default());
        format!("{name} can run on {}{data}", self.hostnames(nodes))
    }

    fn hostnames(&self, nodes: &Nodes) -> String {
        const NAMED: usize = 3;
        let known = nodes.iter().filter_map(|id| self.state.node(*id));
        match nodes.len() {
            0 => "no node".to_owned(),
            1..=NAMED => {
                Vec::from_iter(known.map(|it| it.description.hostname.as_str())).join(" or ")
            }
            many => format!("{many} nodes"),
        }
    }
}
