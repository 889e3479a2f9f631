//! Checks which crate depends on which.

use crate::imports::{paths_from, product_code};
use crate::layers::ANY;
use crate::tree::{assert_none, members, product_modules, read};
use std::path::Path;

/// The crates of ours that each crate may depend on, without the prefix `weft-`.
const CRATES: &[(&str, &[&str])] = &[
    ("proto", &[]),
    ("proto/units", &[]),
    // Pure: the same labels mean the same to managers, routers and the command line.
    ("proto/routes", &["units"]),
    ("proto/archive", &["proto"]),
    // Pure: managers and clients judge a service alike.
    ("proto/deploy", &["proto"]),
    ("proto/http", &[]),
    ("proto/restic", &["proto"]),
    ("pki", &["proto"]),
    ("manager/core", &["proto", "deploy", "pki", "routes", "units"]),
    ("manager/commands", &["core", "proto", "pki", "routes", "units", "deploy"]),
    (
        "manager",
        &[
            "commands", "core", "proto", "archive", "http", "pki", "raft", "routes", "units",
            "deploy",
        ],
    ),
    ("manager/raft", &["proto", "pki"]),
    ("worker/desired", &["proto", "pki", "routes"]),
    ("worker/network", &["proto", "desired", "kernel", "wireguard", "runtime"]),
    (
        "worker",
        &[
            "http",
            "desired",
            "worker-network",
            "proto",
            "pki",
            "probes",
            "kernel",
            "wireguard",
            "routes",
            "runtime",
            "restic",
            "snapshot",
        ],
    ),
    ("worker/runtime", &["proto", "archive", "kernel", "http"]),
    ("worker/probes", &["proto", "http"]),
    // Forwards requests without `http`.
    ("worker/router", &["proto", "routes", "http", "probes"]),
    // These four know Linux and nothing of clusters.
    ("worker/kernel", &[]),
    ("worker/wireguard", &["kernel", "tun"]),
    ("worker/tun", &[]),
    ("worker/snapshot", &[]),
    ("client", &["proto", "pki", "units", "deploy"]),
    (
        "client/cli",
        &[
            "proto", "pki", "units", "routes", "archive", "restic", "client", "stack", "docker",
            "console", "deploy", "http",
        ],
    ),
    // Translates files to specs, without a cluster.
    ("client/stack", &["proto", "units", "routes", "archive", "deploy"]),
    ("client/docker", &["proto", "client", "http"]),
    ("client/console", &["proto", "routes", "client"]),
    ("daemon", ANY),
    // Uses the product as a binary only.
    ("deploy/rig", &["proto", "kernel"]),
    ("tests", ANY),
    // Checks what the clients of any cluster saw.
    ("tests/history", &[]),
    ("tests/sim", ANY),
    ("tests/chaos", ANY),
    ("tests/bench", ANY),
    ("tests/features", &[]),
];

/// The kernel crate names no crate that speaks of clusters, whatever its manifest says.
const CLUSTER_CRATES: &[&str] = &["tonic", "prost", "openraft"];

/// Dependencies of ours in a manifest, without those of tests.
fn own_dependencies(manifest: &str) -> Vec<&str> {
    let mut section = "";
    let mut found = Vec::new();
    for line in manifest.lines().map(str::trim) {
        let name = line.split(['.', ' ', '=']).next().unwrap_or_default();
        if line.starts_with('[') {
            section = line;
        } else if section.ends_with("dependencies]") && !section.contains("dev-") {
            found.extend(name.strip_prefix("weft-").or((name == "weft").then_some(name)));
        }
    }
    found
}

fn violations(member: &Path, manifest: &str) -> Vec<String> {
    let shown = member.display();
    let Some((_, allowed)) = CRATES.iter().find(|(dir, _)| Path::new(dir) == member) else {
        return vec![format!("{shown} has no row in CRATES")];
    };
    let mut violations: Vec<String> = own_dependencies(manifest)
        .into_iter()
        .filter(|name| *allowed != ANY && !allowed.contains(name))
        .map(|name| format!("{shown} must not depend on {name}"))
        .collect();
    if !manifest.replace(' ', "").contains("[lints]\nworkspace=true") {
        violations.push(format!("{shown} lacks `[lints] workspace = true`"));
    }
    violations
}

#[test]
fn every_crate_has_only_allowed_dependencies_and_the_workspace_lints() {
    let members = members();
    assert_none(members.iter().flat_map(|dir| violations(dir, &read(&dir.join("Cargo.toml")))));
}

#[test]
fn the_decisions_of_managers_do_no_io() {
    for member in ["manager/core", "manager/commands"] {
        for (module, text) in product_modules(member) {
            let code = product_code(&text);
            let found = ["async ", "tokio::", "tonic::", "std::fs", "std::process", "SystemClock"]
                .into_iter()
                .filter(|word| code.contains(word));
            assert_none(found.map(|word| format!("{member}: {module} has `{word}`")));
        }
    }
}

#[test]
fn the_kernel_crate_knows_nothing_of_clusters() {
    for (module, text) in product_modules("worker/kernel") {
        let code = product_code(&text);
        let named = CLUSTER_CRATES.iter().filter(|name| !paths_from(&code, name).is_empty());
        assert_none(named.map(|name| format!("{module} names {name}")));
    }
}

#[test]
fn a_forbidden_dependency_a_missing_row_and_missing_lints_are_found() {
    let check = |dir: &str, rest: &str| {
        violations(Path::new(dir), &format!("[lints]\nworkspace = true\n{rest}"))
    };
    let worker = "[dependencies]\nweft-worker.workspace = true\n";
    assert_eq!(check("manager", worker), ["manager must not depend on worker"]);
    assert_eq!(check("client/cli", worker).len(), 1);
    assert_eq!(check("worker/kernel", "[dependencies]\nweft-proto = { path = \"x\" }").len(), 1);
    assert_eq!(check("new", ""), ["new has no row in CRATES"]);
    assert!(check("worker", "[dev-dependencies]\nweft-rig.workspace = true\n").is_empty());
    assert_eq!(violations(Path::new("pki"), "").len(), 1);
}
