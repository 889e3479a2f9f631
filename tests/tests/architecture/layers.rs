//! Checks the imports within `worker` against its table.

use crate::imports::{own_paths, owner, paths_from, product_code};
use crate::tree::{assert_none, product_modules};
use crate::worker_layers::WORKER;

/// Everything, for composition roots.
pub(crate) const ANY: &[&str] = &["*"];

/// Writes files atomically, and is no interface of the kernel that a module could misuse.
const DURABLE: &str = "weft_kernel::durable";

/// A module with its submodules, the modules it may import, and the crates it must not name.
pub(crate) struct Layer {
    module: &'static str,
    imports: &'static [&'static str],
    forbidden: &'static [&'static str],
}

pub(crate) const fn layer(
    module: &'static str,
    imports: &'static [&'static str],
    forbidden: &'static [&'static str],
) -> Layer {
    Layer { module, imports, forbidden }
}

/// Returns the modules of `worker`, with those of `worker/network` below the name `network`.
fn worker_modules() -> Vec<(String, String)> {
    let own = product_modules("worker")
        .into_iter()
        .map(|(module, text)| (module, text.replace("weft_worker_network", "crate::network")));
    let network = product_modules("worker/network").into_iter().map(|(module, text)| {
        (format!("network::{module}"), text.replace("crate::", "crate::network::"))
    });
    own.chain(network).collect()
}

fn violations(table: &[Layer], module: &str, text: &str) -> Vec<String> {
    if module == "lib" {
        return Vec::new();
    }
    let layer_of = |path: &str| owner(table.iter().map(|layer| layer.module), path);
    let Some(own) = table.iter().find(|layer| Some(layer.module) == layer_of(module)) else {
        return vec![format!("{module} has no row in the table")];
    };
    let code = product_code(text).replace(DURABLE, "");
    let allowed =
        |other: &str| own.imports == ANY || own.imports.contains(&other) || other == own.module;
    let paths = own_paths(module, &code);
    let modules = paths.iter().filter_map(|path| layer_of(path)).filter(|other| !allowed(other));
    let crates = own.forbidden.iter().copied().filter(|name| !paths_from(&code, name).is_empty());
    modules.chain(crates).map(|other| format!("{module} must not import {other}")).collect()
}

#[test]
fn every_module_imports_only_what_it_may() {
    let modules = worker_modules();
    assert_none(modules.iter().flat_map(|(module, text)| violations(WORKER, module, text)));
}

#[test]
fn every_row_names_modules_that_exist() {
    let modules = worker_modules();
    for name in WORKER.iter().flat_map(|layer| layer.imports.iter().chain([&layer.module])) {
        let exists = modules.iter().any(|(module, _)| owner([*name], module).is_some());
        assert!(*name == "*" || exists, "there is no module {name}");
    }
}

#[test]
fn the_agent_and_the_reconciler_do_not_import_each_other() {
    let count = |module, text| violations(WORKER, module, text).len();
    assert_eq!(count("agent::session", "use crate::reconciler::Loop;"), 1);
    assert_eq!(count("reconciler::order", "use crate::agent::Session;"), 1);
    assert_eq!(count("agent::report", "use weft_kernel::Netns;"), 1);
    assert_eq!(count("surprise", ""), 1);
}

#[test]
fn the_modules_of_the_network_have_rules_of_their_own() {
    let count = |module, text| violations(WORKER, module, text).len();
    assert_eq!(count("network::overlay::apply", "use crate::network::{mac_of, rules};"), 0);
    assert_eq!(count("network::overlay::apply", "use crate::network::{ingress, rules};"), 1);
    assert_eq!(count("network::dns::table", "use crate::network::overlay::Plan;"), 1);
}
