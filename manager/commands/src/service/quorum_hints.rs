//! Says which new services Weft takes for members of one system, and which may be such. Pure.

use std::collections::{BTreeMap, BTreeSet};
use weft_core::volumes::quorum;
use weft_proto::label::KnownLabel;
use weft_proto::spec::ServiceSpec;

const LABEL: &str = KnownLabel::Quorum.key();

/// Returns a hint for each group of `created` services that says nothing about its system.
pub(super) fn hints(created: &[&ServiceSpec]) -> Vec<String> {
    let undeclared = || created.iter().copied().filter(|it| quorum::declared(it).is_none());
    let possible_peers = Vec::from_iter(undeclared().filter(|it| quorum::may_have_peers(it)));
    let mut hints = BTreeSet::new();
    let mut recognized = BTreeSet::new();
    for own in &possible_peers {
        let members =
            possible_peers.iter().filter(|it| it.name == own.name || quorum::are_peers(own, it));
        let names = Vec::from_iter(members.map(|it| it.name.as_str()));
        if names.len() > 1 {
            recognized.insert(&own.name);
            hints.insert(format!(
                "{} count as one system, since they have the same image and each its own volume: \
                 they prefer different nodes, and are updated one at a time. If they are several \
                 systems, name each with {LABEL} in deploy.labels",
                names.join(", ")
            ));
        }
    }
    let mut numbered: BTreeMap<_, Vec<&ServiceSpec>> = BTreeMap::new();
    for spec in undeclared() {
        if let Some(series) = series(spec) {
            numbered.entry(series).or_default().push(spec);
        }
    }
    for group in numbered.values().filter(|group| group.len() > 1) {
        if group.iter().any(|it| !it.mode.is_job() && !recognized.contains(&it.name)) {
            hints.insert(format!(
                "{} may share a node, and are updated together. If they replicate each other, \
                 give them the same {LABEL} in deploy.labels",
                Vec::from_iter(group.iter().map(|it| it.name.as_str())).join(", ")
            ));
        }
    }
    Vec::from_iter(hints)
}

/// Returns what services of one image with names like `master1` and `master2` have in common.
fn series(spec: &ServiceSpec) -> Option<(&str, &str)> {
    let name = spec.name.as_str().trim_end_matches(|c: char| c.is_ascii_digit());
    Some((name, spec.task.image.as_ref()?.reference.repository()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture;
    use weft_proto::spec::{Image, STACK_LABEL, TaskSpec};

    fn hints_for(names: &[&str], change: fn(&mut ServiceSpec)) -> Vec<String> {
        let spec = |name: &&str| {
            let mut spec = fixture::service(1, 1).spec;
            spec.name = fixture::name(name);
            spec.task = TaskSpec::of_image(Image::of("weed".parse().unwrap())).into();
            spec.labels.insert(STACK_LABEL.to_owned(), "shop".to_owned());
            change(&mut spec);
            spec
        };
        let specs = Vec::from_iter(names.iter().map(spec));
        hints(&Vec::from_iter(&specs))
    }

    #[test]
    fn each_group_that_is_not_declared_gets_one_hint() {
        let numbered = hints_for(&["master1", "master2", "volume1", "volume2", "filer"], |_| ());
        assert_eq!(numbered.len(), 2);
        assert!(numbered[0].starts_with("master1, master2 may share a node"), "{numbered:?}");
        let with_data = hints_for(&["etcd", "patroni"], |spec| {
            spec.task.mounts = vec![fixture::volume_mount(spec.name.as_str(), "/data")];
        });
        assert!(with_data[0].starts_with("etcd, patroni count as one system"), "{with_data:?}");
        let declare = |spec: &mut ServiceSpec| drop(spec.labels.insert(LABEL.into(), "x".into()));
        assert_eq!(hints_for(&["master1", "master2"], declare), [""; 0]);
    }
}
