//! Says which new services Weft takes for members of one system, and which may be such. Pure.

use std::collections::BTreeSet;
use weft_core::volumes::quorum;
use weft_proto::label::KnownLabel;
use weft_proto::spec::ServiceSpec;

const LABEL: &str = KnownLabel::Quorum.key();

/// Returns a hint for each group of `created` services that says nothing about its system.
pub(super) fn hints(created: &[&ServiceSpec]) -> Vec<String> {
    let undeclared = || created.iter().filter(|it| quorum::declared(it).is_none());
    let group = |own: &ServiceSpec, related: fn(&ServiceSpec, &ServiceSpec) -> bool| {
        let members = undeclared().filter(|other| other.name == own.name || related(own, other));
        let names: Vec<&str> = members.map(|it| it.name.as_str()).collect();
        (names.len() > 1).then(|| names.join(", "))
    };
    let hint = |own: &&ServiceSpec| match group(own, quorum::are_peers) {
        Some(names) => Some(format!(
            "{names} count as one system, since they have the same image and each its own volume: \
             they prefer different nodes, and are updated one at a time. If they are several \
             systems, name each with {LABEL} in deploy.labels"
        )),
        None => group(own, are_numbered_alike).map(|names| {
            format!(
                "{names} may share a node, and are updated together. If they replicate each other, \
                 give them the same {LABEL} in deploy.labels"
            )
        }),
    };
    Vec::from_iter(undeclared().filter_map(hint).collect::<BTreeSet<_>>())
}

/// Checks whether two services of one image have names like `master1` and `master2`.
fn are_numbered_alike(one: &ServiceSpec, other: &ServiceSpec) -> bool {
    let [own, others] =
        [one, other].map(|it| it.name.as_str().trim_end_matches(|c: char| c.is_ascii_digit()));
    own == others && quorum::run_one_image(one, other) && !one.mode.is_job()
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
