//! Keeps the list of all tasks. In a large cluster it is read in pages, and from then on only where it
//! has changed.

use crate::row::Address;
use std::collections::HashMap;
use std::sync::Arc;
use tonic::Status;
use weft_client::{Control, stale_read};
use weft_proto::convert::SharedTask;
use weft_proto::wire;

/// Tasks in a page, unless one service has more: a few megabytes.
const PAGE: u32 = 2_000;

/// What the overview needs of a task.
#[derive(Clone, Debug)]
pub(crate) struct ListedTask {
    pub(crate) id: String,
    pub(crate) service_id: String,
    pub(crate) service_name: String,
    pub(crate) slot: u32,
    pub(crate) node_id: String,
    pub(crate) desired_state: u32,
    pub(crate) status: Option<wire::TaskStatus>,
    pub(crate) addresses: Vec<Address>,
    /// Replicas share it.
    pub(crate) spec: Option<Arc<wire::TaskSpec>>,
}

impl From<SharedTask> for ListedTask {
    fn from((task, spec): SharedTask) -> Self {
        let wire::Task {
            id, service_id, service_name, slot, node_id, desired_state, status, ..
        } = task;
        let addresses = task
            .addresses
            .into_iter()
            .map(|it| Address { network: it.network_id, addr: it.addr })
            .collect();
        ListedTask {
            id,
            service_id,
            service_name,
            slot,
            node_id,
            desired_state,
            status,
            addresses,
            spec,
        }
    }
}

/// All tasks.
#[derive(Clone, Debug, Default)]
pub(crate) struct TaskList {
    /// By service and slot, the newest of a slot first.
    pub(crate) tasks: Vec<ListedTask>,
    /// Their nodes, at least for users who may not list nodes.
    pub(crate) nodes: Vec<wire::Node>,
    /// The digest of each service from before its page was read.
    digests: HashMap<String, u64>,
}

impl From<wire::ListTasksResponse> for TaskList {
    fn from(mut listed: wire::ListTasksResponse) -> Self {
        let tasks = listed.take_tasks().into_iter().map(ListedTask::from).collect();
        let digests = listed.index.into_iter().map(|it| (it.service_id, it.digest)).collect();
        TaskList { tasks, nodes: listed.nodes, digests }
    }
}

impl TaskList {
    /// Returns the list at `revision` or later.
    pub(crate) async fn updated(self, mut control: Control, revision: u64) -> Result<Self, Status> {
        let request = wire::ListTasksRequest {
            read: stale_read(revision),
            max_tasks: PAGE,
            ..wire::ListTasksRequest::all()
        };
        let listed = control.list_tasks(request).await?.into_inner();
        // A page must not be older than its digest.
        let read = stale_read(listed.shown.as_ref().map_or(revision, |shown| shown.revision));
        let index = listed.index.clone();
        let mut next = TaskList::from(listed);
        let is_same =
            |id: &String| self.digests.get(id).is_some_and(|it| next.digests.get(id) == Some(it));
        let mut by_service: HashMap<String, Vec<ListedTask>> = HashMap::new();
        let mut add =
            |task: ListedTask| by_service.entry(task.service_id.clone()).or_default().push(task);
        self.tasks.into_iter().filter(|task| is_same(&task.service_id)).for_each(&mut add);
        for service_ids in pages(index.iter().filter(|it| !is_same(&it.service_id))) {
            let page = control
                .list_tasks(wire::ListTasksRequest {
                    read,
                    service_ids,
                    ..wire::ListTasksRequest::all()
                })
                .await?;
            TaskList::from(page.into_inner()).tasks.into_iter().for_each(&mut add);
        }
        next.tasks
            .extend(index.iter().filter_map(|it| by_service.remove(&it.service_id)).flatten());
        Ok(next)
    }
}

fn pages<'a>(services: impl Iterator<Item = &'a wire::TaskIndexEntry>) -> Vec<Vec<String>> {
    let (mut pages, mut room) = (Vec::<Vec<_>>::new(), 0);
    for service in services {
        match pages.last_mut() {
            Some(page) if service.count <= room => page.push(service.service_id.clone()),
            Some(_) | None => {
                pages.push(vec![service.service_id.clone()]);
                room = PAGE;
            }
        }
        room = room.saturating_sub(service.count);
    }
    pages
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_client::Client;
    use weft_client::fake::FakeCluster;

    fn index(services: &[(&str, u64)]) -> wire::ListTasksResponse {
        let entry = |(id, digest): &(&str, u64)| wire::TaskIndexEntry {
            service_id: (*id).to_owned(),
            count: PAGE / 2,
            digest: *digest,
        };
        wire::ListTasksResponse {
            index: services.iter().map(entry).collect(),
            ..Default::default()
        }
    }

    /// The first letter of a task is its service.
    fn page(ids: &[&str]) -> wire::ListTasksResponse {
        let task = |id: &&str| wire::Task {
            id: (*id).to_owned(),
            service_id: id[..1].to_owned(),
            ..Default::default()
        };
        wire::ListTasksResponse { tasks: ids.iter().map(task).collect(), ..Default::default() }
    }

    #[tokio::test]
    async fn only_changed_services_are_read_again() {
        let responses = [
            index(&[("a", 1), ("b", 1), ("c", 1)]),
            page(&["a1", "b1", "b2"]),
            page(&["c1"]),
            index(&[("a", 2), ("b", 1)]),
            page(&["a2"]),
            // The cluster has shrunk.
            page(&["b3"]),
        ];
        let fake =
            responses.iter().fold(FakeCluster::default(), |fake, it| fake.returns("ListTasks", it));
        let mut list = TaskList::default();
        for expected in ["a1b1b2c1", "a2b1b2", "b3"] {
            list = list.updated(Client::new(fake.channel()).control(), 0).await.unwrap();
            assert_eq!(String::from_iter(list.tasks.iter().map(|task| task.id.as_str())), expected);
        }
        let asked = fake.requests::<wire::ListTasksRequest>("ListTasks");
        assert!(asked.iter().all(|it| it.shares_specs));
        assert_eq!(
            Vec::from_iter(asked.iter().map(|it| it.service_ids.concat())),
            ["", "ab", "c", "", "a", ""]
        );
    }
}
