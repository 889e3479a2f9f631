//! Draws the sicknesses of a run from its seed. Pure.

use crate::rng::SeededRng;
use clap::ValueEnum;
use std::fmt;
use std::time::Duration;

/// What can happen to a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Sickness {
    /// Every write hangs.
    StalledDisk,
    /// Writes hang for most of each half second.
    SlowDisk,
    /// The disk has no space.
    FullDisk,
    /// It cannot talk to one other machine.
    PartialPartition,
    /// It cannot talk to any other manager.
    NoManagers,
    /// It receives nothing from the other machines.
    NoInbound,
    /// They receive nothing from it.
    NoOutbound,
    /// Its processes and its network stand still.
    Pause,
    /// Its clock jumps, and later back.
    ClockJump,
    /// Docker hangs, and its stateless containers die.
    HungEngine,
    /// The same with containerd, while Docker still answers.
    HungContainerd,
    /// Docker cannot create containers.
    FailingStarts,
    /// A copy of its state directory is started on another machine.
    Clone,
    /// It boots with an earlier copy of its state directory.
    OldState,
    /// All machines lose power, and boot in any order, days or months later.
    Blackout,
}

impl Sickness {
    /// All of them.
    pub fn all() -> Vec<Sickness> {
        Self::value_variants().to_vec()
    }

    /// Checks whether the sick machine can still serve, so that its tasks must stay and get traffic.
    pub(super) fn spares_tasks(self) -> bool {
        !matches!(self, Self::NoManagers | Self::NoInbound | Self::NoOutbound | Self::Pause)
            && !matches!(self, Self::ClockJump | Self::OldState | Self::Blackout)
    }

    /// Returns the condition that `weft node ls` must show for the sick machine.
    pub(super) fn condition(self) -> Option<&'static str> {
        match self {
            Self::StalledDisk => Some("disk-stalled"),
            Self::FullDisk => Some("disk-full"),
            Self::HungEngine | Self::HungContainerd => Some("engine-unresponsive"),
            Self::FailingStarts => Some("starts-failing"),
            Self::ClockJump => Some("clock-skew"),
            Self::Clone => Some("duplicate-identity"),
            Self::SlowDisk
            | Self::PartialPartition
            | Self::NoManagers
            | Self::NoInbound
            | Self::NoOutbound
            | Self::Pause
            | Self::OldState
            | Self::Blackout => None,
        }
    }

    pub(super) fn cuts_power(self) -> bool {
        matches!(self, Self::OldState | Self::Blackout)
    }
}

impl fmt::Display for Sickness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_possible_value().map_or(Ok(()), |value| f.write_str(value.get_name()))
    }
}

/// Which machine falls sick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Victim {
    /// The leader of the managers.
    Leader,
    /// The one with the primary database.
    Primary,
    /// Any.
    Random,
}

/// One fault.
#[derive(Clone, Debug)]
pub(super) struct Step {
    pub(super) sickness: Sickness,
    pub(super) victim: Victim,
    /// How long it lasts at least.
    pub(super) time: Duration,
    /// For its other choices.
    pub(super) rng: SeededRng,
}

/// Returns endless rounds, each with all of these sicknesses in another order.
pub(super) fn steps(seed: u64, sicknesses: &[Sickness]) -> impl Iterator<Item = Step> + '_ {
    let (mut rng, mut round) = (SeededRng::new(seed), Vec::new());
    std::iter::from_fn(move || {
        if round.is_empty() {
            round = sicknesses.to_vec();
        }
        let index = rng.index(round.len());
        let sickness = (!round.is_empty()).then(|| round.remove(index))?;
        let victim = [Victim::Leader, Victim::Primary, Victim::Random][rng.index(3)];
        // From just beyond the time after which a node is down, to beyond that of any condition.
        let time = rng.millis(8_000..=45_000);
        Some(Step { sickness, victim, time, rng: SeededRng::new(rng.roll()) })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_round_has_each_sickness_once_in_an_order_that_the_seed_decides() {
        let all = Sickness::all();
        let draw =
            |seed| Vec::from_iter(steps(seed, &all).take(2 * all.len()).map(|it| it.sickness));
        for round in draw(1).chunks(all.len()) {
            assert!(all.iter().all(|sickness| round.contains(sickness)), "{round:?}");
        }
        assert_eq!(draw(1), draw(1));
        assert_ne!(draw(1), draw(2));
    }
}
