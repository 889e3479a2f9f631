use super::*;
use crate::convert::arbitrary_service::service_spec;
use crate::spec::RestartCondition;
use proptest::prelude::*;
use std::time::Duration;

/// An equivalent spec written differently: reordered, with a repeated constraint and in uppercase.
fn rewritten(mut spec: ServiceSpec) -> impl Strategy<Value = (ServiceSpec, ServiceSpec)> {
    let mut names = BTreeSet::new();
    spec.task.env.retain(|entry| names.insert(entry.split('=').next().unwrap().to_owned()));
    let task = spec.task.clone();
    let lists = (
        Just(spec.ports.clone()).prop_shuffle(),
        Just(task.env.clone()).prop_shuffle(),
        Just(task.constraints.clone()).prop_shuffle(),
        Just(task.networks.clone()).prop_shuffle(),
        Just(task.host_ports.clone()).prop_shuffle(),
        Just(task.files.clone()).prop_shuffle(),
    );
    lists.prop_map(move |(ports, env, constraints, networks, host_ports, files)| {
        let mut other = spec.clone();
        other.ports = ports;
        let task = &mut *other.task;
        task.constraints = constraints.iter().chain(&constraints).cloned().collect();
        for value in task.constraints.iter_mut().flat_map(|c| &mut c.values) {
            *value = value.to_uppercase();
        }
        (task.env, task.networks) = (env, networks);
        (task.host_ports, task.files) = (host_ports, files);
        task.networks.iter_mut().for_each(|n| n.aliases.reverse());
        task.preferences.extend(task.preferences.first().cloned());
        if task.image.is_none() {
            task.working_dir = task.working_dir.take().or(Some("/".to_owned()));
        }
        (spec.clone(), other)
    })
}

proptest! {
    #[test]
    fn what_means_the_same_is_no_change((spec, other) in service_spec().prop_flat_map(rewritten)) {
        let mut other = other;
        other.keep_network_order_of(&spec);
        prop_assert_eq!(other.written_like(&spec), spec);
    }

    #[test]
    fn no_meaning_is_lost((one, other) in (service_spec(), service_spec())) {
        let like = other.clone().written_like(&one);
        prop_assert_eq!(like.written_like(&other), other);
    }
}

#[test]
fn the_root_differs_from_the_images_working_directory() {
    let image = || crate::spec::Image::of("nginx".parse().unwrap());
    let mut own = TaskSpec::of_image(image());
    let mut root = own.clone();
    root.working_dir = Some("/".to_owned());
    assert_eq!(root.clone().written_like(&own), root);
    assert_eq!(own.clone().written_like(&root), own);
    (own.image, root.image) = (None, None);
    assert_eq!(root.written_like(&own), own);
}

fn changed(change: impl FnOnce(&mut TaskSpec)) -> (TaskSpec, TaskSpec) {
    let mut old = TaskSpec::of(["web"]);
    old.env = vec!["A=1".to_owned()];
    old.networks = vec![network(1), network(2)];
    let mut new = old.clone();
    change(&mut new);
    (old, new)
}

fn network(n: u128) -> NetworkRef {
    NetworkRef { id: NetworkId::from_entropy(n), aliases: Vec::new(), address: None }
}

#[test]
fn tasks_adopt_settings_that_their_process_never_sees() {
    let keeps = |change: fn(&mut TaskSpec)| {
        let (old, new) = changed(change);
        assert_ne!(old, new);
        new.keeps_tasks_of(&old)
    };
    assert!(keeps(|spec| spec.constraints = vec!["node.role==worker".parse().unwrap()]));
    assert!(keeps(|spec| spec.reservations.memory_bytes = 10 << 20));
    assert!(keeps(|spec| spec.restart.condition = RestartCondition::None));
    assert!(keeps(|spec| spec.stop_grace = Duration::from_secs(12)));
    assert!(keeps(|spec| spec.networks[0].aliases = vec!["db".parse().unwrap()]));
    assert!(!keeps(|spec| spec.limits.memory_bytes = 10 << 20));
    assert!(!keeps(|spec| spec.env.clear()));
    assert!(!keeps(|spec| spec.networks.truncate(1)));
    assert!(!keeps(|spec| spec.force_update = 1));
}

fn on_networks(numbers: &[u128]) -> ServiceSpec {
    let mut spec = crate::fixture::service(1, 1).spec;
    spec.task.networks = numbers.iter().copied().map(network).collect();
    spec
}

#[test]
fn an_added_network_comes_after_the_existing_ones() {
    let mut new = on_networks(&[3, 2, 1]);
    new.keep_network_order_of(&on_networks(&[1, 2]));
    assert_eq!(new, on_networks(&[1, 2, 3]));
}

#[test]
fn another_order_of_networks_is_a_change_that_replaces_tasks() {
    let (old, new) = (on_networks(&[1, 2]), on_networks(&[2, 1]));
    assert_eq!(new.clone().written_like(&old), new);
    assert!(!new.task.keeps_tasks_of(&old.task));
}
