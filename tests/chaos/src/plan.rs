//! Generates a sequence of faults from a seed.

use crate::rng::SeededRng;
use std::fmt;
use std::time::Duration;

/// A kind of fault that a run may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum Family {
    /// SIGKILL, of one, several or all managers at the same moment.
    Kill,
    /// SIGSTOP for longer than a leader's lease, then SIGCONT.
    Stop,
    /// Packets between managers are dropped, in one direction or both.
    Cut,
}

/// Victims of a fault; resolved when it is injected, since the leader is only known then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Victims {
    /// The leader, or any manager if there is none.
    Leader,
    /// A follower.
    Follower,
    /// This many random managers.
    Several(usize),
    /// Every manager.
    All,
}

/// A fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// SIGKILL, then a restart.
    Kill,
    /// SIGSTOP, then SIGCONT.
    Stop,
    /// Network partition from the other managers, then healed.
    Cut(Direction),
}

/// Direction of a partition. Local clients still reach the manager through its socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Both directions.
    Both,
    /// Incoming packets are dropped.
    Inbound,
    /// Outgoing packets are dropped.
    Outbound,
}

/// Condition to wait for before the next step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settle {
    /// Only this time: the next step may hit a starting manager or an election.
    Blind(Duration),
    /// An acknowledged write that was sent after the fault, and then this time.
    Write(Duration),
}

/// One step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// Fault.
    pub fault: Fault,
    /// Victims.
    pub victims: Victims,
    /// Random number that selects the victims and their order of recovery.
    pub roll: u64,
    /// Duration.
    pub outage: Duration,
    /// Delay between the recovery of two victims.
    pub stagger: Duration,
    /// Condition before the next step.
    pub settle: Settle,
}

/// Maximum number of consecutive steps without a write in between: without acknowledged writes,
/// nothing can be lost, and the test proves nothing.
const BLIND_IN_A_ROW: u32 = 2;

/// An endless sequence of steps.
#[derive(Clone, Debug)]
pub struct Plan {
    rng: SeededRng,
    families: Vec<Family>,
    managers: usize,
    blind: u32,
}

impl Plan {
    /// The plan of a seed for this many managers. Without families: kills only.
    pub fn new(seed: u64, families: &[Family], managers: usize) -> Self {
        let families = match families {
            [] => vec![Family::Kill],
            some => some.to_vec(),
        };
        Plan { rng: SeededRng::new(seed).fork(1), families, managers, blind: 0 }
    }

    fn victims(&mut self) -> Victims {
        match self.rng.below(20) {
            0..10 => Victims::Leader,
            10..16 => Victims::Follower,
            16..18 => {
                let most = self.managers.saturating_sub(1).max(2);
                Victims::Several(2 + self.rng.index(most - 1))
            }
            _ => Victims::All,
        }
    }

    fn settle(&mut self) -> Settle {
        if self.blind < BLIND_IN_A_ROW && self.rng.percent(30) {
            self.blind += 1;
            return Settle::Blind(self.rng.millis(0..=400));
        }
        self.blind = 0;
        Settle::Write(self.rng.millis(0..=500))
    }
}

impl Iterator for Plan {
    type Item = Step;

    fn next(&mut self) -> Option<Step> {
        let family = self.families[self.rng.index(self.families.len())];
        let roll = self.rng.roll();
        let one = if self.rng.percent(70) { Victims::Leader } else { Victims::Follower };
        let (fault, victims, outage) = match family {
            Family::Kill => (Fault::Kill, self.victims(), self.rng.millis(0..=600)),
            // More than twice the longest possible lease.
            Family::Stop => (Fault::Stop, one, self.rng.millis(300..=2500)),
            Family::Cut => {
                let direction = match self.rng.below(4) {
                    0 => Direction::Inbound,
                    1 => Direction::Outbound,
                    _ => Direction::Both,
                };
                (Fault::Cut(direction), one, self.rng.millis(300..=3500))
            }
        };
        Some(Step {
            fault,
            victims,
            roll,
            outage,
            stagger: self.rng.millis(0..=300),
            settle: self.settle(),
        })
    }
}

impl Step {
    /// Indexes of the victims, in their order of recovery.
    pub fn resolve(&self, leader: Option<usize>, managers: usize) -> Vec<usize> {
        let all: Vec<usize> = (0..managers).collect();
        let index = |len: usize| SeededRng::new(self.roll).index(len);
        match self.victims {
            Victims::Leader => vec![leader.unwrap_or_else(|| index(managers))],
            Victims::Follower => {
                let others: Vec<usize> = all.into_iter().filter(|n| Some(*n) != leader).collect();
                others.get(index(others.len())).copied().into_iter().collect()
            }
            Victims::Several(count) => {
                let from = index(managers);
                (0..managers).map(|n| (from + n) % managers.max(1)).take(count).collect()
            }
            Victims::All => {
                let from = index(managers);
                (0..managers).map(|n| (from + n) % managers.max(1)).collect()
            }
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.fault {
            Fault::Kill => "kill",
            Fault::Stop => "stop",
            Fault::Cut(Direction::Both) => "partition",
            Fault::Cut(Direction::Inbound) => "deafen",
            Fault::Cut(Direction::Outbound) => "mute",
        };
        let whom = match self.victims {
            Victims::Leader => "the leader".to_owned(),
            Victims::Follower => "a follower".to_owned(),
            Victims::Several(count) => format!("{count} managers"),
            Victims::All => "all managers".to_owned(),
        };
        write!(f, "{what} {whom} for {} ms", self.outage.as_millis())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn steps(seed: u64) -> Vec<Step> {
        let families = [Family::Kill, Family::Stop, Family::Cut];
        Plan::new(seed, &families, 3).take(500).collect()
    }

    #[test]
    fn a_seed_determines_the_plan() {
        assert_eq!(steps(5), steps(5));
        assert_ne!(steps(5), steps(6));
    }

    #[test]
    fn every_kind_of_victim_occurs() {
        let steps: Vec<Step> = Plan::new(1, &[], 3).take(200).collect();
        for victims in [Victims::Leader, Victims::Follower, Victims::Several(2), Victims::All] {
            assert!(steps.iter().any(|s| s.victims == victims), "{victims:?}");
        }
    }

    #[test]
    fn writes_are_waited_for_often_enough() {
        let mut blind = 0;
        for step in steps(9) {
            match step.settle {
                Settle::Blind(_) => blind += 1,
                Settle::Write(_) => blind = 0,
            }
            assert!(blind <= BLIND_IN_A_ROW);
        }
    }

    #[test]
    fn victims_are_different_managers_that_exist() {
        for step in steps(2) {
            for leader in [None, Some(0), Some(2)] {
                let mut victims = step.resolve(leader, 3);
                assert!(!victims.is_empty() && victims.iter().all(|n| *n < 3));
                let count = victims.len();
                victims.sort_unstable();
                victims.dedup();
                assert_eq!(victims.len(), count);
                match step.victims {
                    Victims::Leader => assert!(leader.is_none() || victims == [leader.unwrap()]),
                    Victims::Follower => assert!(!victims.iter().any(|n| Some(*n) == leader)),
                    Victims::Several(_) | Victims::All => {}
                }
            }
        }
    }
}
