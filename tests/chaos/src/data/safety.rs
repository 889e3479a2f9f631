//! Checks the promises that hold at every moment, and adds new records to the model.

use crate::data::model::{Model, Replica, Service};
use crate::data::observation::{Observation, Place};
use crate::data::records::Records;
use crate::data::violation::{Promise, Violation};

/// Returns the first violation of each service.
pub(super) fn check(model: &mut Model, seen: &Observation) -> Vec<Violation> {
    let round = model.round.number;
    let check = |service: &mut Service| {
        service.paused |= service.may_pause && seen.paused.contains(&service.name());
        let (promise, text) = (one_writer(service, seen).map_err(|it| (Promise::OneWriter, it)))
            .and_then(|()| right_data(service, seen, round).map_err(|it| (Promise::RightData, it)))
            .and_then(|()| {
                old_tasks_run(service, seen).map_err(|it| (Promise::PrepareThenStop, it))
            })
            .err()?;
        Some(Violation { promise, service: Some(service.id), text })
    };
    model.services.iter_mut().filter_map(check).collect()
}

/// Returns the copies that tasks of a service have written, each with the slot of its last writer.
fn copies<'a>(service: &Service, seen: &'a Observation) -> Vec<(u32, &'a Place, &'a Records)> {
    let data = service.data();
    let own = |(place, records): (&'a Place, &'a Records)| {
        let writer = records.last_writer().filter(|writer| writer.data == data)?;
        Some((writer.slot, place, records))
    };
    seen.copies.iter().filter_map(own).collect()
}

fn one_writer(service: &Service, seen: &Observation) -> Result<(), String> {
    for (_, place, records) in copies(service, seen) {
        if let Some((one, other)) = records.interleaved() {
            return Err(format!("tasks {} and {} both wrote to {place}", one.task, other.task));
        }
    }
    for one in service.containers(seen).into_iter().filter(|one| one.is_running()) {
        if let Some(other) = seen.running().find(|it| it.place == one.place && it.task != one.task)
        {
            return Err(format!("{} and {} both run on {}", one.name(), other.name(), one.place));
        }
    }
    Ok(())
}

fn right_data(service: &mut Service, seen: &Observation, round: u32) -> Result<(), String> {
    for task in service.tasks(seen) {
        service.replica(task.slot, round);
    }
    let mut copies = copies(service, seen);
    // If a replica has moved since the last observation, the copy that it left comes first.
    copies.sort_by_key(|(slot, place, _)| {
        let home = service.slots.get(slot).and_then(|replica| replica.home.as_ref());
        (seen.running().any(|container| container.place == **place), home != Some(place))
    });
    for (slot, place, records) in copies {
        follow(service.replica(slot, round), place, records)?;
    }
    service.slots.values_mut().try_for_each(|replica| notice_loss(replica, seen))
}

/// Checks that a task that has begun to write to a copy found the replica's data there.
fn follow(replica: &mut Replica, place: &Place, records: &Records) -> Result<(), String> {
    let found = records.already_seen(&replica.seen);
    if found == *records {
        return Ok(());
    }
    let started = records.runs().iter().find(|run| !replica.seen.contains_key(&run.writer));
    if let Some(run) = started {
        let excused = replica.untied || (replica.may_move && !found.is_empty());
        if found != replica.records && !excused {
            let (task, expected) = (&run.writer.task, &replica.records);
            return Err(format!("task {task} started on {place} with {found}, not {expected}"));
        }
        replica.move_to(place, records);
        replica.renamed = false;
    } else if replica.home.as_ref() == Some(place) && records.starts_with(&replica.records) {
        replica.records = records.clone();
    }
    replica.seen.extend(records.runs().iter().filter_map(|run| {
        let is_new = found.runs().iter().all(|old| old != run);
        is_new.then(|| (run.writer.clone(), run.last))
    }));
    Ok(())
}

/// Checks that records only disappear by a user's hand.
fn notice_loss(replica: &mut Replica, seen: &Observation) -> Result<(), String> {
    let Some(home) = replica.home.as_ref().filter(|_| !replica.lost) else { return Ok(()) };
    let left = seen.records(home);
    replica.lost = !left.starts_with(&replica.records);
    if replica.lost && !replica.may_lose {
        return Err(format!("{home} had {}, and now has {left}", replica.records));
    }
    Ok(())
}

