//! Plans the two rules in iptables' `FORWARD` chain that exempt the routing mesh from its default.
//! Pure.
//!
//! Docker and ufw drop forwarded packets by default. The rules go after those of the administrator,
//! so what is blocked on purpose stays blocked, whichever program started first.

use super::iptables_save::{rule, words};
use super::ruleset::Action;
use crate::host_network::MESH_LINK;

/// Directions of packets at the link to the mesh.
const DIRECTIONS: [&str; 2] = ["-i", "-o"];

/// The chains in which ufw logs and rejects what no rule has matched.
const UFW_DEFAULT: [&str; 2] = ["ufw-after-logging-forward", "ufw6-after-logging-forward"];
/// The last chains in which ufw has rules of the administrator.
const UFW_RULES: [&str; 2] = ["ufw-after-forward", "ufw6-after-forward"];

/// A change of the `FORWARD` chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Adds the rule for a direction before the one with this number, or at the end.
    Add(&'static str, Option<usize>),
    /// Deletes the first rule for a direction. Not by number: another program may move it.
    Delete(&'static str),
}

impl Step {
    /// Returns the arguments of iptables.
    pub(super) fn arguments(self) -> String {
        let (command, direction) = match self {
            Step::Add(direction, Some(number)) => (format!("-I FORWARD {number}"), direction),
            Step::Add(direction, None) => ("-A FORWARD".to_owned(), direction),
            Step::Delete(direction) => ("-D FORWARD".to_owned(), direction),
        };
        format!("{command} {direction} {MESH_LINK} -j ACCEPT")
    }
}

/// The `FORWARD` chain of the table `filter`.
#[derive(Debug)]
pub(super) struct Forward<'a> {
    drops_by_policy: bool,
    /// The options of each rule.
    rules: Vec<Vec<&'a str>>,
}

impl<'a> Forward<'a> {
    /// Parses the output of `iptables-save -t filter`.
    pub(super) fn parse(saved: &'a str) -> Self {
        let rules = saved.lines().filter_map(|line| line.strip_prefix("-A FORWARD "));
        Forward {
            drops_by_policy: saved.lines().any(|line| line.starts_with(":FORWARD DROP")),
            rules: rules.map(words).collect(),
        }
    }

    /// Returns true if packets of the mesh fall to a default that drops them.
    pub(super) fn drops_mesh(&self) -> bool {
        let exempt = |direction| self.ours(direction).any(|at| at < self.default_at());
        self.drops_by_default() && !DIRECTIONS.into_iter().all(exempt)
    }

    /// Returns the next step towards having both rules in their place; `None` once they are. A
    /// misplaced rule is deleted only when the right one is there, so no packet is lost.
    pub(super) fn next_step(&self) -> Option<Step> {
        if !self.drops_by_default() {
            return None;
        }
        let end = self.default_at();
        let start = self.jump_to(&UFW_RULES).filter(|at| *at < end).unwrap_or(0);
        DIRECTIONS.into_iter().find_map(|direction| {
            if !self.ours(direction).any(|at| (start..end).contains(&at)) {
                return Some(Step::Add(direction, (end < self.rules.len()).then_some(end + 1)));
            }
            self.ours(direction).any(|at| at < start).then_some(Step::Delete(direction))
        })
    }

    /// Returns the steps that remove all rules for the mesh.
    pub(super) fn removal(&self) -> impl Iterator<Item = Step> {
        DIRECTIONS.into_iter().flat_map(|one| self.ours(one).map(move |_| Step::Delete(one)))
    }

    fn ours(&self, direction: &'static str) -> impl Iterator<Item = usize> {
        let rules = self.rules.iter().enumerate();
        rules
            .filter(move |(_, rule)| **rule == [direction, MESH_LINK, "-j", "ACCEPT"])
            .map(|(at, _)| at)
    }

    fn drops_by_default(&self) -> bool {
        self.drops_by_policy || self.catch_all().is_some()
    }

