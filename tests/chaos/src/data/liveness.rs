//! Checks whether the cluster has done all that it should after a round.

use crate::data::model::{Model, Replica, Round, Service, State};
use crate::data::observation::{Node, Observation, Task};
use crate::data::violation::{Promise, Violation};
use std::collections::BTreeSet;

/// A task survives `docker restart` if that is over before its node notices. It has survived when it
/// has written this many records again, which takes 5 s.
const RECORDS_AFTER_RESTART: u32 = 25;

/// What becomes of a replica that is meant to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Runs,
    /// It waits, and names the command that chooses a copy.
    Asks,
    /// The cluster may not know which copy is the right one.
    RunsOrAsks,
    /// It may wait for a node.
    Open,
}

/// Returns what has yet to happen. Each is a violation if it never does.
pub(super) fn outstanding(model: &Model, seen: &Observation) -> Vec<Violation> {
    let round = &model.round;
    let nodes = Node::ALL.into_iter().filter_map(|node| {
        let text = node_settled(node, round, seen).err()?;
        Some(Violation { promise: Promise::Liveness, service: None, text })
    });
    let services = model.services.iter().filter_map(|service| {
        let (promise, text) = service_settled(service, round, seen).err()?;
        let text = format!("{}: {text}", service.name());
        Some(Violation { promise, service: Some(service.id), text })
    });
    nodes.chain(services).collect()
}

fn node_settled(node: Node, round: &Round, seen: &Observation) -> Result<(), String> {
    match (round.is_off(node), seen.down.contains(&node)) {
        (true, false) => Err(format!("{node} has no power, but is ready")),
        (false, true) => Err(format!("{node} is not ready")),
        (true, true) | (false, false) => Ok(()),
    }
}

fn service_settled(
    service: &Service,
    round: &Round,
    seen: &Observation,
) -> Result<(), (Promise, String)> {
    let late = |text| Err((Promise::Liveness, text));
    let wanted: Vec<&Task> = service.tasks(seen).into_iter().filter(|it| it.is_wanted()).collect();
    for container in service.containers(seen).into_iter().filter(|it| it.is_running()) {
        if round.is_away(container.place.node) || wanted.iter().all(|it| it.id != container.task) {
            return late(format!("{} still runs on {}", container.name(), container.place.node));
        }
    }
    if service.flaw.is_some() {
        let silent = is_protecting(service) && !reports_flaw(service, seen);
        return if silent { late("nothing says why the update fails".to_owned()) } else { Ok(()) };
    }
    let slots: BTreeSet<u32> = wanted.iter().map(|task| task.slot).collect();
    let replicas = if service.state == State::Started { service.replicas } else { 0 };
    if slots.len() != replicas as usize {
        return late(format!("slots {slots:?} have tasks, but it has {replicas} replicas"));
    }
    // An update does not take down another replica while one waits for its node or its data.
    let held = wanted.iter().any(|task| task.state == "pending");
    for (slot, replica) in service.slots.iter().filter(|(slot, _)| slots.contains(slot)) {
        let asks = wanted.iter().any(|task| task.slot == *slot && task.asks());
        match outcome(replica, round) {
            Outcome::Open => {}
            Outcome::Asks | Outcome::RunsOrAsks if asks => {}
            Outcome::Asks => {
                let text = format!("slot {slot} has lost its data, and no task names the command");
                return Err((Promise::RightData, text));
            }
            Outcome::Runs | Outcome::RunsOrAsks => runs(service, *slot, replica, seen, held)
                .or_else(|why| late(format!("slot {slot} {why}")))?,
        }
    }
    Ok(())
}

fn is_protecting(service: &Service) -> bool {
    service.slots.values().any(|replica| replica.protected.is_some())
}

/// Checks whether the cluster has tried a bad update, and has said that it does not work.
fn reports_flaw(service: &Service, seen: &Observation) -> bool {
    let explains = |task: &&Task| {
        !service.earlier_tasks.contains(&task.id)
            && (!task.error.is_empty() || (task.state == "pending" && !task.message.is_empty()))
    };
    seen.paused.contains(&service.name()) || service.tasks(seen).iter().any(explains)
}

fn outcome(replica: &Replica, round: &Round) -> Outcome {
    // A task may have started there unseen, just before the node left.
    let unseen = (replica.untied || replica.records.is_empty())
        && round.away.is_some_and(|away| replica.since <= away.since);
    if unseen || replica.home.as_ref().is_some_and(|home| round.is_away(home.node)) {
        Outcome::Open
    } else if replica.lost && !replica.untied {
        Outcome::Asks
    } else if replica.lost || (replica.renamed && replica.has_other_copies) {
        Outcome::RunsOrAsks
    } else {
        Outcome::Runs
    }
}