fn old_tasks_run(service: &Service, seen: &Observation) -> Result<(), String> {
    for id in service.slots.values().filter_map(|replica| replica.protected.as_ref()) {
        let wanted = seen.task(id).is_some_and(|task| task.is_wanted());
        if !wanted || seen.running().all(|container| container.task != *id) {
            let name = service.name();
            return Err(format!("task {id} of {name} was stopped for one that cannot start"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::data::fixture::{World, records};
    use crate::data::model::Storage::{BindMount, ImageVolume, NamedVolume};
    use crate::data::step::{Flaw, NodeEvent, Order, Step};
    use crate::data::violation::Promise;

    #[test]
    fn a_task_that_continues_the_records_of_its_predecessor_breaks_no_promise() {
        let mut world = World::running(NamedVolume);
        world.step(Step::Update(Order::StartFirst));
        world.append(0, "a31 a32 b1 b2");
        world.run_only(0, "b");
        assert_eq!(world.violated(), None);
        assert_eq!(world.replica().records.count(), 34);
    }

    #[test]
    fn interleaved_records_are_found_after_both_writers_have_gone() {
        let mut world = World::running(NamedVolume);
        world.append(0, "b1 a31 b2");
        world.stop_all();
        assert_eq!(world.violated(), Some(Promise::OneWriter));
    }

    #[test]
    fn two_running_containers_on_one_copy_are_found_before_they_write() {
        let mut world = World::running(NamedVolume);
        world.run(0, "b");
        assert_eq!(world.violated(), Some(Promise::OneWriter));
    }

    #[test]
    fn a_start_on_an_empty_or_stale_copy_is_found() {
        for storage in [NamedVolume, ImageVolume, BindMount] {
            for written in ["b1", "a1 a2 b1"] {
                let mut world = World::running(storage);
                world.append(1, written);
                assert_eq!(world.violated(), Some(Promise::RightData), "{storage:?} {written}");
            }
        }
    }

    #[test]
    fn a_stale_copy_that_no_task_uses_is_harmless() {
        let mut world = World::running(NamedVolume);
        world.append(1, "a1 a2");
        assert_eq!(world.violated(), None);
    }

    #[test]
    fn only_users_may_delete_records_and_no_task_may_start_afterwards() {
        let mut world = World::running(NamedVolume);
        world.seen.copies.clear();
        assert_eq!(world.clone().violated(), Some(Promise::RightData));
        world.node_step(0, NodeEvent::Prune);
        assert_eq!(world.violated(), None);
        world.append(0, "b1");
        assert_eq!(world.violated(), Some(Promise::RightData));
    }

    #[test]
    fn after_a_choice_only_the_chosen_copy_is_right() {
        let mut world = World::running(NamedVolume);
        world.append(1, "a1 a2");
        let (place, records) = (World::place(1), records("a1 a2"));
        world.step(Step::Choose { slot: 1, place, records, names_replica: true });
        for (node, violated) in [(0, Some(Promise::RightData)), (1, None)] {
            let mut world = world.clone();
            world.append(node, "b1");
            assert_eq!(world.violated(), violated);
        }
    }

    #[test]
    fn a_task_may_leave_a_drained_node_only_for_a_bind_source_with_content() {
        let wrong = Some(Promise::RightData);
        for (storage, written, violated) in
            [(BindMount, "a1 b1", None), (BindMount, "b1", wrong), (NamedVolume, "a1 b1", wrong)]
        {
            let mut world = World::running(storage);
            world.node_step(0, NodeEvent::Drain);
            world.append(1, written);
            assert_eq!(world.violated(), violated, "{storage:?} {written}");
        }
    }

    #[test]
    fn the_first_records_tie_a_task_at_once_only_in_a_named_volume() {
        for (storage, violated) in [(NamedVolume, Some(Promise::RightData)), (ImageVolume, None)] {
            let mut world = World::with_records(storage, 3);
            world.append(1, "b1");
            assert_eq!(world.violated(), violated);
        }
    }

    #[test]
    fn a_replica_that_wrote_two_copies_between_observations_keeps_the_one_in_use() {
        let mut world = World::with_records(ImageVolume, 3);
        world.append(2, "b1");
        world.append(1, "c1");
        world.run_only(1, "c");
        assert_eq!(world.outstanding(), None);
    }

    #[test]
    fn a_task_that_is_stopped_for_a_bad_update_is_found_unless_its_node_failed() {
        let mut world = World::running(NamedVolume);
        world.step(Step::BadUpdate(Flaw::WrongTag, Order::StopFirst));
        assert_eq!(world.violated(), None);
        world.stop_all();
        assert_eq!(world.clone().violated(), Some(Promise::PrepareThenStop));
        world.node_step(0, NodeEvent::Reboot);
        assert_eq!(world.violated(), None);
    }
}
