//! Describes the networks of this node's tasks: their members here, and on a worker, which cannot ask
//! the managers, also the networks themselves. Pure.

use crate::engine::task_container::TaskContainer;
use crate::filters::Filters;
use crate::objects::Network;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use weft_proto::assignment::NetworkRecord;
use weft_proto::wire;

/// Adds the containers of tasks to the description of a network.
pub(super) fn add_members(network: &mut Value, tasks: &[TaskContainer]) {
    let Some(record) = in_use(tasks).find(|record| network["Id"] == record.id.to_string()) else {
        return;
    };
    if let Some(members) = network.get_mut("Containers").and_then(Value::as_object_mut) {
        members.extend(tasks.iter().filter_map(|task| {
            Some((task.container.id.as_str().to_owned(), task.member_of(record)?))
        }));
    }
}

/// Adds the networks that are in use here to a list that lacks them.
pub(super) fn complete_list(list: &mut Value, query: &str, tasks: &[TaskContainer]) {
    // A worker does not know the labels of networks.
    let known = ["dangling", "driver", "id", "name", "scope", "type"];
    let filters = Filters::parse(parameter(query, "filters").as_deref(), &known);
    let (Some(list), Ok(filters)) = (list.as_array_mut(), filters) else {
        return;
    };
    for record in in_use(tasks) {
        let id = record.id.to_string();
        if filters.any("id", |part| id.contains(part.as_str()))
            && filters.any("name", |part| record.name.as_str().contains(part.as_str()))
            && filters.any("driver", |driver| driver == "overlay")
            && filters.any("scope", |scope| scope == "swarm")
            && filters.any("type", |kind| kind == "custom")
            && filters.any("dangling", |unused| matches!(unused.as_str(), "0" | "false"))
            && !list.iter().any(|listed| listed["Id"] == id)
        {
            list.push(describe(record));
        }
    }
}

/// Looks up a network that is in use here, by its name or the start of its ID.
pub(super) fn find(name: &str, query: &str, tasks: &[TaskContainer]) -> Option<Value> {
    if !matches!(parameter(query, "scope").as_deref(), None | Some("" | "swarm")) {
        return None;
    }
    let by_id: Vec<_> = in_use(tasks).filter(|on| on.id.to_string().starts_with(name)).collect();
    let by_name = in_use(tasks).find(|record| record.name.as_str() == name);
    by_name.or(by_id.first().copied().filter(|_| by_id.len() == 1)).map(describe)
}

/// Lists the networks of running containers. The others may have been removed.
fn in_use(tasks: &[TaskContainer]) -> impl Iterator<Item = &NetworkRecord> {
    let running = tasks.iter().filter(|found| found.container.pid > 0 && found.task.is_wanted());
    let networks = running.flat_map(|found| &found.networks);
    networks.map(|record| (record.id, record)).collect::<BTreeMap<_, _>>().into_values()
}

fn describe(record: &NetworkRecord) -> Value {
    json!(Network::from(wire::Network {
        id: record.id.to_string(),
        subnet: record.subnet.to_string(),
        subnet6: record.subnet6.map(|subnet| subnet.to_string()).unwrap_or_default(),
        added_subnets: record.added_subnets.iter().map(ToString::to_string).collect(),
        spec: Some(wire::NetworkSpec {
            name: record.name.to_string(),
            internal: record.internal,
            encrypted: record.encrypted,
            ..wire::NetworkSpec::default()
        }),
        ..wire::Network::default()
    }))
}

fn parameter(query: &str, name: &str) -> Option<String> {
    let mut pairs = form_urlencoded::parse(query.as_bytes());
    pairs.find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
}
