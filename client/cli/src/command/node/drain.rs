//! `weft node drain`, and waiting until drained nodes can be rebooted.

use crate::cli_context::CliContext;
use crate::command::node::drain_dns::{self, InDns};
use crate::command::node::{drain_preview, move_volumes};
use crate::convergence::volume_job::JobRunner;
use crate::error::is_transient;
use crate::multi_target::{both, each};
use crate::render::node::Managers;
use crate::render::time::span;
use crate::{fetch, output};
use anyhow::bail;
use clap::Args;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};
use weft_client::drain::set_availability;
use weft_client::{Client, Control};
use weft_proto::object::{Node, Task};
use weft_proto::wire;

/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// How long the DNS provider may fail before the wait does: time for a few of the leader's attempts.
const DNS_TIMEOUT: Duration = Duration::from_secs(20);

/// Time for a load balancer to see `/readyz` fail: two checks, two seconds apart. A node without tasks
/// still forwards its requests.
const BALANCER_DELAY: Duration = Duration::from_secs(5);

/// Maximum number of tasks to list with the reason they are waiting.
const MAX_LISTED_TASKS: usize = 3;

/// Options for waiting.
#[derive(Clone, Copy, Debug, Args)]
pub(super) struct DrainArgs {
    /// With --availability drain, wait until the node is safe to reboot (see "weft node drain")
    #[arg(long, requires = "availability")]
    pub(super) wait: bool,
    /// Maximum time to wait, e.g. 30s or 10m
    #[arg(
        long,
        alias = "timeout",
        value_name = "DURATION",
        value_parser = weft_units::duration,
        default_value = "15m"
    )]
    pub(super) wait_timeout: Duration,
}

const EXAMPLES: &str = "\
Example:
  weft node drain n4 --wait && ssh n4 reboot
  weft node update n4 --availability active     # Once the node is back

Tasks move to other nodes, and each stops once its replacement is running. Tasks with a local volume stop, and
restart when the node is active again, unless --move-volumes takes their data to other nodes first.";

/// Options of `weft node drain`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct DrainNodesArgs {
    /// Node hostnames, IDs or unique ID prefixes; self is the node you are connected to
    #[arg(required = true, value_name = "NODE")]
    targets: Vec<String>,
    /// First move their volumes to other nodes, with the tasks that use them; if one cannot move, no
    /// node is drained
    #[arg(long)]
    move_volumes: bool,
    /// Show what would happen to each task and volume, without changing anything
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,
    /// Wait until the nodes are safe to reboot: no tasks remain on them, the names of "weft dns" no
    /// longer lead to them, and enough other managers are reachable
    #[arg(long)]
    wait: bool,
    /// Maximum time to wait, e.g. 30s or 10m
    #[arg(
        long = "wait-timeout",
        alias = "timeout",
        value_name = "DURATION",
        value_parser = weft_units::duration,
        default_value = "15m"
    )]
    timeout: Duration,
}

pub(super) async fn run(
    context: &CliContext,
    client: &Client,
    args: &DrainNodesArgs,
) -> anyhow::Result<()> {
    if args.dry_run {
        return drain_preview::run(context, client, &args.targets, args.move_volumes).await;
    }
    if !args.move_volumes {
        return drain(context, client, args).await;
    }
    let mut runner = JobRunner::new(context, client)?;
    runner.interrupt.include_termination()?;
    move_volumes::run(context, client, &mut runner, &args.targets).await?;
    let note = "the volumes have moved; \"weft node ls\" shows whether the nodes are drained";
    runner.interrupt.during(note, drain(context, client, args)).await
}

async fn drain(context: &CliContext, client: &Client, args: &DrainNodesArgs) -> anyhow::Result<()> {
    let mut drained = Vec::new();
    let error = each(&args.targets, async |target| {
        let response =
            set_availability(client, target, wire::Availability::Drain, context.request_id())
                .await?;
        let node = Node::try_from(response.node.unwrap_or_default())?;
        output::text(node.id.as_str())?;
        // Use standard error: scripts parse the ID.
        for note in &response.notes {
            eprintln!("{note}");
        }
        if !args.move_volumes && response.volumes_can_move {
            let host = &node.description.hostname;
            eprintln!("To move volumes with their tasks: weft node drain {host} --move-volumes");
        }
        drained.push(node);
        Ok(())
    })
    .await;
    if !args.wait || drained.is_empty() {
        return error;
    }
    both(error, wait(client, args.timeout, &drained).await)
}

