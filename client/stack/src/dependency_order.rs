//! Sorts services so that each comes after those that it depends on.

use crate::report::Report;
use crate::service::Service;

/// Sorts by dependencies, and otherwise keeps the order of the file. Cycles are broken instead of
/// rejected: Docker ignores dependencies in stacks, so existing files may contain them.
pub(crate) fn sort(mut services: Vec<Service>, report: &Report) -> Vec<Service> {
    let mut sorted: Vec<Service> = Vec::with_capacity(services.len());
    while !services.is_empty() {
        let waits = |service: &Service| {
            service
                .after
                .iter()
                .any(|dependency| services.iter().any(|other| other.name == dependency.service))
        };
        let free = services.iter().position(|service| !waits(service));
        let next = services.remove(free.unwrap_or_default());
        if free.is_none() {
            let name = &next.name;
            let text = format!("{name} depends on itself through other services: it starts first");
            report.hint(&next.place, text);
        }
        sorted.push(next);
    }
    // Drop dependencies on services that come later.
    for at in 0..sorted.len() {
        let (before, rest) = sorted.split_at_mut(at);
        if let Some(service) = rest.first_mut() {
            let there = |name: &String| before.iter().any(|other| &other.name == name);
            service.after.retain(|dependency| there(&dependency.service));
        }
    }
    sorted
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Place;
    use crate::{Condition, Dependency};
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
