//! Chooses the steps of a round.
//!
//! The steps of nodes depend only on the seed. Those of a service also depend on where the cluster
//! has placed its data, so a seed repeats a history only as far as the cluster repeats itself.

use crate::data::model::{Replica, Round, Service, State, Storage};
use crate::data::observation::{Node, Observation, Place};
use crate::data::records::Records;
use crate::data::step::{Flaw, NodeEvent, NodeStep, Order, Step};
use crate::rng::SeededRng;

/// Share of the rounds in which something happens to a node, while all are there.
const NODE_STEP_PERCENT: u64 = 30;

/// Chance in each round that a node that is away returns.
const RETURN_PERCENT: u64 = 50;

/// An update takes about this many milliseconds, so events on nodes hit each of its phases.
const RACE_MILLIS: u64 = 1500;

/// Steps that are possible, each with its weight.
type Options = Vec<(u64, Step)>;

/// Chooses what happens to a node in the round after `last`. At most one node is away.
pub(super) fn node_step(seed: u64, last: &Round) -> Option<NodeStep> {
    use NodeEvent::{Drain, KillDaemon, PowerOff, Prune, Reboot, RestartDaemon, RestartEngine};
    let rng = &mut SeededRng::new(seed).fork(last.number.into());
    let (node, event) = if let Some(away) = last.away {
        let event = if away.off { NodeEvent::PowerOn } else { NodeEvent::Activate };
        rng.percent(RETURN_PERCENT).then_some((away.node, event))?
    } else {
        rng.percent(NODE_STEP_PERCENT).then_some(())?;
        let node = pick(rng, Node::ALL)?;
        // Without the manager, no command works.
        let power_off = if node == Node::MANAGER { Reboot } else { PowerOff };
        let events = [(3, Drain), (3, power_off), (1, Reboot), (3, Prune), (2, RestartEngine)];
        (node, weighted(rng, [&events[..], &[(1, RestartDaemon), (1, KillDaemon)]].concat())?)
    };
    let after = rng.percent(70).then(|| rng.millis(0..=RACE_MILLIS));
    Some(NodeStep { node, event, after })
}

/// Chooses the step of a service in a round that has begun.
pub(super) fn step(seed: u64, service: &Service, round: &Round, seen: &Observation) -> Step {
    let rng = &mut SeededRng::new(seed).fork(round.number.into()).fork(service.id.into());
    let mut options = commands(rng, service);
    if service.flaw.is_none() {
        options.extend(container_steps(rng, service, round, seen));
        for (slot, replica) in &service.slots {
            let data = Data { service, slot: *slot, replica, round, seen };
            options.extend(data.copy_steps(rng).into_iter().chain(data.choice(rng)));
        }
    }
    weighted(rng, options).unwrap_or(Step::Create { renamed: false })
}

fn commands(rng: &mut SeededRng, service: &Service) -> Options {
    let order = if rng.percent(50) { Order::StartFirst } else { Order::StopFirst };
    let create = Step::Create { renamed: rng.percent(35) };
    match service.state {
        State::Absent => vec![(20, create)],
        State::Stopped => vec![(20, Step::Start), (3, create)],
        State::Started if service.flaw.is_some() => {
            vec![(6, Step::Rollback), (3, Step::Update(order)), (1, create)]
        }
        State::Started => {
            let others = (0..=service.storage.max_replicas()).filter(|n| *n != service.replicas);
            let scale = Step::Scale(pick(rng, others).unwrap_or(1));
            if service.replicas == 0 {
                return vec![(20, scale), (3, create)];
            }
            let flaws = [Flaw::WrongTag, Flaw::ImpossibleConstraint, Flaw::MissingBindSource];
            let mut options = vec![(12, Step::Update(order)), (7, create), (3, Step::Remove)];
            options.extend([(6, scale), (6, Step::Stop)]);
            options.extend(pick(rng, flaws).map(|flaw| (8, Step::BadUpdate(flaw, order))));
            options.extend(service.previous.map(|_| (12, Step::Rollback)));
            options
        }
    }
}

/// Checks whether a user can work on a node throughout the round.
fn is_usable(node: Node, round: &Round) -> bool {
    !round.is_off(node) && round.node_step.is_none_or(|step| step.node != node)
}

fn container_steps(
    rng: &mut SeededRng,
    service: &Service,
    round: &Round,
    seen: &Observation,
) -> Options {
    let mut in_state = |state: &str| {
        let all = service.containers(seen).into_iter();
        pick(rng, all.filter(|it| it.state == state && is_usable(it.place.node, round))).cloned()
    };
    let options = [
        in_state("running").map(|it| (3, Step::RestartContainer(it))),
        in_state("running").map(|it| (3, Step::RemoveContainer(it))),
        in_state("exited").map(|it| (3, Step::StartContainer(it))),
    ];
    options.into_iter().flatten().collect()
}

/// The data of one replica.
struct Data<'a> {
    service: &'a Service,
    slot: u32,
    replica: &'a Replica,
    round: &'a Round,
    seen: &'a Observation,
}

