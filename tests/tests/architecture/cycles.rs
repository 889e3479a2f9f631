//! Checks that modules do not import each other in a cycle.

use crate::imports::{own_paths, owner, product_code};
use crate::tree::{assert_none, product_modules};
use std::collections::{BTreeMap, BTreeSet};

type Graph<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

/// Which file imports which. A file also depends on the submodules that it declares.
fn graph(modules: &[(String, String)]) -> Graph<'_> {
    let names = || modules.iter().map(|(module, _)| module.as_str());
    let mut graph = Graph::new();
    for (module, text) in modules {
        let paths = own_paths(module, &product_code(text));
        let imported = paths.iter().filter_map(|path| owner(names(), path));
        let children = names()
            .filter(|name| name.rsplit_once("::").is_some_and(|(parent, _)| parent == module));
        graph.insert(module, imported.chain(children).filter(|other| other != module).collect());
    }
    graph
}

fn is_in_cycle(graph: &Graph<'_>, module: &str) -> bool {
    let mut reached = BTreeSet::new();
    let mut pending = vec![module];
    while let Some(next) = pending.pop() {
        pending.extend(graph[next].iter().filter(|other| reached.insert(**other)));
    }
    reached.contains(module)
}

/// Merges the files of each top-level module.
fn top_level<'a>(files: &Graph<'a>) -> Graph<'a> {
    let top = |module: &&'a str| module.split("::").next().unwrap_or_default();
    let mut graph = Graph::new();
    for (file, imports) in files {
        graph
            .entry(top(file))
            .or_default()
            .extend(imports.iter().map(top).filter(|it| *it != top(file)));
    }
    graph
}

fn violations(graph: &Graph<'_>) -> Vec<String> {
    graph
        .iter()
        .filter(|(module, _)| is_in_cycle(graph, module))
        .map(|(module, imports)| format!("{module} is in an import cycle; it imports {imports:?}"))
        .collect()
}

#[test]
fn the_files_of_the_command_line_form_no_cycle() {
    assert_none(violations(&graph(&product_modules("client/cli"))));
}

#[test]
fn the_modules_of_managers_form_no_cycle() {
    for member in ["manager/core", "manager/commands", "manager"] {
        assert_none(violations(&top_level(&graph(&product_modules(member)))));
    }
}

#[test]
fn a_cycle_of_modules_is_found_although_their_files_have_none() {
    let files = Graph::from([("a::x", ["b::y"].into()), ("b::z", ["a::w"].into())]);
    assert_eq!(violations(&top_level(&files)).len(), 2);
}

#[test]
fn a_cycle_is_found_also_through_a_parent_module() {
    let count = |files: &[(&str, &str)]| {
        let modules: Vec<_> =
            files.iter().map(|&(module, text)| (module.to_owned(), text.to_owned())).collect();
        violations(&graph(&modules)).len()
    };
    assert_eq!(count(&[("a", "use crate::b::B;"), ("b", "")]), 0);
    assert_eq!(count(&[("a", "use crate::b::B;"), ("b", "use crate::a::A;"), ("c", "")]), 2);
    assert_eq!(count(&[("a", ""), ("a::b", "use super::Shared;")]), 2);
}
