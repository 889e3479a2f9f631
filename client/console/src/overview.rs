//! Combines the lists of one manager into the overview that users see. Pure.

use crate::lists::Lists;
use crate::problem;
use crate::problem::Problem;
use crate::row::{Health, NetworkRow, NodeRow, ServiceRow, TaskContext, TaskRow};
use crate::task_list::ListedTask;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use weft_proto::quorum::Margin;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;
use weft_proto::wire;

/// The current state of a cluster, and its problems.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overview {
    /// The managers.
    pub managers: Managers,
    /// What needs attention, most severe first.
    pub problems: Vec<Problem>,
    /// Nodes, including those that await approval, by name.
    pub nodes: Vec<NodeRow>,
    /// Services by name.
    pub services: Vec<ServiceRow>,
    /// Tasks by service and slot, the newest of a slot first.
    pub tasks: Vec<TaskRow>,
    /// Networks by name.
    pub networks: Vec<NetworkRow>,
}

/// Summary of the managers and their reachability.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Managers {
    /// False for users who are restricted to a stack and may not list nodes.
    pub known: bool,
    /// Host name of the manager that responded.
    pub answered: String,
    /// Host name of the leader; empty if there is none.
    pub leader: String,
    /// Number of voting managers.
    pub voters: u32,
    /// Number of reachable voting managers.
    pub reachable: u32,
}

impl Managers {
    fn new(lists: &Lists) -> Self {
        let shown = lists.services.shown.clone().unwrap_or_default();
        let Some(listed) = &lists.nodes else {
            return Managers { answered: shown.hostname, ..Managers::default() };
        };
        // The leader counts as reachable, even if the responding manager has not marked it so.
        let mut members = listed.members.clone();
        for member in &mut members {
            member.reachable |= member.node_id == listed.leader_node_id;
        }
        let margin = Margin::of(&members);
        let leader = listed
            .nodes
            .iter()
            .find(|node| node.id == listed.leader_node_id)
            .and_then(|node| Some(node.description.as_ref()?.hostname.clone()));
        Managers {
            known: true,
            answered: shown.hostname,
            leader: leader.unwrap_or_else(|| listed.leader_node_id.clone()),
            voters: crate::row::count(margin.voters),
            reachable: crate::row::count(margin.answering),
        }
    }

    /// Reports whether there is a leader, so that changes are possible and the data is current.
    pub fn has_leader(&self) -> bool {
        !self.known || !self.leader.is_empty()
    }
}

impl Overview {
    /// Builds the overview at time `now`.
    pub fn new(lists: &Lists, now: Timestamp) -> Self {
        let mut nodes = nodes(lists);
        nodes.sort_by(|a, b| (&a.name, &a.id).cmp(&(&b.name, &b.id)));
        let tasks = tasks(lists, &nodes, now);
        let mut of_service: BTreeMap<&str, Vec<&TaskRow>> = BTreeMap::new();
        for task in &tasks {
            of_service.entry(&task.service).or_default().push(task);
        }
        let mut services: Vec<ServiceRow> = lists
            .services
            .services
            .iter()
            .map(|listing| {
                let id = listing.service.as_ref().map_or("", |service| &service.id);
                let own = of_service.get(id).map_or(&[][..], Vec::as_slice);
                ServiceRow::new(listing, own, now)
            })
            .collect();
        services.sort_by(|a, b| a.name.cmp(&b.name));
        let mut networks: Vec<NetworkRow> =
            lists.networks.networks.iter().map(NetworkRow::new).collect();
        networks.sort_by(|a, b| a.name.cmp(&b.name));
        let managers = Managers::new(lists);
        let problems: Vec<Problem> = match &lists.problems {
            Ok(listed) => listed.problems.iter().cloned().map(Problem::from).collect(),
            Err(error) => problem::incomplete(error, &managers, &nodes, &services),
        };
        problem::color(&problems, &mut nodes, &mut services);
        Overview { problems, managers, nodes, services, tasks, networks }
    }

    /// Returns the number of running tasks.
    pub fn running(&self) -> usize {
        // A node that is down reports nothing, so the last state of its tasks means little.
        let down = self.nodes.iter().filter(|node| node.state == "down");
        let down: BTreeSet<&str> = down.map(|node| node.id.as_str()).collect();
        let runs = |task: &&TaskRow| {
            task.state == TaskState::Running
                && task.health != Health::Past
                && !down.contains(task.node.as_str())
        };
        self.tasks.iter().filter(runs).count()
    }
}

fn nodes(lists: &Lists) -> Vec<NodeRow> {
    let listed = lists.nodes.as_ref();
    let waiting = listed.map(|listed| &listed.waiting).into_iter().flatten();
    lists
        .known_nodes()
        .iter()
        .map(|node| NodeRow::new(node, listed))
        .chain(waiting.filter_map(NodeRow::waiting))
        .collect()
}

fn tasks(lists: &Lists, nodes: &[NodeRow], now: Timestamp) -> Vec<TaskRow> {
    let down: BTreeSet<&str> =
        nodes.iter().filter(|node| node.state == "down").map(|node| node.id.as_str()).collect();
    let specs: BTreeMap<&str, &wire::TaskSpec> = lists
        .services
        .services
        .iter()
        .filter_map(|listing| {
            let service = listing.service.as_ref()?;
            Some((service.id.as_str(), service.spec.as_ref()?.task.as_ref()?))
        })
        .collect();
    fn place(task: &ListedTask) -> (&str, u32) {
        (&task.service_id, task.slot)
    }
    let tasks = &lists.tasks.tasks;
    let is_wanted = |task: &&ListedTask| {
        let status = task.status.as_ref().map_or(0, |status| status.state);
        task.desired_state == DesiredState::Running.number()
            && status < TaskState::Complete.number()
    };
    let taken: HashSet<_> = tasks.iter().filter(is_wanted).map(place).collect();
    let mut last = None;
    let rows = tasks.iter().map(|task| {
        // The newest of a slot comes first.
        let is_newest = last.replace(place(task)) != Some(place(task));
        let context = TaskContext {
            spec: specs.get(task.service_id.as_str()).copied(),
            is_lost: down.contains(task.node_id.as_str()),
            is_replaced: !is_newest || taken.contains(&place(task)),
        };
        TaskRow::new(task, context, now)
    });
    rows.collect()
}
