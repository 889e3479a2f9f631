//! Sorts services so that each comes after those that it depends on.

use crate::report::Report;
use crate::service::Service;
use crate::service::depends_on::Dependency;
use std::collections::{BTreeMap, BTreeSet};

/// Sorts by dependencies, and otherwise keeps the order of the file. Cycles are broken instead of
/// rejected: Docker ignores dependencies in stacks, so existing files may contain them.
pub(crate) fn sort(services: Vec<Service>, report: &Report) -> Vec<Service> {
    let names: BTreeSet<&str> = services.iter().map(|service| service.name.as_str()).collect();
    // By position in the file: who waits for each service, and for how many each one waits.
    let mut dependants: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    let mut waits = vec![0_usize; services.len()];
    for (at, service) in services.iter().enumerate() {
        for dependency in service.after.iter().filter(|after| names.contains(&*after.service)) {
            dependants.entry(dependency.service.clone()).or_default().push(at);
            waits[at] += 1;
        }
    }
    let mut free: BTreeSet<usize> = (0..services.len()).filter(|at| waits[*at] == 0).collect();
    let mut left: BTreeMap<usize, Service> = services.into_iter().enumerate().collect();
    let (mut sorted, mut done) = (Vec::new(), BTreeSet::new());
    loop {
        let ready = free.pop_first().and_then(|at| left.remove(&at));
        let is_in_cycle = ready.is_none();
        let Some(mut next) = ready.or_else(|| Some(left.pop_first()?.1)) else {
            return sorted;
        };
        if is_in_cycle {
            let name = &next.name;
            let text = format!("{name} depends on itself through other services: it starts first");
            report.hint(&next.place, text);
        }
        for at in dependants.remove(&next.name).unwrap_or_default() {
            waits[at] -= 1;
            free.extend((waits[at] == 0 && left.contains_key(&at)).then_some(at));
        }
        let is_skipped = |job: &&Dependency| job.is_required_job() && !done.contains(&job.service);
        if let Some(job) = next.after.iter().find(is_skipped).filter(|_| is_in_cycle) {
            let (name, job) = (&next.name, &job.service);
            let text =
                format!("{name} waits for {job}, whose dependencies form a cycle: remove one");
            report.reject(&next.place, text);
        }
        // Drop dependencies on services that come later.
        next.after.retain(|dependency| done.contains(&dependency.service));
        done.insert(next.name.clone());
        sorted.push(next);
    }
}

/// Rejects services that require a job which the active profiles leave out.
pub(crate) fn check_profiles(services: &[Service], report: &Report) {
    for service in services {
        let jobs = service.after.iter().filter(|dependency| dependency.is_required_job());
        for job in jobs.filter(|job| services.iter().all(|other| other.name != job.service)) {
            let text = format!(
                "{} waits for {}, whose profile is not active: enable it with --profile, or set \
                 required: false",
                service.name, job.service
            );
            report.reject(&service.place, text);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Condition;
    use crate::report::Place;
    use weft_proto::wire;

    fn sorted(services: &[(&str, &[&str])]) -> (Vec<String>, usize) {
        let service = |(name, after): &(&str, &[&str])| Service {
            name: (*name).to_owned(),
            spec: wire::ServiceSpec::default(),
            after: after
                .iter()
                .map(|name| Dependency {
                    service: (*name).to_owned(),
                    condition: Condition::Started,
                    required: true,
                })
                .collect(),
            awaited: false,
            states_routes: false,
            gpus_as_generic: None,
            dialect: None,
            failure_action: None,
            states_replicas: false,
            network_priorities: std::collections::BTreeMap::new(),
            monitor: None,
            build: None,
            gaps: Vec::new(),
            profiles: Vec::new(),
            place: Place { file: "f".into(), line: 1, column: 1 },
        };
        let report = Report::default();
        let sorted = sort(services.iter().map(service).collect(), &report);
        let hints = report.finish(()).unwrap().1;
        (sorted.into_iter().map(|service| service.name).collect(), hints.len())
    }

    #[test]
    fn services_come_after_what_they_depend_on() {
        let services: &[(&str, &[&str])] =
            &[("web", &["app", "off"]), ("app", &["db"]), ("log", &[]), ("db", &[])];
        assert_eq!(sorted(services), (["log", "db", "app", "web"].map(str::to_owned).to_vec(), 0));
    }

    #[test]
    fn a_cycle_is_broken_with_a_hint() {
        let (names, hints) = sorted(&[("a", &["b"]), ("b", &["a"]), ("c", &["c"])]);
        assert_eq!((names.len(), hints), (3, 2));
    }
}
