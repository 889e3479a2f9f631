//! Finds the problems in a state. One outage is one problem: a cause inhibits its effects.

mod backups;
mod certificates;
mod dns_names;
mod ingress;
mod jobs;
mod nodes;
mod out_of_sync;
mod path_mtu;
mod redundancy;
mod releases;
mod renamed_nodes;
mod replicas;
mod routes;
mod services;
mod upgrade;
mod volumes;

pub(super) use releases::release_errors;
pub(super) use replicas::describe;

use crate::problems::history::SETTLED;
use crate::problems::problem::{object, stack};
use crate::problems::{Observations, Problem, Timeline};
use crate::scheduler::Destinations;
use crate::store::State;
use weft_proto::NodeId;
use weft_proto::convert::ConvertError;
use weft_proto::label::KnownLabel;
use weft_proto::problem::{Mute, ObjectKind};
use weft_proto::spec::ServiceSpec;
use weft_proto::time::Timestamp;

pub(super) const NO_MAJORITY: &str = "no-majority";

/// Returns all problems: critical ones first, and causes before their effects. `known` has those that
/// were found before.
pub fn find(
    state: &State,
    observations: &Observations,
    known: &Timeline,
    now: Timestamp,
) -> Vec<Problem> {
    let (of_certificates, uncertified) = certificates::problems(state, now);
    let served = routes::served_clusters(state);
    let no_ingress = ingress::problem(state);
    let failed_since = routes::failed_since(known);
    let mut stranded = services::Stranded::new();
    let mut destinations = Destinations::default();
    let mut of_services = Vec::new();
    // Whoever has started a one-off task sees its outcome.
    let is_one_off = |spec: &ServiceSpec| spec.labels.contains_key(KnownLabel::Run.key());
    for service in state.services().filter(|it| !it.stopped && !is_one_off(&it.spec)) {
        let mut own = if service.spec.mode.is_job() {
            Vec::from_iter(jobs::problem(state, service, now))
        } else {
            let lacks_certificate = uncertified.contains(service.spec.name.as_str());
            let unserved = routes::unserved(state, &served, observations, service);
            let mut unserved =
                unserved.map(|it| it.inhibited_if(lacks_certificate || no_ingress.is_some()));
            let mut failing = routes::failing_requests(
                state,
                observations,
                service,
                failed_since.get(&service.id).copied(),
            );
            if let Some((unserved, failing)) = unserved.as_mut().zip(failing.as_mut())
                && !unserved.inhibited
            {
                unserved.hide(failing);
            }
            let of_tasks = services::problems(state, service, failing, now, &mut stranded);
            unserved.into_iter().chain(of_tasks).collect()
        };
        let single_node = redundancy::problem(state, service, &mut destinations, now);
        own.extend(single_node.map(|it| it.inhibited_if(!own.is_empty())));
        own.extend(services::unfollowed_tag(service, now));
        own.extend(renamed_nodes::problem(state, service));
        if is_muted_by_label(&service.spec).unwrap_or(false) {
            for problem in &mut own {
                problem.mute = Some(Mute::default());
            }
        }
        of_services.extend(own);
    }
    let mut found = nodes::problems(state, &stranded, now);
    found.extend(out_of_sync::problems(state));
    found.extend(path_mtu::problems(state));
    found.extend(upgrade::problem(state));
    found.extend(no_ingress);
    found.extend(ingress::left_ports(state));
    found.extend(dns_names::problems(state, now));
    found.extend(routes::closed_ports(state, observations));
    found.extend(releases::problems(state, &mut of_services, now));
    found.extend(of_certificates);
    found.extend(of_services);
    found.extend(backups::problems(state, now));
    found.extend(volumes::problems(state));
    found.extend(of_receivers(state));
    for problem in found.iter_mut().filter(|problem| problem.mute.is_none()) {
        problem.mute = mute_in_force(state, problem, known, now).cloned();
    }
    found.sort_by_key(|problem| problem.severity);
    found
}

/// Returns the mute that a user has given a problem, unless it has ended or the problem has got worse.
pub fn mute_in_force<'a>(
    state: &'a State,
    problem: &Problem,
    known: &Timeline,
    now: Timestamp,
) -> Option<&'a Mute> {
    let mute = state.cluster()?.mutes.get(&problem.key)?;
    (mute.until > now && covers(mute, problem, known)).then_some(mute)
}

/// Checks that a problem is no worse than it was when a user muted it.
fn covers(mute: &Mute, problem: &Problem, known: &Timeline) -> bool {
    mute.severity.is_none_or(|seen| {
        seen <= problem.severity && known.new_effects(problem, &mute.effects, SETTLED).is_empty()
    })
}

/// Reads the label that mutes the problems of a service.
pub fn is_muted_by_label(spec: &ServiceSpec) -> Result<bool, ConvertError> {
    let label = KnownLabel::MuteProblems.key();
    let value = spec.labels.get(label).map_or(Ok(false), |value| value.parse());
    value.map_err(|_| ConvertError::at(label, "expected true or false"))
}

/// Describes that the manager `me` has no leader.
pub fn no_majority(state: &State, me: NodeId) -> Problem {
    let host = state.node(me).map_or(me.as_str(), |node| &node.description.hostname);
    let title = format!("Manager {host} reaches no majority of the managers");
    Problem::new(NO_MAJORITY, object(ObjectKind::Cluster, me, host), &title)
        .because([
            "Services keep running, but without a majority nothing is changed or replaced.",
            "What it knows about the cluster may be out of date.",
        ])
        .remedy(
            "Start the missing managers. Only if they are permanently lost, run \"weft cluster \
             init --force-new-cluster\" on a remaining one.",
            "weft node ls --stale",
        )
        .of_stacks(state.services().filter_map(|service| stack(&service.spec.labels)))
}

fn of_receivers(state: &State) -> impl Iterator<Item = Problem> {
    state.secret_records().filter_map(|secret| {
        let receiver = secret.receiver.as_ref()?;
        let failure = receiver.failure.as_ref()?;
        let name = &receiver.name;
        let title = format!("Receiver {name} gets no notifications");
        let problem =
            Problem::new("receiver", object(ObjectKind::Receiver, secret.id, name), &title)
                .warning()
                .because([&failure.error])
                .remedy("Check that the managers reach it.", &format!("weft notify test {name}"));
        Some(problem)
    })
}