    /// Returns the position from which on the chain only carries out its default.
    fn default_at(&self) -> usize {
        let defaults = [self.catch_all(), self.jump_to(&UFW_DEFAULT)];
        defaults.into_iter().flatten().min().unwrap_or(self.rules.len())
    }

    fn catch_all(&self) -> Option<usize> {
        self.rules.iter().position(|options| {
            rule(options).is_some_and(|one| one.action == Action::Drop && one.conditions.is_empty())
        })
    }

    fn jump_to(&self, chains: &[&str]) -> Option<usize> {
        let is_jump = |rule: &Vec<&str>| matches!(rule[..], ["-j", to] if chains.contains(&to));
        self.rules.iter().position(is_jump)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const IN: &str = "-i weft0 -j ACCEPT";
    const OUT: &str = "-o weft0 -j ACCEPT";
    const UFW: [&str; 4] = [
        "-j ufw-before-forward",
        "-j ufw-after-forward",
        "-j ufw-after-logging-forward",
        "-j ufw-reject-forward",
    ];

    fn saved(policy: &str, rules: &[&str]) -> String {
        let rules: String = rules.iter().map(|rule| format!("-A FORWARD {rule}\n")).collect();
        format!("*filter\n:FORWARD {policy} [0:0]\n{rules}COMMIT\n")
    }

    /// Carries out all steps, and checks that none of them closes a mesh that was open.
    fn settled(policy: &str, rules: &[&'static str]) -> Vec<&'static str> {
        let mut rules = rules.to_vec();
        let ours = |direction| if direction == "-i" { IN } else { OUT };
        let drops = |rules: &[&str]| Forward::parse(&saved(policy, rules)).drops_mesh();
        while let Some(step) = Forward::parse(&saved(policy, &rules)).next_step() {
            let dropped = drops(&rules);
            match step {
                Step::Add(one, at) => rules.insert(at.map_or(rules.len(), |at| at - 1), ours(one)),
                Step::Delete(one) => {
                    rules.remove(rules.iter().position(|rule| *rule == ours(one)).unwrap());
                }
            }
            assert!(dropped || !drops(&rules), "{step:?} leads to {rules:?}");
        }
        assert!(!drops(&rules), "{rules:?}");
        rules
    }

    #[test]
    fn a_chain_that_drops_nothing_by_default_is_left_alone() {
        let rules = ["-s 192.0.2.1/32 -j DROP"];
        assert_eq!(settled("ACCEPT", &rules), rules);
    }

    #[test]
    fn the_rules_come_back_after_a_flush_with_or_without_docker() {
        assert!(Forward::parse(&saved("DROP", &[])).drops_mesh());
        assert_eq!(settled("DROP", &[]), [IN, OUT]);
        assert_eq!(settled("DROP", &["-j DOCKER-USER", OUT]), ["-j DOCKER-USER", OUT, IN]);
    }

    #[test]
    fn the_rules_go_before_a_last_rule_that_drops_everything() {
        let last = "-m comment --comment \"the \\\"rest\\\" -j ACCEPT\" -j REJECT --reject-with x";
        let own = "-s 192.0.2.1/32 -j DROP";
        assert_eq!(settled("ACCEPT", &[own, last]), [own, IN, OUT, last]);
    }

    #[test]
    fn the_rules_follow_those_of_ufw_whichever_started_first() {
        let wanted = [UFW[0], UFW[1], IN, OUT, UFW[2], UFW[3]];
        assert_eq!(settled("DROP", &UFW), wanted);
        assert_eq!(settled("DROP", &[&[IN, OUT], &UFW[..]].concat()), wanted);
    }

    #[test]
    fn rules_that_an_administrator_put_first_stay_there() {
        let rules = [IN, OUT, "-i eth0 -j DROP"];
        assert_eq!(settled("DROP", &rules), rules);
    }
}