/// Waits until the drained nodes are safe to reboot, and prints what is blocking them.
///
/// # Errors
/// The nodes are not safe to reboot before the timeout. Transient errors are printed and retried.
pub(super) async fn wait(client: &Client, limit: Duration, nodes: &[Node]) -> anyhow::Result<()> {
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
            Ok(Blocker::None { note }) => {
                if let Some(note) = note {
                    eprintln!("weft: {note}");
                }
                eprintln!("{}: no tasks remain; safe to reboot", names(nodes));
                return Ok(());
            }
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
            eprintln!("{reason}");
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

fn names(nodes: &[Node]) -> String {
    let names: Vec<&str> = nodes.iter().map(|node| node.description.hostname.as_str()).collect();
    names.join(" ")
}

/// What prevents nodes from being rebooted.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Blocker {
    /// Nothing; `note` warns about the effect of the reboot, if any.
    None { note: Option<String> },
    /// Tasks that have not stopped.
    Tasks(String),
    /// A public name that leads clients to them.
    Dns { reason: String, is_stuck: bool },
    /// Too few managers would be left.
    Quorum(String),
}

async fn blocker(client: &Client, nodes: &[Node]) -> anyhow::Result<Blocker> {
    for node in nodes {
        let tasks = tasks(client, node).await?;
        if !tasks.is_empty() {
            return Ok(Blocker::Tasks(left(&node.description.hostname, &tasks)));
        }
    }
    let of_dns = match drain_dns::find(client, nodes).await? {
        Some(InDns::Leaving(reason)) => return Ok(Blocker::Dns { reason, is_stuck: false }),
        Some(InDns::Stuck(reason)) => return Ok(Blocker::Dns { reason, is_stuck: true }),
        Some(InDns::Stays(note)) => Some(note),
        None => None,
    };
    let managers = fetch::nodes(client).await?.managers;
    let mut blocker = quorum(&managers, nodes);
    if let Blocker::None { note } = &mut blocker {
        *note = note.take().into_iter().chain(of_dns).reduce(|a, b| format!("{a}; {b}"));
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
fn quorum(managers: &Managers, nodes: &[Node]) -> Blocker {
    let going: BTreeSet<&str> = nodes.iter().map(|node| node.id.as_str()).collect();
    let (going, others): (Vec<_>, Vec<_>) = managers
        .members
        .iter()
        .filter(|member| member.voter)
        .partition(|member| going.contains(member.node_id.as_str()));
    let all = going.len() + others.len();
    let needed = all / 2 + 1;
    let responses =
        |member: &&&wire::ManagerMember| member.reachable || member.node_id == managers.leader;
    let others = others.iter().filter(responses).count();
    let note = |text: String| Blocker::None { note: Some(text) };
    if going.is_empty() || others >= needed {
        Blocker::None { note: None }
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
    use crate::test_objects;
    use tonic::Status;
    use weft_proto::task_state::TaskState;

    #[test]
    fn the_wait_survives_an_election_but_not_a_rejection() {
        let error = |status: Status| anyhow::Error::from(weft_client::RequestError::from(status));
        assert!(is_transient(&error(Status::unavailable("no leader"))));
        assert!(!is_transient(&error(Status::permission_denied("no"))));
        assert!(!is_transient(&anyhow::anyhow!("invalid answer")));
    }

    #[test]
    fn remaining_tasks_are_listed_with_their_reasons() {
        let service = test_objects::service(4);
        let task = |slot| test_objects::task(&service, slot, slot, TaskState::Running);
        let mut first = task(1);
        first.status.message = "serving until its replacement is running".to_owned();
        let one = left("n4", &[first.clone()]);
        assert_eq!(one, "n4: 1 task left: web.1 (serving until its replacement is running)");
        let all = left("n4", &[first, task(2), task(3), task(4)]);
        assert!(all.ends_with("web.2, web.3 and 1 more"), "{all}");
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
        let managers = Managers { leader: id(0), members: members.collect() };
        let nodes: Vec<Node> = (0..going).map(|number| node(&id(number))).collect();
        quorum(&managers, &nodes)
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
        let safe = Blocker::None { note: None };
        assert_eq!(without(0, &[true]), safe, "a worker");
        assert_eq!(without(1, &[true; 3]), safe);
        assert_eq!(without(2, &[true; 5]), safe);
        let waits = |blocker: Blocker| matches!(blocker, Blocker::Quorum(_));
        assert!(waits(without(1, &[true, true, false])));
        assert!(waits(without(2, &[true, true, true, false, false])));
        let warned = |blocker: Blocker| matches!(blocker, Blocker::None { note: Some(_) });
        assert!(warned(without(1, &[true])), "the only one");
        assert!(warned(without(1, &[true, true])));
        assert!(warned(without(2, &[true; 3])), "one at a time");
    }
}