fn runs(
    service: &Service,
    slot: u32,
    replica: &Replica,
    seen: &Observation,
    held: bool,
) -> Result<(), String> {
    let running = service.running(seen, slot);
    let [container] = running.as_slice() else {
        return Err(format!("has {} running containers", running.len()));
    };
    let id = &container.task;
    let Some(run) = replica.records.runs().last().filter(|run| run.writer.task == *id) else {
        return Err(format!("has no records of its task {id}"));
    };
    let writer = &run.writer;
    if replica.doomed.as_ref() == Some(id) && run.last < RECORDS_AFTER_RESTART {
        Err(format!("may yet lose task {id}, whose container was restarted by hand"))
    } else if writer.revision != service.revision
        && !service.paused
        && !service.revision_unknown
        && !held
    {
        Err(format!("runs revision {}, not {}", writer.revision, service.revision))
    } else if seen.task(id).is_none_or(|task| task.state != "running") {
        Err(format!("runs, but its task {id} is not shown as running"))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::data::fixture::World;
    use crate::data::model::Storage::NamedVolume;
    use crate::data::observation::Node;
    use crate::data::step::{Flaw, NodeEvent, Order, Step};
    use crate::data::violation::Promise;

    const CHOICE: &str = "choose a copy with: weft volume use d0g0 NODE";

    #[test]
    fn a_replica_that_has_its_data_and_its_node_must_run_and_not_ask() {
        let mut world = World::running(NamedVolume);
        assert_eq!(world.outstanding(), None);
        world.wait_with(CHOICE);
        assert_eq!(world.outstanding(), Some(Promise::Liveness));
    }

    #[test]
    fn an_update_must_replace_the_task() {
        let mut world = World::running(NamedVolume);
        world.step(Step::Update(Order::StopFirst));
        assert_eq!(world.outstanding(), Some(Promise::Liveness));
    }

    #[test]
    fn a_task_that_was_restarted_by_hand_has_settled_only_after_a_while() {
        for (written, outstanding) in [(3, Some(Promise::Liveness)), (30, None)] {
            let mut world = World::with_records(NamedVolume, written);
            world.step(Step::RestartContainer(world.seen.containers[0].clone()));
            assert_eq!(world.outstanding(), outstanding);
        }
    }

    #[test]
    fn a_container_must_not_outlive_its_task() {
        let mut world = World::running(NamedVolume);
        world.step(Step::Remove);
        world.seen.tasks.clear();
        assert_eq!(world.outstanding(), Some(Promise::Liveness));
        world.stop_all();
        assert_eq!(world.outstanding(), None);
    }

    #[test]
    fn a_replica_without_its_data_must_name_the_command_that_chooses() {
        let mut world = World::running(NamedVolume);
        world.step(Step::RemoveCopy { slot: 1, place: World::place(0) });
        world.seen.copies.clear();
        world.wait_with("no suitable node");
        assert_eq!(world.outstanding(), Some(Promise::RightData));
        world.wait_with(CHOICE);
        assert_eq!(world.outstanding(), None);
    }

    #[test]
    fn a_replica_may_wait_only_for_the_node_that_has_its_data() {
        for (node, outstanding) in [(0, None), (1, Some(Promise::Liveness))] {
            let mut world = World::running(NamedVolume);
            world.node_step(node, NodeEvent::PowerOff);
            world.seen.down.insert(Node(node));
            world.wait_with("waiting for a node");
            assert_eq!(world.outstanding(), outstanding);
        }
    }

    #[test]
    fn a_new_service_must_not_wait_for_a_node_that_left_before_it_existed() {
        let mut world = World::new(NamedVolume);
        world.node_step(1, NodeEvent::Drain);
        world.step(Step::Create { renamed: false });
        world.wait_with("waiting for node n2");
        assert_eq!(world.outstanding(), Some(Promise::Liveness));
    }

    #[test]
    fn a_bad_update_must_be_reported() {
        let mut world = World::running(NamedVolume);
        world.step(Step::BadUpdate(Flaw::WrongTag, Order::StopFirst));
        assert_eq!(world.outstanding(), Some(Promise::Liveness));
        world.seen.paused.insert("s0a".to_owned());
        assert_eq!(world.outstanding(), None);
    }
}
