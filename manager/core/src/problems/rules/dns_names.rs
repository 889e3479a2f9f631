//! Finds public DNS names that do not follow the nodes, or would not when one dies.

use crate::problems::Problem;
use crate::problems::problem::object;
use crate::public_dns;
use crate::public_dns::{Choice, listed, records};
use crate::store::State;
use std::cell::LazyCell;
use weft_proto::object::{DnsPause, ManagedName, PublicName};
use weft_proto::problem::ObjectKind;
use weft_proto::time::Timestamp;

const LIST: &str = "weft dns ls";

pub(super) fn problems(state: &State, now: Timestamp) -> Vec<Problem> {
    let choice = LazyCell::new(|| Choice::current(state, now));
    public_dns::names(state)
        .filter_map(|(name, managed)| match managed.pause {
            Some(pause) => Some(paused(name, pause)),
            None => outdated(state, name, managed, now).or_else(|| without_nodes(name, &choice)),
        })
        .collect()
}

fn warning(name: &PublicName, what: &str) -> Problem {
    let title = format!("DNS name {name} {what}");
    Problem::new("dns", object(ObjectKind::DnsName, "", name), &title).warning()
}

fn paused(name: &PublicName, pause: DnsPause) -> Problem {
    let why = match pause {
        DnsPause::Recovered => "The cluster was recovered, and may be a rehearsal.",
        DnsPause::OtherOwner => "Another cluster has taken it over.",
    };
    warning(name, "is paused").because([why]).remedy(
        "Resume it if this cluster should get its traffic. Otherwise remove it with \"weft dns rm\".",
        &format!("weft dns resume '{name}'"),
    )
}

fn without_nodes(name: &PublicName, choice: &Choice<'_>) -> Option<Problem> {
    choice.addresses().is_empty().then(|| {
        warning(name, "has no node to point to")
            .because(choice.omissions())
            .remedy("It keeps its last addresses until a node can serve.", LIST)
    })
}

fn outdated(
    state: &State,
    name: &PublicName,
    managed: &ManagedName,
    now: Timestamp,
) -> Option<Problem> {
    let is_refused = managed.failure.as_ref().is_some_and(|failure| failure.refused);
    if !is_refused && now.since(managed.differs_since?) < records::PROPAGATION {
        return None;
    }
    let ManagedName { served, wanted, .. } = managed;
    let problem = warning(name, "does not follow the nodes")
        .critical_if(served.iter().any(|address| managed.leaving.contains_key(address)))
        .because((served != wanted).then(|| {
            format!("It points to {}, and should point to {}.", listed(served), listed(wanted))
        }))
        .because(managed.failure.iter().map(|failure| &failure.error));
    Some(if is_refused {
        problem.remedy(
            "Give the cluster credentials that may change its records.",
            "weft cluster update --acme-dns-credentials FILE",
        )
    } else if managed.failure.is_none() && !records::foreign(state, managed, served).is_empty() {
        problem.remedy(
            "Addresses that belong to no node stay until you take them over.",
            &format!("weft dns add --take-over '{name}'"),
        )
    } else {
        problem.remedy("Check the DNS provider and the zone's name servers.", LIST)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::public_dns::fixture::{World, addresses, at};
    use weft_proto::object::{DnsFailure, NodeState};
    use weft_proto::problem::Severity;
    use weft_proto::problem::Severity::{Critical, Warning};

    fn found(world: &World, seconds: i64) -> Option<(Severity, String)> {
        problems(&world.state(), at(seconds)).pop().map(|it| (it.severity, it.command))
    }

    #[test]
    fn a_refusal_is_a_problem_at_once_and_a_difference_after_two_minutes() {
        let mut world = World::new(2);
        assert_eq!(found(&world, 999), None);
        world.nodes[1].status.state = NodeState::Down;
        world.tick(0);
        assert_eq!([119, 120].map(|it| found(&world, it)), [None, Some((Critical, LIST.into()))]);
        world.managed().served = addresses(&[1, 99]);
        assert_eq!(found(&world, 120), Some((Warning, "weft dns add --take-over 'a.test'".into())));
        world.managed().failure = Some(DnsFailure { error: String::new(), refused: true });
        assert!(found(&world, 0).unwrap().1.contains("--acme-dns-credentials"));
    }

    #[test]
    fn a_name_that_is_paused_or_has_no_node_is_a_warning() {
        let mut world = World::new(1);
        world.nodes[0].status.state = NodeState::Down;
        assert_eq!(found(&world, 0), Some((Warning, LIST.into())));
        world.managed().pause = Some(DnsPause::Recovered);
        assert_eq!(found(&world, 0), Some((Warning, "weft dns resume 'a.test'".into())));
    }
}
