//! Waits until drained nodes can be rebooted.

use crate::convergence::down_nodes::UnreachedTasks;
use crate::convergence::drain_dns::{self, InDns};
use crate::{Client, Control, is_transient};
use anyhow::bail;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};
use weft_proto::object::{Node, Task};
use weft_proto::wire;
use weft_units::format::span;

/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// How long the DNS provider may fail before the wait does: time for a few of the leader's attempts.
const DNS_TIMEOUT: Duration = Duration::from_secs(20);

/// Time for a load balancer to see `/readyz` fail: two checks, two seconds apart. A node without tasks
/// still forwards its requests.
const BALANCER_DELAY: Duration = Duration::from_secs(5);

/// Maximum number of tasks to list with the reason they are waiting.
const MAX_LISTED_TASKS: usize = 3;

/// Waits until the drained nodes are safe to reboot, and passes each new obstacle to `say`. Returns
/// warnings about the effect of a reboot.
///
/// # Errors
/// A later command has ended the drain, tasks may still run on a node that is down, or the nodes are not
/// safe to reboot within `limit`. Transient errors are shown and retried.
pub async fn watch(
    client: &Client,
    limit: Duration,
    nodes: &[Node],
    mut say: impl FnMut(&str),
) -> anyhow::Result<Vec<String>> {
    let deadline = Instant::now() + limit;
    let noticed_at = deadline.min(Instant::now() + BALANCER_DELAY);
    let mut messages = String::new();
    let mut dns_worked = Instant::now();
    loop {
        let found = blocker(client, nodes).await;
        if !matches!(found, Ok(Blocker::Dns { is_stuck: true, .. })) {
            dns_worked = Instant::now();
        }
        let reason = match found {
            Ok(Blocker::None { .. }) if Instant::now() < noticed_at => {
                sleep_until(noticed_at).await;
                continue;
            }
            Ok(Blocker::None { notes }) => return Ok(notes),
            Ok(Blocker::Dns { reason, .. }) => {
                if dns_worked.elapsed() >= DNS_TIMEOUT || Instant::now() >= deadline {
                    bail!(
                        "{} cannot be rebooted safely: {reason}; see \"weft dns ls\"",
                        names(nodes)
                    );
                }
                reason
            }
            Ok(Blocker::Tasks(left) | Blocker::Quorum(left)) => left,
            Err(error) if is_transient(&error) => format!("{error}; trying again"),
            Err(error) => return Err(error),
        };
        if messages != reason {
            say(&reason);
            messages.clone_from(&reason);
        }
        if Instant::now() >= deadline {
            let names = names(nodes);
            bail!(
                "{names} cannot be rebooted safely after {}: {reason}; see \"weft node ps \
                 {names}\"; the cluster continues to move tasks",
                span(limit)
            );
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the host names of nodes, as a command takes them.
pub fn names(nodes: &[Node]) -> String {
    let names: Vec<&str> = nodes.iter().map(|node| node.description.hostname.as_str()).collect();
    names.join(" ")
}

/// What prevents nodes from being rebooted.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Blocker {
    /// Nothing; `notes` warn about the effect of the reboot.
    None { notes: Vec<String> },
    /// Tasks that have not stopped.
    Tasks(String),
    /// A public name that leads clients to them.
    Dns { reason: String, is_stuck: bool },
    /// Too few managers would be left.
    Quorum(String),
}

async fn blocker(client: &Client, nodes: &[Node]) -> anyhow::Result<Blocker> {
    let listed = client.read(&wire::ListNodesRequest::default(), Control::list_nodes).await?;
    let mut unreached = UnreachedTasks::default();
    for node in nodes {
        let host = &node.description.hostname;
        let Some(now) = listed.nodes.iter().find(|it| it.id == node.id.as_str()) else {
            bail!("{host} is no longer a node of the cluster");
        };
        if now.spec.as_ref().is_some_and(|it| it.availability() != wire::Availability::Drain) {
            bail!("{host} is not drained: a later command has ended the drain");
        }
        let tasks = tasks(client, node).await?;
        if now.status.as_ref().is_some_and(|it| it.state() == wire::NodeState::Down) {
            unreached.add_alive(node, &tasks);
        } else if !tasks.is_empty() {
            return Ok(Blocker::Tasks(left(host, &tasks)));
        }
    }
    if !unreached.is_empty() {
        bail!(
            "the drain stays in force, but tasks on nodes that are down may still run: \
             {unreached}; repeat the drain once the nodes are back, or switch the machines off and \
             run \"weft node rm --force {}\"",
            unreached.hostnames()
        );
    }
    let mut warnings = Vec::new();
    match drain_dns::find(client, nodes).await? {
        Some(InDns::Leaving(reason)) => return Ok(Blocker::Dns { reason, is_stuck: false }),
        Some(InDns::Stuck(reason)) => return Ok(Blocker::Dns { reason, is_stuck: true }),
        Some(InDns::Stays(note)) => warnings.push(note),
        None => {}
    }
    let mut blocker = quorum(&listed, nodes);
    if let Blocker::None { notes } = &mut blocker {
        notes.extend(warnings);
    }
    Ok(blocker)
}

/// Lists the remaining tasks, with the reason why the first few are waiting.
fn left(host: &str, tasks: &[Task]) -> String {
    let reason = |task: &Task| match task.status.message.as_str() {
        "" => task.name(),
        message => format!("{} ({message})", task.name()),
    };
    let shown: Vec<String> = tasks.iter().take(MAX_LISTED_TASKS).map(reason).collect();
    let more = match tasks.len().saturating_sub(MAX_LISTED_TASKS) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let noun = if tasks.len() == 1 { "task" } else { "tasks" };
    format!("{host}: {} {noun} left: {}{more}", tasks.len(), shown.join(", "))
}

/// Checks whether the cluster keeps its quorum without these nodes. A cluster with fewer than three
/// managers cannot lose any, so there is no point in waiting.
fn quorum(listed: &wire::ListNodesResponse, nodes: &[Node]) -> Blocker {
    let going: BTreeSet<&str> = nodes.iter().map(|node| node.id.as_str()).collect();
    let (going, others): (Vec<_>, Vec<_>) = listed
        .members
        .iter()
        .filter(|member| member.voter)
        .partition(|member| going.contains(member.node_id.as_str()));
    let all = going.len() + others.len();
    let needed = all / 2 + 1;
    let responses = |member: &&&wire::ManagerMember| {
        member.reachable || member.node_id == listed.leader_node_id
    };
    let others = others.iter().filter(responses).count();
    let note = |text: String| Blocker::None { notes: vec![text] };
    if going.is_empty() || others >= needed {
        Blocker::None { notes: Vec::new() }
    } else if all < 3 {
        note(format!(
            "the cluster has {all} of the 3 managers needed to tolerate a failure: until {} is \
             back, nothing can be changed; tasks keep running",
            names(nodes)
        ))
    } else if others + going.len() > needed {
        note("reboot them one at a time: without all of them, too few managers are left".to_owned())
    } else {
        Blocker::Quorum(format!(
            "{others} of {all} managers would be reachable without {}, and {needed} are needed: \
             waiting for the others",
            names(nodes)
        ))
    }
}

/// Fetches the tasks on a node that have not stopped.
async fn tasks(client: &Client, node: &Node) -> anyhow::Result<Vec<Task>> {
    let request =
        wire::ListTasksRequest { node: node.id.to_string(), ..wire::ListTasksRequest::all() };
    let mut response = client.read(&request, Control::list_tasks).await?;
    let mut tasks = response.read_tasks()?;
    tasks.retain(|task| !task.status.state.is_terminal());
    Ok(tasks)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RequestError;
    use crate::fake::FakeCluster;
    use tonic::Status;
    use weft_proto::fixture::{self, TaskFixture, web};
    use weft_proto::object::NodeState;
    use weft_proto::spec::Availability;
    use weft_proto::task_state::TaskState;

    #[test]
    fn the_wait_survives_an_election_but_not_a_rejection() {
        let error = |status: Status| anyhow::Error::from(RequestError::from(status));
        assert!(is_transient(&error(Status::unavailable("no leader"))));
        assert!(!is_transient(&error(Status::permission_denied("no"))));
        assert!(!is_transient(&anyhow::anyhow!("invalid answer")));
    }

    #[test]
    fn remaining_tasks_are_listed_with_their_reasons() {
        let service = web::service(4);
        let task = |slot| web::task(&service, slot, slot, TaskState::Running);
        let mut first = task(1);
        first.status.message = "serving until its replacement is running".to_owned();
        let one = left("n4", &[first.clone()]);
        assert_eq!(one, "n4: 1 task left: web.1 (serving until its replacement is running)");
        let all = left("n4", &[first, task(2), task(3), task(4)]);
        assert!(all.ends_with("web.2, web.3 and 1 more"), "{all}");
    }

    /// Waits for the drain of n2, which is down and has one task in this state.
    async fn drain_of_down_node(state: TaskState) -> Result<Vec<String>, String> {
        let mut down = fixture::node(2);
        down.spec.availability = Availability::Drain;
        down.status.state = NodeState::Down;
        let task = fixture::task(1, &fixture::service(1, 1)).on(&down).state(state);
        let (nodes, tasks) = (vec![wire::Node::from(&down)], vec![wire::Task::from(&task)]);
        let fake = FakeCluster::default()
            .returns("ListNodes", &wire::ListNodesResponse { nodes, ..Default::default() })
            .returns("ListTasks", &wire::ListTasksResponse { tasks, ..Default::default() })
            .returns("ListDnsNames", &wire::ListDnsNamesResponse::default());
        let client = Client::new(fake.channel());
        watch(&client, Duration::ZERO, &[down], |_| {}).await.map_err(|it| it.to_string())
    }

    #[tokio::test]
    async fn a_drain_fails_while_a_task_may_still_run_on_a_node_that_is_down() {
        for state in [TaskState::Assigned, TaskState::Running] {
            let error = drain_of_down_node(state).await.unwrap_err();
            assert!(error.contains("may still run: svc1.1 on n2"), "{error}");
            assert!(error.contains("weft node rm --force n2"), "{error}");
        }
    }

    #[tokio::test]
    async fn a_node_that_is_down_is_drained_if_none_of_its_tasks_can_run() {
        for state in [TaskState::Pending, TaskState::Shutdown] {
            assert_eq!(drain_of_down_node(state).await, Ok(Vec::new()), "{state}");
        }
    }

    /// Returns what prevents the first `going` managers from being rebooted.
    fn without(going: u32, reachable: &[bool]) -> Blocker {
        let id = |number: u32| weft_proto::NodeId::from_entropy(u128::from(number)).to_string();
        let members = (0..).zip(reachable).map(|(number, reachable)| wire::ManagerMember {
            node_id: id(number),
            voter: true,
            reachable: *reachable,
            ..wire::ManagerMember::default()
        });
        let listed = wire::ListNodesResponse {
            leader_node_id: id(0),
            members: members.collect(),
            ..Default::default()
        };
        let nodes: Vec<Node> = (0..going).map(|number| node(&id(number))).collect();
        quorum(&listed, &nodes)
    }

    fn node(id: &str) -> Node {
        let node = wire::Node {
            id: id.to_owned(),
            spec: Some(wire::NodeSpec {
                role: wire::NodeRole::Manager.into(),
                availability: wire::Availability::Drain.into(),
                labels: Vec::new(),
            }),
            description: Some(wire::NodeDescription {
                hostname: "n1".to_owned(),
                ..wire::NodeDescription::default()
            }),
            status: Some(wire::NodeStatus {
                state: wire::NodeState::Ready.into(),
                ..wire::NodeStatus::default()
            }),
            number: 1,
            data_addr: "192.0.2.1".to_owned(),
            ..wire::Node::default()
        };
        node.try_into().unwrap()
    }

    #[test]
    fn a_manager_is_not_rebooted_if_the_others_are_too_few() {
        let safe = Blocker::None { notes: Vec::new() };
        assert_eq!(without(0, &[true]), safe, "a worker");
        assert_eq!(without(1, &[true; 3]), safe);
        assert_eq!(without(2, &[true; 5]), safe);
        let waits = |blocker: Blocker| matches!(blocker, Blocker::Quorum(_));
        assert!(waits(without(1, &[true, true, false])));
        assert!(waits(without(2, &[true, true, true, false, false])));
        let warned =
            |blocker: Blocker| matches!(blocker, Blocker::None { notes } if !notes.is_empty());
        assert!(warned(without(1, &[true])), "the only one");
        assert!(warned(without(1, &[true, true])));
        assert!(warned(without(2, &[true; 3])), "one at a time");
    }
}