impl Data<'_> {
    /// Returns its source on each node where a user can work.
    fn places(&self) -> Vec<Place> {
        let on = |node| Some(Place { node, ..self.replica.home.clone()? });
        Node::ALL.into_iter().filter(|node| is_usable(*node, self.round)).filter_map(on).collect()
    }

    fn runs(&self) -> bool {
        !self.service.running(self.seen, self.slot).is_empty()
    }

    fn copy_steps(&self, rng: &mut SeededRng) -> Options {
        let Data { slot, replica, .. } = *self;
        // A task that is free to move might arrive while its copy is half made.
        if replica.untied || replica.may_move || replica.records.count() < 2 {
            return Vec::new();
        }
        let Some(place) = pick(rng, self.places()) else { return Vec::new() };
        let is_home = replica.home.as_ref() == Some(&place);
        let count = 1 + rng.below((replica.records.count() - 1).into());
        let stale = replica.records.truncated(u32::try_from(count).unwrap_or(1));
        let make = |records| Step::MakeCopy { slot, place: place.clone(), records };
        let remove = Step::RemoveCopy { slot, place: place.clone() };
        match self.seen.copies.contains_key(&place) {
            // Nothing tells an old backup of a directory from the directory itself.
            false if is_home && !place.is_volume() => vec![(4, make(Records::default()))],
            false => vec![(5, make(stale)), (3, make(Records::default()))],
            true if !is_home => vec![(3, remove)],
            true if self.runs() && place.is_volume() => vec![(4, remove)],
            true if self.runs() || self.may_start() => Vec::new(),
            true => vec![(12, remove), (12, Step::EmptyCopy { slot, place })],
        }
    }

    fn may_start(&self) -> bool {
        self.service.tasks(self.seen).iter().any(|task| task.slot == self.slot && task.is_wanted())
    }

    /// Users choose when they are asked, to restore a stopped service, and to give up on a node.
    fn choice(&self, rng: &mut SeededRng) -> Option<(u64, Step)> {
        let Data { service, slot, replica, round, seen } = *self;
        let home = replica.home.as_ref().filter(|_| !self.runs() && round.node_step.is_none())?;
        let asks = service.tasks(seen).iter().any(|task| task.slot == slot && task.asks());
        let stays = !replica.untied && service.storage != Storage::BindMount;
        let restores = service.state == State::Stopped && slot <= service.replicas;
        let gives_up = stays && round.is_off(home.node) && self.may_start();
        let weight = if asks { 80 } else { (restores || gives_up).then_some(5)? };
        let place = pick(rng, self.places().into_iter().filter(|it| !round.is_away(it.node)))?;
        let names_replica = !asks || rng.percent(50);
        Some((weight, Step::Choose { slot, records: seen.records(&place), place, names_replica }))
    }
}

fn pick<T>(rng: &mut SeededRng, items: impl IntoIterator<Item = T>) -> Option<T> {
    weighted(rng, items.into_iter().map(|item| (1, item)).collect())
}

fn weighted<T>(rng: &mut SeededRng, options: Vec<(u64, T)>) -> Option<T> {
    let mut left = rng.below(options.iter().map(|(weight, _)| weight).sum());
    options.into_iter().find_map(|(weight, option)| {
        let is_hit = left < weight;
        left = left.saturating_sub(weight);
        is_hit.then_some(option)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::fixture::World;
    use crate::data::model::Model;
    use std::collections::HashSet;
    use std::mem::discriminant;

    fn node_steps(seed: u64) -> Vec<NodeStep> {
        let mut model = Model::new(0);
        let round = |_| {
            model.begin_round(node_step(seed, &model.round));
            assert!(!model.round.is_off(Node::MANAGER));
            model.round.node_step
        };
        (0..200).filter_map(round).collect()
    }

    fn steps(world: &World) -> Vec<Step> {
        let World { model, seen } = world;
        (0..1000).map(|seed| step(seed, &model.services[0], &model.round, seen)).collect()
    }

    #[test]
    fn a_seed_determines_the_steps_of_nodes_and_a_long_run_has_every_kind() {
        assert_eq!(node_steps(1), node_steps(1));
        assert_ne!(node_steps(1), node_steps(2));
        let kinds: HashSet<_> = node_steps(1).iter().map(|it| discriminant(&it.event)).collect();
        assert_eq!(kinds.len(), 9);
    }

    #[test]
    fn every_kind_of_step_is_taken_by_an_updated_or_a_stopped_service() {
        let mut world = World::running(Storage::NamedVolume);
        world.step(Step::Update(Order::StopFirst));
        let mut all = steps(&world);
        assert_eq!(all, steps(&world));
        world.step(Step::Stop);
        world.stop_all();
        all.extend(steps(&world));
        assert_eq!(all.iter().map(discriminant).collect::<HashSet<_>>().len(), 15);
    }

    #[test]
    fn a_copy_that_is_made_by_hand_never_has_all_records() {
        let world = World::with_records(Storage::NamedVolume, 3);
        let counts = steps(&world).into_iter().filter_map(|step| {
            let Step::MakeCopy { records, .. } = step else { return None };
            Some(records.count())
        });
        assert_eq!(counts.collect::<HashSet<_>>(), HashSet::from([0, 1, 2]));
    }
}
