//! Tests sources that are too large for a secret.

use super::*;

/// A directory with more files than a secret can have, and these.
fn site(more: &[(&str, &str)]) -> Found {
    let (names, text) = (Vec::from_iter((0..2_001).map(|n| format!("p/{n}"))), "x".repeat(300));
    let pages = names.iter().map(|name| (name.as_str(), text.as_str()));
    directory(&Vec::from_iter(pages.chain(more.iter().copied())))
}

fn is_packed(cluster: &Cluster, stack: &Stack) -> bool {
    stack.files.iter().any(|file| {
        file.kind == SecretOrConfigKind::Secret && cluster.large.contains(&file.spec.name)
    })
}

#[test]
fn a_large_source_goes_into_packs_from_any_machine() {
    for (mount, volumes) in [("'./site:/s:ro'", 0), ("./site:/s", 1)] {
        for from in [On::Laptop, On::Node] {
            let mut cluster = Cluster::default();
            let stack = cluster.deploy(&db(mount, ""), from, &site(&[])).unwrap();
            assert!(is_packed(&cluster, &stack), "{mount}");
            assert_eq!((stack.volumes.len(), task(&stack, 0).constraints.len()), (volumes, 0));
            let stack = cluster.deploy(&db(mount, ""), from, &site(&[("new", "1")])).unwrap();
            assert!(is_packed(&cluster, &stack), "{mount}");
        }
    }
}

#[test]
fn a_directory_that_has_stayed_on_its_node_is_not_swapped_for_a_volume() {
    let (mut cluster, services) = (Cluster::default(), db("./data:/d", ""));
    cluster.deploy(&services, On::Node, &large()).unwrap();
    for from in [On::Node, On::Laptop] {
        cluster.is_unchanged_by(&services, from, &site(&[]));
        assert!(cluster.large.is_empty());
    }
}

#[test]
fn what_a_program_has_written_on_this_machine_is_not_mixed_into_its_data_in_the_cluster() {
    let (mut cluster, services) = (Cluster::default(), db("./data:/d", ""));
    cluster.deploy(&services, On::Laptop, &Found::Missing).unwrap();
    cluster.is_unchanged_by(&services, On::Laptop, &site(&[]));
    assert!(cluster.hints.contains("is not sent"), "{}", cluster.hints);

    let database = site(&[("PG_VERSION", "17")]);
    let error = first(&services, On::Laptop, &database).unwrap_err();
    assert!(error.contains("has a database (PG_VERSION)"), "{error}");
    // After `stack rm`.
    cluster.services.clear();
    cluster.deploy(&services, On::Laptop, &database).unwrap();
    assert!(cluster.large.is_empty() && cluster.hints.contains("is not sent"));
}
