//! Formats stacks.

use crate::render::service::Counts;
use crate::render::table;
use serde::Serialize;
use std::collections::BTreeMap;
use weft_proto::object::Service;
use weft_proto::spec::stack_of;

/// Stack in a list. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct StackRow {
    pub(crate) name: String,
    pub(crate) services: usize,
    /// Services with as many running or completed tasks as they need.
    pub(crate) ready: usize,
}

/// Finds the stacks of services, by name.
pub(crate) fn rows(services: &[(Service, Counts)]) -> Vec<StackRow> {
    let mut stacks: BTreeMap<&str, StackRow> = BTreeMap::new();
    for (service, counts) in services {
        let Some(name) = stack_of(&service.spec.labels) else {
            continue;
        };
        let row = stacks.entry(name).or_insert_with(|| StackRow {
            name: name.to_owned(),
            services: 0,
            ready: 0,
        });
        row.services += 1;
        row.ready += usize::from(counts.is_ready(service.spec.mode));
    }
    stacks.into_values().collect()
}

/// Formats the table.
pub(crate) fn table(rows: &[StackRow]) -> String {
    let line = |row: &StackRow| {
        [row.name.clone(), row.services.to_string(), format!("{}/{}", row.ready, row.services)]
    };
    table::table(["NAME", "SERVICES", "READY"], rows.iter().map(line))
}

/// Result of checking one stack file. The keys of its JSON are stable.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct CheckRow {
    pub(crate) file: String,
    pub(crate) services: usize,
    pub(crate) networks: usize,
    /// Number of secrets and configs.
    pub(crate) files: usize,
    /// Reasons why the file cannot be deployed; empty if it can.
    pub(crate) problems: Vec<String>,
    /// Settings that are valid but may not behave as intended.
    pub(crate) hints: Vec<String>,
}

/// Formats the table of files, with the first problem of each.
pub(crate) fn check_table(rows: &[CheckRow]) -> String {
    let line = |row: &CheckRow| {
        let result = match row.problems.as_slice() {
            [] => "deployable".to_owned(),
            [one] => format!("refused: {one}"),
            [first, more @ ..] => format!("refused: {first} (and {} more)", more.len()),
        };
        let [services, networks, files, hints] =
            [row.services, row.networks, row.files, row.hints.len()].map(|n| n.to_string());
        [row.file.clone(), services, networks, files, hints, result]
    };
    let header = ["FILE", "SERVICES", "NETWORKS", "FILES", "HINTS", "RESULT"];
    table::table(header, rows.iter().map(line))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_objects;

    #[test]
    fn stacks_are_found_by_the_labels_of_their_services() {
        let service = |label: Option<(&str, &str)>, running| {
            let mut service = test_objects::service(2);
            let pair = label.map(|(key, value)| (key.to_owned(), value.to_owned()));
            service.spec.labels.extend(pair);
            (service, Counts { running, wanted: 2, completed: 0 })
        };
        let docker = "com.docker.stack.namespace";
        let rows = rows(&[
            service(Some((docker, "shop")), 2),
            service(Some(("weft.stack", "blog")), 2),
            service(Some((docker, "shop")), 1),
            service(None, 2),
        ]);
        assert_eq!(
            table(&rows),
            "NAME   SERVICES   READY\nblog   1          1/1\nshop   2          1/2"
        );
    }

    #[test]
    fn every_file_has_a_line_with_its_first_problem() {
        let row = |file: &str, problems: &[&str]| CheckRow {
            file: file.to_owned(),
            services: 2,
            problems: problems.iter().map(|text| (*text).to_owned()).collect(),
            ..CheckRow::default()
        };
        let rows = [row("a.yml", &[]), row("b.yml", &["b.yml:1:1: x", "y", "z"])];
        assert_eq!(
            check_table(&rows),
            "FILE    SERVICES   NETWORKS   FILES   HINTS   RESULT\n\
             a.yml   2          0          0       0       deployable\n\
             b.yml   2          0          0       0       refused: b.yml:1:1: x (and 2 more)"
        );
    }
}
